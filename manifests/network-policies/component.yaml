description: Which pods may connect to the daemons, the server and the gateway, and where the daemons may connect
family: farm
runlevel: rc1
needs: [namespaces]
enabled: networkPolicy.enabled
values:
  networkPolicy.enabled:
    type: bool
    default: true
    description: Whether network policies are installed
  networkPolicy.requireEnforcement:
    type: bool
    default: true
    description: Whether untrusted builds are refused if the cluster's network does not enforce those policies
  networkPolicy.dnsPeers:
    type: list
    items: map
    format: peers
    default:
      - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
        podSelector: {matchLabels: {k8s-app: kube-dns}}
      - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
        podSelector: {matchLabels: {k8s-app: node-local-dns}}
      # NodeLocal DNSCache at its customary address, and the resolver of Cloud DNS for GKE.
      - ipBlock: {cidr: 169.254.20.10/32}
      - ipBlock: {cidr: 169.254.169.254/32}
    description: DNS resolvers that daemons and apps may query, on port 53 only; peers as in a NetworkPolicy
  networkPolicy.extraEgress:
    type: list
    items: map
    format: egress
    default: []
    description: Additional egress rules of every daemon, as in a NetworkPolicy
  networkPolicy.closedToBuilds:
    type: list
    items: string
    format: cidr
    default: []
    description: Networks that daemons may not reach although their addresses are public, such as those of a cluster's pods and nodes in IPv6
  networkPolicy.forkEgressStrict:
    type: bool
    default: true
    description: Whether daemons of untrusted builds reach nothing but DNS, the bundled mirror and extraEgress
  networkPolicy.clientNamespaces:
    type: list
    items: string
    format: label
    default: []
    description: Namespaces whose pods may connect to daemons; those labelled buildkit-operator.socialgouv.github.io/client=true always may
  networkPolicy.apiNamespaces:
    type: list
    items: string
    format: label
    restricts: true
    default: []
    description: Namespaces whose pods may call the routing API; empty means every namespace. The gateway, and namespaces and pods that may connect to daemons, always may
  networkPolicy.apiNetworks:
    type: list
    items: string
    format: cidr
    default: []
    description: Addresses outside of the pods that may call the routing API, such as those of nodes with an ingress controller in the host's network
  networkPolicy.metricsNamespaces:
    type: list
    items: string
    format: label
    default: []
    description: Namespaces whose pods may read metrics of the servers, gateways and daemons; those labelled buildkit-operator.socialgouv.github.io/metrics=true always may
safeDefaults:
  networkPolicy.requireEnforcement:
    was: false
    effect: untrusted builds and previews are refused unless the network enforces policies; nothing restarts
