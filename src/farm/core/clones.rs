//! Clones: further daemons of a project, which take the builds that its own daemon has no room for.
//!
//! In: a project, its clones, their loads. Out: what to do with a clone, and where a build goes. No IO.
//!
//! A clone is a hot project of its own. Nothing here takes one down. A clone that is no longer wanted
//! is marked as [`RETIRING`], for good. Then only its builds keep it, and it goes as an idle fork goes:
//! through the gate to zero, and from there away with its cache.

use std::ops::RangeInclusive;

use jiff::Timestamp;
use kube_core::{Resource, ResourceExt};

use crate::api::{BuildProject, BuildProjectSpec, S3CachePolicy, Tier};
use crate::build::PROJECT_KEY;
use crate::discard::state::blocks_builds;
use crate::key::ProjectKey;
pub use crate::key::clone::{can_have_clones, order, split};
use crate::lifecycle::{self, Want};
pub use crate::lifecycle::{RETIRING, is_retiring};
use crate::settings::Settings;
use crate::tenancy;

/// Builds in flight at which a daemon is saturated.
pub const SATURATION: usize = 64;

/// The most clones that a project can have: the limit of `spec.fanout`.
pub const MOST: u32 = 64;

/// Label of a clone with the key of its project.
pub const CLONE_OF: &str = "buildkit-operator.socialgouv.github.io/clone-of";

/// Marks a clone as retiring. Any other project is left as it is.
pub fn retire(project: &mut BuildProject) {
    if split(&project.spec.key).is_some() {
        project.annotations_mut().insert(RETIRING.to_owned(), "true".to_owned());
    }
}

/// How many clones the specification asks for.
pub fn fanout(spec: &BuildProjectSpec) -> u32 {
    if can_have_clones(&spec.key) { u32::try_from(spec.fanout).unwrap_or(0).min(MOST) } else { 0 }
}

/// The numbers under which a project may have clones. One that was edited may have had more than it asks for now.
pub fn numbers(project: &BuildProject) -> RangeInclusive<u32> {
    let edited = project.metadata.generation.is_some_and(|generation| generation > 1);
    1..=if edited && can_have_clones(&project.spec.key) { MOST } else { fanout(&project.spec) }
}

/// Builds in flight on one daemon.
pub fn inflight(project: &BuildProject, settings: &Settings, now: Timestamp) -> usize {
    project.status.as_ref().map_or(0, |status| lifecycle::live_entries(status, settings.max_build, now).count())
}

/// Builds in flight from which a daemon counts as saturated under these settings.
pub fn mark(settings: &Settings) -> usize {
    SATURATION.min(settings.max_inflight)
}

/// Whether further builds had better go elsewhere.
pub fn is_saturated(project: &BuildProject, settings: &Settings, now: Timestamp) -> bool {
    inflight(project, settings, now) >= mark(settings)
}

/// Whether a project on one host needs a clone. Clones start at half the mark, so that they are ready
/// in time, and stay until their project is idle.
pub fn in_demand(project: &BuildProject, exists: bool, settings: &Settings, now: Timestamp) -> bool {
    inflight(project, settings, now) >= mark(settings).div_ceil(2)
        || (exists && lifecycle::want(project, settings, now) != Want::Zero)
}

/// Whether a clone is in this project's service. One left by an earlier project of the same key is not:
/// its cache may be another repository's.
fn serves(clone: &BuildProject, project: &BuildProject) -> bool {
    let owned = |uid: &String| clone.owner_references().iter().any(|owner| owner.uid == *uid);
    !is_retiring(clone)
        && clone.metadata.deletion_timestamp.is_none()
        && project.metadata.uid.as_ref().is_none_or(owned)
}

/// What the clone under `key` has to become; `None` when nothing has to be written.
pub fn plan(
    project: &BuildProject,
    key: &ProjectKey,
    live: Option<&BuildProject>,
    wanted: bool,
) -> Option<BuildProject> {
    let Some(live) = live else { return (wanted && !blocks_builds(project)).then(|| new(project, key)) };
    let mut next = live.clone();
    if wanted && serves(live, project) {
        follow(&mut next, project);
    } else {
        retire(&mut next);
    }
    (next != *live).then_some(next)
}

fn new(project: &BuildProject, key: &ProjectKey) -> BuildProject {
    let snapshot = project.status.as_ref().map(|status| status.last_snapshot.clone());
    let spec = BuildProjectSpec {
        key: key.to_string(),
        tier: Tier::Hot,
        restore_from_snapshot: snapshot.filter(|name| !name.is_empty()),
        snapshot_every_sec: 0,
        fanout: 0,
        s3_cache_policy: S3CachePolicy::Never,
        ..project.spec.clone()
    };
    let mut clone = BuildProject::new(key.as_str(), spec);
    clone.metadata.owner_references = project.controller_owner_ref(&()).map(|owner| vec![owner]);
    let labels = [(PROJECT_KEY, key.as_str()), (CLONE_OF, project.spec.key.as_str())];
    clone.labels_mut().extend(labels.map(|(name, value)| (name.to_owned(), value.to_owned())));
    follow(&mut clone, project);
    clone
}

/// A build must find the same confinement, resources and owner on whichever daemon it lands.
fn follow(clone: &mut BuildProject, project: &BuildProject) {
    clone.spec.security_profile = project.spec.security_profile;
    clone.spec.resources.clone_from(&project.spec.resources);
    // A clone's volume may have grown by itself.
    clone.spec.cache_volume_gi = clone.spec.cache_volume_gi.max(project.spec.cache_volume_gi);
    tenancy::unpin(&mut clone.metadata);
    if let Some(ids) = tenancy::pinned(&project.metadata) {
        clone.annotations_mut().extend(tenancy::annotations(&ids));
    }
}

/// One clone, as a route sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Load {
    /// Its key.
    pub key: ProjectKey,
    /// Its builds in flight.
    pub inflight: usize,
    /// Whether it is ready, and in its project's service.
    pub takes_builds: bool,
}

/// Whether a clone whose daemon is ready may get new builds of a project that has `fanout` clones.
pub fn takes_builds(clone: &BuildProject, project: &BuildProject, fanout: u32) -> bool {
    order(&clone.spec.key).1 <= fanout && serves(clone, project) && !blocks_builds(clone)
}

/// The clone for the next build of a saturated project with `own` builds in flight: the least loaded
/// that takes builds. `None` leaves the build with the project, whose cache is the warmest.
pub fn choose(own: usize, clones: &[Load]) -> Option<&ProjectKey> {
    let better = clones.iter().filter(|clone| clone.takes_builds && clone.inflight < own);
    better.min_by_key(|clone| clone.inflight).map(|clone| &clone.key)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::api::SecurityProfile;
    use crate::lifecycle::tests::{at, project};
    use crate::status_ops::{Operation, Outcome, apply};

    const KEY: &str = "p41bd34a2227aca39";

    fn key(number: u32) -> ProjectKey {
        KEY.parse::<ProjectKey>().unwrap().clone_number(number)
    }

    fn busy(builds: i64) -> BuildProject {
        let mut project = project(KEY, &(0..builds).collect::<Vec<_>>(), Some(0));
        project.metadata.uid = Some("first".to_owned());
        project
    }

    #[test]
    fn the_key_of_a_clone_names_its_project_and_sorts_below_it() {
        assert_eq!(key(12).as_str(), "c12p41bd34a2227aca39");
        assert_eq!(split(key(12).as_str()), Some((KEY, 12)));
        for prefix in ["", "c", "c0", "c01", "cx", "c1fork", "c1c1", "fork"] {
            assert_eq!(split(&format!("{prefix}{KEY}")), None, "{prefix}");
        }
        assert_eq!(split("c1project"), None);
        let (two, ten) = (key(2), key(10));
        assert!([KEY, two.as_str(), ten.as_str(), "p51bd34a2227aca39"].map(order).is_sorted());
    }

    #[test]
    fn a_clone_has_no_snapshots_no_clones_and_no_exports() {
        let mut project = busy(0);
        (project.spec.fanout, project.spec.snapshot_every_sec) = (2, 60);
        let spec = plan(&project, &key(1), None, true).unwrap().spec;
        assert_eq!((spec.fanout, spec.snapshot_every_sec, spec.s3_cache_policy), (0, 0, S3CachePolicy::Never));
        for child in [key(1).to_string(), format!("fork{KEY}")] {
            assert_eq!(fanout(&BuildProjectSpec { key: child, ..project.spec.clone() }), 0);
        }
    }

    #[test]
    fn a_clone_follows_its_project_until_it_retires_for_good() {
        let mut project = busy(0);
        assert_eq!(plan(&project, &key(1), None, false), None);
        let clone = plan(&project, &key(1), None, true).unwrap();
        assert_eq!(plan(&project, &key(1), Some(&clone), true), None);
        assert!(takes_builds(&clone, &project, 1) && !takes_builds(&clone, &project, 0));

        (project.spec.security_profile, project.spec.cache_volume_gi) = (SecurityProfile::Userns, 1);
        project.annotations_mut().insert(tenancy::REPOSITORY_ID.to_owned(), "74".to_owned());
        let clone = plan(&project, &key(1), Some(&clone), true).unwrap();
        assert_eq!((clone.spec.security_profile, clone.spec.cache_volume_gi), (SecurityProfile::Userns, 60));
        assert_eq!(tenancy::owner(&clone), tenancy::owner(&project));

        let retiring = plan(&project, &key(1), Some(&clone), false).unwrap();
        assert!(is_retiring(&retiring) && !takes_builds(&retiring, &project, 1));
        assert_eq!(plan(&project, &key(1), Some(&retiring), true), None);

        project.metadata.uid = Some("second".to_owned());
        assert!(!takes_builds(&clone, &project, 1));
        assert_eq!(plan(&project, &key(1), Some(&clone), true), Some(retiring));
    }

    #[test]
    fn only_builds_keep_a_retiring_clone() {
        let settings = Settings::default();
        let mut clone = project(key(1).as_str(), &[0], Some(0));
        clone.spec.tier = Tier::Hot;
        retire(&mut clone);
        assert!(!lifecycle::reap(&clone, &settings, at(1)));
        apply(&mut clone, &Operation::End { id: None }, &settings, at(1));
        assert_eq!(apply(&mut clone, &Operation::Wake, &settings, at(1)), Outcome::Forgotten);
        assert!(lifecycle::reap(&clone, &settings, at(1)));
        clone.spec.key = KEY.to_owned();
        assert!(!lifecycle::reap(&clone, &settings, at(1)), "the annotation deletes nothing but clones");
    }

    #[test]
    fn the_ledger_stops_at_the_mark_and_repeats_its_answer() {
        let mut project = busy(63);
        let mut begin = |id: &str| {
            let operation = Operation::BeginUnsaturated { id: id.to_owned() };
            apply(&mut project, &operation, &Settings::default(), at(100))
        };
        assert_eq!([begin("a"), begin("b"), begin("a")], [Outcome::Done, Outcome::Saturated(64), Outcome::Done]);
    }

    #[test]
    fn on_one_host_clones_live_from_half_the_mark_until_the_project_is_idle() {
        for (builds, exists, second, wanted) in
            [(31, false, 100, false), (32, false, 100, true), (0, true, 100, true), (0, true, 1000, false)]
        {
            assert_eq!(in_demand(&busy(builds), exists, &Settings::default(), at(second)), wanted, "{builds} {second}");
        }
    }

    proptest! {
        #[test]
        fn no_daemon_that_takes_builds_has_fewer_than_the_chosen(
            own in 64..100_usize,
            loads in prop::collection::vec((0..130_usize, any::<bool>()), 0..6),
        ) {
            let load = |(n, (inflight, takes_builds))| Load { key: key(n), inflight, takes_builds };
            let clones: Vec<Load> = (1..).zip(loads).map(load).collect();
            let chosen = clones.iter().find(|clone| Some(&clone.key) == choose(own, &clones));
            prop_assert!(chosen.is_none_or(|clone| clone.takes_builds && clone.inflight < own));
            let least = chosen.map_or(own, |clone| clone.inflight);
            prop_assert!(clones.iter().all(|clone| !clone.takes_builds || clone.inflight >= least));
        }
    }
}
