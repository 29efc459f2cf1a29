//! The result of a request that ended before it was followed, when the App's status no longer describes it. Shell.

use bko_apps_core::api::{App, AppPhase, AppStatus, Release, RequestResult, WAITING_FOR_ACCEPTANCE};
use kube::ResourceExt as _;

use super::{Report, Request};
use crate::deploy::ops::cause::Cause;
use crate::ops::context::{instant, ready};
use crate::ops::event::Event;
use crate::projects::ops::inspect::{Info, Types};

const ENDED_EARLIER: &str =
    "This request ended earlier, and the app has changed since. The summary shows the app as it is now.";

impl Request {
    /// None if the status still leads to the result.
    pub(super) async fn recorded_report(&self, app: &App, status: &AppStatus) -> Option<Report> {
        let result = self.deciding_result(app, status)?;
        let (build, number) = self.made(result.latest_build, result.latest_release);
        let (release, before, live) = tokio::join!(
            self.ctx.release(number),
            self.ctx.release(self.before.live_release),
            self.ctx.release(status.live_release),
        );
        let [release, before, live] = [release, before, live].map(|found| found.ok().flatten());
        let mut cause = self.recorded_cause(&result, release.as_ref());
        let problem = cause.as_ref().map(|cause| (cause.reason.clone(), cause.message.clone()));
        if let Some(build) = build.filter(|_| cause.is_some() && number.is_none())
            && let Ok(Some(found)) = self.ctx.build(build).await
            && let Some(failure) = found.status.and_then(|status| status.failure)
        {
            cause = Some(Cause::of_build(&self.ctx.name, build, failure));
        }
        // The status has the link of the latest release only.
        if number == status.latest_release && ready(&status.conditions).0 == WAITING_FOR_ACCEPTANCE {
            cause = cause.map(|cause| cause.with_review(status));
        }
        self.ctx.emit(Event::Notice(ENDED_EARLIER.into()));
        // The release that ran before may be no longer kept.
        let is_comparable = before.is_some() || self.before.live_release.is_none();
        let types = release.filter(|_| is_comparable).map(|new| Types::between(before.as_ref(), &new));
        let log_tail = cause.as_ref().and_then(|cause| cause.tail.clone());
        let info = Info::without_requests(status.clone(), live, cause, app.spec.maintenance);
        let types = types.unwrap_or_default();
        Some(Report { info, types, problem, log_tail, build, release: number, ended: instant() })
    }

    /// The recorded result that somebody who had followed this request from its start would have got.
    fn deciding_result(&self, app: &App, status: &AppStatus) -> Option<RequestResult> {
        let own = status.requests.iter().find(|result| result.request == self.token);
        if self.is_latest(app) {
            // A push or a crash changes the status without a request. Instances are counted before they are ready.
            let is_outdated = |own: &&RequestResult| {
                let differs = own.latest_release != status.latest_release || status.phase == Some(AppPhase::Failed);
                own.latest_build != status.latest_build || (own.reason.is_none() && differs)
            };
            return own.filter(is_outdated).filter(|_| self.goal.counts.is_empty()).cloned();
        }
        if own.is_some() || self.is_replaced(app) {
            return own.cloned();
        }
        // A request that another one has joined ends with that one.
        let is_later = |result: &RequestResult| self.made(result.latest_build, result.latest_release) != (None, None);
        let at = status.requests.iter().rposition(is_later)?;
        if at + 1 < RequestResult::KEPT {
            return status.requests.get(at).filter(|later| later.reason.is_some()).cloned();
        }
        let message = format!("its result is no longer kept, since {} later requests have ended", RequestResult::KEPT);
        Some(RequestResult { reason: Some("Superseded".into()), message: Some(message), ..RequestResult::default() })
    }

    /// Whether a later request of the same kind has come.
    pub(super) fn is_replaced(&self, app: &App) -> bool {
        self.goal.stamp.as_ref().is_some_and(|(key, value)| app.annotations().get(*key) != Some(value))
    }

    /// Those of an App's latest build and release that are newer than this request.
    pub(super) fn made(&self, build: Option<u32>, release: Option<u32>) -> (Option<u32>, Option<u32>) {
        (build.filter(|_| build > self.before.latest_build), release.filter(|_| release > self.before.latest_release))
    }

    /// Why it failed by this result, if it did. `release` is the result's latest one.
    pub(super) fn recorded_cause(&self, result: &RequestResult, release: Option<&Release>) -> Option<Cause> {
        let cause = |reason: &str, message: String| Cause { reason: reason.into(), message, ..Cause::default() };
        let counts = &self.goal.counts;
        // The failure of an earlier request is not that of a change of instances, nor of one that needs no release.
        if !counts.is_empty() && counts.keys().all(|name| result.instances.contains_key(name)) {
            let (name, count) = counts.iter().find(|(name, count)| result.instances.get(*name) != Some(*count))?;
            return Some(cause("NotScaled", format!("{name} was not scaled to {count}")));
        }
        let has_release = result.latest_release > self.before.latest_release;
        let reason = result.reason.as_deref().filter(|_| has_release || !self.goal.is_without_effect)?;
        let of_release = release.filter(|_| has_release).and_then(Cause::of_release);
        Some(of_release.unwrap_or_else(|| cause(reason, result.message.clone().unwrap_or_default())))
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::annotation::{DEPLOYED_AT, REQUEST};
    use serde_json::{Value, json};

    use super::super::{Before, Goal};
    use super::*;
    use crate::ops::Context;

    /// Of the deploy `ours`, which began at v1. `latest` is the App's last request, and `deploy` its last deploy.
    async fn outcome([latest, deploy]: [&str; 2], status: Value) -> String {
        let ctx = Context::new(kube::Client::new(axum::Router::<()>::new(), ""), "shop", drop).unwrap();
        let before = Before::of(&AppStatus { latest_release: Some(1), ..AppStatus::default() });
        let request = Request::new(ctx, Goal::stamped(DEPLOYED_AT, "ours".into()), "ours".into(), before);
        let mut app = App::default();
        app.annotations_mut().insert(REQUEST.into(), latest.into());
        app.annotations_mut().insert(DEPLOYED_AT.into(), deploy.into());
        match request.recorded_report(&app, &bko_base::json::from_value(&status).unwrap()).await {
            None => "follow".into(),
            Some(Report { problem: Some((reason, _)), .. }) => reason,
            Some(report) => format!("v{}", report.release.unwrap()),
        }
    }

    fn result(request: &str, release: usize, reason: Option<&str>) -> Value {
        json!({"request": request, "latestRelease": release, "reason": reason})
    }

    #[tokio::test]
    async fn a_later_request_does_not_change_the_result() {
        for (ours, later, want) in [(None, Some("CrashLoop"), "v2"), (Some("CrashLoop"), None, "CrashLoop")] {
            let status = json!({"requests": [result("later", 3, later), result("ours", 2, ours)]});
            assert_eq!(outcome(["later", "later"], status).await, want);
        }
    }

    #[tokio::test]
    async fn the_latest_request_is_followed_unless_the_app_has_changed_without_one() {
        let status = |phase: &str| json!({"phase": phase, "latestRelease": 2, "requests": [result("ours", 2, None)]});
        assert_eq!(outcome(["ours", "ours"], status("Running")).await, "follow");
        assert_eq!(outcome(["ours", "ours"], status("Failed")).await, "v2");
    }

    #[tokio::test]
    async fn a_request_without_a_result_of_its_own_gets_no_later_success() {
        let joined = [result("later", 3, None), result("joined", 2, Some("CrashLoop")), result("earlier", 1, None)];
        assert_eq!(outcome(["later", "ours"], json!({"requests": joined})).await, "CrashLoop");
        let many = Vec::from_iter((0..RequestResult::KEPT).map(|age| result("later", 30 - age, None)));
        assert_eq!(outcome(["later", "ours"], json!({"requests": many})).await, "Superseded");
    }
}
