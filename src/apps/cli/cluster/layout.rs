//! The nodes and ports of a local cluster: as kind is told them, and as they are read back. Pure.

use bko_core::profile::Values;
use k8s_openapi::api::core::v1::Node;
use serde_json::{Value, json};

use crate::ops::{Outcome, usage};

/// Labels of the control-plane node. They tell a later run the ports, whichever container engine has them.
const HTTP_LABEL: &str = "shpyrd.io/http-port";
const HTTPS_LABEL: &str = "shpyrd.io/https-port";

/// What cannot change once a cluster is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Layout {
    pub(super) workers: usize,
    /// Ports of 127.0.0.1.
    pub(super) http_port: u16,
    pub(super) https_port: u16,
}

impl Layout {
    /// The layout of a cluster that exists; none if `cluster create` has not made it.
    pub(super) fn of(nodes: &[Node]) -> Option<Self> {
        let port = |label: &str| nodes.iter().find_map(|node| node.metadata.labels.as_ref()?.get(label)?.parse().ok());
        Some(Self { http_port: port(HTTP_LABEL)?, https_port: port(HTTPS_LABEL)?, workers: nodes.len() - 1 })
    }

    /// kind's configuration for an installation with these values.
    pub(super) fn configuration(self, values: &Values) -> Outcome<Value> {
        let mapping = |host_port: u16, scheme: &str| -> Outcome<Value> {
            let node_port = node_port(values, scheme)?;
            Ok(json!({"listenAddress": "127.0.0.1", "hostPort": host_port, "containerPort": node_port}))
        };
        let mut nodes = vec![json!({
            "role": "control-plane",
            "labels": {HTTP_LABEL: self.http_port.to_string(), HTTPS_LABEL: self.https_port.to_string()},
            "extraPortMappings": [mapping(self.http_port, "http")?, mapping(self.https_port, "https")?],
        })];
        nodes.resize(1 + self.workers, json!({"role": "worker"}));
        // containerd reads what it is told of the registry only there. kind's nodes have version 2 of its file, also
        // with containerd 2, and a string of JSON is one of TOML.
        let folder = values.get("apps.nodes.containerdPath").filter(|folder| *folder != "");
        let patch =
            folder.map(|folder| format!("[plugins.\"io.containerd.grpc.v1.cri\".registry]\nconfig_path = {folder}\n"));
        Ok(json!({
            "apiVersion": "kind.x-k8s.io/v1alpha4",
            "kind": "Cluster",
            "nodes": nodes,
            "containerdConfigPatches": patch.as_slice(),
        }))
    }
}

fn node_port(values: &Values, scheme: &str) -> Outcome<u64> {
    let name = format!("edge.service.nodePorts.{scheme}");
    values.get(&name).and_then(Value::as_u64).filter(|port| *port > 0).ok_or_else(|| {
        usage(format!(
            "value \"{name}\" does not set a port, so no port of this machine can be mapped to the edge proxy"
        ))
        .hint("use the profile `local`, or a file that extends it")
    })
}
