catalog:
  name: Gateway
  tags: [proxy]
  inputs:
    - name: ADMIN_KEY
      secret: true
processes:
  web:
    port: 4000
    size: shared-xl
    cpu: 0.5
    memory: 4Gi
build:
  strategy: dockerfile
