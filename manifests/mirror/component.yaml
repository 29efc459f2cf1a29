description: Pull-through cache for base images
family: farm
runlevel: rc2
needs: [namespaces]
enabled: mirror.enabled
images: [mirror.image]
values:
  mirror.enabled:
    type: bool
    default: false
    description: Whether daemons pull through the bundled registry mirror
  mirror.registry:
    type: string
    format: registry
    default: docker.io
    description: Registry whose images are pulled through the mirror, as written in image names
  mirror.upstream:
    type: string
    format: url
    default: ""
    description: URL that the mirror pulls from; empty means that registry, by HTTPS
  mirror.image:
    type: image
    default: $images.registry
    description: Image of the mirror, CNCF Distribution 2 or 3
  mirror.storage:
    type: size
    default: 20Gi
    description: Size of the mirror's volume
  mirror.storageClass:
    type: string
    format: name
    optional: true
    default: ""
    description: StorageClass of the mirror's volume; empty means the one that storage.class.create installs, else the cluster's default
  mirror.resources.requests.cpu:
    type: quantity
    default: 50m
    description: CPU request of the mirror
  mirror.resources.requests.memory:
    type: size
    default: 128Mi
    description: Memory request of the mirror
  mirror.resources.limits.cpu:
    type: quantity
    default: "1"
    description: CPU limit of the mirror
  mirror.resources.limits.memory:
    type: size
    default: 512Mi
    description: Memory limit of the mirror
