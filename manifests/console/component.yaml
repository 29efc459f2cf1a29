description: Serves the API, signs people in, and answers the edge's questions
family: console
runlevel: rc4
needs: [namespaces]
images: [image]
values:
  console.enabled:
    type: bool
    default: false
    description: Whether the console is installed; true by default where apps have the edge, which needs it
  console.replicas:
    type: int
    min: 1
    max: 20
    default: 2
    description: Pods of the console
  console.resources.requests.cpu:
    type: quantity
    default: 100m
    description: CPU request of a pod of the console, which is also its share of a busy node
  console.url:
    type: string
    format: origin
    optional: true
    default: ""
    description: Address at which people reach the console, without a path; empty means https://shpyrd.DOMAIN behind the edge, and none without it
  console.trustedProxies:
    type: list
    items: string
    format: network
    default: []
    description: Addresses of proxies in front of the console, such as your own Ingress, which are trusted to name the client's address; behind the edge, those of edge.trustedProxies count too
  console.passwords:
    type: bool
    default: true
    description: Whether people may sign in with a local password
  console.auditDays:
    type: int
    min: 0
    max: 36500
    default: 400
    description: Days for which entries of the audit trail are kept; 0 means for ever
  console.ownerLink:
    type: bool
    default: false
    description: Whether `cluster init` ends with a one-time link on which the first owner signs up, as long as there is none
  console.creators.teams:
    type: list
    items: string
    format: label
    default: []
    description: Teams whose people may create a project, and become its admin; a platform-admin always may
  console.creators.everybody:
    type: bool
    default: false
    description: Whether whoever can sign in may create a project; with an OpenID provider, that is whoever has an account there
  console.creators.maxProjects:
    type: int
    min: 0
    max: 10000
    default: 0
    description: Projects that each person whom console.creators admits may have created, kept ones included; 0 means any number
  console.oidc.issuer:
    type: string
    format: https-url
    optional: true
    default: ""
    description: Issuer of the OpenID provider with which people sign in; empty means none
  console.oidc.clientId:
    type: string
    default: ""
    description: The console's name at that provider
  console.oidc.clientSecret:
    type: string
    format: name
    optional: true
    default: ""
    description: Name of a Secret of bko-console whose key "secret" holds the client's secret; yours to make; empty for a public client
  console.oidc.scopes:
    type: list
    items: string
    default: [openid, email, profile]
    description: Scopes that the console asks for; some providers name groups only with the scope groups
  console.oidc.groupsClaim:
    type: string
    default: groups
    description: Claim of the ID token that lists a person's groups; empty means none
  console.oidc.caBundle:
    type: string
    format: authorities
    default: ""
    description: Certificate authorities of the OpenID provider in PEM, beside the public ones
  console.database.secret:
    type: string
    format: name
    optional: true
    default: ""
    description: Name of a Secret of bko-console whose key "url" leads to a managed PostgreSQL, used instead of the bundled one; yours to make
safeDefaults:
  totp-encryption:
    effect: the keys of authenticator apps are encrypted with the Secret bko-console-key; the console restarts
earlierDefaults:
  console.auditDays: 0
impliedBy:
  console.enabled: {apps.enabled: true, apps.routing.mode: edge}
generated:
  - namespace: bko-console
    secret: shpyrd-admin-token
    key: token
    bytes: 32
  - namespace: bko-console
    secret: bko-console-key
    key: key
    bytes: 32
  - namespace: bko-console
    secret: "{{ console.oidc.clientSecret }}"
    key: secret
    bytes: 0
    within: CLIENT_SECRET
    when: console.oidc.clientSecret
    make: "false"
  - namespace: bko-console
    secret: "{{ console.database.secret }}"
    key: url
    bytes: 0
    within: postgres://USER:PASSWORD@HOST/DATABASE
    when: console.database.secret
    make: "false"
