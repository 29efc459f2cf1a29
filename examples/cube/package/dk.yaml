# A semantic package. See docs/delivery/running.md.
apiVersion: datakit.infoblox.dev/v1alpha1
kind: Transform
metadata:
  name: sales-model
  namespace: sales
  version: 1.0.0
spec:
  runtime: generic-go
  mode: semantic
  description: Says what revenue is
  owner: revenue
