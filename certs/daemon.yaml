# The names of daemons: in the cluster that of their Service, and through the gateway one under every domain of it.
# The server makes each daemon's own certificate after this one. Daemons mount it only if the server cannot sign, or
# with `identity.dataPath: shared`.
name: daemon
component: certificates
runlevel: rc2
secret:
  namespace: "{{ namespaces.builds }}"
  name: "{{ certs.daemonSecretName }}"
issuer: ca
commonName: buildkitd
usages: [serverAuth]
dnsNames:
  - "*.{{ namespaces.builds }}.svc"
  - "*.{{ namespaces.builds }}.svc.{{ clusterDomain }}"
  - localhost
  - each: gateway.domains
    value: "*.{{ item }}"
ipAddresses: ["127.0.0.1"]
lifetime: 365d
renewBefore: 30d
