description: The apps controller, its permissions, and its access to the build farm
family: apps
runlevel: rc3
needs: [namespaces]
images: [image]
values:
  apps.enabled:
    type: bool
    default: false
    description: Whether apps are installed; this also sets the build farm's values that apps need
  apps.dedicatedCluster:
    type: bool
    default: false
    description: Whether the cluster runs only this platform, so that its own pods are never evicted, they and production's data preempt any other pod, and evicted pods are deleted
  apps.builds.max:
    type: int
    min: 1
    max: 256
    default: 8
    description: Maximum number of app builds that run at the same time in the cluster
  apps.builds.standbySeconds:
    type: int
    min: 0
    max: 86400
    default: 900
    description: Seconds for which a standby pod waits for an app's next build; 0 disables this
  apps.builds.allArchitectures:
    type: bool
    default: true
    description: Whether an app without build.arch is built for every architecture of the nodes, instead of only the most common one
  apps.builds.giveWay:
    type: bool
    default: true
    description: Whether backups, builds and previews have a lower priority than apps, and the cache of a new app begins with 10 GiB at most
  apps.builds.gitPollSeconds:
    type: int
    min: 10
    max: 86400
    default: 300
    description: Seconds between two checks of an app's Git repository for a new commit
  apps.builds.daemonRule:
    type: bool
    default: true
    description: Whether projects.defaults gets a final rule with small resource requests for the build daemons of apps, unless it already has a rule for apps/*
  apps.previews.buildInternet:
    type: bool
    default: true
    description: Whether the builds of previews of a repository's own branches reach the internet in spite of networkPolicy.forkEgressStrict
  apps.previews.max:
    type: int
    min: 0
    max: 100
    default: 20
    description: Maximum number of pull request previews for one app, each of which is a project with that app's quota; 0 disables previews
  apps.keep:
    type: int
    min: 1
    max: 1000
    default: 50
    description: Number of releases and builds that an app keeps in addition to the live one
  apps.builder:
    type: image
    optional: true
    default: $images.builder
    description: Default builder image for the strategy buildpacks; empty means none
  apps.builderRunImage:
    type: image
    optional: true
    default: $images.builderRun
    description: Run image that this builder names, for `images list` and bundles only; builds pull it under the builder's name for it, through registries.mirrors
  apps.static.nodeImage:
    type: image
    optional: true
    default: $images.node
    description: Image with Node.js, npm and Corepack in which static sites are built; empty means none
  apps.static.nginxImage:
    type: image
    optional: true
    default: $images.nginx
    description: Image with nginx 1.20 or later that serves static sites; if it is empty, none is detected
  apps.sizes:
    type: map
    format: sizes
    default:
      tiny: {cpu: 100m, memory: 64Mi}
      small: {cpu: 250m, memory: 256Mi}
      standard: {cpu: "1", memory: 512Mi}
      shared-xs: {cpu: 250m, memory: 32Mi, cpuRequest: 31m}
      shared-s: {cpu: 500m, memory: 64Mi, cpuRequest: 62m}
      shared-m: {cpu: 500m, memory: 256Mi, cpuRequest: 62m}
      shared-l: {cpu: "1", memory: 512Mi, cpuRequest: 125m}
      shared-xl: {cpu: "2", memory: 1Gi, cpuRequest: 250m}
      shared-2xl: {cpu: "2", memory: 2Gi, cpuRequest: 250m}
      dedicated-s: {cpu: "1", memory: 1Gi}
      dedicated-m: {cpu: "2", memory: 4Gi}
      dedicated-l: {cpu: "4", memory: 8Gi}
      dedicated-xl: {cpu: "8", memory: 16Gi}
      dedicated-2xl: {cpu: "16", memory: 32Gi}
    description: Sizes that a process can use, each with cpu and memory; set cpuRequest to reserve less than cpu
  apps.defaultSize:
    type: string
    format: label
    default: standard
    description: Size of a process that does not specify one
  apps.defaultCpuPercent:
    type: int
    min: 1
    max: 100
    default: 10
    description: Percentage of the default size's CPU that a process without a size reserves
  apps.defaultMemoryPercent:
    type: int
    min: 1
    max: 100
    default: 100
    description: Percentage of the default size's memory that a process without a size reserves; add-ons reserve all of theirs
  apps.defaultAccess:
    type: enum
    choices: [public, authenticated, identified]
    default: public
    description: Who may open a new app; all but public need the edge and the console's database, and existing apps keep their access
  apps.policyWaitSeconds:
    type: int
    min: 0
    max: 300
    default: 0
    description: Maximum seconds that a new instance or run waits for its network policies to apply; 0 disables the wait. init chooses 30 on a k3s that enforces policies itself
  apps.watchSeconds:
    type: int
    min: 0
    max: 300
    default: 7
    description: Seconds for which a new instance must stay ready before an old one is stopped, for apps without rollout.watch; a process without a health check is watched four times as long
  apps.globals:
    type: map
    items: string
    default: {}
    description: Environment variables for every app; they are stored in a ConfigMap, so do not put secrets here
  apps.quota:
    type: map
    items: string
    format: quota
    default: {}
    description: ResourceQuota of a new project, such as requests.cpu to "4"; empty sets none
  apps.addons.images.postgres:
    type: map
    items: image
    default: $images.postgres
    description: Images of PostgreSQL by major version, with sh and its programs on their PATH, and a user 999
  apps.addons.images.cnpg:
    type: map
    items: image
    default: $images.cnpg
    description: Images of PostgreSQL by major version, for databases that CloudNativePG runs
  apps.addons.images.mariadb:
    type: map
    items: image
    default: $images.mariadb
    description: Images of MariaDB by release series, with sh and its programs on their PATH, and a user 999
  apps.addons.images.valkey:
    type: map
    items: image
    default: $images.valkey
    description: Images of Valkey by major version, with sh and its programs on their PATH
  apps.addons.images.redis:
    type: map
    items: image
    default: $images.redis
    description: Images of Redis by major version, with sh and its programs on their PATH
  apps.addons.images.scratch:
    type: map
    items: image
    default: {}
    description: Images of PostgreSQL by major version in which dumps are verified, with its programs on their PATH and a user 999; a missing version falls back to apps.addons.images.postgres
  images.mirrorAddons:
    type: bool
    default: true
    description: Whether images.registry also applies to apps.addons.images; a change restarts the add-ons whose image moves
  apps.addons.storageClass:
    type: string
    format: name
    optional: true
    default: ""
    description: StorageClass for the new disks of databases and Redis; empty means the cluster's default
  apps.addons.waitSeconds:
    type: int
    min: 0
    max: 300
    default: 20
    description: Seconds for which a release command, a scheduled run or app run waits for its add-ons to accept connections; 0 disables the wait
  apps.routing.mode:
    type: enum
    choices: [none, ingress, gateway-api, edge]
    default: edge
    description: "How requests reach an app's web process, in addition to its Service: edge, the bundled Traefik; none; ingress, an Ingress; gateway-api, an HTTPRoute"
  apps.routing.domain:
    type: host
    optional: true
    default: ""
    description: Domain under which every app gets a subdomain, such as apps.example.com; empty means apps.localhost for the edge
  apps.routing.ingressClass:
    type: string
    format: name
    optional: true
    default: ""
    description: Class of the apps' Ingresses in the mode ingress; empty means the cluster's default
  apps.routing.gateway:
    type: string
    default: ""
    description: Gateway of the apps' HTTPRoutes in the mode gateway-api, as NAMESPACE/NAME
  apps.routing.namespaces:
    type: list
    items: string
    format: label
    default: []
    description: Namespaces whose pods may connect to every app; list that of your ingress controller or Gateway, or network policies will block it
  apps.routing.ports:
    type: list
    items: int
    min: 1
    max: 65535
    default: []
    description: Ports of the pods in apps.routing.namespaces that apps may connect to, to reach public addresses behind your own ingress controller
  apps.routing.networks:
    type: list
    items: string
    format: cidr
    default: []
    description: Address ranges that may connect to the web process of every app that is not internal, such as those of a cloud's load balancer
  apps.closedNetworks:
    type: list
    items: string
    format: cidr
    default: []
    description: Networks that apps may not reach although their addresses are public, such as those of a cluster's pods and nodes in IPv6
  apps.credentials.allowedNetworks:
    type: list
    items: string
    format: cidr
    default: []
    description: Private or in-cluster address ranges of the Git hosts and registries that every project may deploy from
  apps.templates.repository:
    type: string
    format: url
    default: ""
    description: URL of a public Git repository with templates of Coolify or Dokploy, which becomes the catalogue; empty means no catalogue
  apps.templates.revision:
    type: string
    default: ""
    description: Branch, tag or commit of that repository; empty means its default branch
  apps.templates.forge:
    type: enum
    choices: [auto, github, gitlab, gitea, forgejo]
    default: auto
    description: Kind of the server that has that repository; auto knows only github.com, gitlab.com, gitea.com and codeberg.org
  apps.generateKey:
    type: bool
    default: true
    description: Whether the Secret bko-apps-key is generated when it is missing; otherwise create it yourself, with 32 random bytes under "key"
  apps.replicas:
    type: int
    min: 1
    max: 5
    default: 1
    description: Replicas of the apps controller; one is the leader, and the others are on standby. Use two on a cluster with several nodes
  apps.resources.requests.cpu:
    type: quantity
    default: 50m
    description: CPU request of the apps controller
  apps.resources.requests.memory:
    type: size
    default: 128Mi
    description: Memory request of the apps controller
  apps.resources.limits.memory:
    type: size
    default: 1Gi
    description: Memory limit of the apps controller
  apps.nodeSelector:
    type: map
    items: string
    format: labels
    default: {}
    description: Labels of the nodes that the apps controller, the registry, the console and its database run on
  apps.tolerations:
    type: list
    items: map
    format: tolerations
    default: []
    description: Tolerations of the apps controller, the registry, the console and its database
  notify.ageWarnings:
    type: bool
    default: true
    description: Whether receivers are warned of an old release of the platform, and of PostgreSQL versions near their end of support
  notify.delaySeconds:
    type: int
    min: 0
    max: 3600
    default: 60
    description: How long a possibly temporary problem, or the recovery from any problem, must last before a notification is sent
  notify.diskPercent:
    type: int
    min: 1
    max: 100
    default: 85
    description: Disk usage in percent at which a notification is sent
  notify.diskSeconds:
    type: int
    min: 5
    max: 3600
    default: 300
    description: Time between two measurements of the disks, while there is a receiver
safeDefaults:
  lost-disks:
    effect: data whose disk was wiped does not become ready; each built-in database, each persistent Redis and Garage restart once
  process-limits:
    effect: each instance gets a limit for temporary files, and commands get the app's volumes; apps take both with their next release
  apps.addons.waitSeconds:
    was: 0
    effect: commands and cron jobs wait until their add-ons accept connections; nothing restarts
  apps.builds.daemonRule:
    was: false
    effect: the build daemons of apps reserve little of a node; each restarts once it is idle
  apps.builds.giveWay:
    was: false
    effect: builds, backups and previews give way to apps on a full node; build daemons restart once they are idle
earlierDefaults:
  apps.builds.allArchitectures: false
  apps.routing.mode: none
  images.mirrorAddons: false
generated:
  - namespace: bko-apps
    secret: bko-apps-key
    key: key
    bytes: 32
    make: apps.generateKey
