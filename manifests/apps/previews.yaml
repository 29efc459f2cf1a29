# With these the controller makes and removes the projects of previews. The policy bko-apps of the component
# console-policy holds them to the namespaces of previews. Named rules allow only a server-side apply.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bko-apps-previews
rules:
  - {apiGroups: [""], resources: [namespaces], verbs: [create, delete]}
  - {apiGroups: [""], resources: [resourcequotas], verbs: [create]}
  - {apiGroups: [shpyrd.io], resources: [apps], verbs: [create, delete]}
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles]
    resourceNames: [bko-apps-controller, bko-drains, bko-developer]
    verbs: [create, patch, escalate]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles]
    resourceNames: [bko-apps-controller, bko-drains]
    verbs: [bind]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings]
    resourceNames: [bko-apps-controller, bko-drains]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bko-apps-previews
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: bko-apps-previews
subjects:
  - kind: ServiceAccount
    name: bko-apps
    namespace: bko-apps
