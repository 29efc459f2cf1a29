//! Builds in a list, and the steps of one on a time axis. Pure.

use bko_apps_core::api::{Build, BuildPhase, BuiltImage, Strategy};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::Serialize;

use crate::deploy::ops::cause::Cause;
use crate::ops::ready;
use crate::projects::ops::kept::original_creation;
use crate::projects::ops::snapshot::Snapshot;

/// A build without its steps.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "AppBuildSummary")]
pub(crate) struct BuildSummary {
    number: u32,
    phase: BuildPhase,
    has_ended: bool,
    /// What it waits for, or why it has ended without an image.
    message: String,
    /// None for an archive.
    repository: Option<String>,
    revision: Option<String>,
    /// Whether a new commit has started it.
    automatic: bool,
    strategy: Option<Strategy>,
    created_at: Option<Time>,
    started_at: Option<Time>,
    /// From its start to its end.
    millis: Option<i64>,
    total_steps: u32,
    cached_steps: u32,
    /// The app's own image, if that is built.
    image: Option<String>,
    /// The images of the process types that have their own build.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    images: Vec<ProcessImage>,
    /// The first release that is kept of those that run its image.
    release: Option<u32>,
    /// Who has asked for it.
    actor: Option<String>,
}

/// An image that a build has made for process types.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "AppBuildImage")]
struct ProcessImage {
    processes: Vec<String>,
    image: String,
    strategy: Option<Strategy>,
    /// Whether it is the image of an earlier build.
    reused: bool,
}

impl From<BuiltImage> for ProcessImage {
    fn from(BuiltImage { processes, image, strategy, reused, .. }: BuiltImage) -> Self {
        Self { processes, image: image.reference, strategy, reused }
    }
}

impl BuildSummary {
    pub(crate) fn of(build: &Build, now: &Snapshot) -> Self {
        let (spec, status) = (&build.spec, build.status.clone().unwrap_or_default());
        let span = status.started_at.as_ref().zip(status.ended_at.as_ref());
        let releases = now.releases.iter().filter(|release| release.spec.build == Some(spec.number));
        let release = releases.min_by_key(|release| release.spec.number);
        Self {
            number: spec.number,
            phase: build.phase(),
            has_ended: build.phase().has_ended(),
            message: ready(&status.conditions).1.into(),
            repository: spec.source.git.as_ref().map(|git| git.url.clone()),
            revision: spec.revision.clone(),
            automatic: spec.automatic,
            strategy: status.strategy,
            created_at: original_creation(&build.metadata),
            millis: span.map(|(start, end)| end.0.as_millisecond() - start.0.as_millisecond()),
            started_at: status.started_at,
            total_steps: status.total_steps,
            cached_steps: status.cached_steps,
            image: status.image.filter(|_| !spec.processes.skips_app_image).map(|image| image.reference),
            images: status.images.into_iter().map(ProcessImage::from).collect(),
            release: release.map(|release| release.spec.number),
            actor: build.actor().or_else(|| release?.spec.actor.as_ref()).cloned(),
        }
    }
}

/// A build with its steps, which are known once it has ended.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "AppBuildTimeline")]
pub(crate) struct Timeline {
    #[serde(flatten)]
    summary: BuildSummary,
    /// Why it has failed, with the step and its line of the Dockerfile.
    cause: Option<Cause>,
    /// In order. Of very many, the slowest.
    steps: Vec<Bar>,
    /// The end of the last step, in milliseconds.
    axis: u32,
    /// Whether the starts were recorded. Else each step is put after the one before it.
    has_starts: bool,
}

/// A step on the time axis, in milliseconds.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "AppBuildBar")]
struct Bar {
    name: String,
    /// `cached`, `executed` or `failed`.
    state: &'static str,
    start: u32,
    millis: u32,
}

impl Timeline {
    pub(crate) fn of(build: &Build, now: &Snapshot) -> Self {
        let status = build.status.clone().unwrap_or_default();
        let failed = status.failure.as_ref().and_then(|failure| failure.step.as_ref());
        let (mut steps, mut axis) = (Vec::new(), 0_u32);
        for step in &status.steps {
            let start = step.start.unwrap_or(axis);
            let well = if step.cached { "cached" } else { "executed" };
            let state = if failed == Some(&step.name) { "failed" } else { well };
            axis = axis.max(start.saturating_add(step.millis));
            steps.push(Bar { name: step.name.clone(), state, start, millis: step.millis });
        }
        let has_starts = status.steps.iter().any(|step| step.start.is_some());
        let cause = status.failure.map(|failure| Cause::of_build(&build.spec.app, build.spec.number, failure));
        Self { summary: BuildSummary::of(build, now), cause, steps, axis, has_starts }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::view::snapshot;

    fn bars(steps: Value) -> (Vec<(&'static str, u32)>, u32, bool) {
        let failure = json!({"reason": "BuildFailed", "cause": "exit code 1", "step": "c"});
        let now = snapshot(json!({"builds": [{"status": {"steps": steps, "failure": failure}}]}));
        let timeline = Timeline::of(&now.builds[0], &now);
        (timeline.steps.iter().map(|bar| (bar.state, bar.start)).collect(), timeline.axis, timeline.has_starts)
    }

    #[test]
    fn steps_that_ran_together_overlap() {
        let steps = json!([
            {"name": "a", "start": 0, "cached": true},
            {"name": "b", "start": 10, "millis": 900},
            {"name": "c", "start": 20, "millis": 300},
        ]);
        assert_eq!(bars(steps), (vec![("cached", 0), ("executed", 10), ("failed", 20)], 910, true));
    }

    #[test]
    fn steps_without_starts_follow_each_other() {
        let steps = json!([{"name": "a", "millis": 900}, {"name": "b", "millis": 300}]);
        assert_eq!(bars(steps), (vec![("executed", 0), ("executed", 900)], 1200, false));
    }
}
