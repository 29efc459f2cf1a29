# The forwarder answers searches. No network policy can name the API server, whose proxy calls this port, so every call
# needs a project's token.
apiVersion: v1
kind: Service
metadata:
  name: log-search
  namespace: bko-apps
spec:
  selector:
    app.kubernetes.io/name: bko-drains
  ports:
    - name: http
      port: 8082
      targetPort: 8082
      protocol: TCP
---
# Lines are stored under the UID of their App.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bko-apps-logs
rules:
  - {apiGroups: [shpyrd.io], resources: [apps], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bko-apps-logs
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: bko-apps-logs
subjects:
  - kind: ServiceAccount
    name: bko-drains
    namespace: bko-apps
