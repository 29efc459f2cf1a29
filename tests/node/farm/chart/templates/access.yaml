{{- if .Values.createNamespaces }}
apiVersion: v1
kind: Namespace
metadata:
  name: {{ .Values.namespaces.builds }}
  labels: { {{ template "labels" . }}, app.kubernetes.io/part-of: buildkit-operator, buildkit-operator.socialgouv.github.io/role: builds}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Values.serviceAccount.name }}
  namespace: {{ .Values.namespaces.operator }}
  labels: { {{ template "labels" . }}, app.kubernetes.io/component: buildd}
{{- $rules := dict "buildd" .Values.namespaces.builds "leader-election" .Values.namespaces.operator }}
{{- range $name, $namespace := $rules }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ template "prefix" $ }}-{{ $name }}
  namespace: {{ $namespace }}
  labels: { {{ template "labels" $ }}, app.kubernetes.io/component: buildd}
rules:
{{- if eq $name "buildd" }}
  - {apiGroups: [buildkit-operator.socialgouv.github.io], resources: [buildprojects, buildprojects/status], verbs: ["*"]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: ["*"]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: ["*"]}
  - {apiGroups: [""], resources: [services, persistentvolumeclaims, pods, configmaps], verbs: ["*"]}
  - {apiGroups: [""], resources: [secrets], verbs: [get]}
{{- else }}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: ["*"]}
{{- end }}
  - {apiGroups: ["", events.k8s.io], resources: [events], verbs: [list, watch, create, patch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ template "prefix" $ }}-{{ $name }}
  namespace: {{ $namespace }}
  labels: { {{ template "labels" $ }}, app.kubernetes.io/component: buildd}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ template "prefix" $ }}-{{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $.Values.serviceAccount.name }}, namespace: {{ $.Values.namespaces.operator }}}]
{{- end }}
