description: Service accounts and their roles
family: farm
needs: [namespaces]
values:
  lostNodes.recover:
    type: bool
    default: false
    description: Whether the server may read nodes and volumes, through a ClusterRole, so that it can replace a cache that is bound to a deleted node
