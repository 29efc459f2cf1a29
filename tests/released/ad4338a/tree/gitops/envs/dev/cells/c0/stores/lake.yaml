apiVersion: datakit.infoblox.dev/v1alpha1
kind: Store
metadata: {name: lake}
spec: {connector: s3, connection: {bucket: sales, region: eu-west-1}}
