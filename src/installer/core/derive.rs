//! Values whose default is read from the cluster.
//!
//! In: the values so far, and lists that the shell has read. Out: a default. IO: none.
//!
//! A default is read once, unless it follows the cluster. The record keeps it among the defaults that the installation began with, so it is the same
//! in later runs, and the profile and the user win over it. Such a value has no `earlierDefaults`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use bko_base::object::Live;
use serde_json::Value;

use crate::preflight::requirements::Observed;
pub use crate::preflight::requirements::{NODES, SERVICES};
use crate::profile::Values;

/// The list of storage classes.
pub const CLASSES: &str = "/apis/storage.k8s.io/v1/storageclasses";

/// How the default of one value is read.
#[derive(Clone, Copy, Debug)]
pub struct Derivation {
    /// Name of the value.
    pub value: &'static str,
    /// API paths of the collections that `read` looks at.
    pub lists: &'static [&'static str],
    /// The default. `None` leaves the declared one.
    pub read: fn(&Values, &Observed) -> Option<Value>,
    /// See [`late`](Self::late).
    pub is_late: bool,
    /// See [`following`](Self::following).
    pub is_following: bool,
}

impl Derivation {
    /// One that is read by the run that first installs its family.
    pub const fn new(
        value: &'static str,
        lists: &'static [&'static str],
        read: fn(&Values, &Observed) -> Option<Value>,
    ) -> Self {
        Self { value, lists, read, is_late: false, is_following: false }
    }

    /// One that later runs read too, until it has found something. It must find nothing unless a switch is on that
    /// needs the value, or an upgrade would change an installation.
    #[must_use]
    pub const fn late(self) -> Self {
        Self { is_late: true, ..self }
    }

    /// One that every run reads anew.
    #[must_use]
    pub const fn following(self) -> Self {
        Self { is_late: true, is_following: true, ..self }
    }

    /// Whether a run reads it. `is_new` is said of its family, `is_kept` of what an earlier run has read, and `unset`
    /// are the names that this run is to forget.
    pub fn is_due(&self, is_new: bool, is_kept: bool, unset: &[String]) -> bool {
        let names_it = |name: &String| {
            self.value.strip_prefix(name.as_str()).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        is_new || self.is_following || if is_kept { unset.iter().any(names_it) } else { self.is_late }
    }
}

/// The addresses of all nodes, each once. External ones come first, and among equals IPv4 does.
pub fn node_addresses(observed: &Observed) -> Vec<IpAddr> {
    let nodes = observed.items(NODES).iter();
    let entries = nodes.flat_map(|node| node["status"]["addresses"].as_array().into_iter().flatten());
    let read = |entry: &Value| {
        let rank = ["ExternalIP", "InternalIP"].into_iter().position(|kind| entry["type"] == kind)?;
        Some((rank, entry["address"].as_str()?.parse::<IpAddr>().ok()?))
    };
    let mut all: Vec<(usize, IpAddr)> = entries.filter_map(read).collect();
    all.sort_by_key(|(rank, address)| (*rank, address.is_ipv6()));
    let mut seen = BTreeSet::new();
    all.into_iter().map(|(_, address)| address).filter(|address| seen.insert(*address)).collect()
}

/// Whether a volume of a class may fill the node's disk, whatever its size. `""` is the default class.
pub fn ignores_sizes(observed: &Observed, class: &str) -> bool {
    let is_meant = |one: &&Value| match class {
        "" => Live(one).annotation("storageclass.kubernetes.io/is-default-class") == Some("true"),
        name => Live(one).name() == Some(name),
    };
    // Of several default classes, Kubernetes takes the newest.
    let meant = observed.items(CLASSES).iter().filter(is_meant);
    let newest = meant.max_by_key(|one| one["metadata"]["creationTimestamp"].as_str().map(str::to_owned));
    let provisioner = newest.and_then(|one| one["provisioner"].as_str());
    provisioner.is_some_and(|name| bko_base::names::FOLDER_PROVISIONERS.contains(&name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::preflight::requirements::Listed;

    fn observed(path: &str, items: Vec<Value>) -> Observed {
        Observed { lists: [(path.to_owned(), Listed::Items(items))].into(), ..Observed::default() }
    }

    #[test]
    fn an_installed_family_reads_only_what_is_late_or_is_asked_for_anew() {
        let plain = Derivation::new("a.bc", &[], |_, _| None);
        let unset = |name: &str| [name.to_owned()];
        assert!(plain.is_due(true, true, &[]) && plain.is_due(true, false, &[]));
        assert!(!plain.is_due(false, false, &unset("a.bc")) && !plain.is_due(false, true, &unset("a.b")));
        assert!(plain.is_due(false, true, &unset("a.bc")) && plain.is_due(false, true, &unset("a")));
        assert!(plain.late().is_due(false, false, &[]) && !plain.late().is_due(false, true, &[]));
        assert!(plain.following().is_due(false, true, &[]));
    }

    #[test]
    fn the_first_address_is_the_one_that_visitors_reach() {
        let addresses = [
            ("Hostname", "box"),
            ("InternalIP", "10.0.0.2"),
            ("InternalIP", "2001:db8::1"),
            ("ExternalIP", "2001:db8::1"),
            ("ExternalIP", "203.0.113.7"),
        ];
        let addresses = addresses.map(|(kind, address)| json!({"type": kind, "address": address}));
        let found = node_addresses(&observed(NODES, vec![json!({"status": {"addresses": addresses}})]));
        assert_eq!(json!(found), json!(["203.0.113.7", "2001:db8::1", "10.0.0.2"]));
    }

    #[test]
    fn a_class_is_judged_by_its_provisioner() {
        let class = |name: &str, provisioner: &str, made: &str| {
            let annotations = json!({"storageclass.kubernetes.io/is-default-class": "true"});
            let metadata = json!({"name": name, "creationTimestamp": made, "annotations": annotations});
            json!({"metadata": metadata, "provisioner": provisioner})
        };
        let local = class("local-path", "rancher.io/local-path", "2026-01-01T00:00:00Z");
        assert!(ignores_sizes(&observed(CLASSES, vec![local.clone()]), ""));
        let both = observed(CLASSES, vec![class("longhorn", "driver.longhorn.io", "2026-02-01T00:00:00Z"), local]);
        assert_eq!(["", "local-path", "other"].map(|name| ignores_sizes(&both, name)), [false, true, false]);
    }
}
