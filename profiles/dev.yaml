description: One machine; one replica of each, no load balancer, small volumes
extends: default
values:
  server:
    replicas: 1
  projects:
    idleSeconds: 300
  cache:
    sizeGi: 5
  networkPolicy:
    # Only this machine reaches the farm, and the networks of most desktop clusters enforce nothing.
    requireEnforcement: false
  gateway:
    # Resolves to the own machine: reach it by a port forward or the node port.
    domains: [buildkit.localhost]
    replicas: 1
    drainSeconds: 30
    service:
      type: NodePort
