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
    description: Pods of the edge
  edge.hostPorts:
    type: bool
    default: false
    description: Whether the edge's one pod takes its node's ports 80 and edge.httpsPort, so that it needs no load balancer
  edge.publicAddress:
    type: string
    format: address
    optional: true
    default: ""
    description: With edge.hostPorts, the address at which clients reach that node, which `cluster init` reads from it; without apps.routing.domain, apps have their names by it under sslip.io
  edge.httpsPort:
    type: int
    min: 1
    max: 65535
    default: 443
    description: Port of HTTPS as clients dial it, in the addresses of apps, in redirects and on a load balancer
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
    description: Seconds for which a terminating pod of the edge still takes connections; raise it to what your load balancer needs to notice; on eks at least 180
  edge.accessLog:
    type: bool
    default: false
    description: Whether the edge logs each request, with the client's address and the URL
  edge.logQueries:
    type: bool
    default: true
    description: Whether the requests in the edge's own log have their query strings; false needs Traefik 3.7.2 or later. The logs of apps never have them
  edge.trustedProxies:
    type: list
    items: string
    format: network
    default: []
    description: Addresses of proxies and load balancers in front of the edge, which are trusted to name the client's address
  edge.proxyProtocol:
    type: bool
    default: false
    description: Whether the trusted proxies name the client by the PROXY protocol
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
    description: Annotations of that Service, over those that the value cloud gives it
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
    description: Whether traffic may cross nodes; Local keeps the clients' addresses, and only nodes with a pod of the edge answer
  edge.service.nodePorts.http:
    type: int
    min: 0
    max: 65535
    default: 0
    description: Port of the nodes for HTTP; 0 lets the cluster choose
  edge.service.nodePorts.https:
    type: int
    min: 0
    max: 65535
    default: 0
    description: Port of the nodes for HTTPS; 0 lets the cluster choose
  edge.domains.verify:
    type: bool
    default: true
    description: Whether a further host of an app is served only once DNS has named its project
  edge.domains.resolvers:
    type: list
    items: string
    format: resolver
    default: []
    description: DNS servers that are asked about hosts, each an address with or without a port; empty means the cluster's
  edge.certificates.issuer:
    type: enum
    choices: [auto, platform, acme, cert-manager]
    default: auto
    description: Who signs the certificate of a host that names nobody; auto means acme with an email, else cert-manager with a name, else acme with acceptTerms and a domain of your own, else platform
  edge.certificates.wildcardSecret:
    type: string
    format: name
    optional: true
    default: ""
    description: Secret of bko-apps with tls.crt and tls.key for *.DOMAIN; yours to make and to renew
  edge.certificates.dns01:
    type: map
    format: dns01
    default: {}
    description: DNS-01 solver of cert-manager, by which the ACME authority signs *.DOMAIN; the Secrets that it names are in cert-manager's namespace
  edge.certificates.acme.directory:
    type: string
    format: https-url
    default: https://acme-v02.api.letsencrypt.org/directory
    description: Directory of the ACME authority
  edge.certificates.acme.email:
    type: string
    format: email
    optional: true
    default: ""
    description: Contact of the ACME account, which gets no warning of an expiry; giving one accepts the authority's terms
  edge.certificates.acme.acceptTerms:
    type: bool
    default: false
    description: Whether you accept the authority's terms without giving a contact
  edge.certificates.acme.caBundle:
    type: string
    format: authorities
    default: ""
    description: Certificate authorities of the ACME server in PEM, beside the public ones
  edge.certificates.acme.selfCheck:
    type: bool
    default: true
    description: Whether an order waits until a test request from the cluster to its host has come back; switch it off if pods cannot reach the load balancer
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
    description: Its kind; one that has a namespace must be in bko-apps-edge
  edge.certificates.certManager.group:
    type: string
    format: name
    default: cert-manager.io
    description: Its API group
  edge.certificates.certManager.wildcard:
    type: bool
    default: false
    description: Whether that issuer signs *.DOMAIN, which then serves every app's own name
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
    description: Memory limit of a pod of the edge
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
