# What the pods of further namespaces present, each with a key of its own.
each: certs.extraClientNamespaces
name: "client.{{ item }}"
component: certificates
runlevel: rc2
secret:
  namespace: "{{ item }}"
  name: "{{ certs.clientSecretName }}"
issuer: ca
commonName: "client.{{ item }}"
usages: [clientAuth]
dnsNames: [client]
lifetime: 365d
renewBefore: 30d
# The farm works without them where the authority's key is elsewhere.
optional: true
