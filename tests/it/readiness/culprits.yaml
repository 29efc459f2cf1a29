- name: the pods of an older revision are not to blame
  workload: &deployment {apiVersion: apps/v1, kind: Deployment, metadata: {uid: d, annotations: {deployment.kubernetes.io/revision: "2"}}}
  sets: &sets
    - {metadata: {uid: old, annotations: {deployment.kubernetes.io/revision: "1"}, ownerReferences: [{uid: d, controller: true}]}}
    - {metadata: {uid: new, annotations: {deployment.kubernetes.io/revision: "2"}, ownerReferences: [{uid: d, controller: true}]}}
  pods:
    - metadata: {name: old-1, namespace: x, ownerReferences: [{uid: old, controller: true}]}
      status: {phase: Running, containerStatuses: [{name: a, state: {waiting: {reason: CrashLoopBackOff}}}]}
    - metadata: {name: new-1, namespace: x, ownerReferences: [{uid: new, controller: true}]}
      status: {phase: Running, conditions: [{type: Ready, status: "True"}], containerStatuses: [{name: a, ready: true}]}
- name: one of the current revision is
  culprit: "new-1: container \"a\": CrashLoopBackOff, exit code 1"
  fatal: true
  workload: *deployment
  sets: *sets
  pods:
    - metadata: {name: new-1, namespace: x, ownerReferences: [{uid: new, controller: true}]}
      status: {phase: Running, containerStatuses: [{name: a, state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 1, reason: Error}}}]}
- name: a pod that ends is not
  workload: *deployment
  sets: *sets
  pods:
    - metadata: {name: new-1, namespace: x, deletionTimestamp: "2026-01-01T00:00:00Z", ownerReferences: [{uid: new, controller: true}]}
      status: {phase: Running, containerStatuses: [{name: a, state: {waiting: {reason: CrashLoopBackOff}}}]}
- name: as long as the set is unknown nobody is
  workload: *deployment
  sets: []
  pods:
    - metadata: {name: new-1, namespace: x, ownerReferences: [{uid: new, controller: true}]}
      status: {phase: Running, containerStatuses: [{name: a, state: {waiting: {reason: CrashLoopBackOff}}}]}
- name: what cannot pass comes first
  culprit: "new-2: container \"a\": ErrImageNeverPull: not present"
  fatal: true
  workload: *deployment
  sets: *sets
  pods:
    - metadata: {name: new-1, namespace: x, ownerReferences: [{uid: new, controller: true}]}
      status: {phase: Pending, conditions: [{type: PodScheduled, status: "False", reason: Unschedulable, message: no nodes}]}
    - metadata: {name: new-2, namespace: x, ownerReferences: [{uid: new, controller: true}]}
      status: {phase: Pending, containerStatuses: [{name: a, ready: false, state: {waiting: {reason: ErrImageNeverPull, message: not present}}}]}
- name: what may pass is told, and is no reason to give up
  culprit: "new-1: Unschedulable: no nodes"
  workload: *deployment
  sets: *sets
  pods:
    - metadata: {name: new-1, namespace: x, ownerReferences: [{uid: new, controller: true}]}
      status: {phase: Pending, conditions: [{type: PodScheduled, status: "False", reason: Unschedulable, message: no nodes}]}
- name: a broken pod of the old revision keeps a StatefulSet that goes in order for ever
  culprit: "s-0: container \"a\": CrashLoopBackOff; the pod is from an earlier revision, and an ordered StatefulSet never replaces a broken pod: run `kubectl -n x delete pod s-0` to continue"
  fatal: true
  workload: {apiVersion: apps/v1, kind: StatefulSet, metadata: {uid: s}, status: {updateRevision: s-2}}
  pods: &old
    - metadata: {name: s-0, namespace: x, labels: {controller-revision-hash: s-1}, ownerReferences: [{uid: s, controller: true}]}
      status: {phase: Running, containerStatuses: [{name: a, state: {waiting: {reason: CrashLoopBackOff}}}]}
- name: one that goes in parallel replaces it
  workload: {apiVersion: apps/v1, kind: StatefulSet, metadata: {uid: s}, spec: {podManagementPolicy: Parallel}, status: {updateRevision: s-2}}
  pods: *old
- name: a pod of the old revision that only is not ready yet is not to blame
  workload: {apiVersion: apps/v1, kind: StatefulSet, metadata: {uid: s}, status: {updateRevision: s-2}}
  pods:
    - metadata: {name: s-0, namespace: x, labels: {controller-revision-hash: s-1}, ownerReferences: [{uid: s, controller: true}]}
      status: {phase: Running, containerStatuses: [{name: a, ready: false, state: {running: {}}}]}
- name: a pod of somebody else with the same labels is not
  workload: {apiVersion: apps/v1, kind: DaemonSet, metadata: {uid: s}}
  pods:
    - metadata: {name: foreign, namespace: x, ownerReferences: [{uid: other, controller: true}]}
      status: {phase: Failed}
- name: a pod that nobody has scheduled, without a word of a scheduler
  culprit: "new-1: is not scheduled to a node yet; is a scheduler running?"
  others: [new-2]
  workload: *deployment
  sets: *sets
  pods:
    - metadata: {name: new-2, namespace: x, ownerReferences: [{uid: new, controller: true}]}
      status: {phase: Pending}
    - metadata: {name: new-1, namespace: x, ownerReferences: [{uid: new, controller: true}]}
      status: {phase: Pending}
    - metadata: {name: old-1, namespace: x, ownerReferences: [{uid: old, controller: true}]}
      status: {phase: Pending}
- name: a pod that is held back
  culprit: "new-1: is not scheduled: SchedulingGated: gates remain"
  workload: *deployment
  sets: *sets
  pods:
    - metadata: {name: new-1, namespace: x, ownerReferences: [{uid: new, controller: true}]}
      status: {phase: Pending, conditions: [{type: PodScheduled, status: "False", reason: SchedulingGated, message: gates remain}]}
- name: a pod whose node does nothing
  culprit: "new-1: is not started yet by the kubelet of node \"n\""
  workload: *deployment
  sets: *sets
  pods:
    - metadata: {name: new-1, namespace: x, ownerReferences: [{uid: new, controller: true}]}
      spec: {nodeName: n}
      status: {phase: Pending, conditions: [{type: PodScheduled, status: "True"}]}
- name: a container that waiting for a volume
  culprit: "new-1: container \"a\": ContainerCreating"
  workload: *deployment
  sets: *sets
  pods:
    - metadata: {name: new-1, namespace: x, ownerReferences: [{uid: new, controller: true}]}
      spec: {nodeName: n}
      status: {phase: Pending, containerStatuses: [{name: a, ready: false, state: {waiting: {reason: ContainerCreating}}}]}
