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
    digest: "sha256:b85b83225427250fb658736c42a966882f698623a6954fbcb4bd00a592835c80"
  cell: "c0"
