//! How full the disks of a node are, by its kubelet's summary and its conditions. Pure.

use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::{disk, project};
use bko_base::quantity::size;
use bko_workload::kubelet::{FileSystem, Summary};
use k8s_openapi::api::core::v1::{NodeAddress, NodeCondition, NodeDaemonEndpoints};
use kube::core::ObjectMeta;
use serde::Deserialize;

use crate::faults::{Seen, project_of};
use crate::settings::Settings;
use crate::sight::{Fault, Sight, Sights};

/// How the key of all that is measured begins.
pub(crate) const MEASURED: &str = "disk/";
/// A disk is well again so many points below the limit.
const MARGIN: u64 = 5;
/// From this share, a disk is reported again whenever it has risen by the margin.
const REPEAT_PERCENT: u64 = 85;
pub(crate) const USAGE: &str = "bko-install cluster usage";

/// Of a Node, its conditions and the way to its kubelet.
#[derive(Deserialize)]
pub(crate) struct Node {
    metadata: ObjectMeta,
    #[serde(default)]
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Status {
    addresses: Vec<NodeAddress>,
    conditions: Vec<NodeCondition>,
    daemon_endpoints: NodeDaemonEndpoints,
}

impl Node {
    pub(crate) fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    pub(crate) fn kubelet(&self) -> Option<std::net::SocketAddr> {
        let address = self.status.addresses.iter().find(|address| address.type_ == "InternalIP")?;
        let port = self.status.daemon_endpoints.kubelet_endpoint.as_ref()?.port;
        Some(std::net::SocketAddr::new(address.address.parse().ok()?, port.try_into().ok()?))
    }
}

pub(crate) fn pressure(node: &Node) -> Seen {
    let (name, found) = (node.name(), node.status.conditions.iter().find(|it| it.type_ == "DiskPressure"));
    let sight = match found.map(|condition| condition.status.as_str()) {
        Some("True") => Sight::Failing(Fault {
            kind: "disk",
            title: format!("The node {name} is out of disk space"),
            detail: "the node is evicting pods and cannot start new ones".into(),
            command: USAGE.into(),
            ..Fault::default()
        }),
        Some("False") => Sight::Well,
        _ => Sight::Unsure,
    };
    Some((format!("pressure/{name}"), sight))
}

#[derive(Clone, Copy)]
struct Disk {
    capacity: u64,
    free: u64,
}

impl Disk {
    fn of(stats: &FileSystem) -> Option<Self> {
        let capacity = stats.capacity_bytes.filter(|bytes| *bytes > 0)?;
        Some(Self { capacity, free: stats.available_bytes?.min(capacity) })
    }

    fn percent(self) -> u64 {
        (self.capacity - self.free).saturating_mul(100) / self.capacity
    }

    fn judge_node(self, node: &str, settings: &Settings) -> Sight {
        self.judge(settings.disk_percent, &format!("The disk of the node {node}"), None, USAGE.into())
    }

    fn judge(self, limit: u64, what: &str, app: Option<&str>, command: String) -> Sight {
        match self.percent() {
            percent if percent >= limit => Sight::Failing(Fault {
                kind: "disk",
                app: app.map(Into::into),
                title: format!("{what} is nearly full"),
                detail: format!("{percent}% is used, and {} of {} is free", size(self.free), size(self.capacity)),
                command,
                occurrence: percent.to_string(),
                ..Fault::default()
            }),
            percent if percent + MARGIN >= limit => Sight::Unsure,
            _ => Sight::Well,
        }
    }
}

/// The node's own disk, and each of our claims that has another.
pub(crate) fn judge(node: &str, summary: &Summary, settings: &Settings) -> Sights {
    let own = [summary.root(), summary.images()].map(Disk::of);
    let mut sights = Sights::new();
    for (claim, volume) in summary.claims() {
        let (namespace, claim) = (claim.namespace.as_str(), claim.name.as_str());
        let app = project_of(namespace);
        let is_ours = app.is_some() || settings.namespaces.iter().any(|ours| ours == namespace);
        let Some(disk) = Disk::of(volume).filter(|_| is_ours) else { continue };
        let cure = cure(namespace, claim, disk);
        // A claim that is a folder of the node has the node's figures.
        if own.iter().flatten().any(|own| own.capacity == disk.capacity) {
            continue;
        }
        let what = format!("The disk {claim} of {}", app.map_or(namespace.into(), |app| format!("the app {app}")));
        sights.insert(format!("{MEASURED}{namespace}/{claim}"), disk.judge(settings.disk_percent, &what, app, cure));
    }
    let fullest = own.into_iter().flatten().max_by_key(|disk| disk.percent());
    let mut sight = fullest.map_or(Sight::Unsure, |disk| disk.judge_node(node, settings));
    if let (Sight::Failing(fault), Some(bytes)) = (&mut sight, summary.images().used_bytes) {
        let remedy = "`crictl rmi --prune` on the node (`k3s crictl` on k3s) removes the unused ones";
        fault.detail = format!("{}. Container images take {}, and {remedy}", fault.detail, size(bytes));
    }
    sights.insert(format!("{MEASURED}{node}"), sight);
    sights
}

/// A node's disk by the controller's report, unless its figures are out of date.
pub(crate) fn reported(disk: &disk::Disk, settings: &Settings) -> Option<Sight> {
    let (capacity, free) = (disk.capacity_bytes, disk.available_bytes.min(disk.capacity_bytes));
    (disk.error.is_none() && capacity > 0).then(|| Disk { capacity, free }.judge_node(&disk.node, settings))
}

/// Orders the sights of one disk. The occurrence of its fault is the used share.
pub(crate) fn severity(sight: &Sight) -> (u8, u64) {
    match sight {
        Sight::Well => (0, 0),
        Sight::Unsure => (1, 0),
        Sight::Failing(fault) => (2, fault.occurrence.parse().unwrap_or_default()),
    }
}

/// The occurrence that an open warning keeps without a message, or `None` if the disk has filled enough for another.
/// It follows a disk down, so that a second shortage is reported too. Earlier releases stored no share.
pub(crate) fn quiet_occurrence(reported: &str, current: &str) -> Option<String> {
    match (reported.parse::<u64>(), current.parse::<u64>()) {
        (Ok(before), Ok(now)) if now >= before.saturating_add(MARGIN).max(REPEAT_PERCENT) => None,
        (Ok(before), Ok(now)) if now + 2 * MARGIN > before => Some(reported.into()),
        _ => Some(current.into()),
    }
}

fn cure(namespace: &str, claim: &str, disk: Disk) -> String {
    let twice = format!("{}Gi", disk.capacity.div_ceil(1 << 30) * 2);
    let of_project = |app: &str| {
        if let Some(volume) = claim.strip_prefix(&project::claim("")) {
            return Some(format!("bko-install app volumes resize {volume} {twice} --app {app}"));
        }
        let (kind, name) = AddonKind::ALL.into_iter().find_map(|it| Some((it, claim.strip_prefix(&it.claim(""))?)))?;
        Some(format!("bko-install app {} update {name} --storage {twice} --app {app}", kind.verb()))
    };
    match (namespace, claim) {
        (NAMESPACE, "registry") => "bko-install app registry collect".into(),
        (NAMESPACE, "garage") => format!("bko-install cluster init --set apps.buckets.storage={twice}"),
        _ => project_of(namespace)
            .and_then(of_project)
            .unwrap_or_else(|| format!("kubectl describe persistentvolumeclaim {claim} -n {namespace}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn judge(node: &str, summary: &Value, settings: &Settings) -> Sights {
        super::judge(node, &bko_base::json::from_value(summary).unwrap(), settings)
    }

    fn stats(gibibytes: u64, percent: u64) -> Value {
        json!({"capacityBytes": gibibytes << 30, "availableBytes": (gibibytes << 30) * (100 - percent) / 100})
    }

    #[test]
    fn each_disk_is_told_once_with_its_cure_and_is_well_only_below_a_margin() {
        let volumes = [
            ("app-shop", "postgres-db", 5, 85),
            ("app-shop", "vol-uploads", 1, 99),
            ("app-shop", "redis-cache", 1, 80),
            ("bko-apps", "garage", 10, 79),
            ("bko-apps", "registry", 40, 90),
            ("app-blog", "postgres-db", 40, 90),
            ("foreign", "data", 1, 99),
        ];
        let volumes = volumes.map(|(namespace, name, gibibytes, percent)| {
            let mut volume = stats(gibibytes, percent);
            volume["pvcRef"] = json!({"namespace": namespace, "name": name});
            volume
        });
        let node = json!({"fs": stats(40, 90), "runtime": {"imageFs": stats(80, 10)}});
        let summary = json!({"node": node, "pods": [{}, {"volume": volumes}, {"volume": [stats(1, 99)]}]});
        let settings = Settings { disk_percent: 85, namespaces: vec![NAMESPACE.into()], ..Settings::default() };
        let said = Vec::from_iter(judge("one", &summary, &settings).into_iter().map(|(key, sight)| match sight {
            Sight::Failing(fault) => format!("{key}: {}", fault.command),
            other => format!("{key}: {other:?}"),
        }));
        let wanted = [
            "disk/app-shop/postgres-db: bko-install app pg update db --storage 10Gi --app shop",
            "disk/app-shop/redis-cache: Unsure",
            "disk/app-shop/vol-uploads: bko-install app volumes resize uploads 2Gi --app shop",
            "disk/bko-apps/garage: Well",
            "disk/one: bko-install cluster usage",
        ];
        assert_eq!(said, wanted);
    }

    #[test]
    fn a_full_node_is_told_what_its_images_take_and_how_to_remove_them() {
        let mut images = stats(40, 90);
        images["usedBytes"] = (1536_u64 << 20).into();
        let summary = json!({"node": {"fs": stats(40, 90), "runtime": {"imageFs": images}}});
        let sights = judge("one", &summary, &Settings { disk_percent: 85, ..Settings::default() });
        let Some(Sight::Failing(fault)) = sights.get("disk/one") else { panic!("{sights:?}") };
        assert!(fault.detail.contains("images take 1.5 GiB, and `crictl rmi --prune`"), "{}", fault.detail);
    }

    #[test]
    fn a_node_that_is_away_neither_begins_nor_ends_its_pressure() {
        let seen = ["True", "False", "Unknown"].map(|status| {
            let status = json!({"conditions": [{"type": "DiskPressure", "status": status}]});
            pressure(&bko_base::json::from_value(&json!({"metadata": {"name": "one"}, "status": status})).unwrap())
                .unwrap()
                .1
        });
        assert!(matches!(seen, [Sight::Failing(_), Sight::Well, Sight::Unsure]), "{seen:?}");
    }
}
