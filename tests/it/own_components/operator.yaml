# An operator that names images in each of the ways that real ones do.
apiVersion: apps/v1
kind: Deployment
metadata: {name: operator}
spec:
  template:
    spec:
      volumes: [{name: rules, image: {reference: "one.example/acme/rules:1"}}]
      containers:
        - name: operator
          image: one.example/acme/operator:1
          command: [run, --engine-image, "acme/engine:1"]
          args: ["--solver-image=one.example/acme/solver:1", "--reloader=quay.io/acme/reloader:1"]
          env: [{name: DRIVER_IMAGE, value: "one.example/acme/driver:1"}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: operator}
data:
  sidecar-image: one.example/acme/sidecar:1
  helper.yaml: |
    # The helper's pod
    spec:
      containers:
        - name: busybox
          image: busybox
---
apiVersion: example.org/v1
kind: Database
metadata: {name: one}
spec: {imageName: "one.example/acme/database:1"}
