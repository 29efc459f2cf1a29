//! The runs of schedules. `getProject` has their status.

use axum::http::Method;
use bko_api::{Call, Endpoint};
use bko_apps_core::api::{ScheduleStatus, ScheduledRun};

use crate::api::console::open;
use crate::api::routes::change;
use crate::ops::Outcome;
use crate::processes::ops::schedules;

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const RUN: &str = "/api/projects/{project}/schedules/{process}/run";
    const STOP: &str = "/api/projects/{project}/schedules/{process}/stop";
    const PAUSE: &str = "/api/projects/{project}/schedules/{process}/pause";
    const RESUME: &str = "/api/projects/{project}/schedules/{process}/resume";
    vec![
        change(Method::POST, RUN, "startRun", "Start a scheduled run", "Starts a run of a schedule now.")
            .gives(answers!(start)),
        change(Method::POST, STOP, "stopRun", "Stop a scheduled run", "Stops the current run of a schedule.")
            .gives(answers!(stop)),
        change(Method::POST, PAUSE, "pauseSchedule", "Pause a schedule", "Pauses a schedule until it is resumed.")
            .gives(answers!(pause)),
        change(Method::POST, RESUME, "resumeSchedule", "Resume a schedule", "Resumes a paused schedule.")
            .gives(answers!(resume)),
    ]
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
