# What the demo's node needs beside the profile `local`. The demo fills in the words in braces.

# The node has no internet, so a registry on it stands in for Docker Hub.
registries:
  mirrors: {docker.io: ["{HUB}"]}
  http: ["{HUB}"]
apps:
  builder: ""
  registry: {image: "{REGISTRY_IMAGE}"}
  nodes: {containerdPath: /run/bko/containerd/registries, crioPath: ""}

# The demo forwards these ports, as `kubectl port-forward` would.
console:
  url: "{DASHBOARD_URL}"
edge:
  httpsPort: {HTTPS_PORT}
  resources: {requests: {cpu: 20m}}
gateway:
  domains: [buildkit.localhost]
  replicas: 1
  service: {type: ClusterIP}

# Everything must fit on two cores, and the volumes are in memory.
daemon:
  requests: {cpu: 50m}
cache:
  sizeGi: 1
