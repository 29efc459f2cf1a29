//! What becomes of a request for a run. Pure.

use super::{current, why_not};
use crate::api::{Mode, PackageDeployment, Run, RunStatus, annotation, condition};

/// How a request stands.
#[derive(Debug, PartialEq)]
pub enum Progress<'a> {
    /// It waits for this.
    Waiting(String),
    /// Its run has ended.
    Ended(&'a Run),
    /// It gets no run, for this reason.
    Refused(String),
}

/// Why a request would start no run now. It would stay, and start one when nobody expects it.
pub fn obstacle(object: &PackageDeployment) -> Option<String> {
    let serves = current(object, condition::READY)
        .is_some_and(|ready| matches!(ready.reason.as_str(), "DeploymentRunning" | "Published"));
    if serves || object.spec.mode.is_some_and(|mode| mode != Mode::Batch) {
        return Some("only a batch package has runs".to_owned());
    }
    let stalled = current(object, condition::STALLED).filter(|stalled| stalled.status == "True")?;
    why_not(object).filter(|_| !matches!(stalled.reason.as_str(), "JobFailed" | "JobAborted"))
}

/// How the request with this value of the run annotation stands.
pub fn progress<'a>(object: &'a PackageDeployment, request: &str) -> Progress<'a> {
    // Later revisions inherit the annotation, so the oldest entry is the one that was asked for.
    let mut runs = object.status.iter().flat_map(|status| &status.history);
    let asked = object.metadata.annotations.as_ref().and_then(|all| all.get(annotation::RUN));
    let waiting = |otherwise: String| {
        let wait = current(object, condition::RECONCILING).filter(|wait| wait.status == "True");
        Progress::Waiting(wait.map_or(otherwise, |wait| wait.message.clone()))
    };
    match runs.rfind(|run| run.request.as_deref() == Some(request)) {
        Some(run) if run.status != RunStatus::Running => Progress::Ended(run),
        Some(run) => waiting(format!("waiting for Job {:?} to finish", run.id)),
        None if asked.is_none_or(|asked| asked != request) => {
            Progress::Refused("the request was replaced by another before its run started".to_owned())
        }
        None => obstacle(object).map_or_else(|| waiting("waiting for the controller".to_owned()), Progress::Refused),
    }
}
