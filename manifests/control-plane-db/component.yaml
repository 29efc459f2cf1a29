description: PostgreSQL with the console's people, teams, grants, tokens, sessions and audit trail
family: console
runlevel: rc4
needs: [namespaces]
enabled: console.database.enabled and not console.database.secret
images: [console.database.image]
values:
  console.database.enabled:
    type: bool
    default: false
    description: Whether the console has the bundled database; true by default where apps are installed
  console.database.image:
    type: image
    default: $images.postgres.17
    description: Image of that database, with sh and PostgreSQL's programs on its PATH, and the user postgres as 999
  console.database.size:
    type: size
    default: 5Gi
    description: Size of its volume, when that is made
  console.database.storageClass:
    type: string
    format: name
    optional: true
    default: ""
    description: StorageClass of that volume; empty means the one that storage.class.create installs, else the cluster's default
impliedBy:
  console.database.enabled: {apps.enabled: true}
generated:
  - namespace: bko-console
    secret: control-plane-db
    key: url
    bytes: 32
    within: postgres://console:*@control-plane-db.bko-console.svc:5432/console?sslmode=disable
