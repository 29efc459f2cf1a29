# A collection keeps what these objects name.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: registry
  namespace: bko-apps
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bko-apps-registry
rules:
  - {apiGroups: [shpyrd.io], resources: [apps, builds, releases], verbs: [list]}
  # A release is marked as trimmed before its image is deleted. Its spec cannot be changed.
  - {apiGroups: [shpyrd.io], resources: [releases], verbs: [patch]}
  # A pod that stands by waits for the order in its Build.
  - {apiGroups: [shpyrd.io], resources: [builds], verbs: [watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bko-apps-registry
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: bko-apps-registry
subjects:
  - kind: ServiceAccount
    name: registry
    namespace: bko-apps
---
# Bound to nobody. With the Role of this name in a project, it is all that `app` needs.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bko-developer
  namespace: bko-apps
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [bko-apps], verbs: [get]}
  - {apiGroups: [""], resources: [services/proxy], resourceNames: ["https:registry:5001"], verbs: [get, update]}
  - {apiGroups: [""], resources: [services/proxy], resourceNames: ["prometheus:9091"], verbs: [get]}
  - {apiGroups: [""], resources: [services/proxy], resourceNames: ["log-search:8082"], verbs: [get]}
