# A small data package. See docs/delivery/packages.md.
apiVersion: datakit.infoblox.dev/v1alpha1
kind: Transform
metadata:
  name: order-totals
  namespace: sales
  version: 1.0.0
spec:
  runtime: generic-go
  mode: batch
  description: Sums orders by day
  owner: revenue
  image: ${REGISTRY}/images/order-totals:${VERSION}
  inputs:
    - dataset: orders
  outputs:
    - dataset: daily-totals
  timeout: 10m
  resources:
    memory: 128Mi
