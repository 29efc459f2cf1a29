//! Where caches are kept: storage classes, expansion, snapshots. Pure.

use bko_core::derive::{CLASSES, Derivation, ignores_sizes};
use bko_core::preflight::Finding;
use bko_core::preflight::requirements::Observed;
use bko_core::profile::Values;
use serde_json::Value;

use super::check;
use crate::config::CacheKind;
use crate::settings::Settings;

/// What the installation wants of storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CacheStorage<'a> {
    /// Volumes of this class, or of the cluster's default one.
    Claims(Option<&'a str>),
    /// The disk of whatever node a daemon runs on.
    Ephemeral,
}

impl<'a> CacheStorage<'a> {
    /// Of these settings of the server.
    pub(super) fn of(settings: &'a Settings) -> Self {
        match settings.cache_kind {
            CacheKind::Pvc => Self::Claims(settings.storage_class.as_deref()),
            CacheKind::EmptyDir => Self::Ephemeral,
        }
    }
}

/// The share of the nodes' disks that builds leave free, where caches are folders there.
pub(super) const KEEP_FREE: Derivation = Derivation::new("cache.keepFreePct", &[CLASSES], keep_free);

/// A kubelet evicts pods below 15%, unless it is told otherwise.
const KEEP_FREE_PERCENT: u8 = 18;
/// Caches up to this size are no danger to a disk, in GiB.
const SMALL_GI: i32 = 5;

fn keep_free(values: &Values, observed: &Observed) -> Option<Value> {
    let class = values.get("cache.storageClass")?.as_str()?;
    let has_own_class = class.is_empty() && values.get("storage.class.create") == Some(&Value::Bool(true));
    (!has_own_class && ignores_sizes(observed, class)).then(|| KEEP_FREE_PERCENT.into())
}

/// Warns of caches that nothing keeps from filling a node's disk.
pub(super) fn unbounded(settings: &Settings, observed: &Observed) -> Option<Finding> {
    let is_unbounded = settings.keep_free_percent == 0 && settings.cache_volume_gi > SMALL_GI;
    (is_unbounded && ignores_sizes(observed, settings.storage_class.as_deref().unwrap_or_default())).then(|| {
        check::STORAGE_CLASS.warn(
            "the caches' StorageClass does not enforce volume sizes: together the caches can fill a node's \
                 disk, and pods are then evicted",
            format!(
                "set cache.keepFreePct={KEEP_FREE_PERCENT}, so that caches are pruned when the disk is low on space"
            ),
        )
    })
}

/// Annotations that make a class the default, the old one included.
const DEFAULT: [&str; 2] =
    ["storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class"];

fn name(object: &Value) -> &str {
    object.pointer("/metadata/name").and_then(Value::as_str).unwrap_or_default()
}

fn is_default(class: &Value) -> bool {
    let annotations = &class["metadata"]["annotations"];
    DEFAULT.iter().any(|annotation| annotations[*annotation] == "true")
}

fn listed(classes: &[Value]) -> String {
    match classes {
        [] => "the cluster has none".to_owned(),
        classes => {
            let names: Vec<String> = classes.iter().map(|class| format!("\"{}\"", name(class))).collect();
            format!("the cluster has {}", names.join(", "))
        }
    }
}

/// A class is accepted without its driver, and its claims then wait for ever.
pub(super) fn missing_driver(driver: &str, live: &[Value]) -> Option<Finding> {
    live.iter().all(|registered| name(registered) != driver).then(|| {
        check::STORAGE_CLASS.warn(
            format!(
                "the installation's StorageClass needs the CSI driver {driver}, which is not installed in this cluster"
            ),
            "install the driver before the first build, or set storage.class.create=false and \
                 cache.storageClass=CLASS",
        )
    })
}

/// What is found of the classes.
pub(super) fn classes(caches: CacheStorage<'_>, classes: &[Value]) -> Vec<Finding> {
    let wanted = match caches {
        CacheStorage::Ephemeral => {
            return vec![check::STORAGE_CLASS.warn(
                "caches are on the nodes' own disks (cache.kind: emptyDir): a cache is lost whenever its daemon \
                     scales to zero",
                "set cache.kind: pvc to keep caches",
            )];
        }
        CacheStorage::Claims(wanted) => wanted,
    };
    let defaults: Vec<&Value> = classes.iter().filter(|class| is_default(class)).collect();
    let class = match (wanted, defaults.as_slice()) {
        (Some(wanted), _) => match classes.iter().find(|class| name(class) == wanted) {
            Some(class) => class,
            None => {
                let message = format!("cache.storageClass is \"{wanted}\", which does not exist: {}", listed(classes));
                let hint = if classes.is_empty() { NO_CLASS } else { "set cache.storageClass to one that exists" };
                return vec![check::STORAGE_CLASS.fail(message, hint)];
            }
        },
        (None, []) => {
            let hint = "set cache.storageClass to one of them, mark one as default with kubectl annotate storageclass NAME \
                 storageclass.kubernetes.io/is-default-class=true, or set cache.kind: emptyDir for a trial";
            let message =
                format!("no StorageClass is the default, and cache.storageClass is not set: {}", listed(classes));
            let hint = if classes.is_empty() { NO_CLASS } else { hint };
            return vec![check::STORAGE_CLASS.fail(message, hint)];
        }
        // As the API server chooses: the newest.
        (None, [first, rest @ ..]) => rest.iter().fold(*first, |newest, class| {
            let made =
                |class: &Value| class.pointer("/metadata/creationTimestamp").and_then(Value::as_str).map(str::to_owned);
            if made(class) > made(newest) { class } else { newest }
        }),
    };
    let mut findings = Vec::new();
    if wanted.is_none() && defaults.len() > 1 {
        let names: Vec<String> = defaults.iter().map(|class| format!("\"{}\"", name(class))).collect();
        let message = format!(
            "several StorageClasses are marked as default: {}; the newest is used, \"{}\"",
            names.join(", "),
            name(class)
        );
        findings.push(check::STORAGE_CLASS.warn(message, "set cache.storageClass, or mark only one class as default"));
    } else {
        let provisioner = class["provisioner"].as_str().unwrap_or_default();
        findings.push(check::STORAGE_CLASS.ok(format!("caches use the class \"{}\" ({provisioner})", name(class))));
    }
    findings.push(if class["allowVolumeExpansion"] == Value::Bool(true) {
        check::VOLUME_EXPANSION.ok(format!("claims of class \"{}\" can be enlarged", name(class)))
    } else {
        check::VOLUME_EXPANSION.warn(
            format!("claims of class \"{}\" cannot be enlarged: a cache keeps its initial size", name(class)),
            "choose a class with allowVolumeExpansion: true, or create caches large enough from the start",
        )
    });
    findings
}

/// What is found of snapshots: the classes, or nothing when the kind is not served.
pub(super) fn snapshots(caches: CacheStorage<'_>, wanted: &str, classes: Option<&[Value]>) -> Option<Finding> {
    if caches == CacheStorage::Ephemeral {
        return None;
    }
    let lost = "snapshotEverySec and restoreFromSnapshot will not work";
    Some(match classes {
        None => check::SNAPSHOTS.warn(
            format!("the cluster does not support VolumeSnapshots: {lost}"),
            "to create caches from snapshots, install the CSI snapshot controller with its CRDs",
        ),
        Some([]) => check::SNAPSHOTS.warn(
            format!("there is no VolumeSnapshotClass: {lost}"),
            "to create caches from snapshots, create a VolumeSnapshotClass for the driver of the StorageClass",
        ),
        Some(classes) if !wanted.is_empty() && classes.iter().all(|class| name(class) != wanted) => check::SNAPSHOTS
            .warn(
                format!("there is no VolumeSnapshotClass \"{wanted}\": no snapshot will become ready"),
                "create that class, or set snapshots.class to another",
            ),
        Some(classes) => {
            let names: Vec<&str> = classes.iter().map(name).collect();
            check::SNAPSHOTS.ok(format!("caches can be created from snapshots, with class {}", names.join(", ")))
        }
    })
}

/// What to do in a cluster without any class.
const NO_CLASS: &str = "install a storage driver that provides a StorageClass, have one installed with storage.class.create, or set \
     cache.kind: emptyDir for a trial";

#[cfg(test)]
mod tests {
    use bko_core::preflight::CheckStatus;
    use serde_json::json;

    use super::*;

    fn class(name: &str, default: bool, grows: bool, made: &str) -> Value {
        json!({
            "metadata": {"name": name, "annotations": {DEFAULT[0]: default.to_string()}, "creationTimestamp": made},
            "provisioner": "csi.example", "allowVolumeExpansion": grows,
        })
    }

    #[test]
    fn without_a_default_the_classes_are_listed() {
        let found =
            classes(CacheStorage::Claims(None), &[class("slow", false, true, "1"), class("fast", false, true, "2")]);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].verdict, CheckStatus::Fail);
        assert!(found[0].message.ends_with("the cluster has \"slow\", \"fast\""), "{}", found[0].message);
        let none = classes(CacheStorage::Claims(None), &[]);
        assert!(none[0].message.ends_with("the cluster has none"), "{}", none[0].message);
        for wanted in [None, Some("gone")] {
            assert_eq!(classes(CacheStorage::Claims(wanted), &[])[0].hint.as_deref(), Some(NO_CLASS));
        }
    }

    #[test]
    fn the_class_that_counts_is_the_named_one_or_the_newest_default() {
        let all = [class("old", true, false, "2026-01-01"), class("new", true, true, "2026-02-01")];
        let found = classes(CacheStorage::Claims(None), &all);
        assert_eq!((found[0].verdict, found[1].verdict), (CheckStatus::Warn, CheckStatus::Ok));
        assert!(found[0].message.ends_with("\"new\""), "{}", found[0].message);
        let found = classes(CacheStorage::Claims(Some("old")), &all);
        assert_eq!((found[0].verdict, found[1].verdict), (CheckStatus::Ok, CheckStatus::Warn));
        assert_eq!(classes(CacheStorage::Claims(Some("gone")), &all)[0].verdict, CheckStatus::Fail);
        assert_eq!(classes(CacheStorage::Ephemeral, &[])[0].verdict, CheckStatus::Warn);
    }

    #[test]
    fn snapshots_are_looked_for_where_there_are_volumes() {
        let verdict = |classes| snapshots(CacheStorage::Claims(None), "s", classes).unwrap().verdict;
        assert_eq!(verdict(None), CheckStatus::Warn);
        assert_eq!(verdict(Some(&[])), CheckStatus::Warn);
        assert_eq!(verdict(Some(&[json!({"metadata": {"name": "s"}})])), CheckStatus::Ok);
        let other = [json!({"metadata": {"name": "t"}})];
        assert_eq!(snapshots(CacheStorage::Claims(None), "s", Some(&other)).unwrap().verdict, CheckStatus::Warn);
        assert_eq!(snapshots(CacheStorage::Ephemeral, "", None), None);
    }

    #[test]
    fn large_caches_in_folders_of_a_node_are_a_risk_until_they_keep_room_free() {
        let warns = |provisioner: &str, keep_free_percent, cache_volume_gi| {
            let mut class = class("local", true, false, "1");
            class["provisioner"] = provisioner.into();
            let lists = [(CLASSES.to_owned(), bko_core::preflight::requirements::Listed::Items(vec![class]))].into();
            let settings = Settings { keep_free_percent, cache_volume_gi, ..Settings::default() };
            unbounded(&settings, &Observed { lists, ..Observed::default() }).is_some()
        };
        let local = "rancher.io/local-path";
        assert!(warns(local, 0, 60));
        assert!(!warns(local, 18, 60) && !warns(local, 0, 5) && !warns("csi.example", 0, 60));
    }
}
