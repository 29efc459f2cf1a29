//! How far a request is, by one look at its App. Shell.

use std::collections::BTreeMap;

use bko_apps_core::api::App;
use bko_apps_core::api::annotation::{self, BOUND_AT, DEPLOYED_AT, REBUILD_AT, RESIZED_AT, RESTARTED_AT, ROLLBACK_TO};
use kube::ResourceExt as _;

use super::Request;
use crate::deploy::ops::cause::Cause;
use crate::ops::context::{Outcome, ready};
use crate::projects::ops::snapshot::Snapshot;

pub(crate) struct Standing {
    /// The verb that has asked for it.
    pub(crate) verb: &'static str,
    /// The instances that it asks for.
    pub(crate) counts: BTreeMap<String, i32>,
    /// What has been made for it.
    pub(crate) build: Option<u32>,
    pub(crate) release: Option<u32>,
    pub(crate) ending: Option<Ending>,
    /// Whether a later request has been written.
    pub(crate) is_earlier: bool,
}

pub(crate) enum Ending {
    Succeeded,
    Failed(Cause),
    /// A later request has replaced it before its end, or its result is no longer kept.
    Superseded,
}

impl Request {
    /// Whether no other request has been written since. An App that is older than this one does not say so either.
    pub(crate) fn is_latest(&self, app: &App) -> bool {
        app.annotations().get(annotation::REQUEST) == Some(&self.token)
    }

    pub(crate) async fn standing(&self, now: &Snapshot) -> Outcome<Standing> {
        let verb = match self.goal.stamp.as_ref().map(|(key, _)| *key) {
            Some(DEPLOYED_AT) => "deploy",
            Some(BOUND_AT) => "bind",
            Some(REBUILD_AT) => "rebuild",
            Some(RESTARTED_AT) => "restart",
            Some(RESIZED_AT) => "resize",
            Some(ROLLBACK_TO) => "rollback",
            _ if self.goal.counts.is_empty() => "config",
            _ => "scale",
        };
        let is_earlier = !self.is_latest(&now.app);
        let result = now.status.requests.iter().find(|result| is_earlier && result.request == self.token);
        let (build, release) = match result {
            Some(result) => (result.latest_build, result.latest_release),
            None if is_earlier => (None, None),
            None => (now.status.latest_build, now.status.latest_release),
        };
        let ending = match result {
            Some(result) => {
                Some(self.recorded_cause(result, now.release(release)).map_or(Ending::Succeeded, Ending::Failed))
            }
            None => self.ending(now).await?,
        };
        let (build, release) = self.made(build, release);
        Ok(Standing { verb, counts: self.goal.counts.clone(), build, release, ending, is_earlier })
    }

    async fn ending(&self, Snapshot { app, status, cause, .. }: &Snapshot) -> Outcome<Option<Ending>> {
        if !self.is_latest(app) {
            return Ok(Some(Ending::Superseded));
        }
        if status.observed_request.as_ref() != Some(&self.token) || status.observed_generation < app.metadata.generation
        {
            return Ok(None);
        }
        let outcome = match self.refusal(status) {
            Some(why) => Some(Some(("RollbackRefused".into(), why.into()))),
            None => self.outcome(app, status).await?,
        };
        let failed = |(reason, message): (String, String)| {
            let known = cause.clone().filter(|_| ready(&status.conditions) == (&*reason, &*message));
            Ending::Failed(known.unwrap_or(Cause { reason, message, ..Cause::default() }))
        };
        Ok(outcome.map(|problem| problem.map_or(Ending::Succeeded, failed)))
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::AppStatus;
    use serde_json::{Value, json};

    use super::super::{Before, Goal};
    use super::*;
    use crate::ops::Context;

    /// Of the rollback `ours`, in an App whose last request is `written`.
    async fn ending(written: &str, status: Value) -> String {
        let ctx = Context::new(kube::Client::new(axum::Router::<()>::new(), ""), "shop", drop).unwrap();
        let goal = Goal::stamped(ROLLBACK_TO, "1@ours".into());
        let request = Request::new(ctx, goal, "ours".into(), Before::of(&AppStatus::default()));
        let mut now = Snapshot { status: bko_base::json::from_value(&status).unwrap(), ..Snapshot::default() };
        now.app.annotations_mut().insert(annotation::REQUEST.into(), written.into());
        match request.standing(&now).await.unwrap().ending {
            None => "none".into(),
            Some(Ending::Succeeded) => "succeeded".into(),
            Some(Ending::Superseded) => "superseded".into(),
            Some(Ending::Failed(cause)) => cause.reason,
        }
    }

    #[tokio::test]
    async fn an_earlier_request_keeps_its_result() {
        let after = |ours: Value| json!({"phase": "Running", "requests": [{"request": "later"}, ours]});
        assert_eq!(ending("later", after(json!({"request": "ours", "latestRelease": 2}))).await, "succeeded");
        assert_eq!(ending("later", after(json!({"request": "ours", "reason": "CrashLoop"}))).await, "CrashLoop");
        assert_eq!(ending("later", after(json!({"request": "other"}))).await, "superseded");
    }

    #[tokio::test]
    async fn only_a_status_that_has_seen_the_request_ends_it() {
        let status = |phase: &str, seen: &str| json!({"phase": phase, "observedRequest": seen});
        assert_eq!(ending("ours", status("Failed", "earlier")).await, "none");
        assert_eq!(ending("ours", status("Deploying", "ours")).await, "none");
        assert_eq!(ending("ours", status("Running", "ours")).await, "succeeded");
        assert_eq!(ending("later", status("Running", "later")).await, "superseded");
        let mut refused = status("Running", "ours");
        refused["rollback"] = json!({"request": "1@ours", "refusal": "its image is gone"});
        assert_eq!(ending("ours", refused).await, "RollbackRefused");
    }
}
