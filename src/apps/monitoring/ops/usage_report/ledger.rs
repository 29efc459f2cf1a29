//! Assigns each claim, pod and image store to one item, and sums the items by kind and by project. Pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bko_apps_core::api::{App, label};
use bko_apps_core::backup_source::{BackupSource, Details};
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::disk::Disk;
use bko_apps_core::{claims, preview, project};
use bko_apps_metrics::samples::Samples;
use bko_backup_cluster::LOCAL_FOLDER;
use bko_workload::fields::MetadataExt as _;

use super::model::{ClusterUsage, NodeDiskUsage, UsageAmounts, UsageItem, UsageTotal};
use crate::data::ops::safety::Objects;

/// The name of the bundled bucket store's claim and server.
const BUCKET_STORE: &str = "garage";
/// Lists the folders of each local disk, since the measured one need not be mounted at `/`. `du` counts none twice.
const LIST_FOLDERS: &str = "du -xh -d 3 / $(findmnt -nlo TARGET -t ext4,xfs,btrfs,zfs) | sort -h  # on the node";

pub(super) struct Observed {
    pub(super) objects: Objects,
    /// The names of destroyed apps whose data is kept.
    pub(super) kept: Vec<String>,
    pub(super) farm_namespaces: Vec<String>,
    /// The project of each build daemon, by the daemon's key.
    pub(super) caches: BTreeMap<String, String>,
    pub(super) disks: Vec<Disk>,
    pub(super) samples: Samples,
    /// The space that the backups take, if their location is the server's own disk.
    pub(super) backup_bytes: Option<u64>,
}

/// An item without its amounts.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    kind: &'static str,
    project: Option<String>,
    name: String,
    command: Option<String>,
}

impl Key {
    fn new(kind: &'static str, project: Option<&str>, name: &str) -> Self {
        Self { kind, project: project.map(Into::into), name: name.into(), command: None }
    }

    fn freed_by(self, command: impl Into<String>) -> Self {
        Self { command: Some(command.into()), ..self }
    }
}

impl Observed {
    /// The item of an object. For one in an app that is no preview, `in_app` decides.
    fn key(&self, namespace: &str, name: &str, in_app: impl FnOnce(&App) -> Key) -> Key {
        if let Some(app) = self.objects.apps.iter().find(|app| app.metadata.namespace() == namespace) {
            let Some(parent) = preview::parent(&app.metadata) else { return in_app(app) };
            let command = format!("bko-install app previews off -a {parent}");
            return Key::new("previews", Some(parent), app.metadata.name()).freed_by(command);
        }
        if let Some(app) = self.kept.iter().find(|app| project::namespace(app) == namespace) {
            let command = format!("bko-install app destroy -a {app} --delete-data");
            return Key::new("kept-data", Some(app), app).freed_by(command);
        }
        self.shared_key(namespace, name)
    }

    fn shared_key(&self, namespace: &str, name: &str) -> Key {
        let is_farm = self.farm_namespaces.iter().any(|farm| farm == namespace);
        let daemon = name.trim_start_matches("cache-").strip_prefix("buildkitd-").and_then(|it| it.strip_suffix("-0"));
        if let Some(key) = daemon.filter(|_| is_farm) {
            let command = "bko-install cluster dashboard  # Builders, Prune the cache";
            return Key::new("build-caches", self.caches.get(key).map(String::as_str), key).freed_by(command);
        }
        match (namespace, name.split('-').next()) {
            (NAMESPACE, Some("registry")) => {
                Key::new("registry", None, "registry").freed_by("bko-install app registry collect --trim-releases")
            }
            (NAMESPACE, Some(BUCKET_STORE)) => Key::new("buckets", None, BUCKET_STORE),
            _ if is_farm || namespace.starts_with("bko-") => Key::new("platform", None, namespace),
            _ => Key::new("other", None, namespace),
        }
    }

    fn find(&self, namespace: &str, (kind, name): (DataKind, &str)) -> Option<&BackupSource> {
        let mut all = self.objects.data.iter().map(AsRef::as_ref);
        all.find(|one: &&BackupSource| (one.kind, one.namespace(), one.name()) == (kind, namespace, name))
    }

    fn data_key(app: &App, data: &BackupSource) -> Key {
        let (project, kind, name, verb) = (app.metadata.name(), data.kind, data.name(), data.kind.verb());
        let is_attached = app.spec.bindings.iter().any(|it| it.addon_kind() == kind.addon() && it.name == name);
        let group = match data.details {
            // The app may switch to a database once that is restored.
            Details::Database(_) if data.pending_recovery().is_some() => {
                return Key::new("databases", Some(project), name);
            }
            // After a switch, only the old database has the writes since the time of the restore.
            Details::Database(_) if !is_attached => {
                let command = format!(
                    "bko-install app {verb} backup {name} -a {project} && \
                     bko-install app {verb} delete {name} --delete-data -a {project}"
                );
                return Key::new("unused-databases", Some(project), name).freed_by(command);
            }
            Details::Database(_) => "databases",
            Details::Volume(_) => "volumes",
            Details::Redis(_) => "redis",
            Details::Bucket(_) => "buckets",
        };
        let advice =
            if kind == DataKind::Postgres { "  # then TRUNCATE or DROP TABLE; DELETE frees nothing" } else { "" };
        Key::new(group, Some(project), name).freed_by(claims::cleanup_command(project, kind, name) + advice)
    }

    fn claim_key(&self, namespace: &str, claim: &str) -> Key {
        let sample = self.samples.claims.get(&format!("{namespace}/{claim}"));
        let labelled = sample.and_then(|sample| claims::owner_by_labels(&sample.labels));
        let owner = labelled.or_else(|| claims::owner_by_name(claim));
        self.key(namespace, claim, |app| match (owner.and_then(|owner| self.find(namespace, owner)), owner) {
            (Some(data), _) => Self::data_key(app, data),
            // A name alone does not prove that the claim is left from a deleted volume or add-on.
            (_, Some((kind, _))) if sample.is_some_and(|sample| sample.labels.contains_key(own_label(kind))) => {
                let command = format!("kubectl -n {namespace} delete pvc {claim}");
                Key::new("kept-data", Some(app.metadata.name()), claim).freed_by(command)
            }
            _ => Key::new("other", Some(app.metadata.name()), claim),
        })
    }

    fn pod_key(&self, namespace: &str, pod: &str, labels: &BTreeMap<String, String>) -> Key {
        self.key(namespace, pod, |app| match claims::owner_by_labels(labels).and_then(|it| self.find(namespace, it)) {
            Some(data) => Self::data_key(app, data),
            _ if labels.contains_key(label::BUILD) => {
                Key::new("builds", Some(app.metadata.name()), app.metadata.name())
            }
            _ => {
                let name = app.metadata.name();
                Key::new("processes", Some(name), name).freed_by(format!("bko-install app scale TYPE=COUNT -a {name}"))
            }
        })
    }

    /// The use of each claim, by namespace and name. The report's figure comes before a kubelet's.
    fn claims(&self) -> BTreeMap<(&str, &str), Option<u64>> {
        let sampled = self.samples.claims.iter().filter_map(|(key, it)| Some((key.split_once('/')?, it.used_bytes)));
        let mut all = BTreeMap::from_iter(sampled);
        for claim in self.disks.iter().flat_map(|disk| &disk.claims) {
            all.insert((claim.namespace.as_str(), claim.name.as_str()), Some(claim.used_bytes));
        }
        all
    }

    fn items(&self) -> Vec<UsageItem> {
        let mut all = BTreeMap::<Key, UsageAmounts>::new();
        let mut add = |key: Key, amounts: UsageAmounts| all.entry(key).or_default().include(amounts);
        let on_disk = |disk_bytes: Option<u64>| UsageAmounts { disk_bytes, ..UsageAmounts::default() };
        let mut in_buckets = 0_u64;
        for data in &self.objects.data {
            let Details::Bucket(bucket) = &data.details else { continue };
            let bytes = bucket.status.as_ref().and_then(|status| u64::try_from(status.bytes?).ok());
            add(self.key(data.namespace(), data.name(), |app| Self::data_key(app, data)), on_disk(bytes));
            in_buckets = in_buckets.saturating_add(bytes.unwrap_or(0));
        }
        for ((namespace, name), used) in self.claims() {
            let counted = if (namespace, name) == (NAMESPACE, BUCKET_STORE) { in_buckets } else { 0 };
            add(self.claim_key(namespace, name), on_disk(used.map(|bytes| bytes.saturating_sub(counted))));
        }
        for (key, pod) in &self.samples.pods {
            let (namespace, name) = key.split_once('/').unwrap_or_default();
            let (memory_bytes, reserved_memory_bytes) = (pod.used_bytes, pod.reserved_bytes);
            let amounts = UsageAmounts { disk_bytes: None, memory_bytes, reserved_memory_bytes };
            add(self.pod_key(namespace, name, &pod.labels), amounts);
        }
        if self.backup_bytes.is_some() {
            let command = "bko-install cluster backup-location s3://BUCKET/PREFIX";
            add(Key::new("backups", None, LOCAL_FOLDER).freed_by(command), on_disk(self.backup_bytes));
        }
        // That location is for a single server.
        let mut backup_bytes = self.backup_bytes;
        for disk in self.measured_disks() {
            let images = Key::new("node-images", None, &disk.node).freed_by("crictl rmi --prune  # on the node");
            add(images, on_disk(disk.image_bytes));
            let known =
                disk.claims.iter().map(|claim| claim.used_bytes).chain(disk.image_bytes).chain(backup_bytes.take());
            let rest = Key::new("other", None, &disk.node).freed_by(LIST_FOLDERS);
            add(rest, on_disk(Some(known.fold(used_bytes(disk), u64::saturating_sub))));
        }
        let item = |(Key { kind, project, name, command }, amounts): (Key, UsageAmounts)| UsageItem {
            kind: kind.into(),
            project,
            name,
            amounts,
            command,
        };
        all.into_iter().map(item).collect()
    }

    fn measured_disks(&self) -> impl Iterator<Item = &Disk> {
        self.disks.iter().filter(|disk| disk.capacity_bytes > 0)
    }

    fn gaps(&self) -> Vec<String> {
        let mut notes = Vec::from_iter(self.disks.iter().filter_map(|disk| {
            Some(format!(
                "The figures of the node {} are out of date or incomplete: {}",
                disk.node,
                disk.error.as_ref()?
            ))
        }));
        if self.measured_disks().next().is_none() {
            notes.push("The nodes' own disks and their images are not measured".into());
        }
        let claims = self.claims().values().filter(|used| used.is_none()).count();
        if claims > 0 {
            notes
                .push(format!("Claims that are not measured, since no pod mounts them or they share a disk: {claims}"));
        }
        let pods = self.samples.pods.values().filter(|pod| pod.used_bytes.is_none()).count();
        if pods > 0 {
            notes.push(format!("Pods whose use of memory is not measured: {pods}"));
        }
        notes
    }
}

/// The label that the platform itself puts on the claims of a kind.
fn own_label(kind: DataKind) -> &'static str {
    kind.addon().map_or(label::VOLUME, |addon| addon.label())
}

fn used_bytes(disk: &Disk) -> u64 {
    disk.capacity_bytes.saturating_sub(disk.available_bytes)
}

fn largest_first(amounts: UsageAmounts) -> Reverse<[Option<u64>; 3]> {
    Reverse([amounts.disk_bytes, amounts.memory_bytes, amounts.reserved_memory_bytes])
}

fn totals(items: &[UsageItem], group: fn(&UsageItem) -> Option<String>) -> Vec<UsageTotal> {
    let mut sums = BTreeMap::<String, UsageAmounts>::new();
    for (name, amounts) in items.iter().filter_map(|item| Some((group(item)?, item.amounts))) {
        sums.entry(name).or_default().include(amounts);
    }
    let mut totals = Vec::from_iter(sums.into_iter().map(|(name, amounts)| UsageTotal { name, amounts }));
    totals.sort_by_key(|total| largest_first(total.amounts));
    totals
}

/// `notes` names the sources that have failed.
pub(super) fn account(observed: &Observed, mut notes: Vec<String>) -> ClusterUsage {
    let mut items = observed.items();
    items.sort_by_key(|item| largest_first(item.amounts));
    notes.extend(observed.gaps());
    let disks = observed.measured_disks().map(|disk| NodeDiskUsage {
        node: disk.node.clone(),
        capacity_bytes: disk.capacity_bytes,
        used_bytes: used_bytes(disk),
    });
    let kinds = totals(&items, |item| Some(item.kind.clone()));
    let projects = totals(&items, |item| item.project.clone());
    ClusterUsage { disks: disks.collect(), kinds, projects, items, notes }
}

#[cfg(test)]
mod tests;
