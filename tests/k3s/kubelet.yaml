apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration

# The settings of k3s. It evicts no pod for lack of memory, and reserves none for itself.
authentication:
  anonymous: {enabled: false}
  webhook: {enabled: true}
  x509: {clientCAFile: /run/bko/pki/ca.crt}
authorization: {mode: Webhook}
clusterDNS: [10.43.0.10]
clusterDomain: cluster.local
containerRuntimeEndpoint: unix:///run/bko/containerd/containerd.sock
evictionHard: {imagefs.available: 5%, nodefs.available: 5%}
evictionMinimumReclaim: {imagefs.available: 10%, nodefs.available: 10%}
failSwapOn: false
providerID: k3s://node1
serializeImagePulls: false
tlsCertFile: /run/bko/pki/node1.crt
tlsPrivateKeyFile: /run/bko/pki/node1.key

# What the sandbox needs. README.md has the reasons.
cgroupDriver: cgroupfs
failCgroupV1: false
podLogsDir: /var/lib/rancher/k3s/agent/pod-logs
resolvConf: ""
volumePluginDir: /run/bko/volume-plugins
