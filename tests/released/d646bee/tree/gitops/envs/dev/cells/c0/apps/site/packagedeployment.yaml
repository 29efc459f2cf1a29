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
    digest: "sha256:de9307002f0e7ef610137500e469fc1dbab6b70febed3e4ef6d374901fd64ed0"
  cell: "c0"
