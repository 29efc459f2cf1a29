description: StorageClass for the caches' volumes, if the cluster has no suitable one
family: farm
values:
  storage.class.create:
    type: bool
    default: false
    description: Whether a StorageClass for caches is installed; new caches then use it, unless cache.storageClass is set
  storage.class.name:
    type: string
    format: name
    default: buildkit-cache
    description: Name of that StorageClass
  storage.class.provisioner:
    type: string
    format: driver
    optional: true
    default: ""
    description: CSI driver of that StorageClass, such as ebs.csi.aws.com
  storage.class.parameters:
    type: map
    items: string
    format: parameters
    default: {}
    description: Parameters of that CSI driver
