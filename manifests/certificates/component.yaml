description: Certificate authority, and the daemons' and clients' certificates; declared in certs/
family: farm
needs: [namespaces]
values:
  certs.mode:
    type: enum
    choices: [self, cert-manager, provided]
    default: self
    description: "Who issues the certificates: self, the installer and the running server; cert-manager, which must be installed; provided, you"
  certs.layout:
    type: enum
    choices: [pem, tls]
    default: pem
    description: "Key names in the certificate Secrets that you provide: pem for ca.pem, cert.pem and key.pem; tls for ca.crt, tls.crt and tls.key, as cert-manager writes them"
  certs.issuerRef.name:
    type: string
    format: name
    optional: true
    default: ""
    description: cert-manager issuer that signs the certificates; empty means a dedicated CA, created by cert-manager. The issuer must be the same for all certificates, and put its own certificate into ca.crt
  certs.issuerRef.kind:
    type: enum
    choices: [ClusterIssuer, Issuer]
    default: ClusterIssuer
    description: Kind of that issuer; an Issuer must be in the operator's and in the builds' namespace
  certs.issuerRef.group:
    type: host
    default: cert-manager.io
    description: API group of that issuer
  certs.certManagerNamespace:
    type: string
    format: label
    default: cert-manager
    description: Namespace in which cert-manager looks for the Secrets of cluster issuers
  certs.daemonSecretName:
    type: string
    format: name
    default: buildkit-daemon-certs
    description: Secret of the builds namespace with the daemons' certificate
  certs.apiSecretName:
    type: string
    format: name
    default: buildkit-operator-api-certs
    description: Secret of the operator namespace with the routing API's certificate
  certs.clientSecretName:
    type: string
    format: name
    default: buildkit-client-certs
    description: Secret of the builds namespace with the clients' certificate
  certs.extraClientNamespaces:
    type: list
    items: string
    format: label
    default: []
    description: Existing namespaces that each get their own client certificate in a Secret of that name, and may reach the daemons
