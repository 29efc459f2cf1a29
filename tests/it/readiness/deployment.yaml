- name: not there
  pending: does not exist yet
- name: deleted since our apply
  uid: a
  failed: was deleted
- name: no status yet
  uid: a
  generation: 1
  pending: no status yet
  object: {apiVersion: apps/v1, kind: Deployment, metadata: {uid: a, generation: 1}, spec: {replicas: 1}, status: {}}
- name: another object of that name
  uid: b
  failed: was replaced by another object with that name
  object: {apiVersion: apps/v1, kind: Deployment, metadata: {uid: a, generation: 1}, status: {observedGeneration: 1, replicas: 1, updatedReplicas: 1, availableReplicas: 1}}
- name: being deleted
  uid: a
  failed: is being deleted
  object: {apiVersion: apps/v1, kind: Deployment, metadata: {uid: a, generation: 1, deletionTimestamp: "2026-01-01T00:00:00Z"}, status: {observedGeneration: 1, replicas: 1, updatedReplicas: 1, availableReplicas: 1}}
- name: an answer from before our apply
  uid: a
  generation: 3
  pending: the API server's answer is older than what was applied
  object: {apiVersion: apps/v1, kind: Deployment, metadata: {uid: a, generation: 2}, status: {observedGeneration: 2, replicas: 1, updatedReplicas: 1, availableReplicas: 1}}
- name: a status of the generation before, all ready
  uid: a
  generation: 2
  pending: its controller has not seen the change yet
  object: {apiVersion: apps/v1, kind: Deployment, metadata: {uid: a, generation: 2}, spec: {replicas: 1}, status: {observedGeneration: 1, replicas: 1, updatedReplicas: 1, availableReplicas: 1}}
- name: a failure of the generation before
  generation: 2
  pending: its controller has not seen the change yet
  object:
    apiVersion: apps/v1
    kind: Deployment
    metadata: {generation: 2}
    status:
      observedGeneration: 1
      conditions: [{type: Progressing, status: "False", reason: ProgressDeadlineExceeded, message: too slow}]
- name: nothing updated
  pending: 0 of 3 replicas updated
  object: {apiVersion: apps/v1, kind: Deployment, metadata: {generation: 2}, spec: {replicas: 3}, status: {observedGeneration: 2, replicas: 3, availableReplicas: 3}}
- name: old replicas end
  pending: 1 old replicas are still terminating
  object: {apiVersion: apps/v1, kind: Deployment, metadata: {generation: 2}, spec: {replicas: 2}, status: {observedGeneration: 2, replicas: 3, updatedReplicas: 2, availableReplicas: 3}}
- name: not available yet
  pending: 1 of 2 replicas available
  object: {apiVersion: apps/v1, kind: Deployment, metadata: {generation: 2}, spec: {replicas: 2}, status: {observedGeneration: 2, replicas: 2, updatedReplicas: 2, availableReplicas: 1}}
- name: ready
  uid: a
  generation: 2
  ready: true
  object: {apiVersion: apps/v1, kind: Deployment, metadata: {uid: a, generation: 2}, spec: {replicas: 2}, status: {observedGeneration: 2, replicas: 2, updatedReplicas: 2, availableReplicas: 2}}
- name: ready in a later generation than ours
  generation: 2
  ready: true
  object: {apiVersion: apps/v1, kind: Deployment, metadata: {generation: 3}, spec: {replicas: 1}, status: {observedGeneration: 3, replicas: 1, updatedReplicas: 1, availableReplicas: 1}}
- name: the default is one replica
  pending: 0 of 1 replicas updated
  object: {apiVersion: apps/v1, kind: Deployment, metadata: {generation: 1}, spec: {}, status: {observedGeneration: 1}}
- name: scaled to zero
  ready: true
  object: {apiVersion: apps/v1, kind: Deployment, metadata: {generation: 1}, spec: {replicas: 0}, status: {observedGeneration: 1}}
- name: deadline exceeded
  failed: "ProgressDeadlineExceeded: ReplicaSet \"x\" has timed out progressing."
  object:
    apiVersion: apps/v1
    kind: Deployment
    metadata: {generation: 1}
    spec: {replicas: 1}
    status:
      observedGeneration: 1
      replicas: 1
      updatedReplicas: 1
      conditions: [{type: Progressing, status: "False", reason: ProgressDeadlineExceeded, message: "ReplicaSet \"x\" has timed out progressing."}]
- name: quota exceeded
  failed: "FailedCreate: pods \"x\" is forbidden: exceeded quota: small"
  object:
    apiVersion: apps/v1
    kind: Deployment
    metadata: {generation: 1}
    spec: {replicas: 1}
    status:
      observedGeneration: 1
      conditions:
        - {type: Progressing, status: "True", reason: NewReplicaSetCreated, message: created}
        - {type: ReplicaFailure, status: "True", reason: FailedCreate, message: "pods \"x\" is forbidden: exceeded quota: small"}
- name: a control plane that has just started refuses its own controller
  pending: "FailedCreate: pods is forbidden: User \"system:serviceaccount:kube-system:replicaset-controller\" cannot create resource \"pods\""
  object:
    apiVersion: apps/v1
    kind: Deployment
    metadata: {generation: 1}
    spec: {replicas: 1}
    status:
      observedGeneration: 1
      conditions:
        - {type: ReplicaFailure, status: "True", reason: FailedCreate, message: "pods is forbidden: User \"system:serviceaccount:kube-system:replicaset-controller\" cannot create resource \"pods\""}
- name: its controller does not reach the API server
  pending: 'FailedCreate: Post "https://10.0.0.1:6443/api/v1/namespaces/n/pods": net/http: TLS handshake timeout'
  object:
    apiVersion: apps/v1
    kind: Deployment
    metadata: {generation: 1}
    spec: {replicas: 1}
    status:
      observedGeneration: 1
      conditions:
        - {type: ReplicaFailure, status: "True", reason: FailedCreate, message: 'Post "https://10.0.0.1:6443/api/v1/namespaces/n/pods": net/http: TLS handshake timeout'}
- name: the admission plugins of a new API server are not ready
  pending: 'FailedCreate: pods "x" is forbidden: not yet ready to handle request'
  object:
    apiVersion: apps/v1
    kind: Deployment
    metadata: {generation: 1}
    spec: {replicas: 1}
    status:
      observedGeneration: 1
      conditions:
        - {type: ReplicaFailure, status: "True", reason: FailedCreate, message: 'pods "x" is forbidden: not yet ready to handle request'}
- name: etcd elects a leader
  pending: 'FailedCreate: etcdserver: leader changed'
  object:
    apiVersion: apps/v1
    kind: Deployment
    metadata: {generation: 1}
    spec: {replicas: 1}
    status:
      observedGeneration: 1
      conditions:
        - {type: ReplicaFailure, status: "True", reason: FailedCreate, message: 'etcdserver: leader changed'}
- name: a webhook does not answer
  failed: 'FailedCreate: Internal error occurred: failed calling webhook "w": failed to call webhook: Post "https://w.n.svc:443/": connection refused'
  object:
    apiVersion: apps/v1
    kind: Deployment
    metadata: {generation: 1}
    spec: {replicas: 1}
    status:
      observedGeneration: 1
      conditions:
        - {type: ReplicaFailure, status: "True", reason: FailedCreate, message: 'Internal error occurred: failed calling webhook "w": failed to call webhook: Post "https://w.n.svc:443/": connection refused'}
- name: it fails since before this run, which may have mended the cause
  failing_since: "2026-01-01T10:00:00Z"
  pending: "FailedCreate: serviceaccount \"x\" not found (before this run; its controller will try again)"
  object: &failing
    apiVersion: apps/v1
    kind: Deployment
    metadata: {uid: d, generation: 1, annotations: {deployment.kubernetes.io/revision: "2"}}
    spec: {replicas: 1}
    status:
      observedGeneration: 1
      conditions:
        - {type: ReplicaFailure, status: "True", lastTransitionTime: "2026-01-01T10:00:00Z", reason: FailedCreate, message: "serviceaccount \"x\" not found"}
- name: its controller has tried again since, and failed
  failing_since: "2026-01-01T10:00:00Z"
  failed_again: true
  failed: "FailedCreate: serviceaccount \"x\" not found"
  object: *failing
- name: it has failed before, and fails anew
  failing_since: "2026-01-01T09:00:00Z"
  failed: "FailedCreate: serviceaccount \"x\" not found"
  object: *failing
- name: it fails since this run
  failed: "FailedCreate: serviceaccount \"x\" not found"
  object: *failing
- name: only its earlier revision fails
  pending: "FailedCreate: serviceaccount \"x\" not found (from an earlier revision)"
  object: *failing
  sets:
    - &old
      metadata: {name: d-1, annotations: {deployment.kubernetes.io/revision: "1"}, ownerReferences: [{controller: true, uid: d}]}
      status: {conditions: [{type: ReplicaFailure, status: "True"}]}
    - metadata: {name: d-2, annotations: {deployment.kubernetes.io/revision: "2"}, ownerReferences: [{controller: true, uid: d}]}
- name: its present revision fails as well
  failed: "FailedCreate: serviceaccount \"x\" not found"
  object: *failing
  sets:
    - *old
    - metadata: {name: d-2, annotations: {deployment.kubernetes.io/revision: "2"}, ownerReferences: [{controller: true, uid: d}]}
      status: {conditions: [{type: ReplicaFailure, status: "True"}]}
