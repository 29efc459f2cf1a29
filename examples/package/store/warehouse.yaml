# This file is not packaged. Each cell has its own Store of this name.
apiVersion: datakit.infoblox.dev/v1alpha1
kind: Store
metadata:
  name: warehouse
spec:
  connector: postgres
  connection:
    host: db.example.com
    database: shop
    # The default sslmode, verify-full, needs PGSSLROOTCERT in the pod. See docs/delivery/stores.md.
  secrets:
    username: ${USERNAME}
    password: ${PASSWORD}
