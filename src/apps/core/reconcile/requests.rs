//! Keeps the results of the last requests in the App's status, whose other fields speak only of the latest one.

use bko_base::printable;

use super::context::State;
use crate::api::{App, AppPhase, AppStatus, RequestResult};
use crate::attempt::Attempt;

const LONGEST_MESSAGE: usize = 300;

impl RequestResult {
    /// How many results the status of an App keeps.
    pub const KEPT: usize = 20;
}

/// Records the result of the observed request, once the app has come to rest with it.
pub(super) fn record(app: &App, status: &mut AppStatus, state: &State) {
    let has_ended = matches!(state.phase, AppPhase::Running | AppPhase::Sleeping | AppPhase::Failed);
    let Some(request) = status.observed_request.clone().filter(|_| has_ended || state.reason == "NoSource") else {
        return;
    };
    if let Some(known) = status.requests.first().filter(|known| known.request == request) {
        // A request that has failed without a release may still go on, such as after an administrator's consent.
        let had_release = status.failure.as_ref().is_some_and(|failure| {
            Some(failure.release) == known.latest_release && Some(&failure.reason) == known.reason.as_ref()
        });
        let has_gone_on =
            !had_release && known.latest_build == status.latest_build && known.latest_release < status.latest_release;
        if known.reason.is_none() || !has_gone_on {
            return;
        }
        status.requests.remove(0);
    }
    let refusal = status.rollback.as_ref().filter(|answer| answer.request.ends_with(&format!("@{request}")));
    // The App still tells of a change that was undone before this request.
    let is_of_earlier = Attempt::of(app).is_some_and(|failed| {
        failed.request != request && failed.latest_release == status.latest_release && failed.message == state.message
    });
    let has_failed = state.phase == AppPhase::Failed && !is_of_earlier;
    let failure = match refusal.and_then(|answer| answer.refusal.as_deref()) {
        Some(why) => Some(("RollbackRefused", why)),
        None => has_failed.then_some((state.reason.as_str(), state.message.as_str())),
    };
    let able = status.processes.iter().filter(|(_, process)| process.reason.is_none());
    let result = RequestResult {
        request,
        latest_build: status.latest_build,
        latest_release: status.latest_release,
        reason: failure.map(|(reason, _)| reason.to_owned()),
        message: failure.map(|(_, message)| printable::line(message, LONGEST_MESSAGE)),
        instances: able.map(|(name, process)| (name.clone(), process.desired)).collect(),
    };
    status.requests.insert(0, result);
    status.requests.truncate(RequestResult::KEPT);
}
