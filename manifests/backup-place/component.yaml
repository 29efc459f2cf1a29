description: The backup location, and the namespace that holds its key
family: backup
runlevel: rc0
needs: [namespaces]
enabled: backup.url
values:
  backup.enabled:
    type: bool
    default: true
    description: Whether the backup location and the nightly backup are installed once backup.url is set
  backup.url:
    type: string
    format: backup-url
    optional: true
    default: ""
    description: Where backups go, as s3://BUCKET/PREFIX of a bucket that exists, or the path of a folder that the server has mounted; empty means that none are made
  backup.endpoint:
    type: string
    format: url
    default: ""
    description: URL of the S3 server; empty means AWS
  backup.region:
    type: string
    format: s3-name
    default: us-east-1
    description: Region of the bucket
  backup.addressing:
    type: enum
    choices: [auto, path, virtual]
    default: auto
    description: Whether the bucket's name is in the path of a URL or in its host; auto means the host at AWS only
  backup.provider:
    type: enum
    choices:
      [auto, AWS, Alibaba, ArvanCloud, BizflyCloud, Ceph, ChinaMobile, Cloudflare, Cubbit, DigitalOcean, Dreamhost,
      Exaba, FileLu, FlashBlade, GCS, Hetzner, HuaweiOBS, IBMCOS, IDrive, Intercolo, IONOS, Leviia, Liara, Linode,
      LyveCloud, Magalu, Mega, Minio, Netease, Outscale, OVHcloud, Petabox, Qiniu, Rabata, RackCorp, Rclone, Scaleway,
      SeaweedFS, Selectel, Servercore, SpectraLogic, StackPath, Storj, Synology, TencentCOS, Wasabi, Zata, Other]
    default: auto
    description: The S3 provider as rclone names it, for the backups of volumes, buckets and Redis; auto chooses it by backup.endpoint
  backup.patienceSeconds:
    type: int
    min: 0
    max: 3600
    default: 300
    description: For how long a Job repeats a request while the S3 server is away, before its backup fails
  backup.secret:
    type: string
    format: name
    optional: true
    default: ""
    description: Secret of bko-backup with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, as `cluster backup-key` makes it
  backup.caBundle:
    type: string
    format: authorities
    default: ""
    description: Certificate authorities of the S3 server in PEM, beside the public ones
  backup.recipients:
    type: list
    items: string
    format: age-recipient
    default: []
    description: Public keys of age to which backups are encrypted; the private key of any of them opens a backup, so keep those outside the cluster; empty means that the installation makes a key, which `cluster recovery-file` writes out
  backup.schedule:
    type: string
    format: backup-schedule
    optional: true
    default: "0 3 * * *"
    description: When the cluster's archive is written, as a cron line in UTC; empty means only by hand
  backup.keep:
    type: int
    min: 1
    max: 1000
    default: 14
    description: How many of its own archives the installation keeps
  backup.changes:
    type: bool
    default: true
    description: Whether releases, config vars, apps and access are saved within minutes of a change; it needs backup.schedule
  backup.log:
    type: bool
    default: true
    description: Whether builtin databases can return to any second, by their write-ahead log; a change restarts them
  backup.volumes:
    type: bool
    default: true
    description: Whether the volumes, buckets and persistent Redis of apps are backed up
  backup.images:
    type: bool
    default: true
    description: Whether the images of live releases are backed up with the archive
  backup.resticImage:
    type: image
    default: $images.restic
    description: Image with restic on its PATH, for the Jobs that back up and restore volumes, buckets and Redis
  backup.rcloneImage:
    type: image
    default: $images.rclone
    description: Image with rclone and sh on its PATH, which serves the backup location to those Jobs, and a folder to the controller
safeDefaults:
  backup.images:
    was: false
    when: {apps.enabled: true}
    effect: the images of live releases are backed up; nothing restarts
  backup.log:
    was: false
    when: {apps.enabled: true}
    effect: built-in databases can return to any second; each restarts once
  backup.volumes:
    was: false
    when: {apps.enabled: true}
    effect: volumes, buckets and persistent Redis are backed up; nothing restarts
generated:
  # The seed of the installation's own key. The pods that back up data cannot mount a Secret of this namespace.
  - namespace: "{{ namespaces.operator }}"
    secret: bko-backup-identity
    key: seed
    bytes: 32
    when: not backup.recipients
  # The family replaces this value with the seed's public key.
  - namespace: bko-backup
    secret: bko-backup-recipient
    key: recipient
    bytes: 32
    when: not backup.recipients
  - namespace: bko-backup
    secret: "{{ backup.secret }}"
    key: AWS_ACCESS_KEY_ID
    bytes: 0
    within: KEY_ID
    when: backup.secret and backup.url[:1] != '/'
    make: "false"
  - namespace: bko-backup
    secret: "{{ backup.secret }}"
    key: AWS_SECRET_ACCESS_KEY
    bytes: 0
    within: SECRET_KEY
    when: backup.secret and backup.url[:1] != '/'
    make: "false"
