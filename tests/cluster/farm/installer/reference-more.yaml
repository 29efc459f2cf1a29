# What the chart of the reference (0.21.0) makes beside reference.yaml when everything is set: a gateway, identities,
# rules for projects, an Ingress, the mirror, certificates of cert-manager.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: PREFIX-gateway
  namespace: OP
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: gateway}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  replicas: 2
  progressDeadlineSeconds: 3900
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 2, maxUnavailable: 0}}
  selector: {matchLabels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/component: gateway}}
  template:
    metadata: {labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/component: gateway}}
    spec:
      terminationGracePeriodSeconds: 3660
      containers:
        - name: gateway
          image: ghcr.io/socialgouv/buildkit-operator-gateway:0.21.0
          args: [--domain=builds.example.org, --namespace=BU, --max-conns=1024]
          ports: [{name: sni, containerPort: 1234}, {name: health, containerPort: 8081}]
---
apiVersion: v1
kind: Service
metadata:
  name: PREFIX-gateway
  namespace: OP
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: gateway}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  type: LoadBalancer
  ports: [{name: sni, port: 443, targetPort: sni}]
  selector: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/component: gateway}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: PREFIX-gateway
  namespace: OP
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: gateway}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  minAvailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/component: gateway}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: PREFIX-oidc
  namespace: OP
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: buildd}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
data:
  oidc.yaml: |
    providers: [{type: github}]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: PREFIX-project-defaults
  namespace: OP
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: buildd}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
data:
  rules.yaml: |
    - {repo: github.com/acme/*, name: 'api-*', arch: amd64, tier: hot}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: PREFIX-buildd
  namespace: OP
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: buildd}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  rules:
    - host: api.example.org
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: PREFIX-buildd, port: {number: 8080}}}}]}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: PREFIX-mirror
  namespace: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: mirror}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/component: mirror}}
  template:
    metadata: {labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/component: mirror}}
    spec:
      containers: [{name: mirror, image: "registry:2", ports: [{name: http, containerPort: 5000}]}]
---
apiVersion: v1
kind: Service
metadata:
  name: PREFIX-mirror
  namespace: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: mirror}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  ports: [{name: http, port: 5000, targetPort: http}]
  selector: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/component: mirror}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: PREFIX-mirror
  namespace: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0, app.kubernetes.io/component: mirror}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 20Gi}}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: PREFIX-selfsign
  namespace: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: PREFIX-daemon
  namespace: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: REL, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: 0.21.0, helm.sh/chart: buildkit-operator-0.21.0}
  annotations: {meta.helm.sh/release-name: REL, meta.helm.sh/release-namespace: OP}
spec:
  secretName: buildkit-daemon-certs
  dnsNames: ["*.BU.svc", "*.BU.svc.cluster.local", localhost, "*.builds.example.org"]
  issuerRef: {name: PREFIX-ca, kind: Issuer}
