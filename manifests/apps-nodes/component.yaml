description: Tells each node's container runtime where the registry of apps is, and who signed its certificate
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
    description: Folder of the nodes that containerd's config_path names; empty writes nothing for containerd
  apps.nodes.crioPath:
    type: string
    format: node-folder
    default: /etc/containers
    description: Folder of the nodes with CRI-O's configuration of registries; empty writes nothing for CRI-O
  apps.nodes.hostsEntry:
    type: bool
    default: false
    description: Whether each node's /etc/hosts gets a line for the registry, which CRI-O needs; a first init switches it on if a node runs CRI-O
