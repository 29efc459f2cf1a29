# Values, or groups of them, that a release had. They are accepted with this warning, and change nothing.
retired:
  storage.snapshotClass: no VolumeSnapshotClass is installed; for snapshots, create one and name it in snapshots.class

# Values that several components use.
values:
  image:
    type: image
    optional: true
    default: ""
    description: Image of our own pods; empty means the image of the executable that installs
  drill:
    type: bool
    default: false
    description: Whether this is a restore drill, which makes no backups, starts no workers, schedules or notifications, and lets no app or build out of the cluster; `cluster restore --drill` sets it
  drillComponents:
    type: list
    items: string
    default: []
    description: The only own components that a restore drill installs; `cluster restore --with-component` sets it
  farm.enabled:
    type: bool
    default: true
    description: Whether the build farm is installed
  images.registry:
    type: string
    format: registry
    default: ""
    description: Registry, with a path where it has one, that the images of `images list` are pulled from instead of their own; an image that you name yourself is taken as it is, except another tag of an add-on's default image
  images.repository:
    type: string
    format: repository
    default: ""
    description: Repository that `cluster init` pushes the executable's image to, and that our pods pull it from by its digest; a named image wins
  images.makePullSecret:
    type: bool
    default: false
    description: Whether our pods pull with the Secret bko-install-pull, which `cluster init` makes of Docker's login for the image's registry
  images.architectures:
    type: list
    items: enum
    choices: [amd64, arm64]
    default: []
    description: Architectures of the image of our own pods, which run on nodes of these only; empty means that of the executable that installs, or any when another image is named
  imagePullSecrets:
    type: list
    items: string
    format: name
    default: []
    description: Secrets with which images are pulled, ours and the daemons'; yours to make in the operator's and in the builds' namespace
  upgrades.automatic:
    type: enum
    choices: ["off", notify, patch, all]
    default: "off"
    description: "What `cluster upgrade --unattended` does: off, not even look for releases; notify, report them; patch, also install those with the same major and minor version; all, install every release"
  upgrades.window:
    type: string
    format: window
    # Before the nightly backup and the monthly restart of k3s.
    default: 01:00-03:00 UTC
    description: When an unattended upgrade may begin, such as Sat,Sun 22:00-02:00 Europe/Berlin; without days it is every day, and without a zone UTC
  upgrades.minAge:
    type: duration
    default: 72h
    description: How long ago a release must have been published before an unattended upgrade installs it
  upgrades.releases:
    type: string
    format: releases
    default: ""
    description: Address or absolute path of the folder with releases.json; the first `cluster init` of a published release pins its own
  upgrades.keys:
    type: list
    items: string
    default: []
    description: Public keys, one of which must have signed the list of releases; the first `cluster init` of a published release pins its own, and each upgrade pins those that the list names
  clusterDomain:
    type: host
    default: cluster.local
    description: DNS domain of the cluster, in the names that the daemons' certificate covers
  cloud:
    type: enum
    choices: [none, eks, gke, oci, ovh]
    default: none
    description: The cloud that makes the load balancers; it decides how a Service asks for a reserved address, and which annotations that of the edge gets
  network.ipFamilyPolicy:
    type: enum
    choices: [PreferDualStack, SingleStack, RequireDualStack]
    default: PreferDualStack
    description: Address families of our Services
  network.ipFamilies:
    type: list
    items: enum
    choices: [IPv4, IPv6]
    default: []
    description: The families themselves, the first of which counts most; empty leaves it to the cluster
  network.serviceCidrs:
    type: list
    items: string
    format: cidr
    default: []
    description: Networks of the cluster's Services, which no proxy is used for
  network.serverAddresses:
    type: list
    items: string
    format: cidr
    default: []
    description: Addresses of the cluster's own servers, which builds and apps reach only at the ports of the edge; a first init on one server sets them
  network.nodeNetworks:
    type: list
    items: string
    format: cidr
    default: []
    description: Public addresses of the nodes and their pods, which are closed to builds and apps; each init reads them from the Nodes
  proxy.http:
    type: string
    format: proxy
    default: ""
    description: Proxy for plain HTTP of the server and the daemons, such as http://proxy.example.com:3128
  proxy.https:
    type: string
    format: proxy
    default: ""
    description: Proxy for HTTPS of the server and the daemons, identity providers and registries; itself asked by plain HTTP
  proxy.noProxy:
    type: list
    items: string
    default: []
    description: Hosts, domains and networks that no proxy is used for, beside the own host, the cluster's Services and network.serviceCidrs
  registries.mirrors:
    type: map
    format: mirrors
    default: {}
    description: Mirrors that builds and deploys ask first, by registry, such as docker.io to [mirror.example.com]
  registries.http:
    type: list
    items: string
    format: registry
    default: []
    description: Registries and mirrors that daemons speak to by plain HTTP, such as mirror.example.com:5000; whoever is on the way can change what they answer
  registries.caBundle:
    type: string
    format: authorities
    default: ""
    description: Certificate authorities of registries in PEM, which daemons trust beside the public ones
  registries.ownAuthority:
    type: list
    items: string
    format: registry
    default: []
    description: Registries whose certificate is signed by the farm's own authority, which daemons then trust for them
  spread.zones:
    type: enum
    choices: [none, prefer, require]
    default: none
    description: Whether pods of the server and of the gateway are spread over zones
  leaderElection.leaseDurationSeconds:
    type: int
    min: 3
    max: 3600
    default: 15
    description: Seconds that the replicas of a server wait for a leader that has stopped renewing its Lease
  leaderElection.renewDeadlineSeconds:
    type: int
    min: 2
    max: 3600
    default: 10
    description: Seconds that a leader which cannot renew goes on leading; at most the lease duration less the retry period
  leaderElection.retryPeriodSeconds:
    type: int
    min: 1
    max: 3600
    default: 4
    description: Seconds between two renewals of a leader's Lease; less than the renew deadline
  maxBuildSeconds:
    type: int
    min: 60
    default: 7200
    description: Age at which a build that nobody released stops keeping its daemon awake
  daemon.port:
    type: int
    min: 1024
    max: 65535
    default: 1234
    description: Port that the daemons listen on
