# As the reference's: made after the release, and no part of its manifest.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ template "prefix" . }}-s3-lifecycle
  namespace: {{ .Values.namespaces.builds }}
  annotations: {helm.sh/hook: "post-install,post-upgrade", helm.sh/hook-delete-policy: before-hook-creation}
