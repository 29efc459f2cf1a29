description: Gives each node's container runtime the address and the certificate authority of the registry of apps
family: apps
runlevel: rc3
needs: [namespaces]
enabled: not apps.registry.external and (apps.nodes.containerdPath or apps.nodes.crioPath)
images: [image]
values:
  apps.nodes.containerdPath:
    type: string
    format: node-folder
    default: /etc/containerd/certs.d
    description: Folder on the nodes that containerd's config_path points to; the first init detects it for known distributions; empty writes nothing for containerd
  apps.nodes.crioPath:
    type: string
    format: node-folder
    default: /etc/containers
    description: Folder on the nodes with CRI-O's registry configuration; empty writes nothing for CRI-O
  apps.nodes.storagePath:
    type: string
    format: node-folder
    default: ""
    description: Folder on the nodes where local-path stores volumes; it is monitored so that an app that fills the disk is stopped; init sets it on a single k3s server; empty disables this
  apps.nodes.runtimeSocket:
    type: string
    format: node-socket
    default: ""
    description: Socket of the nodes' container runtime, through which unused images of apps are removed; init sets it on one server with k3s; empty leaves them to the kubelet
  apps.nodes.hostsEntry:
    type: bool
    default: false
    description: Whether each node's /etc/hosts gets a line for the registry, which CRI-O needs; a first init switches it on if a node runs CRI-O
