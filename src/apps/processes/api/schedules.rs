//! The runs of schedules. `getProject` has their status.

use bko_api::need::DEVELOPER;
use bko_api::{Call, Endpoint, Operation};
use bko_apps_core::api::{ScheduleStatus, ScheduledRun};

use crate::api::console::open;
use crate::ops::Outcome;
use crate::processes::ops::schedules;

pub(crate) const START_RUN: Operation<(), (), ScheduledRun> =
    Operation::post("/api/projects/{project}/schedules/{process}/run", "startRun", DEVELOPER)
        .summary("Starts a run of a schedule now.")
        .audited_as("Start a scheduled run");
pub(crate) const STOP_RUN: Operation<(), (), ScheduledRun> =
    Operation::post("/api/projects/{project}/schedules/{process}/stop", "stopRun", DEVELOPER)
        .summary("Stops the current run of a schedule.")
        .audited_as("Stop a scheduled run");
pub(crate) const PAUSE_SCHEDULE: Operation<(), (), ScheduleStatus> =
    Operation::post("/api/projects/{project}/schedules/{process}/pause", "pauseSchedule", DEVELOPER)
        .summary("Pauses a schedule until it is resumed.")
        .audited_as("Pause a schedule");
pub(crate) const RESUME_SCHEDULE: Operation<(), (), ScheduleStatus> =
    Operation::post("/api/projects/{project}/schedules/{process}/resume", "resumeSchedule", DEVELOPER)
        .summary("Resumes a paused schedule.")
        .audited_as("Resume a schedule");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![START_RUN.serve(start), STOP_RUN.serve(stop), PAUSE_SCHEDULE.serve(pause), RESUME_SCHEDULE.serve(resume)]
}

async fn start(call: Call) -> Outcome<ScheduledRun> {
    schedules::start(&open(&call, drop).await?, call.parameter("process")).await
}

async fn stop(call: Call) -> Outcome<ScheduledRun> {
    schedules::stop(&open(&call, drop).await?, call.parameter("process")).await
}

async fn pause(call: Call) -> Outcome<ScheduleStatus> {
    schedules::set_paused(&open(&call, drop).await?, call.parameter("process"), true).await
}

async fn resume(call: Call) -> Outcome<ScheduleStatus> {
    schedules::set_paused(&open(&call, drop).await?, call.parameter("process"), false).await
}
