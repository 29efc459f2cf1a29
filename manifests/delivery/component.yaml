description: The server that runs data packages, and its permissions
family: delivery
runlevel: rc3
needs: [namespaces]
images: [image]
values:
  delivery.enabled:
    type: bool
    default: false
    description: Whether delivery of data packages is installed
  delivery.namespace:
    type: string
    format: label
    default: bko-delivery
    description: Namespace of the delivery server; it needs the Secrets of imagePullSecrets too
  delivery.cells:
    type: list
    items: map
    format: cells
    default: []
    description: Cells to create, each with name and namespace, and optionally deployFrom, labels, pullSecrets and signatures
  delivery.signatures.mode:
    type: enum
    choices: ["off", warn, require]
    default: "off"
    description: What happens to a package without a trusted signature, in cells that have no policy of their own
  delivery.signatures.keys:
    type: list
    items: string
    default: []
    description: Public keys in PEM whose signatures are trusted
  delivery.signatures.identities:
    type: list
    items: map
    default: []
    description: Keyless signers that are trusted, each with issuer and subject
  delivery.signatures.trustedRoot:
    type: string
    default: ""
    description: Sigstore's trusted root as JSON text, for keyless signers
  delivery.pullSecrets:
    type: list
    items: string
    format: name
    default: []
    description: Pull secrets in the server's namespace that it uses to fetch packages for every cell; you must create them
  delivery.registry.concurrency:
    type: int
    min: 1
    max: 256
    default: 8
    description: Maximum number of concurrent requests to one registry
  delivery.registry.rate:
    type: int
    min: 0
    max: 100000
    default: 0
    description: Maximum requests per second to one registry; 0 sets no limit
  delivery.lineage.url:
    type: string
    format: lineage-url
    default: ""
    description: Base URL of the OpenLineage server that runs are reported to; empty sends nothing
  delivery.lineage.secret:
    type: string
    format: name
    optional: true
    default: ""
    description: Secret in the server's namespace whose key "apiKey" is sent to the OpenLineage server; you must create it
  delivery.generateKey:
    type: bool
    default: true
    description: Whether the Secret bko-delivery-key is created if it is missing; if not, create it with 16 bytes or more under "key". A new key restarts streaming packages once
  delivery.concurrency:
    type: int
    min: 1
    max: 256
    default: 16
    description: Number of PackageDeployments that are reconciled concurrently
  delivery.replicas:
    type: int
    min: 1
    max: 5
    default: 1
    description: Pods of the delivery server; one leads, and the others stand by
  delivery.resources.requests.cpu:
    type: quantity
    default: 50m
    description: CPU request of the delivery server
  delivery.resources.requests.memory:
    type: size
    default: 128Mi
    description: Memory request of the delivery server
  delivery.resources.limits.memory:
    type: size
    default: 1Gi
    description: Memory limit of the delivery server
  delivery.nodeSelector:
    type: map
    items: string
    format: labels
    default: {}
    description: Labels of the nodes that the delivery server runs on
  delivery.tolerations:
    type: list
    items: map
    format: tolerations
    default: []
    description: Taints that the delivery server tolerates
generated:
  - namespace: "{{ delivery.namespace }}"
    secret: bko-delivery-key
    key: key
    bytes: 32
    make: delivery.generateKey
