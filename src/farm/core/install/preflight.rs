//! What the farm needs of a cluster, and what it makes of the answers. Pure.

use bko_core::manifest::Rendered;
use bko_core::preflight::access::Permission;
use bko_core::preflight::requirements::{Listed, Observed, Requirements};
use bko_core::preflight::{Finding, namespaces};
use serde_json::Value;

use super::storage::{self, CacheStorage};
use super::{admission, check, daemon, data_path, nodes, risks};
use crate::names::GROUP;
use crate::settings::Settings;

/// The routing API's Service, as the API server's proxy names it.
pub const ROUTE_SERVICE: &str = "http:buildkit-operator-buildd:http";

/// The check `nodes` asks for the right to list them, and says when it is missing.
const NODES: &str = "/api/v1/nodes";

/// Group and plural of a cluster-wide resource in version `v1`.
#[derive(Clone, Copy)]
struct Classes(&'static str, &'static str);

const STORAGE: Classes = Classes("storage.k8s.io", "storageclasses");
const SNAPSHOT: Classes = Classes("snapshot.storage.k8s.io", "volumesnapshotclasses");
const DRIVER: Classes = Classes("storage.k8s.io", "csidrivers");
const RUNTIME: Classes = Classes("node.k8s.io", "runtimeclasses");

impl Classes {
    fn path(self) -> String {
        format!("/apis/{}/v1/{}", self.0, self.1)
    }

    fn permission(self) -> Permission {
        Permission { namespace: None, group: self.0.into(), resource: self.1.into(), name: None, verb: "list".into() }
    }

    fn listing(self) -> String {
        format!("list {}.{}", self.1, self.0)
    }
}

fn projects(settings: &Settings) -> String {
    format!("/apis/{GROUP}/v1alpha1/namespaces/{}/buildprojects", settings.namespace)
}

pub(super) fn requirements(rendered: &Rendered) -> Requirements {
    let mut needs = Requirements::default();
    needs.permissions.extend([STORAGE, SNAPSHOT, RUNTIME].map(Classes::permission));
    needs.permissions.push(Permission {
        namespace: Some(rendered.operator_namespace.clone()),
        group: String::new(),
        resource: "services/proxy".into(),
        name: Some(ROUTE_SERVICE.into()),
        verb: "get".into(),
    });
    let Some(settings) = daemon::settings(rendered) else { return needs };
    // A priority class that comes with the installation may not exist yet.
    let is_ours =
        |class: &String| rendered.objects.iter().any(|it| it.id.kind == "PriorityClass" && it.id.name == *class);
    let priority_class = settings.priority_class.clone().filter(|class| !is_ours(class));
    needs.pods = daemon::trials(&Settings { priority_class, ..settings.clone() });
    needs.lists.extend([projects(&settings), NODES.to_owned()]);
    needs.lists.extend(data_path::secrets(rendered, &settings).into_iter().flatten());
    needs.kubelets.push(|rendered, observed| memory_limits(rendered, observed).is_some());
    if CacheStorage::of(&settings) != CacheStorage::Ephemeral {
        needs.lists.extend([STORAGE.path(), SNAPSHOT.path()]);
        if own_driver(rendered).is_some() {
            needs.permissions.push(DRIVER.permission());
            needs.lists.insert(DRIVER.path());
        }
    }
    needs.lists.extend(settings.sandbox.as_ref().map(|_| RUNTIME.path()));
    needs
}

pub(super) fn check(rendered: &Rendered, observed: &Observed) -> Vec<Finding> {
    let Some(settings) = daemon::settings(rendered) else { return Vec::new() };
    let mut findings = volumes(rendered, observed, &settings);
    findings.extend(risks::access(rendered));
    findings.extend(super::policies::findings(rendered));
    findings.extend(super::providers::findings(rendered, observed.items(&projects(&settings))));
    findings.extend(data_path::finding(rendered, &settings, observed));
    let is_new = matches!(observed.list(&projects(&settings)), Listed::Unserved);
    findings.extend(nodes::security_profile(&settings, observed, is_new));
    findings.extend(settings.sandbox.as_ref().map(|sandbox| match observed.list(&RUNTIME.path()) {
        Listed::Items(live) => {
            admission::runtime_class(&sandbox.runtime_class, &with_ours(live, rendered, "RuntimeClass"))
        }
        Listed::Forbidden | Listed::Unserved => check::RUNTIME_CLASS.unseen(&RUNTIME.listing()),
    }));
    findings.extend(match observed.list(&projects(&settings)) {
        Listed::Forbidden => Some(check::MEMORY_LIMITS.unseen(&format!("list buildprojects.{GROUP}"))),
        _ => memory_limits(rendered, observed)
            .map(|warning| risks::on_nodes(warning, &observed.kubelets, &settings.scheduling.node_selector)),
    });
    let namespace = observed.namespaces.get(&settings.namespace);
    if !namespace.is_some_and(namespaces::is_terminating) {
        findings.push(admission::pod_security(rendered, &settings.namespace, namespace));
    }
    findings
}

fn memory_limits(rendered: &Rendered, observed: &Observed) -> Option<Finding> {
    match observed.list(&projects(&daemon::settings(rendered)?)) {
        Listed::Items(projects) => risks::memory_limits(rendered, projects),
        Listed::Unserved => risks::memory_limits(rendered, &[]),
        Listed::Forbidden => None,
    }
}

fn volumes(rendered: &Rendered, observed: &Observed, settings: &Settings) -> Vec<Finding> {
    let (caches, class) = (CacheStorage::of(settings), &settings.snapshots.class);
    if caches == CacheStorage::Ephemeral {
        return storage::classes(caches, &[]);
    }
    let mut findings = match observed.list(&STORAGE.path()) {
        Listed::Items(live) => storage::classes(caches, &with_ours(live, rendered, "StorageClass")),
        Listed::Forbidden | Listed::Unserved => vec![check::STORAGE_CLASS.unseen(&STORAGE.listing())],
    };
    if let (Some(driver), Listed::Items(live)) = (own_driver(rendered), observed.list(&DRIVER.path())) {
        findings.extend(storage::missing_driver(driver, live));
    }
    findings.extend(storage::unbounded(settings, observed));
    findings.extend(match observed.list(&SNAPSHOT.path()) {
        Listed::Items(live) => {
            storage::snapshots(caches, class, Some(&with_ours(live, rendered, "VolumeSnapshotClass")))
        }
        Listed::Unserved => storage::snapshots(caches, class, None),
        Listed::Forbidden => Some(check::SNAPSHOTS.unseen(&SNAPSHOT.listing())),
    });
    findings
}

/// The CSI driver of the StorageClass that comes with the installation. Other provisioners register nowhere.
fn own_driver(rendered: &Rendered) -> Option<&str> {
    let class = rendered.objects.iter().find(|it| it.id.kind == "StorageClass" && !bko_core::manifest::is_own(it))?;
    class.body["provisioner"].as_str().filter(|provisioner| provisioner.contains("csi"))
}

/// Live objects, and those of their kind that come with the installation.
fn with_ours(live: &[Value], rendered: &Rendered, kind: &str) -> Vec<Value> {
    let ours = rendered.objects.iter().filter(|object| object.id.kind == kind).map(|object| &*object.body);
    live.iter().chain(ours).cloned().collect()
}
