description: The routing API's token, and the token that the farm's own pods authenticate with; created once and kept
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
    description: Secret in the operator namespace whose key "token" callers must present; created if it is missing
  auth.internalTokenSecret:
    type: string
    format: name
    default: buildkit-operator-internal
    description: Secret in the operator namespace whose key "token" the farm's own pods present to each other; created if it is missing
  auth.generate:
    type: bool
    default: true
    description: Whether these two Secrets are created if they are missing; if not, you must create them
  auth.adminTokenSecret:
    type: string
    format: name
    optional: true
    default: ""
    description: Secret in the operator namespace whose key "token" lets its holder act for any repository; you must create it
  identity.dataPath:
    type: enum
    choices: [shared, project]
    default: project
    description: "Client certificates that a daemon accepts: project, only those that /route issued for this daemon; shared, all that the farm's CA signed, which the clients of buildkit-operator need. With auth.open the default is shared"
  identity.certificateLifetime:
    type: duration
    min: 10
    max: 86400
    default: 1h
    description: How long a client certificate from /route is valid for new connections
  identity.seedSecret:
    type: string
    format: name
    optional: true
    default: ""
    description: Secret in the operator namespace from whose key "seed" each daemon's client CA is derived; created if it is missing, unless auth.generate is false. Empty means the key of the farm's CA with certs.mode self, and otherwise buildkit-operator-seed
safeDefaults:
  identity.dataPath:
    was: shared
    when: {apps.enabled: false}
    effect: each build gets a certificate for its own daemon, and the shared one opens none; daemons restart once they are idle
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
