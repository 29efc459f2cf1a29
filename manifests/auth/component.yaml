description: The token of the routing API, and the one that our own pods know one another by, made once and kept
family: farm
needs: [namespaces]
values:
  auth.open:
    type: bool
    default: false
    description: Whether anybody who reaches the routing API may use it
  auth.tokenSecret:
    type: string
    format: name
    default: buildkit-operator-token
    description: Secret of the operator namespace whose key "token" callers must present; made when it is missing
  auth.internalTokenSecret:
    type: string
    format: name
    default: buildkit-operator-internal
    description: Secret of the operator namespace whose key "token" our own pods present to one another; made when it is missing
  auth.generate:
    type: bool
    default: true
    description: Whether these two Secrets are made when they are missing; if not, they are yours to make
  auth.adminTokenSecret:
    type: string
    format: name
    optional: true
    default: ""
    description: Secret of the operator namespace whose key "token" lets its holder act for any repository; yours to make
  identity.dataPath:
    type: enum
    choices: [shared, project]
    default: shared
    description: "Client certificates that a daemon accepts: shared, all of the farm's authority; project, only those that /route has made for this daemon"
  identity.certificateLifetime:
    type: duration
    min: 10
    max: 86400
    default: 1h
    description: How long a client certificate from /route opens new connections
  identity.seedSecret:
    type: string
    format: name
    optional: true
    default: ""
    description: Secret of the operator namespace from whose key "seed" each daemon's client authority is derived; made when it is missing, unless auth.generate is false. Empty means the key of the farm's authority
generated:
  - namespace: "{{ namespaces.operator }}"
    secret: "{{ auth.tokenSecret }}"
    key: token
    bytes: 32
    when: not auth.open
    make: auth.generate
  - namespace: "{{ namespaces.operator }}"
    secret: "{{ auth.internalTokenSecret }}"
    key: token
    bytes: 32
    make: auth.generate
  - namespace: "{{ namespaces.operator }}"
    secret: "{{ identity.seedSecret }}"
    key: seed
    bytes: 32
    when: identity.seedSecret != ''
    make: auth.generate
