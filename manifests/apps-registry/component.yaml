description: The registry of apps' images, and the store of their sources
family: apps
runlevel: rc3
needs: [namespaces]
images: [image, apps.registry.image]
values:
  apps.registry.clusterIP:
    type: string
    format: address
    default: 10.96.0.50
    description: Address of the registry's Service, which nodes pull from; the first init chooses another if this one is taken or outside the cluster's Service range
  apps.registry.image:
    type: image
    default: $images.registry
    description: Image of the registry, CNCF Distribution with the program registry on its PATH
  apps.registry.storage:
    type: size
    default: 20Gi
    description: Size of the volume with images and sources
  apps.registry.storageClass:
    type: string
    format: name
    optional: true
    default: ""
    description: StorageClass of that volume; empty means the one that storage.class.create installs, else the cluster's default
  apps.registry.collectEvery:
    type: duration
    min: 60
    default: 24h
    description: How often unreferenced images and sources are deleted
  apps.registry.trimReleases:
    type: bool
    default: true
    description: Whether the images and sources of old releases are deleted when the registry's disk is 68% full; the live and the previous release always stay
  apps.registry.external:
    type: string
    format: registry
    default: ""
    description: External registry, with an optional path, that stores the images of apps instead of the bundled one
  apps.registry.externalSecret:
    type: string
    format: name
    optional: true
    default: ""
    description: Secret in bko-apps whose key ".dockerconfigjson" gives every project access to the external registry; you create it
  apps.privateImages.detect:
    type: bool
    default: true
    description: Whether, with imagePullSecrets, the platform's images in the registry of our own image and in images.registry are added to apps.privateImages.list
  apps.privateImages.list:
    type: list
    items: image
    default: []
    description: Platform images that need a login, written exactly as in the other values; the bundled registry relays them to the pods of projects
  apps.registry.resources.requests.cpu:
    type: quantity
    default: 50m
    description: CPU request of the registry
  apps.registry.resources.requests.memory:
    type: size
    default: 128Mi
    description: Memory request of the registry
  apps.registry.resources.limits.memory:
    type: size
    default: 1Gi
    description: Memory limit of the registry
earlierDefaults:
  apps.privateImages.detect: false
  apps.registry.trimReleases: false
