# shellcheck shell=bash
# Debian's Alertmanager, and the Prometheus and the node exporter that stand for kube-prometheus-stack.

packages() {
    local name
    for name in prometheus prometheus-alertmanager prometheus-node-exporter; do echo "$name $name"; done
}
