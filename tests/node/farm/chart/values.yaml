# As the reference's values are called.
image: ""
replicaCount: 2
createNamespaces: true
namespaces: {operator: buildkit-operator, builds: buildkit-builds}
serviceAccount: {name: buildkit-operator-buildd}
auth: {tokenSecret: ""}
buildkit: {image: docker.io/moby/buildkit:v0.34.2-rootless, port: 1234}
api: {requireBuildId: false}
gateway:
  host: ""
  externalPort: ""
  drainSeconds: 3600
  service: {type: LoadBalancer}
