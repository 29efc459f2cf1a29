//! The Traefik of a stock k3s: a Service of the type LoadBalancer, for which ServiceLB takes two ports of the node.

use anyhow::Result;
use serde_json::{Value, json};

use crate::process::output;
use crate::{ADDRESS, Node, ROOT, load_balancer};

const NAMESPACE: &str = "kube-system";
/// Of all that belongs to it.
const LABEL: &str = "svccontroller.k3s.cattle.io/svcname=traefik";

/// Makes the node that of a k3s without flags. BusyBox plays both Traefik and ServiceLB, and answers 404.
///
/// # Errors
/// Its pod does not start.
pub async fn add_traefik(node: &Node) -> Result<()> {
    let image = node.archive("busybox.tar")?;
    let container = |port: u16| {
        let name = format!("lb-tcp-{port}");
        json!({
            "name": name, "image": image.reference(), "imagePullPolicy": "Never",
            "command": ["busybox", "httpd", "-f", "-p", port.to_string()],
            "ports": [{"name": name, "containerPort": port, "hostPort": port}],
        })
    };
    let labels = json!({
        "svccontroller.k3s.cattle.io/svcname": "traefik", "svccontroller.k3s.cattle.io/svcnamespace": NAMESPACE,
    });
    let object = |version: &str, kind: &str, name: &str, spec: Value| {
        let metadata = json!({"name": name, "labels": labels});
        json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec})
    };
    let pod = json!({"terminationGracePeriodSeconds": 1, "containers": [container(80), container(443)]});
    let set = json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}});
    let ports = json!([{"name": "web", "port": 80}, {"name": "websecure", "port": 443}]);
    let items = [
        object("v1", "Service", "traefik", json!({"type": "LoadBalancer", "selector": labels, "ports": ports})),
        object("apps/v1", "DaemonSet", "svclb-traefik-5d1c07ab", set),
        object(
            "networking.k8s.io/v1",
            "IngressClass",
            "traefik",
            json!({"controller": "traefik.io/ingress-controller"}),
        ),
    ];
    let file = format!("{ROOT}/k3s/traefik.json");
    std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string())?;
    kubectl(node, &["create", "--filename", &file]).await?;
    load_balancer::assign(node.client(), NAMESPACE, "traefik", ADDRESS).await?;
    kubectl(node, &["rollout", "status", "daemonset", "--selector", LABEL, "--timeout=150s"]).await?;
    std::fs::remove_file(super::settings::FILE)?;
    super::follow_settings(node).await
}

/// Does what `--disable=traefik` does, and returns when the ports are free.
pub(super) async fn remove(node: &Node) -> Result<()> {
    kubectl(node, &["delete", "services,daemonsets,ingressclasses", "--selector", LABEL]).await?;
    kubectl(node, &["delete", "pods", "--selector", LABEL, "--ignore-not-found"]).await
}

async fn kubectl(node: &Node, arguments: &[&str]) -> Result<()> {
    let mut command = node.tools().command("kubectl");
    command.args(["--namespace", NAMESPACE]).args(arguments);
    output(command).await.map(drop)
}
