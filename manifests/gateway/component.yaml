description: One load balancer in front of every daemon; it reads the server name and relays the encrypted bytes
family: farm
needs: [namespaces, certificates, auth, rbac]
enabled: gateway.domains
images: [image]
values:
  gateway.domains:
    type: list
    items: host
    format: domains
    default: []
    description: Domains below which every daemon has a name; /route returns the first. Empty means no gateway, and daemons are reachable only inside the cluster
  gateway.replicas:
    type: int
    min: 1
    max: 64
    default: 2
    description: Number of gateway pods
  gateway.externalPort:
    type: int
    min: 1
    max: 65535
    default: 1234
    description: Port that clients connect to
  gateway.maxConns:
    type: int
    min: 0
    default: 1024
    description: Maximum number of open connections per gateway pod; 0 means no limit
  gateway.maxConnsPerSource:
    type: int
    min: 0
    default: 256
    description: Maximum number of connections from one IPv4 address, or one IPv6 /64; 0 means no limit. Unless the gateway sees the clients' addresses, through externalTrafficPolicy Local or proxyFrom, a node counts as one source
  gateway.maxConnsPerDaemon:
    type: int
    min: 0
    default: 0
    description: Maximum number of connections to one daemon; 0 means no limit
  gateway.maxUnidentified:
    type: int
    min: 0
    default: 4096
    description: Maximum number of connections that have not sent a server name yet, of which one source may have a quarter; at the limit, a new connection closes the oldest; 0 means no limit
  gateway.maxHeld:
    type: int
    min: 0
    default: 1024
    description: Maximum number of connections that are waiting for their daemon to start; 0 means no limit
  gateway.maxHelloBytes:
    type: int
    min: 0
    default: 8388608
    description: Maximum total bytes of ClientHellos that have not been passed to a daemon yet; the largest is dropped first; 0 means no limit
  gateway.wakesPerSource:
    type: int
    min: 0
    default: 60
    description: Maximum number of daemons per minute that one source may start by connecting to them; 0 means no limit
  gateway.wakeWindow:
    type: duration
    max: 31536000
    default: 24h
    description: How long after a route or a prewarm a client may start the daemon by connecting to it; 0s means never
  gateway.streamIdle:
    type: duration
    max: 31536000
    default: 0s
    description: How long a stream may be idle before it is closed; 0s means no limit
  gateway.proxyFrom:
    type: list
    items: string
    format: network
    default: []
    description: Networks of load balancers whose PROXY header (version 1 or 2) is trusted
  gateway.drainSeconds:
    type: int
    min: 0
    max: 86400
    default: 3600
    description: How long a terminating gateway pod lets running builds continue
  gateway.shutdownDelaySeconds:
    type: int
    min: 0
    max: 3600
    default: 15
    description: How long a terminating gateway pod keeps accepting connections, while its load balancer still sends some
  gateway.loops:
    type: int
    min: 0
    max: 1024
    default: 0
    description: Threads that relay streams; 0 means one for each CPU that the gateway may use
  gateway.congestionControl:
    type: string
    default: system
    description: TCP congestion control towards daemons, such as cubic; the node's is used for system, and for an algorithm that the kernel refuses
  gateway.service.type:
    type: enum
    choices: [LoadBalancer, NodePort, ClusterIP]
    default: LoadBalancer
    description: Type of the gateway's Service
  gateway.service.address:
    type: string
    format: reserved-address
    default: ""
    description: Reserved address of the gateway's load balancer; on eks the allocations of Elastic IPs, one for each subnet. Empty lets the cloud choose
  gateway.service.aliases:
    type: list
    items: string
    format: label
    default: []
    description: Additional names of the gateway's Service, which keep the address of an adopted installation with another name; if set, these Services get the configured type, and the default one is internal to the cluster
  gateway.service.nodePort:
    type: int
    min: 0
    max: 65535
    default: 0
    description: Node port, for type NodePort; 0 lets the cluster choose
  gateway.service.annotations:
    type: map
    items: string
    format: annotations
    default: {}
    description: Annotations of the gateway's Service; a load balancer's idle timeout must exceed the longest build
  gateway.service.loadBalancerSourceRanges:
    type: list
    items: string
    format: cidr
    restricts: true
    default: []
    description: Addresses that may reach the gateway; empty means any
  gateway.service.externalTrafficPolicy:
    type: enum
    choices: [Cluster, Local]
    default: Cluster
    description: Whether traffic may cross nodes; Local keeps the clients' addresses
  gateway.resources.requests.cpu:
    type: quantity
    default: 50m
    description: CPU request of the gateway
  gateway.resources.requests.memory:
    type: size
    default: 64Mi
    description: Memory request of the gateway
  gateway.resources.limits.cpu:
    type: quantity
    optional: true
    default: 500m
    description: CPU limit of the gateway; empty means none
  gateway.resources.limits.memory:
    type: size
    optional: true
    default: 128Mi
    description: Memory limit of the gateway; empty means none
  gateway.podAnnotations:
    type: map
    items: string
    format: annotations
    default: {}
    description: Annotations of the gateway pods
  gateway.nodeSelector:
    type: map
    items: string
    format: labels
    default: {}
    description: Labels of the nodes that gateway pods may run on
  gateway.tolerations:
    type: list
    items: map
    format: tolerations
    default: []
    description: Tolerations of the gateway pods
  gateway.priorityClassName:
    type: string
    format: name
    optional: true
    default: ""
    description: Priority class of the gateway pods
