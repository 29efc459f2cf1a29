description: The forwarder that sends the logs of apps to their drains
family: apps
runlevel: rc3
needs: [namespaces]
enabled: apps.drains.enabled and not drill
images: [image]
values:
  apps.drains.enabled:
    type: bool
    default: false
    description: Whether the forwarder of log drains, the Deployment bko-drains, is installed; it runs apps.replicas pods, of which one is the leader
  apps.drains.allowedNetworks:
    type: list
    items: string
    format: cidr
    default: []
    description: Private or in-cluster address ranges to which every project may send its logs; http:// works only within them, and never to a link-local or a cloud's metadata address
  apps.drains.caBundle:
    type: string
    format: authorities
    default: ""
    description: CA certificates of drain receivers in PEM, in addition to the public ones
  apps.drains.memory:
    type: size
    default: 512Mi
    description: Memory limit of the forwarder
