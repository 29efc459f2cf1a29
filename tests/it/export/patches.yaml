# Each document is part of both a profile and a kustomization, and must give the same objects in both.
patches:
  - patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: buildkit-operator-buildd, namespace: buildkit-operator}
      spec:
        replicas: 5
        template:
          spec:
            enableServiceLinks: null
            securityContext: {$patch: replace, runAsUser: 1000}
            tolerations: [{key: ci, operator: Exists}]
            volumes: [{name: scratch, emptyDir: {}}]
            containers:
              - {name: sidecar, image: "registry.example.com/sidecar:1"}
              - name: buildd
                args: [server]
                env: [{name: FIRST, value: a}, {name: SECOND, value: b}, {name: THIRD, value: c}]
                volumeMounts: [{name: scratch, mountPath: /scratch}]
                resources: {$patch: delete}
      ---
      apiVersion: v1
      kind: Service
      metadata: {name: buildkit-operator-buildd, namespace: buildkit-operator}
      spec:
        ports:
          - {port: 8443, protocol: TCP, appProtocol: https}
          - {port: 8443, protocol: UDP, name: quic}
  - target: {kind: Deployment, name: .*-buildd}
    patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: any}
      spec:
        template:
          spec:
            containers:
              - name: buildd
                env: [{name: THIRD, value: d}, {name: FIRST, $patch: delete}]
            topologySpreadConstraints:
              - {topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, maxSkew: 2}
              - {topologyKey: example.com/rack, whenUnsatisfiable: ScheduleAnyway, maxSkew: 1}
---
patches:
  - target: {kind: Deployment}
    patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: any}
      spec:
        template:
          spec:
            volumes: [{$patch: delete}]
            containers: [{$patch: replace}, {name: only, image: "registry.example.com/only:1"}]
  - target: {group: cert-manager.io, kind: Certificate, name: .*-daemon-certs}
    patch: |
      apiVersion: cert-manager.io/v1
      kind: Certificate
      metadata: {name: any}
      spec: {dnsNames: [only.example.com]}
---
patches:
  - target: {kind: Service|Deployment, labelSelector: "app.kubernetes.io/component in (buildd, gateway),!absent"}
    patch: |
      apiVersion: v1
      kind: Any
      metadata: {name: any, annotations: {chosen: first}, finalizers: [example.com/a, example.com/b]}
  - target: {version: v1, namespace: buildkit-.*, annotationSelector: chosen=first}
    patch: |
      apiVersion: v1
      kind: Any
      metadata: {name: any, labels: {second: chosen}, finalizers: [example.com/c, example.com/b]}
---
patches:
  - target: {group: apps, name: buildkit-operator-buildd}
    patch: |
      - {op: test, path: /spec/template/spec/containers/0/name, value: buildd}
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --last}
      - {op: add, path: /spec/template/spec/containers/0/args/1, value: --second}
      - {op: replace, path: /spec/replicas, value: 7}
      - {op: copy, from: /spec/replicas, path: /spec/minReadySeconds}
      - {op: move, from: /spec/replicas, path: /spec/revisionHistoryLimit}
      - {op: remove, path: /spec/template/spec/topologySpreadConstraints/0}
  - target: {kind: Role}
    patch: '[{"op": "add", "path": "/metadata/labels/example.com~1audited", "value": "true"}]'
---
patches:
  - target: {group: apps, name: buildkit-operator-buildd}
    patch: |
      - {op: add, path: /metadata/annotations/team, value: shop}
      - {op: test, path: /spec/paused, value: null}
      - {op: replace, path: /spec/paused, value: true}
      - {op: add, path: /spec/template/spec/containers/-1/args/-1, value: --last}
      - {op: move, from: /spec/template/spec/containers/0/args/0, path: /spec/template/spec/containers/0/args/-2}
      - {op: remove, path: /spec/template/spec/topologySpreadConstraints/-1}
---
labels:
  - pairs: {team: platform}
  - pairs: {example.com/cost-center: "42"}
    includeTemplates: true
