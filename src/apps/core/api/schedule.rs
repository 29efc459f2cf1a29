//! The runs of a process type that has a schedule, in the status of its App.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A schedule, and what has become of its runs.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleStatus {
    /// Its expression.
    pub cron: String,
    /// The zone of that expression.
    pub time_zone: String,
    /// How long a run may take. Absent if there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// Whether the schedule is paused, so that only `app schedules run` starts a run.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub paused: bool,
    /// From when its runs are recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// When the next run is due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_at: Option<Time>,
    /// The run that is under way.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running: Option<ScheduledRun>,
    /// The last run that has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last: Option<ScheduledRun>,
    /// When a run last succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_succeeded_at: Option<Time>,
    /// How many runs were skipped since one last began on time, or began later and succeeded.
    #[serde(default)]
    pub skipped: u32,
    /// When the last run that was skipped was due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_skipped_at: Option<Time>,
}

/// One run of a schedule.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScheduledRun {
    /// The name of its Job.
    pub name: String,
    /// The release that it runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<u32>,
    /// Whether somebody started it by name.
    #[serde(default)]
    pub manual: bool,
    /// When it began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// How it ended. One that is under way has this once it is asked to stop.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<RunResult>,
    /// The code with which its command ended, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// Why its command never ran.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_started: Option<NotStarted>,
    /// How it ended, for people, such as `failed with exit code 3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum RunResult {
    /// Its command ended with 0.
    Succeeded,
    /// Its command ended otherwise, or its pod was lost.
    Failed,
    /// It took longer than its `timeout`.
    TimedOut,
    /// Somebody stopped it.
    Stopped,
    /// It was of an earlier release, and kept the next run from beginning.
    Replaced,
}

/// Why the command of a run never ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum NotStarted {
    /// The program could not be started.
    StartError,
    /// No node ran the pod before its deadline.
    Unscheduled,
}

impl ScheduleStatus {
    /// The run of this name, while it is under way or the last.
    pub fn run(&self, name: &str) -> Option<&ScheduledRun> {
        self.running.iter().chain(&self.last).find(|run| run.name == name)
    }

    /// The last run, if it has failed or timed out.
    pub fn failure(&self) -> Option<&ScheduledRun> {
        self.last.as_ref().filter(|run| matches!(run.result, Some(RunResult::Failed | RunResult::TimedOut)))
    }

    /// A sentence about the last run of this process type, if that has failed.
    pub fn failure_message(&self, process: &str) -> Option<String> {
        Some(format!("the last run of {process} {}", self.failure()?.message.as_deref().unwrap_or("failed")))
    }

    /// A sentence about its runs, while they are skipped.
    pub fn skip_message(&self, process: &str) -> Option<String> {
        let why = if self.running.is_some() { ", and a run is still in progress" } else { "" };
        match self.skipped {
            0 => None,
            1 => Some(format!("{process} has skipped 1 run{why}")),
            count => Some(format!("{process} has skipped {count} runs{why}")),
        }
    }
}
