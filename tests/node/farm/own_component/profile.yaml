description: The farm's server without a gateway, and metrics-server as an own component
extends: dev
values:
  gateway:
    domains: []
components:
  - name: metrics-server
    path: ./metrics-server
    runlevel: rc2
patches:
  - target: {kind: Deployment, name: metrics-server}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --v=1
  - target: {kind: Deployment, name: buildkit-operator-buildd}
    patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: buildkit-operator-buildd
      spec:
        progressDeadlineSeconds: 777
labels:
  - pairs: {team: platform}
    includeTemplates: true
