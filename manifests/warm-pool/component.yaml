description: Placeholder pods that reserve capacity on nodes until a daemon needs it
family: farm
runlevel: rc4
needs: [namespaces]
enabled: warmPool.replicas
images: [image]
policy:
  # A placeholder that waits for a node is doing its job.
  readiness:
    - {group: apps, kind: Deployment, optional: true}
values:
  warmPool.replicas:
    type: int
    min: 0
    max: 10000
    default: 0
    description: Number of placeholder pods; 0 means no warm pool
  warmPool.requests.cpu:
    type: quantity
    default: "1"
    description: CPU that each placeholder reserves
  warmPool.requests.memory:
    type: size
    default: 2Gi
    description: Memory that each placeholder reserves
