# Values for Kata's chart kata-deploy. The installer does not read this file.

# Kata is installed only on the nodes that you give this label.
nodeSelector:
  example.com/kata: "true"
# The taints of those nodes, if they have any.
tolerations: []
# One of k8s, k3s, rke2, k0s and microk8s. It says where containerd's configuration is.
k8sDistribution: k8s
