//! As whom an image runs, and whether a project may have root. Pure.
//!
//! Pod Security holds the line, not the controller. A namespace that is `restricted` admits root only with
//! `hostUsers: false`, so a pod that has lost this field is refused. Consent is the level `baseline`, which is a label
//! of the namespace and so out of its developers' reach.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Node;

use crate::api::{Image, RunAs};
use crate::validate::problem::Problem;

/// The label of a namespace with the level of Pod Security that it enforces.
pub const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
/// The one with the level that it warns by.
pub const WARN: &str = "pod-security.kubernetes.io/warn";
const ENFORCE_VERSION: &str = "pod-security.kubernetes.io/enforce-version";
/// From this version of Kubernetes, `restricted` admits root in a user namespace. It admits no further capability.
const RELAXED_MINOR: u32 = 35;
/// From this version, Linux maps a tmpfs into a user namespace. `files` and `sharedMemory` are such volumes.
const USER_NAMESPACE_KERNEL: (u32, u32) = (6, 3);
/// The user of an image that names none.
pub(crate) const USER: u32 = 1000;
/// No image keeps files here that a mount would hide.
pub(crate) const HOME: &str = "/run/home";

/// What a cluster offers to a project's image that needs root.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Offer {
    /// An administrator has allowed root.
    pub allowed: bool,
    /// Pod Security admits root in a user namespace even without that.
    pub relaxed: bool,
    /// Every Linux node has user namespaces.
    pub user_namespaces: bool,
}

impl Offer {
    /// From the labels of the project's namespace, and the API server's minor version, such as `35+`.
    pub fn new(labels: &BTreeMap<String, String>, minor: &str, user_namespaces: bool) -> Self {
        let label = |name| labels.get(name).map(String::as_str);
        let is_recent =
            |minor: &str| minor.trim_end_matches('+').parse().is_ok_and(|minor: u32| minor >= RELAXED_MINOR);
        let pinned = label(ENFORCE_VERSION).and_then(|version| version.strip_prefix("v1."));
        Self {
            allowed: matches!(label(ENFORCE), Some("baseline" | "privileged")),
            relaxed: label(ENFORCE) == Some("restricted") && is_recent(minor) && pinned.is_none_or(is_recent),
            user_namespaces,
        }
    }
}

/// Whether the node's default runtime says that it has them, and its kernel can mount every volume in one. A runtime
/// says so on any kernel. Nodes for other systems run no app, and do not count.
pub fn has_user_namespaces(node: &Node) -> Option<bool> {
    let system = node.metadata.labels.as_ref().and_then(|labels| labels.get("kubernetes.io/os"));
    let handlers = node.status.iter().flat_map(|status| status.runtime_handlers.iter().flatten());
    let mut default = handlers.filter(|handler| handler.name.as_deref().unwrap_or_default().is_empty());
    let has = default.any(|handler| handler.features.as_ref().is_some_and(|all| all.user_namespaces == Some(true)));
    let is_recent = kernel_version(node).is_some_and(|version| version >= USER_NAMESPACE_KERNEL);
    system.is_none_or(|system| system == "linux").then_some(has && is_recent)
}

/// The major and the minor number of a version such as `6.1.0-18-amd64`.
fn kernel_version(node: &Node) -> Option<(u32, u32)> {
    let text = &node.status.as_ref()?.node_info.as_ref()?.kernel_version;
    let mut numbers = text.split(|letter: char| !letter.is_ascii_digit());
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// `asked` is `build.root`. A build gives an image a user unless it needs root.
pub(crate) fn is_needed(image: &Image, is_built: bool, asked: Option<bool>) -> bool {
    image.config.as_ref().is_some_and(|config| {
        let has_low_port = config.exposed.iter().any(|port| *port < 1024);
        asked.unwrap_or(config.uid.map_or(is_built || has_low_port, |uid| uid == 0))
    })
}

/// The image's user, or one of ours with a home, if that would be root.
pub(crate) fn unprivileged(image: &Image) -> Option<RunAs> {
    let config = image.config.as_ref()?;
    Some(match config.uid.filter(|uid| *uid != 0) {
        Some(uid) => RunAs { uid, gid: config.gid, home: config.home.clone(), ..RunAs::default() },
        None => RunAs { uid: USER, gid: Some(USER), home: Some(HOME.into()), empty_home: true, ..RunAs::default() },
    })
}

/// The command with which an administrator allows root.
pub fn consent(app: &str) -> String {
    format!("bko-install app allow-root --app {app}")
}

/// Root, as far as it is offered.
pub(crate) fn grant(app: &str, image: &Image, offer: Offer) -> Result<RunAs, Problem> {
    if offer.allowed || (offer.relaxed && offer.user_namespaces) {
        return Ok(RunAs { user_namespace: offer.user_namespaces, allowed: offer.allowed, ..RunAs::default() });
    }
    let config = image.config.clone().unwrap_or_default();
    let why = match (config.uid, config.exposed.first().filter(|port| **port < 1024)) {
        (Some(0), _) => "its USER is root".into(),
        (Some(_), _) => "build.root is true".into(),
        (None, Some(port)) => format!("it has no USER and exposes port {port}"),
        (None, None) => "it has no USER".into(),
    };
    let allow = format!("An administrator can allow that with `{}`", consent(app));
    let message =
        format!("the image needs root, since {why}. {allow}. If it runs without root, set build.root to false");
    Err(Problem::new("RootImage", message))
}

/// Root for processes that have their own image or user. It always needs consent, because root in a user namespace
/// without it has no capabilities, and stock images change owners and switch users.
pub(crate) fn grant_to_processes(app: &str, processes: &[&str], offer: Offer) -> Result<RunAs, Problem> {
    if offer.allowed {
        return Ok(RunAs { user_namespace: offer.user_namespaces, allowed: true, ..RunAs::default() });
    }
    let who = match processes {
        [only] => format!("the process {only} needs"),
        _ => format!("the processes {} need", processes.join(", ")),
    };
    let message = format!(
        "{who} root, which is the user of an image that names no other. An administrator can allow that with `{}`. If \
         a process runs without root, set its `user`, such as \"1000:1000\"",
        consent(app)
    );
    Err(Problem::new("RootImage", message))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn image(config: Value) -> Image {
        crate::image::describe("i".into(), &json!({"config": config}), Vec::new())
    }

    #[test]
    fn an_image_needs_root_if_it_says_so_or_looks_like_a_stock_server() {
        let nginx = || json!({"ExposedPorts": {"80/tcp": {}}});
        for (config, is_built, asked, want) in [
            (json!({}), false, None, false),
            (json!({}), true, None, true),
            (nginx(), false, None, true),
            (nginx(), false, Some(false), false),
            (json!({"User": "101", "ExposedPorts": {"80/tcp": {}}}), true, None, false),
            (json!({"User": "root"}), false, None, true),
            (json!({"User": "101"}), false, Some(true), true),
        ] {
            assert_eq!(is_needed(&image(config.clone()), is_built, asked), want, "{config} {is_built} {asked:?}");
        }
        let own = json!({"uid": 1000, "gid": 1000, "home": "/run/home", "emptyHome": true});
        assert_eq!(
            json!([unprivileged(&image(json!({}))), unprivileged(&image(json!({"User": "0"})))]),
            json!([own, own])
        );
    }

    #[test]
    fn the_root_of_a_node_needs_consent() {
        let granted = |labels: Value, minor, nodes| {
            let offer = Offer::new(&bko_base::json::from_value(&labels).unwrap(), minor, nodes);
            grant("shop", &image(json!({})), offer).map(|root| (root.user_namespace, root.allowed))
        };
        let (restricted, baseline) = (|| json!({ENFORCE: "restricted"}), || json!({ENFORCE: "baseline"}));
        assert_eq!(granted(restricted(), "35+", true), Ok((true, false)));
        assert_eq!(granted(baseline(), "33", true), Ok((true, true)));
        assert_eq!(granted(baseline(), "36", false), Ok((false, true)));
        let pinned = json!({ENFORCE: "restricted", ENFORCE_VERSION: "v1.34"});
        // Where no level is enforced, nothing would refuse a pod that has lost `hostUsers`.
        for (labels, minor, nodes) in
            [(restricted(), "34", true), (restricted(), "36", false), (pinned, "36", true), (json!({}), "36", true)]
        {
            let refusal = granted(labels, minor, nodes).unwrap_err();
            assert!(refusal.message.contains("`bko-install app allow-root --app shop`"), "{refusal}");
        }
    }

    fn has(system: &str, runtime: &str, kernel: &str) -> Option<bool> {
        let handlers = json!([{"name": runtime, "features": {"userNamespaces": true}}]);
        let status = json!({"runtimeHandlers": handlers, "nodeInfo": {"kernelVersion": kernel}});
        let node = json!({"metadata": {"labels": {"kubernetes.io/os": system}}, "status": status});
        has_user_namespaces(&bko_base::json::from_value(&node).unwrap())
    }

    #[test]
    fn only_the_default_runtime_of_a_linux_node_counts() {
        let found =
            [("linux", ""), ("linux", "kata"), ("windows", "")].map(|(system, name)| has(system, name, "6.8.0"));
        assert_eq!(found, [Some(true), Some(false), None]);
    }

    #[test]
    fn a_kernel_before_6_3_has_no_user_namespaces() {
        for kernel in ["6.1.0-18-amd64", "5.15.0-91-generic", "6.2.16", "4.19.112+", ""] {
            assert_eq!(has("linux", "", kernel), Some(false), "{kernel}");
        }
        for kernel in ["6.3", "6.12.9+deb13-amd64", "7.0.0-rc1"] {
            assert_eq!(has("linux", "", kernel), Some(true), "{kernel}");
        }
    }
}
