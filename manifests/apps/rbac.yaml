# A test holds the ClusterRole equal to CLUSTER of src/apps/core/project.rs.
# Kubernetes lets every account review its own access, so that needs no rule.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: bko-apps
  namespace: bko-apps
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bko-apps
rules:
  - {apiGroups: [shpyrd.io], resources: [apps], verbs: [get, list, watch, update]}
  - {apiGroups: [shpyrd.io], resources: [apps/status], verbs: [update]}
  - {apiGroups: [shpyrd.io], resources: [builds], verbs: [list, watch]}
  - {apiGroups: [shpyrd.io], resources: [releases], verbs: [list, watch]}
  - {apiGroups: [shpyrd.io], resources: [rehearsals], verbs: [get, list, watch, create, update, delete]}
  - {apiGroups: [shpyrd.io], resources: [rehearsals/status], verbs: [update]}
  - {apiGroups: [shpyrd.io], resources: [volumes], verbs: [list, watch, create, update, delete]}
  - {apiGroups: [shpyrd.io], resources: [postgres], verbs: [get, list, watch, create, update, patch]}
  - {apiGroups: [shpyrd.io], resources: [redis], verbs: [get, list, watch, create, update, patch]}
  - {apiGroups: [shpyrd.io], resources: [objectbuckets], verbs: [get, list, watch, create, update, patch]}
  - {apiGroups: [shpyrd.io], resources: [mariadbs], verbs: [get, list, watch, create, update, patch]}
  - {apiGroups: [shpyrd.io], resources: [postgres/status], verbs: [update]}
  - {apiGroups: [shpyrd.io], resources: [redis/status], verbs: [update]}
  - {apiGroups: [shpyrd.io], resources: [objectbuckets/status], verbs: [update]}
  - {apiGroups: [shpyrd.io], resources: [mariadbs/status], verbs: [update]}
  - {apiGroups: [apps], resources: [deployments], verbs: [list, watch]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [list, watch]}
  - {apiGroups: [batch], resources: [jobs], verbs: [list, watch]}
  - {apiGroups: [batch], resources: [cronjobs], verbs: [list, watch]}
  - {apiGroups: [""], resources: [services], verbs: [list, watch]}
  - {apiGroups: [""], resources: [serviceaccounts], verbs: [list, watch]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list, watch]}
  - {apiGroups: [""], resources: [resourcequotas], verbs: [list, watch]}
  - {apiGroups: [""], resources: [limitranges], verbs: [list, watch]}
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
  - {apiGroups: [""], resources: [namespaces], verbs: [get, list]}
  - {apiGroups: [""], resources: [events], verbs: [list]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list, watch]}
  - {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [ingresses], verbs: [list, watch]}
  - {apiGroups: [gateway.networking.k8s.io], resources: [httproutes], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotclasses], verbs: [list]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [list, create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bko-apps
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: bko-apps
subjects:
  - kind: ServiceAccount
    name: bko-apps
    namespace: bko-apps
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bko-apps
  namespace: bko-apps
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bko-apps
  namespace: bko-apps
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: bko-apps
subjects:
  - kind: ServiceAccount
    name: bko-apps
    namespace: bko-apps
