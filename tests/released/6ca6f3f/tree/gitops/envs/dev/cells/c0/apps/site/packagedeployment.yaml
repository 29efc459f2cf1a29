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
    digest: "sha256:9defbdda8d5ae7f76f0a973e7ad5cf8ab12ec9183e43b9480d93d00a843ae588"
  cell: "c0"
