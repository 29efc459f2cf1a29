description: Traefik, which gives every app its HTTPS address
family: apps
runlevel: rc4
needs: [namespaces]
enabled: apps.routing.mode == 'edge'
images: [edge.image]
values:
  edge.image:
    type: image
    default: $images.traefik
    description: Image of the edge, with the program traefik in /usr/local/bin, /usr/bin or /
  edge.replicas:
    type: int
    min: 1
    max: 50
    default: 2
    description: Replicas of the edge
  edge.hostPorts:
    type: bool
    default: false
    description: Whether the edge's single pod binds ports 80 and edge.httpsPort on its node, so that it needs no load balancer
  edge.publicAddress:
    type: string
    format: address
    optional: true
    default: ""
    description: With edge.hostPorts, the address at which clients reach the node, which `cluster init` detects; without apps.routing.domain, apps get sslip.io names based on it
  edge.httpsPort:
    type: int
    min: 1
    max: 65535
    default: 443
    description: HTTPS port that clients connect to, used in the URLs of apps, in redirects and on a load balancer
  edge.uploadSeconds:
    type: int
    min: 0
    max: 86400
    default: 600
    description: Seconds in which a client must have sent its whole request; 0 means no limit
  edge.shutdownDelaySeconds:
    type: int
    min: 0
    max: 600
    default: 5
    description: Seconds for which a terminating pod of the edge still accepts connections; raise it to the time that your load balancer needs to notice, on eks at least 180
  edge.accessLog:
    type: bool
    default: false
    description: Whether the edge logs each request, with the client's address and the URL
  edge.logQueries:
    type: bool
    default: false
    description: Whether the requests in the edge's own log have their query strings, which can hold tokens; a Traefik before 3.7.2 needs true. The logs of apps never have them
  edge.trustedProxies:
    type: list
    items: string
    format: network
    default: []
    description: Addresses of proxies and load balancers in front of the edge, which are trusted to report the client's address
  edge.proxyProtocol:
    type: bool
    default: false
    description: Whether the trusted proxies report the client's address with the PROXY protocol
  edge.service.type:
    type: enum
    choices: [auto, LoadBalancer, NodePort, ClusterIP]
    default: auto
    description: Type of the edge's Service; auto means ClusterIP with edge.hostPorts, else LoadBalancer with apps.routing.domain, else NodePort
  edge.service.address:
    type: string
    format: reserved-address
    default: ""
    description: Reserved address of its load balancer; on eks the allocations of Elastic IPs, one for each subnet. Empty lets the cloud choose
  edge.service.annotations:
    type: map
    items: string
    format: annotations
    default: {}
    description: Annotations of the edge's Service, which override those from the value cloud
  edge.service.sourceRanges:
    type: list
    items: string
    format: cidr
    restricts: true
    default: []
    description: Addresses that may reach its load balancer; empty means any. Projects reach the edge from inside the cluster anyway
  edge.service.externalTrafficPolicy:
    type: enum
    choices: [Local, Cluster]
    default: Local
    description: Whether traffic may cross nodes; Local preserves the clients' addresses, and only nodes with a pod of the edge respond
  edge.service.nodePorts.http:
    type: int
    min: 0
    max: 65535
    default: 0
    description: Node port for HTTP; 0 lets the cluster choose
  edge.service.nodePorts.https:
    type: int
    min: 0
    max: 65535
    default: 0
    description: Node port for HTTPS; 0 lets the cluster choose
  edge.domains.verify:
    type: bool
    default: true
    description: Whether a custom domain of an app is served only after a DNS record shows that it belongs to the project
  edge.domains.resolvers:
    type: list
    items: string
    format: resolver
    default: []
    description: DNS servers for checking custom domains, each an address with an optional port; empty means the cluster's DNS
  edge.certificates.issuer:
    type: enum
    choices: [auto, platform, acme, cert-manager]
    default: auto
    description: Default certificate issuer; auto means acme if an email is set, else cert-manager if an issuer name is set, else acme with acceptTerms and your own domain, else platform
  edge.certificates.wildcardSecret:
    type: string
    format: name
    optional: true
    default: ""
    description: Secret in bko-apps with tls.crt and tls.key for *.DOMAIN; you create and renew it
  edge.certificates.dns01:
    type: map
    format: dns01
    default: {}
    description: DNS-01 solver of cert-manager, used to get a certificate for *.DOMAIN from the ACME CA; the Secrets that it refers to are in cert-manager's namespace
  edge.certificates.acme.directory:
    type: string
    format: https-url
    default: https://acme-v02.api.letsencrypt.org/directory
    description: Directory URL of the ACME CA
  edge.certificates.acme.email:
    type: string
    format: email
    optional: true
    default: ""
    description: Contact email of the ACME account, which receives no expiry warnings; setting it accepts the CA's terms
  edge.certificates.acme.acceptTerms:
    type: bool
    default: false
    description: Whether you accept the CA's terms without giving a contact email
  edge.certificates.acme.caBundle:
    type: string
    format: authorities
    default: ""
    description: CA certificates of the ACME server in PEM, in addition to the public ones
  edge.certificates.acme.selfCheck:
    type: bool
    default: true
    description: Whether a certificate is requested only after a test request from the cluster to its host succeeds; turn it off if pods cannot reach the load balancer
  edge.certificates.certManager.name:
    type: string
    format: name
    optional: true
    default: ""
    description: Issuer of cert-manager for the hosts of apps
  edge.certificates.certManager.kind:
    type: string
    format: kind
    default: ClusterIssuer
    description: Kind of the cert-manager issuer; a namespaced issuer must be in bko-apps-edge
  edge.certificates.certManager.group:
    type: string
    format: name
    default: cert-manager.io
    description: API group of the cert-manager issuer
  edge.certificates.certManager.wildcard:
    type: bool
    default: false
    description: Whether the cert-manager issuer signs *.DOMAIN, which then covers every app's default host
  edge.resources.requests.cpu:
    type: quantity
    default: 100m
    description: CPU request of a pod of the edge
  edge.resources.requests.memory:
    type: size
    default: 128Mi
    description: Memory request of a pod of the edge
  edge.resources.limits.memory:
    type: size
    default: 1Gi
    description: Memory limit of a pod of the edge; Traefik collects garbage more often as it nears three quarters of it
  edge.nodeSelector:
    type: map
    items: string
    format: labels
    default: {}
    description: Labels of the nodes that the edge runs on
  edge.tolerations:
    type: list
    items: map
    format: tolerations
    default: []
    description: Tolerations of the edge's pods
safeDefaults:
  edge.logQueries:
    was: true
    effect: the edge's log has no query strings; the edge restarts once if it logs requests
