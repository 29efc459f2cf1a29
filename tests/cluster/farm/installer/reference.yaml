# What the chart of the reference (0.21.0) leaves on a cluster, by its facts:
# OP and BU are the namespaces, REL the release, PREFIX the names' prefix.
apiVersion: v1
kind: Namespace
metadata:
  name: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/part-of: buildkit-operator, buildkit-operator.socialgouv.github.io/role: builds}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: buildkit-operator-buildd
  namespace: OP
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: buildd}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: PREFIX-buildkitd-config
  namespace: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: buildd}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
data:
  buildkitd.toml: |
    debug = false
---
apiVersion: v1
kind: Service
metadata:
  name: PREFIX-buildd
  namespace: OP
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: buildd}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  type: ClusterIP
  ports: [{name: http, port: 8080, targetPort: http}]
  selector: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/component: buildd}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: PREFIX-buildd
  namespace: OP
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: buildd}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/component: buildd}
  template:
    metadata:
      labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/component: buildd}
    spec:
      serviceAccountName: buildkit-operator-buildd
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532}
      containers:
        - name: buildd
          image: ghcr.io/socialgouv/buildkit-operator-buildd:0.21.0
          args: [--leader-elect=true, --buildkit-image=moby/buildkit:v0.31.1-rootless, --max-build-seconds=7200]
          env: [{name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}]
          ports: [{name: http, containerPort: 8080}, {name: metrics, containerPort: 8081}]
          readinessProbe: {httpGet: {path: /healthz, port: http}, initialDelaySeconds: 5, periodSeconds: 10}
          livenessProbe: {httpGet: {path: /healthz, port: http}, initialDelaySeconds: 15, periodSeconds: 20}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: PREFIX-buildd
  namespace: OP
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: buildd}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  minAvailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/component: buildd}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: PREFIX-buildd
  namespace: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: buildd}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, list, watch, create, update, patch, delete]}
  - {apiGroups: [""], resources: [services, pods, persistentvolumeclaims], verbs: [get, list, watch, create, update, patch, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: PREFIX-buildd
  namespace: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: buildd}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: PREFIX-buildd}
subjects: [{kind: ServiceAccount, name: buildkit-operator-buildd, namespace: OP}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: PREFIX-leader-election
  namespace: OP
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: buildd}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update, patch, delete]}
  - {apiGroups: ["", events.k8s.io], resources: [events], verbs: [create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: PREFIX-leader-election
  namespace: OP
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: buildd}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: PREFIX-leader-election}
subjects: [{kind: ServiceAccount, name: buildkit-operator-buildd, namespace: OP}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: PREFIX-daemon-egress
  namespace: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/component: buildkitd}
    matchExpressions: [{key: buildkit-operator.socialgouv.github.io/untrusted, operator: NotIn, values: ["true"]}]
  policyTypes: [Egress]
  egress: [{}]
