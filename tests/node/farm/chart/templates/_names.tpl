{{- define "prefix" }}{{ contains "buildkit-operator" .Release.Name | ternary .Release.Name (printf "%s-buildkit-operator" .Release.Name) }}{{ end }}
{{- define "selector" }}app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/instance: {{ .Release.Name }}{{ end }}
{{- define "labels" }}{{ template "selector" . }}, app.kubernetes.io/managed-by: Helm, app.kubernetes.io/version: "{{ .Chart.AppVersion }}", helm.sh/chart: "{{ .Chart.Name }}-{{ .Chart.Version }}"{{ end }}
