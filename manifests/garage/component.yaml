description: Garage, the S3 server that holds the buckets of apps
family: apps
runlevel: rc3
needs: [namespaces]
enabled: apps.buckets.enabled
images: [apps.buckets.image]
values:
  apps.buckets.enabled:
    type: bool
    default: false
    description: Whether apps can have buckets, for which one Garage server is installed
  apps.buckets.startOnFirstUse:
    type: bool
    default: false
    description: Whether Garage is installed without a pod, and the controller starts it when a bucket needs it; a new installation on one server sets it
  apps.buckets.host:
    type: host
    optional: true
    default: ""
    description: Host at which the edge serves the buckets' S3 API to browsers, such as s3.apps.example.com; empty means none
  apps.buckets.image:
    type: image
    default: $images.garage
    description: Image of the bucket server, with version 2 of Garage at /garage
  apps.buckets.storage:
    type: size
    default: 20Gi
    description: Size of the volume that all buckets share
  apps.buckets.storageClass:
    type: string
    format: name
    optional: true
    default: ""
    description: StorageClass of that volume; empty means the one that storage.class.create installs, else the cluster's default
  apps.buckets.resources.requests.cpu:
    type: quantity
    default: 50m
    description: CPU request of Garage
  apps.buckets.resources.requests.memory:
    type: size
    default: 256Mi
    description: Memory request of Garage
  apps.buckets.resources.limits.memory:
    type: size
    default: 1Gi
    description: Memory limit of Garage
generated:
  - namespace: bko-apps
    secret: garage
    key: token
    bytes: 32
