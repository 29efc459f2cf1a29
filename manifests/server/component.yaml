description: Controller and routing API
family: farm
needs: [namespaces, crd, certificates, auth, rbac]
images: [image]
values:
  server.replicas:
    type: int
    min: 1
    max: 16
    default: 2
    description: Number of server pods; one of them reconciles, all of them route
  server.resources.requests.cpu:
    type: quantity
    default: 100m
    description: CPU request of the server
  server.resources.requests.memory:
    type: size
    default: 128Mi
    description: Memory request of the server
  server.resources.limits.cpu:
    type: quantity
    optional: true
    default: 500m
    description: CPU limit of the server; empty means none
  server.resources.limits.memory:
    type: size
    optional: true
    default: 512Mi
    description: Memory limit of the server; empty means none
  server.service.type:
    type: enum
    choices: [ClusterIP, NodePort, LoadBalancer]
    default: ClusterIP
    description: Type of the routing API's Service
  server.service.aliases:
    type: list
    items: string
    format: label
    default: []
    description: Additional names of the routing API's Service, such as those of an adopted installation with another name; if set, these Services get the configured type, and the default one is internal to the cluster
  server.service.annotations:
    type: map
    items: string
    format: annotations
    default: {}
    description: Annotations of the routing API's Service
  server.service.loadBalancerSourceRanges:
    type: list
    items: string
    format: cidr
    restricts: true
    default: []
    description: Addresses that may reach the routing API; a LoadBalancer must have some
  server.podAnnotations:
    type: map
    items: string
    format: annotations
    default: {}
    description: Annotations of the server pods
  server.nodeSelector:
    type: map
    items: string
    format: labels
    default: {}
    description: Labels of the nodes that server pods may run on
  server.tolerations:
    type: list
    items: map
    format: tolerations
    default: []
    description: Tolerations of the server pods
  server.priorityClassName:
    type: string
    format: name
    optional: true
    default: ""
    description: Priority class of the server pods
  routeWait:
    type: duration
    min: 1
    max: 3600
    default: 180s
    description: How long /route waits for a daemon
  maxColdStarts:
    type: int
    min: 1
    default: 8
    description: How many daemons may start at once
  api.rateLimit:
    type: int
    min: 0
    default: 50
    description: Requests per second that the routing API accepts from each caller; 0 means no limit
  api.rateBurst:
    type: int
    min: 1
    default: 100
    description: Number of requests that one caller may send in a burst
  api.maxConns:
    type: int
    min: 0
    default: 2048
    description: Maximum number of open connections to the routing API per server; at the limit, connections without a request are closed first; 0 means no limit
  api.trustedProxies:
    type: list
    items: string
    format: network
    default: []
    description: Networks of proxies whose X-Forwarded-For is trusted, such as 10.0.0.0/8
  oidc.providers:
    type: list
    items: map
    format: providers
    default: []
    description: Identity providers whose job tokens are accepted, each with type and, where needed, issuer, audience, repoClaim, host, strictUnprotectedRefs, allowNonAscii and rules; put private CAs into oidc.caBundle
  oidc.repoAllowlist:
    type: list
    items: string
    format: pattern
    restricts: true
    default: []
    description: Repositories that identities may build, such as github.com/acme/*, or * for all; required unless all providers have the type kubernetes
  oidc.disable:
    type: bool
    default: false
    description: Whether identity tokens are disabled, even if providers are configured
  oidc.trustEvents:
    type: list
    items: string
    format: event
    default: []
    description: Events whose builds are trusted although somebody else may have caused them, such as workflow_run
  oidc.caBundle:
    type: string
    format: authorities
    default: ""
    description: CA certificates of identity providers in PEM, in addition to the public ones
  oidc.adminTokenSecret:
    type: string
    format: name
    optional: true
    default: ""
    description: buildkit-operator's name for auth.adminTokenSecret, which takes precedence
  api.requireBuildId:
    type: bool
    default: false
    description: Whether /complete must include the build's id
  api.tlsSecret:
    type: string
    format: name
    optional: true
    default: ""
    description: Secret in the operator namespace with the keys tls.crt and tls.key that the routing API presents as api.<domain>, which you must create; empty means a certificate from the farm's own CA
  unusedEntrySeconds:
    type: int
    min: 0
    default: 600
    description: Seconds after which a build that was never released stops keeping its daemon up, if the daemon has no build and no connection; 0 waits for maxBuildSeconds
  projects.idleSeconds:
    type: int
    min: 0
    default: 900
    description: Idle seconds until a new project's daemon scales to zero
  projects.maxPerRepository:
    type: int
    min: 0
    max: 65535
    default: 200
    description: Maximum number of projects per repository, and of its concurrent forks for pull requests; 0 means no limit
  projects.securityProfile:
    type: enum
    choices: [rootless, userns, privileged]
    default: rootless
    description: How the daemons of new projects and of their forks are confined; privileged is root on the node
  projects.defaults:
    type: list
    items: map
    format: rules
    default: []
    description: "Rules for new projects, of which the first match applies: match (repo, name, arch), tier, idleTimeoutSec, cacheVolumeGi, s3Cache, resources"
  adaptiveIdle.maxSeconds:
    type: int
    min: 0
    default: 21600
    description: Maximum idle timeout in seconds for a project that builds often; 0 keeps every project at its own timeout
  forks.sandbox.runtimeClass:
    type: string
    format: name
    optional: true
    restricts: true
    default: ""
    description: RuntimeClass that runs each daemon for untrusted builds in its own virtual machine; empty means none
  forks.sandbox.image:
    type: image
    optional: true
    default: ""
    description: Image of the daemons in the sandbox; empty means that of the others without `-rootless`
  daemon.scheduling:
    type: map
    format: scheduling
    default: {}
    description: nodeSelector, tolerations, affinity and pinArch of the daemons; the build's architecture takes precedence
  daemon.requests.cpu:
    type: quantity
    optional: true
    default: ""
    description: CPU request of each daemon; empty means 250m, or 500m for a hot project
  daemon.requests.memory:
    type: size
    optional: true
    default: ""
    description: Memory request of each daemon; empty means 512Mi, or 1Gi for a hot project
  daemon.limits.memory:
    type: size
    optional: true
    default: ""
    description: Memory limit of a daemon with its build steps, unless its project sets one; a step is stopped with a message shortly before the limit; empty means no limit
  daemon.priorityClassName:
    type: string
    format: name
    optional: true
    default: ""
    description: Priority class of the daemons; with one, idle daemons scale to zero when no node has capacity for another; empty means none, or that of apps.builds.giveWay
  daemon.maxIdleMemory:
    type: size
    optional: true
    default: 2Gi
    description: Resident memory of buildkitd above which an idle daemon is restarted; empty or 0 means never
  daemon.memorySettleSeconds:
    type: int
    min: 1
    max: 3600
    default: 30
    description: Seconds after a daemon's last build at which its memory is compared with the limit for idle daemons, from 1 to 3600
  daemon.volumeWaitSeconds:
    type: int
    min: 1
    max: 3600
    default: 30
    description: Seconds that a daemon's volume may take to be mounted before routes fail, from 1 to 3600; it may take three times as long to be created, detached or attached
  daemon.unschedulableWaitSeconds:
    type: int
    min: 0
    max: 3600
    default: 8
    description: Seconds that a daemon which fits on no node waits before routes fail, once an autoscaler has declined it; four times as long while no autoscaler has responded
  forks.idleSeconds:
    type: int
    min: 0
    default: 300
    description: Idle seconds until the daemon of untrusted builds is removed with its cache
  snapshots.class:
    type: string
    format: name
    optional: true
    default: ""
    description: VolumeSnapshotClass of the caches' snapshots; empty disables snapshots
  snapshots.keep:
    type: int
    min: 1
    default: 3
    description: Ready snapshots that each project keeps
  snapshots.everySeconds:
    type: int
    min: 0
    default: 0
    description: Minimum seconds between the snapshots of a new project; 0 disables snapshots
  snapshots.seedForks:
    type: bool
    default: false
    description: Whether a fork starts from its project's latest snapshot, which lets untrusted builds read that cache
  autoGrow.thresholdPct:
    type: int
    min: 0
    max: 100
    default: 80
    description: Usage in percent at which a cache's volume grows; 0 disables automatic growth
  autoGrow.factor:
    type: string
    format: factor
    default: "1.5"
    description: Factor by which a volume grows automatically
  autoGrow.maxGi:
    type: int
    min: 1
    max: 65536
    default: 240
    description: Size in GiB up to which a volume grows automatically
  sweep.mode:
    type: enum
    choices: ["off", report, copies, delete]
    default: copies
    description: What happens to caches without a project; copies deletes those of forks and clones, and reports the others
  sweep.every:
    type: duration
    min: 1
    default: 15m
    description: Time between two checks for orphaned caches; a cache counts as orphaned after two checks in a row
  sweep.minAge:
    type: duration
    default: 10m
    description: Minimum age of a claim before it can count as orphaned
  expiry.unusedFor:
    type: duration
    default: 0s
    description: Time without a build after which a project's cache is deleted, such as 30d; 0s means never
  expiry.maxTotal:
    type: size
    optional: true
    default: ""
    description: Total size of the caches' volumes above which the least recently used caches are deleted, such as 2Ti; empty or 0 means no limit
  expiry.exempt:
    type: list
    items: string
    format: pattern
    default: []
    description: Repositories, patterns of repositories, or keys of projects whose caches never expire
  expiry.grace:
    type: duration
    default: 1h
    description: Time between the Event that announces the expiry of a cache and its deletion
  cache.storageClass:
    type: string
    format: name
    optional: true
    default: ""
    description: StorageClass of new caches; empty means the cluster's default
  cache.kind:
    type: enum
    choices: [pvc, emptyDir]
    default: pvc
    description: Where new caches are stored, each on its own volume, or on the disk of the daemon's node, where a cache is lost whenever its daemon scales to zero
  cache.sizeGi:
    type: int
    min: 1
    max: 65536
    default: 60
    description: Size of new caches in GiB; with emptyDir, the most that one cache may use of its node's disk
  cache.keepFreePct:
    type: int
    min: 0
    max: 50
    default: 0
    description: Percentage that builds leave free on a disk that caches share, as with local-path; caches are pruned 7% earlier; 0 disables the limit
  daemon.image:
    type: image
    default: $images.buildkit
    description: Image of the daemons
safeDefaults:
  snapshots.seedForks:
    was: true
    effect: untrusted builds start with an empty cache, and seeded forks are deleted after their builds; nothing else restarts
  cold-cache-credentials:
    when: {s3.sharedKey: false}
    with: s3.bucket
    effect: each project gets credentials for its own cold cache, so replace the bucket's key afterwards; daemons restart once they are idle
  daemon-keys:
    when: {identity.dataPath: project, certs.mode: self}
    effect: each daemon gets its own server key; daemons restart once they are idle
