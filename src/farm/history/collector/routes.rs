//! The routes of one project, and which of them a build came by. Pure.

use std::collections::{BTreeMap, HashSet};

use bko_farm_core::api::{BuildProjectStatus, EndedBuild, Phase};
use bko_farm_core::callers::{self, Caller, Period, micro};
use bko_farm_history_core::id;
use bko_farm_history_core::mirror::{Origin, Route};
use jiff::{SignedDuration, Timestamp};

/// Released routes that are remembered for builds which are pulled late.
const RELEASED: usize = 64;

/// A daemon tells of a build's end a moment after its client has released the route.
const ENDING: SignedDuration = SignedDuration::from_secs(3);

/// What a project's status has told of routes, over time.
#[derive(Debug)]
pub(super) struct Routes {
    /// By the digest in the status.
    known: BTreeMap<String, Route>,
    /// Routes that were released before this time may be missing.
    complete_since: Timestamp,
    periods: Vec<Period>,
    /// The last builds, which the controller attributed while their callers were known.
    noted: Vec<EndedBuild>,
}

impl Routes {
    pub(super) fn new(now: Timestamp) -> Self {
        Self { known: BTreeMap::new(), complete_since: now, periods: Vec::new(), noted: Vec::new() }
    }

    /// Takes the next status, and returns the routes that are new or have changed.
    pub(super) fn see(&mut self, key: &str, status: &BuildProjectStatus, now: Timestamp) -> Vec<Route> {
        self.periods.clone_from(&status.callers);
        self.noted.clone_from(&status.last_builds);
        let is_warm = status.phase == Some(Phase::Warm) && !status.gate.closed;
        let mut changed = Vec::new();
        for entry in &status.inflight {
            let is_new = !self.known.contains_key(&entry.id);
            let new = || route(key, &entry.id, entry.since.0, &status.callers);
            let route = self.known.entry(entry.id.clone()).or_insert_with(new);
            let was_waiting = route.waited_ms.is_none();
            if was_waiting && is_warm {
                let answered = answered(route.routed, &status.callers);
                route.waited_ms =
                    Some(millis(route.routed, answered.unwrap_or(if is_new { route.routed } else { now })));
            }
            if is_new || (was_waiting && is_warm) {
                changed.push(route.clone());
            }
        }
        let in_flight: HashSet<&str> = status.inflight.iter().map(|entry| entry.id.as_str()).collect();
        for (digest, route) in &mut self.known {
            if route.released.is_none() && !in_flight.contains(digest.as_str()) {
                // A watch may show the release late, and the next route's build would then seem to be this one's.
                let ends: Option<Vec<_>> = holding(route.routed, &status.callers).map(|it| it.until.as_ref()).collect();
                let released = ends.and_then(|ends| ends.into_iter().map(|end| end.0).max()).unwrap_or(now);
                route.released = Some(released);
                route.waited_ms.get_or_insert(millis(route.routed, released));
                changed.push(route.clone());
            }
        }
        self.forget();
        changed
    }

    fn forget(&mut self) {
        let mut releases: Vec<Timestamp> = self.known.values().filter_map(|route| route.released).collect();
        releases.sort_unstable();
        if let Some(&newest) = releases.iter().rev().nth(RELEASED) {
            self.known.retain(|_, route| route.released.is_none_or(|released| released > newest));
            self.complete_since = self.complete_since.max(newest);
        }
    }

    /// Whether a build may be about to begin, or to end.
    pub(super) fn is_busy(&self, now: Timestamp) -> bool {
        self.known.values().any(|route| route.released.is_none_or(|at| now.duration_since(at).abs() < ENDING))
    }

    /// The ids of those in flight.
    pub(super) fn in_flight(&self) -> impl Iterator<Item = &str> {
        self.known.values().filter(|route| route.released.is_none()).map(|route| route.id.as_str())
    }

    /// Where the build came from that began at this time.
    pub(super) fn origin(&self, reference: &str, began: Timestamp) -> Origin {
        let spans = |from: Timestamp, to: Option<Timestamp>| from <= began && to.is_none_or(|to| began <= to);
        let covering = self.periods.iter().filter(|it| spans(it.first.0, it.until.as_ref().map(|until| until.0)));
        let had_one_route = matches!(covering.collect::<Vec<_>>()[..], [only] if only.first == only.last);
        // A route that is left must not pass for the only one where another was missed.
        let is_complete = self.complete_since < began || had_one_route;
        let alive = self.known.values().filter(|route| is_complete && spans(route.routed, route.released));
        let routes: Vec<String> = alive.map(|route| route.id.clone()).collect();
        let build = self.attributed(reference, began);
        let is_routed = |build: &&EndedBuild| !routes.is_empty() || build.by.is_some();
        let waited_ms = build.as_ref().filter(is_routed).and_then(|build| Some(build.insight.as_ref()?.waited_ms));
        Origin { routes, by: build.and_then(|build| build.by), waited_ms }
    }

    /// As `ps` shows it.
    fn attributed(&self, reference: &str, began: Timestamp) -> Option<EndedBuild> {
        if let Some(noted) = self.noted.iter().find(|noted| noted.reference == reference) {
            return Some(noted.clone());
        }
        // The callers of older builds may be forgotten in part.
        let is_recent = self.complete_since < began || self.noted.iter().all(|noted| noted.completed.0 < began);
        let build = EndedBuild {
            reference: reference.to_owned(),
            started: Some(micro(began)),
            completed: micro(began),
            steps_total: 0,
            steps_cached: 0,
            steps_completed: 0,
            error: String::new(),
            insight: Some(Box::default()),
            by: None,
        };
        is_recent.then(|| callers::attribute(&self.periods, &self.noted, build))
    }
}

fn route(key: &str, digest: &str, since: Timestamp, periods: &[Period]) -> Route {
    let open: Vec<_> = holding(since, periods).filter(|period| period.until.is_none()).collect();
    // A cluster stores an entry with whole seconds, and a period exactly.
    let routed = open.iter().map(|period| period.first.0).min().map_or(since, |first| first.max(since));
    let by = open.first().and_then(|first| first.by.clone().filter(|_| open.iter().all(|other| other.by == first.by)));
    Route { id: id::of_route(digest), key: key.to_owned(), routed, waited_ms: None, released: None, by }
}

/// The periods that a route of this time may belong to.
fn holding(routed: Timestamp, periods: &[Period]) -> impl Iterator<Item = &Period> {
    let second = routed.as_second();
    periods.iter().filter(move |period| (period.first.0.as_second()..=period.last.0.as_second()).contains(&second))
}

/// When the daemon was ready for a route of this time.
fn answered(routed: Timestamp, periods: &[Period]) -> Option<Timestamp> {
    let ready = |it: &Period| it.first.0.checked_add(SignedDuration::from_millis(it.waited_ms?)).ok();
    holding(routed, periods).filter(|period| period.until.is_none()).filter_map(ready).max()
}

fn millis(from: Timestamp, to: Timestamp) -> i64 {
    (to.as_millisecond() - from.as_millisecond()).max(0)
}

/// The branch or tag that a verified subject names.
pub(super) fn branch(caller: &Caller) -> Option<&str> {
    // A subject of the greatest length may have been cut.
    let subject = Some(caller.subject.as_str()).filter(|subject| subject.chars().count() < callers::SUBJECT)?;
    let parts: Vec<&str> = subject.split(':').collect();
    match (caller.provider.as_str(), parts.as_slice()) {
        ("github", &["repo", _, "ref", name]) => name.strip_prefix("refs/heads/").or(name.strip_prefix("refs/tags/")),
        ("gitlab", &["project_path", _, "ref_type", "branch" | "tag", "ref", name]) => Some(name),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use bko_farm_core::api::BuildProject;
    use bko_farm_core::settings::Settings;
    use bko_farm_core::status_ops::{self, Operation};
    use serde_json::json;

    use super::*;

    fn at(ms: i64) -> Timestamp {
        Timestamp::from_millisecond(1_800_000_000_000 + ms).unwrap()
    }

    /// A project that the real operations change, as a cluster stores it and a late watch shows it.
    struct Watched(BuildProject, Routes);

    impl Watched {
        fn new(phase: &str) -> Self {
            let spec = json!({"key": "p1", "repo": "acme/shop", "arch": "amd64"});
            let project = json!({"metadata": {"name": "p1"}, "spec": spec, "status": {"phase": phase}});
            Self(bko_base::json::from_value(&project).unwrap(), Routes::new(at(0)))
        }

        fn apply(&mut self, operation: Operation, ms: i64) -> Vec<Route> {
            status_ops::apply(&mut self.0, &operation, &Settings::default(), at(ms));
            self.0 = bko_base::json::from_value(&json!(self.0)).unwrap();
            self.1.see("p1", &self.0.status_or_default(), at(ms + 5000))
        }

        fn begin(&mut self, id: &str, who: &str, ms: i64) -> Vec<Route> {
            self.apply(Operation::Begin { id: id.into() }.by(Some(&Caller::new("github", who))), ms)
        }

        fn end(&mut self, id: &str, ms: i64) -> Vec<Route> {
            self.apply(Operation::End { id: Some(id.into()) }, ms)
        }

        fn origin(&self, ms: i64) -> (Vec<String>, Option<String>) {
            let origin = self.1.origin("build", at(ms));
            (origin.routes, origin.by.map(|by| by.subject))
        }
    }

    #[test]
    fn a_build_gets_the_caller_and_the_wait_of_its_route() {
        let mut project = Watched::new("Idle");
        let waiting = project.begin("a", "ann", 1200);
        assert_eq!((waiting[0].routed, waiting[0].waited_ms), (at(1200), None));
        project.0.status.as_mut().unwrap().phase = Some(Phase::Warm);
        assert_eq!(project.apply(Operation::Touch, 4200)[0].waited_ms, Some(3000));
        assert_eq!(project.apply(Operation::Touch, 4300), []);
        let origin = Origin { routes: vec![id::of_route("a")], by: waiting[0].by.clone(), waited_ms: Some(3000) };
        assert_eq!(project.1.origin("build", at(4500)), origin);
        assert_eq!(project.1.origin("earlier", at(1100)), Origin::default());
    }

    #[test]
    fn short_routes_that_follow_each_other_keep_their_builds_apart() {
        let mut project = Watched::new("Warm");
        project.begin("a", "ann", 1100);
        assert_eq!(project.end("a", 1400)[0].released, Some(at(1400)));
        project.begin("b", "bob", 1500);
        project.end("b", 1900);
        assert_eq!(project.origin(1200), (vec![id::of_route("a")], Some("ann".into())));
        assert_eq!(project.origin(1600), (vec![id::of_route("b")], Some("bob".into())));
        assert!(project.1.is_busy(at(2000)) && !project.1.is_busy(at(9000)));
    }

    #[test]
    fn a_build_of_overlapping_routes_is_nobodys_unless_they_have_one_caller() {
        for (second, by) in [("bob", None), ("ann", Some("ann".to_owned()))] {
            let mut project = Watched::new("Warm");
            project.begin("a", "ann", 1000);
            project.begin("b", second, 3000);
            assert_eq!(project.origin(2000), (vec![id::of_route("a")], Some("ann".into())));
            assert_eq!(project.origin(4000), (vec![id::of_route("a"), id::of_route("b")], by));
        }
    }

    #[test]
    fn a_route_that_outlives_a_restart_does_not_get_the_build_of_one_that_was_missed() {
        for (others, routes) in [(&["b"][..], vec![]), (&[], vec![id::of_route("a")])] {
            let mut project = Watched::new("Warm");
            project.begin("a", "ann", 1000);
            for other in others {
                project.begin(other, "ann", 2000);
                project.end(other, 4000);
            }
            project.1 = Routes::new(at(8000));
            project.apply(Operation::Touch, 8000);
            assert_eq!(project.origin(3000), (routes, Some("ann".into())));
        }
    }

    #[test]
    fn a_branch_is_read_only_from_a_whole_subject_of_its_provider() {
        let long = format!("repo:acme/shop:ref:refs/heads/{}", "x".repeat(300));
        for (provider, subject, wanted) in [
            ("github", "repo:acme/shop:ref:refs/heads/fix/a", Some("fix/a")),
            ("github", "repo:acme/shop:ref:refs/tags/v1", Some("v1")),
            ("gitlab", "project_path:acme/shop:ref_type:branch:ref:=cmd()", Some("=cmd()")),
            ("github", "repo:acme/shop:pull_request", None),
            ("github", "repo:acme/shop:environment:ref:refs/heads/main", None),
            ("github", &long, None),
            ("kubernetes", "repo:acme/shop:ref:refs/heads/main", None),
        ] {
            assert_eq!(branch(&Caller::new(provider, subject)), wanted, "{subject}");
        }
    }
}
