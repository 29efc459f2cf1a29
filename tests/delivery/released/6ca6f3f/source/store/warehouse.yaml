apiVersion: datakit.infoblox.dev/v1alpha1
kind: Store
metadata: {name: warehouse}
spec: {connector: postgres}
