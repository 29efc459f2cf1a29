apiVersion: datakit.infoblox.dev/v1alpha1
kind: DataSet
metadata:
  name: orders
spec:
  store: warehouse
  table: public.orders
  classification: confidential
  schema:
    - {name: id, type: integer}
    - {name: day, type: date}
    - {name: cents, type: integer}
