apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ template "prefix" . }}-buildkitd-config
  namespace: {{ .Values.namespaces.builds }}
  labels: { {{ template "labels" . }}, app.kubernetes.io/component: buildd}
data:
  buildkitd.toml: |
    debug = false
{{- range $name := list "buildd" "gateway" }}
{{- if or (eq $name "buildd") $.Values.gateway.host }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ template "prefix" $ }}-{{ $name }}
  namespace: {{ $.Values.namespaces.operator }}
  labels: { {{ template "labels" $ }}, app.kubernetes.io/component: {{ $name }}}
spec:
{{- if eq $name "buildd" }}
  ports: [{name: http, port: 8080, targetPort: 8080}]
{{- else }}
  type: {{ $.Values.gateway.service.type }}
  ports: [{name: sni, port: {{ $.Values.gateway.externalPort | default 1234 }}, targetPort: 1234}]
{{- end }}
  selector: { {{ template "selector" $ }}, app.kubernetes.io/component: {{ $name }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ template "prefix" $ }}-{{ $name }}
  namespace: {{ $.Values.namespaces.operator }}
  labels: { {{ template "labels" $ }}, app.kubernetes.io/component: {{ $name }}}
spec:
  minAvailable: 1
  selector: {matchLabels: { {{ template "selector" $ }}, app.kubernetes.io/component: {{ $name }}}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ template "prefix" $ }}-{{ $name }}
  namespace: {{ $.Values.namespaces.operator }}
  labels: { {{ template "labels" $ }}, app.kubernetes.io/component: {{ $name }}}
spec:
  replicas: {{ $.Values.replicaCount }}
  selector: {matchLabels: { {{ template "selector" $ }}, app.kubernetes.io/component: {{ $name }}}}
  template:
    metadata:
      labels: { {{ template "selector" $ }}, app.kubernetes.io/component: {{ $name }}}
    spec:
      serviceAccountName: {{ $.Values.serviceAccount.name }}
      terminationGracePeriodSeconds: {{ eq $name "buildd" | ternary 30 (add $.Values.gateway.drainSeconds 60) }}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532}
      containers:
        - name: {{ $name }}
          image: {{ $.Values.image }}
          args:
{{- if eq $name "buildd" }}
            - server
            - --roles=controller,route
            - --leader-elect=true
            - --gateway-host={{ $.Values.gateway.host }}
            - --gateway-port={{ $.Values.gateway.externalPort | default 1234 }}
            - --namespace={{ $.Values.namespaces.builds }}
            - --port={{ $.Values.buildkit.port }}
            - --api-listen=:8080
            - --metrics-addr=:8081
            - --buildkit-image={{ $.Values.buildkit.image }}
            - --companion=true
            - --companion-image={{ $.Values.image }}
            - --cert-manager-certs=false
            - --require-build-id={{ $.Values.api.requireBuildId }}
            # What a test machine can hold.
            - --data-path=shared
            - --cache-volume-gi=1
            - --daemon-cpu-request=50m
            - --shutdown-delay-seconds=2
{{- else }}
            - server
            - --roles=gateway
            - --domain={{ $.Values.gateway.host }}
            - --namespace={{ $.Values.namespaces.builds }}
            - --daemon-port={{ $.Values.buildkit.port }}
            - --health-listen=:8081
            - --max-conns=1024
            - --drain-seconds={{ $.Values.gateway.drainSeconds }}
{{- end }}
          env:
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
{{- with $.Values.auth.tokenSecret }}
            - {name: BUILDKIT_OPERATOR_AUTH_TOKEN, valueFrom: {secretKeyRef: {name: {{ . }}, key: token}}}
{{- end }}
          ports:
{{- if eq $name "buildd" }}
            - {name: http, containerPort: 8080}
            - {name: metrics, containerPort: 8081}
          readinessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 2}
{{- else }}
            - {name: sni, containerPort: 1234}
            - {name: health, containerPort: 8081}
          readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 2}
{{- end }}
{{- end }}
{{- end }}
