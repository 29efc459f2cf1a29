//! What idle projects give up when a node or its disk is full: a daemon that runs, and a cache that sleeps.
//!
//! In: projects with their pods and claims, readings of disks, the time. Out: projects. No IO.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;

use crate::api::BuildProject;
use crate::build::room;
use crate::cached::{CachedClaim, CachedPod};
use crate::discard;
use crate::lifecycle::{self, Want};
use crate::provisioner::project::CacheRoom;
use crate::settings::Settings;
use crate::unplaced;

/// Caches are pruned this many percent of a shared disk before steps are ended.
pub const PRUNE_AHEAD_PERCENT: u8 = 7;

/// A cache that was pruned and not used since is pruned again when the disk has filled by this many percent more.
const AGAIN_PERCENT: u64 = 2;

/// The scheduler's words for what other pods take.
const TAKEN: [&str; 3] = ["Insufficient ", "Too many pods", "max volume count"];

/// A project, and what its daemon holds.
#[derive(Clone, Debug)]
pub struct Tenant {
    /// The project.
    pub project: Arc<BuildProject>,
    /// Its daemon's pod.
    pub pod: Option<Arc<CachedPod>>,
    /// The claim of its cache.
    pub claim: Option<Arc<CachedClaim>>,
}

impl Tenant {
    fn node(&self) -> Option<&String> {
        self.pod.as_ref().filter(|pod| pod.metadata.deletion_timestamp.is_none())?.spec.node_name.as_ref()
    }

    fn lacks_room(&self) -> bool {
        let said = self.pod.as_ref().and_then(|pod| pod.status.unscheduled());
        said.is_some_and(|said| TAKEN.iter().any(|words| said.contains(words)) && !unplaced::is_hopeless(said))
    }

    fn last_build(&self) -> Option<Timestamp> {
        self.project.status.as_ref()?.last_build_time.as_ref().map(|time| time.0)
    }

    /// Whether its cache is on this file system, which is known by its size, and not on a volume of that size.
    fn shares(&self, disk: &CacheRoom) -> bool {
        let seen = self.project.status.as_ref().and_then(|status| status.cache);
        let is_own = |capacity: u64| (capacity / 10 * 9..=capacity / 10 * 11).contains(&disk.bytes_total);
        seen.is_some_and(|seen| u64::try_from(seen.bytes_total) == Ok(disk.bytes_total))
            && self.claim.as_deref().and_then(room::capacity).is_some_and(|capacity| !is_own(capacity))
    }
}

/// The idle daemons that go to zero: each that finds no room, and for each other daemon that finds none, the one that
/// has been idle longest. Priorities cannot do this, since a pod keeps its own whether it builds or not.
pub fn giving_way<'a>(tenants: &'a [Tenant], settings: &Settings, now: Timestamp) -> Vec<&'a Tenant> {
    let want = |tenant: &Tenant| lifecycle::want(&tenant.project, settings, now);
    let idle = tenants.iter().filter(|tenant| want(tenant) == Want::Recent);
    let (mut going, mut placed): (Vec<_>, Vec<_>) = idle.partition(|tenant| tenant.lacks_room());
    placed.retain(|tenant| tenant.node().is_some());
    let waits = |tenant: &&Tenant| tenant.lacks_room() && !matches!(want(tenant), Want::Recent | Want::Zero);
    for waiting in tenants.iter().filter(waits) {
        // Its volume may tie it to the node for which it was made.
        let home = waiting.claim.as_ref().and_then(|claim| claim.metadata.annotations.selected_node.as_ref());
        let alike = placed.iter().enumerate().filter(|(_, idle)| idle.project.spec.arch == waiting.project.spec.arch);
        let first = alike.min_by_key(|(_, idle)| (idle.node() != home, idle.last_build())).map(|(at, _)| at);
        going.extend(first.map(|at| placed.remove(at)));
    }
    going
}

/// Whether caches that share this disk are to be pruned.
pub fn is_short(disk: &CacheRoom, keep_free_percent: u8) -> bool {
    let wanted = u128::from(keep_free_percent) + u128::from(PRUNE_AHEAD_PERCENT);
    let free = disk.bytes_total.saturating_sub(disk.bytes_used);
    keep_free_percent > 0 && u128::from(free) * 100 < u128::from(disk.bytes_total) * wanted
}

/// The daemons that were woken so that their companions prune: each one's last build then, and the disk's used bytes.
#[derive(Debug, Default)]
pub struct Pruned(BTreeMap<String, (Option<Timestamp>, u64)>);

impl Pruned {
    /// Chooses the daemon to wake next for a disk that [`is_short`]: of those that sleep there, the one that has built
    /// least recently. It is not chosen again until it has built, or the disk is fuller.
    pub fn choose<'a>(
        &mut self,
        disk: &CacheRoom,
        tenants: &'a [Tenant],
        settings: &Settings,
        now: Timestamp,
    ) -> Option<&'a Tenant> {
        let sleeps = |tenant: &&Tenant| {
            let project = &tenant.project;
            tenant.pod.is_none()
                && !lifecycle::is_fork(project)
                // A wake would withdraw its expiry, or outlast the discard and give it a new volume.
                && discard::pending(project).is_none()
                && lifecycle::want(project, settings, now) == Want::Zero
        };
        let may_help = |tenant: &&Tenant| {
            self.0.get(&tenant.project.spec.key).is_none_or(|(built, used)| {
                let more = disk.bytes_used.saturating_sub(*used);
                *built != tenant.last_build() || more > disk.bytes_total / 100 * AGAIN_PERCENT
            })
        };
        let there = tenants.iter().filter(|tenant| tenant.shares(disk));
        let next = there.filter(sleeps).filter(may_help).min_by_key(|tenant| tenant.last_build())?;
        self.0.retain(|key, _| tenants.iter().any(|tenant| tenant.project.spec.key == *key));
        self.0.insert(next.project.spec.key.clone(), (next.last_build(), disk.bytes_used));
        Some(next)
    }
}

#[cfg(test)]
mod tests {
    use kube_core::ResourceExt as _;
    use serde_json::{Value, json};

    use super::*;
    use crate::lifecycle::GAVE_WAY;
    use crate::lifecycle::tests::{at, project};

    const FULL: &str = "0/1 nodes are available: 1 Insufficient memory. preemption: 0/1 nodes are available: \
                        1 No preemption victims found for incoming pod.";
    const TOO_LARGE: &str = "0/1 nodes are available: 1 Insufficient memory. preemption: 0/1 nodes are available: \
                             1 Preemption is not helpful for scheduling.";
    const GIB: u64 = 1 << 30;

    fn tenant(project: BuildProject, pod: Value) -> Tenant {
        let annotations = json!({"volume.kubernetes.io/selected-node": "n1"});
        let claim = json!({"metadata": {"annotations": annotations}, "status": {"capacity": {"storage": "10Gi"}}});
        let (pod, claim): (Option<CachedPod>, CachedClaim) =
            (bko_base::json::from_value(&pod).unwrap(), bko_base::json::from_value(&claim).unwrap());
        Tenant { project: Arc::new(project), pod: pod.map(Arc::new), claim: Some(Arc::new(claim)) }
    }

    fn on(node: &str) -> Value {
        json!({"spec": {"nodeName": node}})
    }

    fn refused(message: &str) -> Value {
        json!({"status": {"conditions": [{"type": "PodScheduled", "status": "False", "message": message}]}})
    }

    fn going(further: &[Tenant]) -> Vec<String> {
        let mut all = vec![
            tenant(project("busy", &[1], Some(1)), on("n1")),
            tenant(project("far", &[], Some(2)), on("n2")),
            tenant(project("new", &[], Some(50)), on("n1")),
            tenant(project("old", &[], Some(10)), on("n1")),
        ];
        all.extend_from_slice(further);
        giving_way(&all, &Settings::default(), at(60)).iter().map(|tenant| tenant.project.spec.key.clone()).collect()
    }

    #[test]
    fn the_longest_idle_daemon_of_its_node_gives_way_to_each_build_without_room() {
        let build = |said| tenant(project("p1", &[55], Some(55)), refused(said));
        assert!(going(&[]).is_empty());
        assert_eq!(going(&[build(FULL)]), ["old"]);
        assert_eq!(going(&[FULL; 4].map(build)), ["old", "new", "far"], "never one that builds");
        assert!(going(&[build(TOO_LARGE), build("pod has unbound immediate PersistentVolumeClaims")]).is_empty());
    }

    #[test]
    fn an_idle_daemon_that_has_lost_its_room_does_not_queue_for_more() {
        assert_eq!(going(&[tenant(project("p1", &[], Some(55)), refused(FULL))]), ["p1"]);
    }

    #[test]
    fn a_daemon_that_gave_way_is_idle_again_after_its_next_build() {
        let want = |inflight: &[i64], last| {
            let mut project = project("p1", inflight, Some(last));
            project.annotations_mut().insert(GAVE_WAY.into(), at(10).to_string());
            lifecycle::want(&project, &Settings::default(), at(60))
        };
        assert_eq!([want(&[], 10), want(&[10], 10), want(&[], 20)], [Want::Zero, Want::Inflight, Want::Recent]);
    }

    #[test]
    fn a_disk_is_short_some_percent_before_steps_are_ended() {
        let short = |bytes_used, percent| is_short(&CacheRoom { bytes_used, bytes_total: 100 }, percent);
        assert_eq!([short(75, 18), short(76, 18), short(100, 0)], [false, true, false]);
    }

    #[test]
    fn sleeping_caches_on_a_short_disk_are_pruned_oldest_first_and_once() {
        let sleeper = |key: &str, last, total: u64| {
            let mut project = project(key, &[], Some(last));
            let cache = crate::api::CacheRoom { bytes_used: 0, bytes_total: (total * GIB).try_into().unwrap() };
            project.status.get_or_insert_default().cache = Some(cache);
            tenant(project, Value::Null)
        };
        let mut all =
            vec![sleeper("b", 20, 100), sleeper("a", 10, 100), sleeper("own", 1, 10), sleeper("fork1", 1, 100)];
        let mut pruned = Pruned::default();
        let mut next = |all: &[Tenant], used: u64, total: u64| {
            let disk = CacheRoom { bytes_used: used * GIB, bytes_total: total * GIB };
            let chosen = pruned.choose(&disk, all, &Settings::default(), at(100_000));
            chosen.map(|tenant| tenant.project.spec.key.clone()).unwrap_or_default()
        };
        assert_eq!([80, 80, 81, 83, 83].map(|used| next(&all, used, 100)), ["a", "b", "", "a", "b"]);
        assert_eq!(next(&all, 9, 10), "", "a volume of the same size is another disk");
        all[0] = sleeper("b", 30, 100);
        assert_eq!(next(&all, 80, 100), "b", "it has built since");
        all[0] = sleeper("b", 40, 100);
        let request = discard::request_patch(&all[0].project, crate::api::DiscardScope::Cache, at(50)).0;
        Arc::make_mut(&mut all[0].project).status.get_or_insert_default().discard = Some(request);
        assert_eq!(next(&all, 80, 100), "", "its cache is being deleted");
    }
}
