//! How far a change is, in stages. Pure.

use std::collections::BTreeMap;

use bko_apps_core::api::{Build, BuildPhase, RehearsalPhase, ReleasePhase};
use bko_apps_core::validate::RELEASE;
use schemars::JsonSchema;
use serde::Serialize;

use crate::deploy::ops::cause::Cause;
use crate::deploy::ops::follow::standing::{Ending, Standing};
use crate::projects::ops::snapshot::Snapshot;

/// How far a change is.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RequestState {
    /// `deploy`, `rebuild`, `restart`, `resize`, `rollback`, `scale` or `config`.
    verb: &'static str,
    state: State,
    has_ended: bool,
    /// Whether a later change has been made.
    is_earlier: bool,
    /// The instances that it asks for.
    counts: BTreeMap<String, i32>,
    /// The instances of its release that are ready. Empty until that rolls out.
    ready: BTreeMap<String, i32>,
    /// The build that was made for it.
    build: Option<u32>,
    /// The release that was made for it.
    release: Option<u32>,
    /// In order.
    stages: Vec<Stage>,
    /// Why it has failed.
    cause: Option<Cause>,
    /// The last lines of the build or the release command that runs.
    output: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "RequestProgress")]
enum State {
    /// An earlier stage has not ended.
    Waiting,
    Running,
    Succeeded,
    Failed,
    /// An earlier stage has failed.
    Skipped,
    /// A later change has replaced it before its end, or its result is no longer kept.
    Superseded,
}

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "RequestStage")]
struct Stage {
    /// `build`, `release`, `rehearsal`, `command`, `rollout` or `scale`.
    name: &'static str,
    state: State,
}

impl RequestState {
    pub(crate) fn new(standing: Standing, now: &Snapshot) -> Self {
        let (state, cause) = match &standing.ending {
            None => (State::Running, None),
            Some(Ending::Succeeded) => (State::Succeeded, None),
            Some(Ending::Failed(cause)) if standing.is_earlier => (State::Failed, Some(cause.clone())),
            Some(Ending::Failed(cause)) => (State::Failed, Some(cause.clone().with_review(&now.status))),
            Some(Ending::Superseded) => (State::Superseded, None),
        };
        let (stages, has_ended) = (stages(&standing, state, now), state != State::Running);
        let Standing { verb, counts, build, release, is_earlier, .. } = standing;
        let output = if has_ended { Vec::new() } else { now.output.clone() };
        let rolls = release.is_some() && now.status.target_release == release;
        let processes = now.status.processes.iter().filter(|_| rolls);
        let ready = processes.map(|(name, process)| (name.clone(), process.updated)).collect();
        Self { verb, state, has_ended, is_earlier, counts, ready, build, release, stages, cause, output }
    }
}

/// The first stage that is not over has the state of the whole.
fn stages(standing: &Standing, state: State, now: &Snapshot) -> Vec<Stage> {
    let (status, own) = (&now.status, now.release(standing.release));
    let builds = now.app.spec.source.is_some() && matches!(standing.verb, "deploy" | "rebuild");
    let is_built = |build: &Build| Some(build.spec.number) == standing.build && build.phase() == BuildPhase::Succeeded;
    let has_command = own.or(now.releases.first()).is_some_and(|release| release.spec.processes.contains_key(RELEASE));
    let has_returned = status.failure.as_ref().is_some_and(|it| Some(it.release) == standing.release && it.returned);
    let has_returned = has_returned || own.is_some_and(|release| release.phase() == ReleasePhase::RolledBack);
    let has_rolled = own.is_some() && (status.target_release == standing.release || has_returned);
    let rehearsal = status.rehearsal.as_ref().filter(|seen| Some(seen.release) == standing.release);
    let all = match (state, standing.verb) {
        (State::Superseded, _) => Vec::new(),
        (_, "scale") => vec![Some(("scale", false))],
        // Such as a config var that has got the value that it had.
        (State::Succeeded, _) if standing.release.is_none() => Vec::new(),
        _ => vec![
            builds.then(|| ("build", own.is_some() || now.builds.iter().any(is_built))),
            Some(("release", own.is_some())),
            rehearsal.map(|seen| ("rehearsal", seen.phase == RehearsalPhase::Passed || seen.accepted_by.is_some())),
            has_command.then_some(("command", has_rolled)),
            Some(("rollout", false)),
        ],
    };
    let mut next = state;
    let stage = |(name, is_over): (&'static str, bool)| {
        if state == State::Succeeded || (is_over && next == state) {
            return Stage { name, state: State::Succeeded };
        }
        let later = if state == State::Failed { State::Skipped } else { State::Waiting };
        Stage { name, state: std::mem::replace(&mut next, later) }
    };
    all.into_iter().flatten().map(stage).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::view::snapshot;

    fn stages_of(release: Option<u32>, ending: Option<Ending>, status: Value) -> String {
        let releases = [2, 1].map(|number| json!({"spec": {"number": number, "processes": {"release": {}}}}));
        let now = snapshot(json!({"spec": {"source": {}}, "status": status, "releases": releases}));
        let standing =
            Standing { verb: "deploy", counts: BTreeMap::new(), build: Some(2), release, ending, is_earlier: false };
        let stages = RequestState::new(standing, &now).stages;
        Vec::from_iter(stages.iter().map(|stage| format!("{} {:?}", stage.name, stage.state))).join(", ")
    }

    #[test]
    fn one_stage_runs_and_the_later_ones_wait() {
        let want = "build Running, release Waiting, command Waiting, rollout Waiting";
        assert_eq!(stages_of(None, None, json!({"targetRelease": 1})), want);
        let want = "build Succeeded, release Succeeded, command Succeeded, rollout Running";
        assert_eq!(stages_of(Some(2), None, json!({"targetRelease": 2})), want);
    }

    #[test]
    fn a_rehearsal_comes_before_the_release_command() {
        let at =
            |phase: &str| stages_of(Some(2), None, json!({"rehearsal": {"number": 1, "release": 2, "phase": phase}}));
        assert!(at("Running").ends_with("release Succeeded, rehearsal Running, command Waiting, rollout Waiting"));
        assert!(at("Passed").ends_with("rehearsal Succeeded, command Running, rollout Waiting"));
    }

    #[test]
    fn the_instances_of_the_release_before_are_not_counted_as_new() {
        let ready = |target: u32| {
            let now = snapshot(json!({"status": {"targetRelease": target, "processes": {"web": {"updated": 1}}}}));
            let standing = Standing {
                verb: "config",
                counts: BTreeMap::new(),
                build: None,
                release: Some(2),
                ending: None,
                is_earlier: false,
            };
            json!(RequestState::new(standing, &now).ready)
        };
        assert_eq!([ready(1), ready(2)], [json!({}), json!({"web": 1})]);
    }

    #[test]
    fn a_failure_is_that_of_the_stage_that_was_reached() {
        let failed = |returned: bool| {
            let failure = json!({"release": 2, "reason": "", "message": "", "returned": returned});
            stages_of(Some(2), Some(Ending::Failed(Cause::default())), json!({"targetRelease": 1, "failure": failure}))
        };
        assert_eq!(failed(false), "build Succeeded, release Succeeded, command Failed, rollout Skipped");
        assert_eq!(failed(true), "build Succeeded, release Succeeded, command Succeeded, rollout Failed");
        assert_eq!(stages_of(None, Some(Ending::Superseded), json!({})), "");
    }
}
