//! Which builds may start. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::condition;
use jiff::{SignedDuration, Timestamp};

use crate::api::{Build, BuildPhase};

/// The condition of a started Build whose pod does not start.
pub const STALLED: &str = "Stalled";
/// The reason of that condition when no node takes the pod.
pub(crate) const UNSCHEDULABLE: &str = "Unschedulable";
/// How long the running build of a preview may delay production. It may hang, or its daemon may get no memory.
const LONGEST_PREVIEW_DELAY: SignedDuration = SignedDuration::from_mins(5);
/// How many apps a waiting build names.
const MAX_NAMES: usize = 3;

/// A build in the queue.
#[derive(Clone, Copy)]
pub struct Entry<'a> {
    /// The build.
    pub build: &'a Build,
    /// The parent of its app, if that is a preview.
    pub parent: Option<&'a str>,
}

impl<'a> Entry<'a> {
    fn namespace(&self) -> &'a str {
        self.build.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// The app whose roles apply to this build.
    fn family(&self) -> &'a str {
        self.parent.unwrap_or(&self.build.spec.app)
    }

    /// Whether this started build holds a slot that `waiting` could have.
    fn blocks(&self, waiting: &Self, now: Timestamp) -> bool {
        let Some(status) = &self.build.status else { return true };
        if let Some(stalled) = condition::find_true(&status.conditions, STALLED) {
            // On full nodes, all previews would pile up as pending pods, and later build at once.
            return stalled.reason == UNSCHEDULABLE && waiting.parent.is_some();
        }
        let is_slow = status.started_at.as_ref().is_some_and(|at| now.duration_since(at.0) > LONGEST_PREVIEW_DELAY);
        !(is_slow && self.parent.is_some() && waiting.parent.is_none())
    }
}

/// The unfinished builds at one moment, one for each project.
pub struct BuildQueue<'a> {
    started: Vec<Entry<'a>>,
    /// People's deploys, then new commits, then previews. Within each group, the oldest comes first.
    waiting: Vec<Entry<'a>>,
    now: Timestamp,
}

impl<'a> BuildQueue<'a> {
    /// Orders the builds of all projects.
    pub fn new(entries: impl IntoIterator<Item = Entry<'a>>, now: Timestamp) -> Self {
        let (mut started, mut newest) = (BTreeMap::new(), BTreeMap::<&str, Entry<'a>>::new());
        for entry in entries.into_iter().filter(|entry| !entry.build.phase().has_ended()) {
            if entry.build.phase() != BuildPhase::Queued {
                started.insert(entry.namespace(), entry);
            } else if newest.get(entry.namespace()).is_none_or(|old| old.build.spec.number < entry.build.spec.number) {
                newest.insert(entry.namespace(), entry);
            }
        }
        let mut waiting = Vec::from_iter(newest.into_values().filter(|entry| !started.contains_key(entry.namespace())));
        waiting.sort_by_key(|Entry { build, parent }| {
            (parent.is_some(), build.spec.automatic, build.metadata.creation_timestamp.clone())
        });
        Self { started: started.into_values().collect(), waiting, now }
    }

    fn blocking(&self, waiting: &Entry<'a>) -> Vec<Entry<'a>> {
        self.started.iter().copied().filter(|started| started.blocks(waiting, self.now)).collect()
    }

    /// The namespaces whose waiting build gets one of `cap` slots now.
    pub fn admitted(&self, cap: usize) -> BTreeSet<String> {
        let first = self.waiting.iter().enumerate().take_while(|(position, entry)| {
            let running = self.blocking(entry);
            let free = cap.saturating_sub(running.len());
            *position < free
        });
        first.map(|(_, entry)| entry.namespace().to_owned()).collect()
    }

    /// Describes the builds ahead of a project's waiting one. Only an app and its previews learn each other's names.
    pub fn ahead_of(&self, namespace: &str) -> Option<String> {
        let position = self.waiting.iter().position(|entry| entry.namespace() == namespace)?;
        let own = &self.waiting[position];
        let mut ahead = self.blocking(own);
        ahead.extend(&self.waiting[..position]);
        let related = ahead.iter().filter(|entry| entry.family() == own.family());
        let names = Vec::from_iter(related.take(MAX_NAMES).map(|entry| entry.build.spec.app.as_str()));
        Some(match (ahead.len(), names.len()) {
            (0, _) => return None,
            (1, 0) => "1 build of another app".into(),
            (all, 0) => format!("{all} builds of other apps"),
            (all, named) if all == named => names.join(", "),
            (all, named) => format!("{} and {} more", names.join(", "), all - named),
        })
    }
}

/// The namespaces whose waiting build may start now, so that at most `cap` run.
///
/// A project runs one build at a time and has one place in the queue, however often it deploys. People come before
/// automatic builds, and otherwise the oldest first.
pub fn admitted<'a>(builds: impl IntoIterator<Item = &'a Build>, cap: usize) -> BTreeSet<String> {
    // The time matters only to previews.
    BuildQueue::new(builds.into_iter().map(|build| Entry { build, parent: None }), Timestamp::UNIX_EPOCH).admitted(cap)
}

/// Whether a project whose standby is due until then may have it, so that only the `cap` latest do.
pub fn may_stand_by<'a>(
    builds: impl IntoIterator<Item = &'a Build>,
    namespace: &str,
    until: Timestamp,
    cap: usize,
) -> bool {
    let later = builds.into_iter().filter_map(due).filter(|other| other.1 != namespace && *other > (until, namespace));
    later.map(|(_, namespace)| namespace).collect::<BTreeSet<_>>().len() < cap
}

/// The project whose standby is the first that [`may_stand_by`] refuses, if that is still due. A later one has just
/// taken its place.
pub fn displaced<'a>(builds: impl IntoIterator<Item = &'a Build>, now: Timestamp, cap: usize) -> Option<&'a str> {
    let all = BTreeSet::from_iter(builds.into_iter().filter_map(due).filter(|(until, _)| *until > now));
    let mut seen = BTreeSet::new();
    all.into_iter().rev().map(|(_, namespace)| namespace).filter(|namespace| seen.insert(*namespace)).nth(cap)
}

/// Until when a build has earned a standby, and its namespace.
fn due(build: &Build) -> Option<(Timestamp, &str)> {
    Some((build.status.as_ref()?.standby_until.as_ref()?.0, build.metadata.namespace.as_deref()?))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use serde_json::json;

    use super::*;

    fn build(namespace: &str, second: u32, phase: &str, automatic: bool) -> Build {
        bko_base::json::from_value(&json!({
            "metadata": {"namespace": namespace, "creationTimestamp": format!("2026-01-01T00:00:{second:02}Z")},
            "spec": {"app": namespace, "number": second, "basis": "", "source": {}, "automatic": automatic},
            "status": {"phase": phase},
        }))
        .unwrap()
    }

    #[test]
    fn a_busy_project_takes_one_place_and_people_come_first() {
        let builds = [
            build("busy", 1, "Building", false),
            build("busy", 2, "Queued", false),
            build("polled", 3, "Queued", true),
            build("late", 5, "Queued", false),
            build("next", 4, "Queued", false),
            build("done", 1, "Failed", false),
        ];
        let first = |cap| admitted(&builds, cap).into_iter().collect::<Vec<_>>().join(" ");
        assert_eq!([first(1), first(2), first(3), first(9)], ["", "next", "late next", "late next polled"]);
    }

    fn queue(builds: &[Build], second: i64) -> BuildQueue<'_> {
        let entries =
            builds.iter().map(|build| Entry { build, parent: build.spec.app.split_once("-pr-").map(|parts| parts.0) });
        BuildQueue::new(entries, Timestamp::from_second(second).unwrap())
    }

    fn next(builds: &[Build], second: i64) -> String {
        Vec::from_iter(queue(builds, second).admitted(1)).join(" ")
    }

    #[test]
    fn a_push_comes_before_older_previews_and_only_related_apps_are_named() {
        let builds = [
            build("shop-pr-1", 1, "Building", false),
            build("shop-pr-2", 2, "Queued", false),
            build("wiki-pr-1", 3, "Queued", false),
            build("shop", 4, "Queued", true),
            build("blog", 5, "Queued", false),
        ];
        assert_eq!([next(&builds, 0), next(&builds[1..], 0), next(&builds[1..4], 0)], ["", "blog", "shop"]);
        for (namespace, want) in [
            ("blog", "1 build of another app"),
            ("shop", "shop-pr-1 and 1 more"),
            ("shop-pr-2", "shop-pr-1, shop and 1 more"),
            ("wiki-pr-1", "4 builds of other apps"),
        ] {
            assert_eq!(queue(&builds, 0).ahead_of(namespace).unwrap(), want);
        }
    }

    #[test]
    fn production_passes_a_stalled_build_and_a_slow_preview() {
        for (namespace, stall, second, want) in [
            ("shop", None, 9999, ["", ""]),
            ("shop-pr-1", None, 300, ["", ""]),
            ("shop-pr-1", None, 301, ["blog", ""]),
            ("shop", Some(UNSCHEDULABLE), 0, ["blog", ""]),
            ("shop", Some(STALLED), 0, ["blog", "blog-pr-1"]),
        ] {
            let (mut started, epoch) = (build(namespace, 1, "Fetching", false), Timestamp::UNIX_EPOCH);
            let status = started.status.get_or_insert_default();
            status.started_at = Some(Time(epoch));
            status.conditions.extend(stall.map(|reason| condition::new(STALLED, true, reason, "", None, epoch)));
            let beside = |waiting| next(&[started.clone(), build(waiting, 2, "Queued", false)], second);
            assert_eq!(["blog", "blog-pr-1"].map(beside), want, "{namespace} {stall:?} {second}");
        }
    }

    #[test]
    fn only_the_projects_that_built_last_have_a_standby() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let ended = |(namespace, second)| {
            let mut build = build(namespace, 1, "Succeeded", false);
            build.status.get_or_insert_default().standby_until = Some(Time(at(second)));
            build
        };
        let latest = [("old", 1), ("a", 5), ("b", 5), ("busy", 9)];
        let builds: Vec<_> = latest.into_iter().chain([("busy", 7), ("busy", 8)]).map(ended).collect();
        let may = |cap| latest.map(|(namespace, second)| may_stand_by(&builds, namespace, at(second), cap));
        assert_eq!([may(2), may(3)], [[false, false, true, true], [false, true, true, true]]);
        let first_without = [2, 3, 4].map(|cap| displaced(&builds, at(0), cap));
        assert_eq!((first_without, displaced(&builds, at(1), 3)), ([Some("a"), Some("old"), None], None));
    }
}
