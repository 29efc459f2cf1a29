description: The three namespaces, each with its Pod Security level
enabled: namespaces.create
values:
  namespaces.create:
    type: bool
    default: true
    description: Whether the namespaces are part of the installation; those that exist are adopted
  namespaces.operator:
    type: string
    format: label
    default: buildkit-operator
    description: Namespace of the server, the gateway and the installation's record
  namespaces.operatorLabels:
    type: map
    items: string
    default: {}
    description: Additional labels of that namespace, such as the one that makes its pods wait for a load balancer
  namespaces.builds:
    type: string
    format: label
    default: buildkit-builds
    description: Namespace of the projects, their daemons, caches and certificates
  namespaces.system:
    type: string
    format: label
    default: buildkit-system
    description: Namespace of the node components for sandboxed daemons
