//! Which projects of a cluster `prune` empties when no key is named. Pure.

use std::collections::BTreeSet;
use std::time::Duration;

use bko_farm_core::api::BuildProject;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::settings::Settings;
use bko_farm_core::volume::is_copy;
use bko_farm_core::{clones, discard, expiry};
use bko_farm_dashboard::UnusedProjects;
use jiff::Timestamp;

/// Selects the projects that were not used for `span`. Forks and clones are deleted with their project, so their use
/// counts as the project's.
pub(crate) fn select(
    projects: &[&BuildProject],
    span: Duration,
    settings: &Settings,
    now: Timestamp,
) -> UnusedProjects {
    let (mut used, mut busy) = (BTreeSet::new(), BTreeSet::new());
    for project in projects {
        let Some(original) = original(&project.spec.key) else { continue };
        if expiry::unused_for(project, now) < span {
            used.insert(original);
        } else if clones::inflight(project, settings, now) > 0 {
            busy.insert(original);
        }
    }
    let mut unused = UnusedProjects::default();
    for project in projects {
        let key = &project.spec.key;
        if is_copy(key) || used.contains(key) || discard::empty_since(project).is_some() {
            continue;
        }
        let keys = if expiry::is_exempt(project, &settings.expiry) {
            &mut unused.exempt
        } else if busy.contains(key) {
            &mut unused.busy
        } else {
            &mut unused.idle
        };
        keys.push(key.clone());
    }
    for keys in [&mut unused.idle, &mut unused.busy, &mut unused.exempt] {
        keys.sort();
    }
    unused
}

/// The key of the project that a fork or a clone belongs to, or the project's own.
fn original(key: &str) -> Option<String> {
    let key: ProjectKey = key.parse().ok()?;
    Some(key.clone_of().unwrap_or(key).canonical().to_string())
}

#[cfg(test)]
mod tests {
    use kube::ResourceExt as _;

    use super::*;
    use crate::fixture::project;

    #[test]
    fn only_caches_that_nothing_uses_or_exempts_are_selected() {
        let at = |second: i64| Timestamp::from_second(1_800_000_000 + second).unwrap();
        let key = |number: u8| format!("p{number:016x}");
        let mut emptied = project(&key(6), &[], Some(0));
        emptied.annotations_mut().insert(discard::EMPTIED.to_owned(), at(5).to_string());
        let all = [
            project(&key(1), &[], Some(0)),
            project(&key(2), &[], Some(950)),
            project(&key(3), &[0], Some(0)),
            project(&key(4), &[], Some(0)),
            project(&key(5), &[], Some(0)),
            project(&format!("fork{}", key(5)), &[], Some(950)),
            emptied,
        ];
        let mut settings = Settings::default();
        settings.expiry.exempt = vec![key(4)];
        let unused = select(&Vec::from_iter(&all), Duration::from_secs(100), &settings, at(1000));
        assert_eq!([unused.idle, unused.busy, unused.exempt], [[key(1)], [key(3)], [key(4)]]);
    }
}
