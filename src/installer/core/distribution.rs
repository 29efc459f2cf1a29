//! The distributions of Kubernetes that are known by their nodes, and where each keeps its things.
//!
//! In: a Node. Out: paths and commands. IO: none.

use std::fmt;

use bko_base::object::Live;
use serde_json::Value;

/// A distribution of Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Distribution {
    /// k3s, also within k3d.
    K3s,
    /// RKE2.
    Rke2,
    /// k0s.
    K0s,
    /// MicroK8s.
    MicroK8s,
    /// Talos Linux.
    Talos,
}

impl fmt::Display for Distribution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::K3s => "k3s",
            Self::Rke2 => "RKE2",
            Self::K0s => "k0s",
            Self::MicroK8s => "MicroK8s",
            Self::Talos => "Talos",
        })
    }
}

impl Distribution {
    /// Where k3s, RKE2, k0s and MicroK8s write their administrator's kubeconfig. Talos has no shell to read one in.
    pub const KUBECONFIGS: [&'static str; 4] = [
        "/etc/rancher/k3s/k3s.yaml",
        "/etc/rancher/rke2/rke2.yaml",
        "/var/lib/k0s/pki/admin.conf",
        "/var/snap/microk8s/current/credentials/client.config",
    ];

    /// That of a node.
    pub fn of(node: &Value) -> Option<Self> {
        let info = |field: &str| node["status"]["nodeInfo"][field].as_str().unwrap_or_default();
        let provider = node["spec"]["providerID"].as_str().unwrap_or_default();
        Self::of_version(info("kubeletVersion"))
            .or(provider.starts_with("k3s://").then_some(Self::K3s))
            .or((Live(node).label("microk8s.io/cluster") == Some("true")).then_some(Self::MicroK8s))
            .or(info("osImage").starts_with("Talos").then_some(Self::Talos))
    }

    /// That of a version such as `v1.34.3+k3s1`. MicroK8s and Talos leave the version as it is.
    pub fn of_version(version: &str) -> Option<Self> {
        let (_, mark) = version.split_once('+')?;
        let marks = [("k3s", Self::K3s), ("rke2", Self::Rke2), ("k0s", Self::K0s)];
        marks.into_iter().find(|(name, _)| mark.starts_with(name)).map(|(_, distribution)| distribution)
    }

    /// The folder that the node's containerd reads the hosts of registries from. There is none for a runtime that
    /// the distribution did not bring. k0s reads it only once a drop-in says so.
    pub fn registry_folder(self, node: &Value) -> Option<String> {
        self.has_own_runtime(node).then(|| match self {
            Self::K3s | Self::Rke2 => format!("{}/agent/etc/containerd/certs.d", self.data_folder(node)),
            Self::K0s => "/etc/k0s/containerd.d/certs.d".to_owned(),
            Self::MicroK8s => "/var/snap/microk8s/current/args/certs.d".to_owned(),
            Self::Talos => "/etc/cri/conf.d/hosts".to_owned(),
        })
    }

    /// The program that imports an archive of images when it runs on the node, and its arguments before the archive.
    pub fn importer(self, node: &Value) -> Option<(String, Vec<&'static str>)> {
        const NAMESPACE: &str = "--namespace=k8s.io";
        let (program, first) = match self {
            Self::K3s | Self::K0s => (self.to_string(), vec!["ctr", NAMESPACE]),
            Self::Rke2 => {
                let program = format!("{}/bin/ctr", self.data_folder(node));
                (program, vec!["--address=/run/k3s/containerd/containerd.sock", NAMESPACE])
            }
            // Its wrapper names the namespace itself.
            Self::MicroK8s => ("microk8s".to_owned(), vec!["ctr"]),
            Self::Talos => return None,
        };
        self.has_own_runtime(node).then(|| (program, [first, vec!["images", "import"]].concat()))
    }

    fn has_own_runtime(self, node: &Value) -> bool {
        let runtime = node["status"]["nodeInfo"]["containerRuntimeVersion"].as_str().unwrap_or("containerd");
        runtime.starts_with("containerd") && self.flag(node, &["--container-runtime-endpoint"]).is_empty()
    }

    fn data_folder(self, node: &Value) -> String {
        match self.flag(node, &["--data-dir", "-d"]).pop().filter(|folder| folder.starts_with('/')) {
            Some(folder) => folder.trim_end_matches('/').to_owned(),
            None => format!("/var/lib/rancher/{}", self.to_string().to_lowercase()),
        }
    }

    /// The values of a flag. k3s and RKE2 note their arguments on the node, those of their files too.
    fn flag(self, node: &Value, names: &[&str]) -> Vec<String> {
        let key = format!("{}.io/node-args", self.to_string().to_lowercase());
        let noted = Live(node).annotation(&key).unwrap_or_default();
        let words: Vec<String> = serde_json::from_str(noted).unwrap_or_default();
        let pairs = words.iter().zip(words.iter().skip(1));
        pairs.filter(|(name, _)| names.contains(&name.as_str())).map(|(_, value)| value.clone()).collect()
    }
}

/// The folder in which k3s's local-path-provisioner keeps volumes. k3s writes the provisioner's configuration from its
/// server's flags at each start.
pub fn k3s_storage_folder(nodes: &[Value]) -> Option<String> {
    let k3s = Distribution::K3s;
    let is_agent = |node: &&Value| Live(node).label("node-role.kubernetes.io/control-plane").is_none();
    let server = nodes.iter().filter(|node| Distribution::of(node) == Some(k3s)).min_by_key(is_agent)?;
    let chosen = k3s.flag(server, &["--default-local-storage-path"]).pop().filter(|folder| folder.starts_with('/'));
    Some(chosen.unwrap_or_else(|| format!("{}/storage", k3s.data_folder(server))))
}

/// The socket of k3s's own containerd, if every node runs that.
pub fn k3s_runtime_socket(nodes: &[Value]) -> Option<&'static str> {
    let k3s = Distribution::K3s;
    let has_socket = |node: &Value| Distribution::of(node) == Some(k3s) && k3s.has_own_runtime(node);
    (!nodes.is_empty() && nodes.iter().all(has_socket)).then_some("/run/k3s/containerd/containerd.sock")
}

/// Whether k3s's ServiceLB runs, which gives each Service of the type LoadBalancer its ports on every node.
pub(crate) fn has_service_lb(nodes: &[Value]) -> bool {
    let is_off = |node: &Value| {
        let lists = Distribution::K3s.flag(node, &["--disable"]);
        lists.iter().flat_map(|list| list.split(',')).any(|name| name.trim() == "servicelb")
    };
    nodes.iter().any(|node| Distribution::of(node) == Some(Distribution::K3s)) && !nodes.iter().any(is_off)
}

/// Whether k3s's own kube-router enforces network policies. It learns of a new pod only after that pod has started.
pub fn has_kube_router(nodes: &[Value]) -> bool {
    const SWITCH: &str = "--disable-network-policy";
    let is_off = |node: &Value| {
        // The switch may be the last word, and then has no value.
        let noted = Live(node).annotation("k3s.io/node-args").unwrap_or_default();
        noted.contains(SWITCH) && Distribution::K3s.flag(node, &[SWITCH]).pop().is_none_or(|next| next != "false")
    };
    nodes.iter().any(|node| Distribution::of(node) == Some(Distribution::K3s)) && !nodes.iter().any(is_off)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn node(version: &str, arguments: &[&str]) -> Value {
        let noted = json!(arguments).to_string();
        json!({
            "metadata": {"annotations": {"k3s.io/node-args": noted, "rke2.io/node-args": noted}},
            "status": {"nodeInfo": {"kubeletVersion": version, "containerRuntimeVersion": "containerd://2.1.5"}},
        })
    }

    fn folder(node: &Value) -> Option<String> {
        Distribution::of(node)?.registry_folder(node)
    }

    #[test]
    fn each_is_known_by_its_node_and_has_its_folder() {
        let microk8s = json!({"metadata": {"labels": {"microk8s.io/cluster": "true"}}});
        let talos = json!({"status": {"nodeInfo": {"kubeletVersion": "v1.34.3", "osImage": "Talos (v1.12.0)"}}});
        for (node, want) in [
            (node("v1.34.3+k3s1", &["server"]), "/var/lib/rancher/k3s/agent/etc/containerd/certs.d"),
            (node("v1.34.3+k3s1", &["server", "--data-dir", "/big/"]), "/big/agent/etc/containerd/certs.d"),
            (node("v1.34.3+rke2r1", &["agent"]), "/var/lib/rancher/rke2/agent/etc/containerd/certs.d"),
            (node("v1.34.3+k0s", &[]), "/etc/k0s/containerd.d/certs.d"),
            (microk8s, "/var/snap/microk8s/current/args/certs.d"),
            (talos, "/etc/cri/conf.d/hosts"),
        ] {
            assert_eq!(folder(&node).as_deref(), Some(want));
        }
        for version in ["v1.34.3", "v1.34.3-eks-113cf36", "v1.34.3+vmware.1"] {
            assert_eq!(Distribution::of(&node(version, &[])), None);
        }
    }

    #[test]
    fn nothing_is_known_of_a_runtime_that_somebody_else_brought() {
        let external = node("v1.34.3+k3s1", &["server", "--container-runtime-endpoint", "/run/containerd.sock"]);
        let mut crio = node("v1.34.3+k0s", &[]);
        crio["status"]["nodeInfo"]["containerRuntimeVersion"] = "cri-o://1.34.0".into();
        assert_eq!((folder(&external), folder(&crio)), (None, None));
        assert_eq!(Distribution::K3s.importer(&external), None);
    }

    #[test]
    fn service_lb_runs_unless_a_server_disables_it() {
        let k3s = |arguments: &[&str]| node("v1.34.3+k3s1", arguments);
        assert!(has_service_lb(&[k3s(&["server", "--disable", "traefik"])]));
        assert!(!has_service_lb(&[k3s(&["agent"]), k3s(&["server", "--disable", "traefik,servicelb"])]));
        assert!(!has_service_lb(&[node("v1.34.3+rke2r1", &[])]));
    }
}
