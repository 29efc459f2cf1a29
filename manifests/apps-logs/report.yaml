# The forwarder notes here that the store refuses lines, and the controller sends a notification.
apiVersion: v1
kind: ConfigMap
metadata:
  name: bko-notify-logs
  namespace: bko-apps
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bko-notify-logs
  namespace: bko-apps
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [bko-notify-logs], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bko-notify-logs
  namespace: bko-apps
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: bko-notify-logs
subjects:
  - kind: ServiceAccount
    name: bko-drains
    namespace: bko-apps
