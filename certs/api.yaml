# What the routing API presents: through the gateway under `api.` of every
# domain, and in the cluster under its Service's name.
name: api
component: certificates
runlevel: rc2
secret:
  namespace: "{{ namespaces.operator }}"
  name: "{{ certs.apiSecretName }}"
issuer: ca
commonName: buildkit-operator API
usages: [serverAuth]
dnsNames:
  - "buildkit-operator-buildd.{{ namespaces.operator }}.svc"
  - "buildkit-operator-buildd.{{ namespaces.operator }}.svc.{{ clusterDomain }}"
  - each: server.service.aliases
    value: "{{ item }}.{{ namespaces.operator }}.svc"
  - localhost
  - each: gateway.domains
    value: "api.{{ item }}"
ipAddresses: ["127.0.0.1"]
lifetime: 365d
renewBefore: 30d
# Where the authority's key is elsewhere, the API is served without TLS as before.
optional: true
