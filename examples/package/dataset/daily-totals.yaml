apiVersion: datakit.infoblox.dev/v1alpha1
kind: DataSet
metadata:
  name: daily-totals
spec:
  store: warehouse
  table: public.daily_totals
  classification: internal
  schema:
    - {name: day, type: date, from: orders.day}
    - {name: cents, type: bigint, from: orders.cents}
