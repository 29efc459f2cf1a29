# Rendered from values.yaml by `bko-install pkg`. Edit that file, not this one.
apiVersion: "datakit.infoblox.dev/v1alpha1"
kind: "PackageDeployment"
metadata:
  name: "site"
  namespace: "dk-c0"
  labels:
    datakit.infoblox.dev/package: "site"
    datakit.infoblox.dev/cell: "c0"
spec:
  package:
    name: "site"
    namespace: "sales"
    version: "1.0.0"
    registry: "192.168.64.2:5000/data"
    digest: "sha256:3c6c791a1152039341164cef2e3e5176a40fc25844fe0d4b200d375bd5b9b780"
  cell: "c0"
