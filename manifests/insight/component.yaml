description: Stores the build history and build logs, for the dashboard
family: farm
runlevel: rc4
needs: [namespaces]
enabled: insight.enabled
images: [image]
policy:
  # Builds do not need it, so a volume that never binds must not fail the installation.
  dispensable: true
  readiness:
    - {group: apps, kind: StatefulSet, optional: true}
    - {group: cert-manager.io, kind: Certificate, ready: [Ready], optional: true}
values:
  insight.enabled:
    type: bool
    default: false
    description: Whether the build history and build logs are stored; true by default if the console is installed
  insight.size:
    type: size
    default: 10Gi
    description: Size of the history's volume when it is created, at least 256Mi; the history uses at most 80% of it
  insight.storageClass:
    type: string
    format: name
    optional: true
    default: ""
    description: StorageClass of that volume; empty means the one that storage.class.create installs, else the cluster's default
  insight.keep.buildDays:
    type: int
    min: 1
    max: 3650
    default: 90
    description: Number of days to keep a build
  insight.keep.buildsPerProject:
    type: int
    min: 1
    max: 100000
    default: 500
    description: Number of builds to keep per project
  insight.keep.logDays:
    type: int
    min: 1
    max: 3650
    default: 14
    description: Number of days to keep a build's log
  insight.keep.logSize:
    type: size
    default: 5Gi
    description: Maximum total size of the compressed logs; they never use more than two thirds of the history's disk space
  insight.resources.requests.cpu:
    type: quantity
    default: 10m
    description: CPU request of insight
  insight.resources.requests.memory:
    type: size
    default: 64Mi
    description: Memory request of insight
  insight.resources.limits.memory:
    type: size
    default: 1Gi
    description: Memory limit of insight
impliedBy:
  insight.enabled: {console.enabled: true, farm.enabled: true}
generated:
  - namespace: "{{ namespaces.operator }}"
    secret: buildkit-operator-insight-token
    key: token
    bytes: 32
