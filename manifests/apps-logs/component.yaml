description: VictoriaLogs, which keeps the logs of apps after their instances are gone
family: apps
runlevel: rc3
needs: [namespaces]
enabled: apps.logs.enabled and apps.drains.enabled and not drill
images: [apps.logs.image]
values:
  apps.logs.enabled:
    type: bool
    default: false
    description: Whether the log store is installed, which `app logs --since` searches; it needs apps.drains.enabled, and a new installation on one server turns it on
  apps.logs.image:
    type: image
    default: $images.victorialogs
    description: Image of the log store, with VictoriaLogs 1.52 or later as its entrypoint
  apps.logs.storageGi:
    type: int
    min: 1
    max: 16384
    default: 2
    description: Size of the log store's volume in GiB; the oldest day is deleted when three quarters of it are full
  apps.logs.storageClass:
    type: string
    format: name
    optional: true
    default: ""
    description: StorageClass of that volume; empty means the one that storage.class.create installs, else the cluster's default
  apps.logs.retentionDays:
    type: int
    min: 1
    max: 365
    default: 7
    description: Days for which the log store keeps lines
  apps.logs.dailyMiPerApp:
    type: int
    min: 1
    max: 1048576
    default: 64
    description: MiB of log text that one app may store in a day; the limit is lower if the volume is too small for it
  apps.logs.memory:
    type: size
    default: 512Mi
    description: Memory limit of the log store
generated:
  - namespace: bko-apps
    secret: logs
    key: password
    bytes: 32
