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
