//! Which apps ask for a host, and which are served at it. IO: none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use bko_runtime::lock;

/// Hosts, each with the apps that mention it and how often they do.
#[derive(Default)]
pub(crate) struct Index(Mutex<BTreeMap<String, BTreeMap<String, usize>>>);

impl Index {
    /// Takes in a change of one object of an app. Returns the hosts that came or went.
    pub(crate) fn replace(&self, app: &str, old: &BTreeSet<String>, new: &BTreeSet<String>) -> Vec<String> {
        let mut hosts = lock(&self.0);
        let changed = Vec::from_iter(old.symmetric_difference(new).cloned());
        for host in &changed {
            let apps = hosts.entry(host.clone()).or_default();
            let count = apps.entry(app.into()).or_default();
            *count = if new.contains(host) { *count + 1 } else { count.saturating_sub(1) };
            apps.retain(|_, count| *count > 0);
            if apps.is_empty() {
                hosts.remove(host);
            }
        }
        changed
    }

    pub(crate) fn apps(&self, host: &str) -> BTreeSet<String> {
        lock(&self.0).get(host).into_iter().flat_map(BTreeMap::keys).cloned().collect()
    }
}

#[derive(Default)]
pub(crate) struct Hosts {
    /// From `spec.domains`, and from the domains of sites.
    pub(crate) asked: Index,
    /// From the edge's routes, and from `status.domains`, which outlasts a change of the routing mode.
    pub(crate) served: Index,
    /// From the routes in projects.
    pub(crate) routed: Index,
}

impl Hosts {
    /// Whether a host belongs to another project. Who is served by the edge keeps it, and next who has a route in the
    /// project that `counts`. Among equals the oldest App wins; of two that were made in one second, the first by name.
    /// With `needs_proof`, asking alone blocks nobody.
    pub(crate) fn is_taken<T: Ord>(
        &self,
        host: &str,
        app: &str,
        needs_proof: bool,
        counts: impl Fn(&str) -> bool,
        made: impl Fn(&str) -> T,
    ) -> bool {
        let (served, mut routed) = (self.served.apps(host), self.routed.apps(host));
        routed.retain(|name| counts(name));
        let rank = |name: &str| {
            let is_served = served.contains(name);
            (!is_served, !is_served && !routed.contains(name), made(name), name.to_owned())
        };
        let asking = if needs_proof { BTreeSet::new() } else { self.asked.apps(host) };
        served.iter().chain(&routed).chain(&asking).any(|rival| rank(rival) < rank(app))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: &str = "a.example";

    fn note(index: &Index, app: &str, has: bool) {
        let (none, one) = (BTreeSet::new(), BTreeSet::from([HOST.to_owned()]));
        let changed = if has { index.replace(app, &none, &one) } else { index.replace(app, &one, &none) };
        assert_eq!(changed, [HOST]);
    }

    #[test]
    fn who_is_served_keeps_a_host_and_an_unproved_claim_blocks_nobody() {
        let hosts = Hosts::default();
        let blocked =
            |needs_proof| ["old", "young"].map(|app| hosts.is_taken(HOST, app, needs_proof, |_| true, str::len));
        note(&hosts.asked, "old", true);
        note(&hosts.asked, "young", true);
        assert_eq!([blocked(true), blocked(false)], [[false, false], [false, true]]);
        note(&hosts.served, "young", true);
        assert_eq!([blocked(true), blocked(false)], [[true, false]; 2]);
        note(&hosts.served, "old", true);
        assert_eq!([blocked(true), blocked(false)], [[false, true]; 2]);
    }

    #[test]
    fn a_route_in_a_project_blocks_only_if_it_counts_and_never_whom_the_edge_serves() {
        let hosts = Hosts::default();
        let blocked = |counts| ["old", "young"].map(|app| hosts.is_taken(HOST, app, true, |_| counts, str::len));
        note(&hosts.routed, "young", true);
        assert_eq!([blocked(true), blocked(false)], [[true, false], [false, false]]);
        note(&hosts.routed, "old", true);
        assert_eq!([blocked(true), blocked(false)], [[false, true], [false, false]]);
        note(&hosts.served, "young", true);
        assert_eq!([blocked(true), blocked(false)], [[true, false]; 2]);
    }

    #[test]
    fn a_host_is_served_until_its_last_route_is_gone() {
        let index = Index::default();
        for (has, apps) in [(true, 1), (true, 1), (false, 1), (false, 0)] {
            note(&index, "shop", has);
            assert_eq!(index.apps(HOST).len(), apps);
        }
        assert!(lock(&index.0).is_empty());
    }
}
