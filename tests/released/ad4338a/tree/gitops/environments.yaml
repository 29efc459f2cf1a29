environments:
  - {name: dev, registry: "192.168.64.2:5000/data", context: test}
