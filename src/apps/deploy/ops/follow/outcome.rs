//! Whether a request has succeeded or failed, by the status of its App. Shell.

use bko_apps_core::api::{App, AppPhase, AppStatus, Process, Volume, WAITING_FOR_ACCEPTANCE};
use bko_apps_core::attempt::{Attempt, Retry};
use bko_apps_core::claims::STOPPED_FOR_DISK;
use bko_apps_core::reconcile::unshared_volume;

use super::{Before, Problem, Request};
use crate::deploy::ops::retry::shown_attempt;
use crate::ops::context::{Outcome, ready};

impl Request {
    /// Why this rollback has made no release, if it is one that was refused.
    pub(super) fn refusal<'a>(&self, status: &'a AppStatus) -> Option<&'a str> {
        let (_, ours) = self.goal.stamp.as_ref()?;
        status.rollback.as_ref().filter(|to| to.request == *ours)?.refusal.as_deref()
    }

    /// What came of it by a status that has seen it, once that is known.
    pub(super) async fn outcome(&self, app: &App, status: &AppStatus) -> Outcome<Option<Option<Problem>>> {
        let (reason, message) = ready(&status.conditions);
        let failure = Some(Some((reason.to_owned(), message.to_owned())));
        // A held release ends a request as a failed one does, since nothing goes on without a person.
        let phase = if reason == WAITING_FOR_ACCEPTANCE { AppPhase::Failed } else { status.phase.unwrap_or_default() };
        let changes_nothing = self.goal.is_without_effect && status.latest_release == self.before.latest_release;
        Ok(match (phase, reason) {
            (_, "NoAccess" | "WriteRefused" | "QuotaExceeded") => failure,
            (_, STOPPED_FOR_DISK) if !changes_nothing || self.is_scaling(status) => failure,
            (_, "NoSource") => Some(None),
            // The failure of an earlier request is not that of a change of instances.
            (AppPhase::Failed | AppPhase::Running, _) if self.is_scaling(status) => self.scaled(app, status).await,
            // Nor is it that of a change that needs no release.
            (AppPhase::Failed, _) if changes_nothing => Some(None),
            (AppPhase::Failed, _) if self.is_after_failure(app, status) => Some(None),
            (AppPhase::Failed, _) => failure,
            (AppPhase::Running | AppPhase::Sleeping, _) => Some(self.overtaken(app, status).await?),
            _ => None,
        })
    }

    /// Whether the status tells of a change that was undone before this request, which has made nothing of its own.
    fn is_after_failure(&self, app: &App, status: &AppStatus) -> bool {
        let is_earlier =
            |failed: Attempt| failed.request != self.token && failed.latest_release == status.latest_release;
        self.is_latest(app)
            && status.latest_release == self.before.latest_release
            && shown_attempt(app).is_some_and(is_earlier)
    }

    /// Whether `failed` is a failed release of this request, which a later request therefore does not include.
    /// `is_replaced` says that a later request of the same kind has come.
    pub(super) fn has_failed_as(&self, failed: &Attempt, is_replaced: bool) -> bool {
        // An attempt names the request that was the latest when it ended.
        let is_own_deploy = self.goal.is_deploy() && !is_replaced && failed.retry == Retry::Deploy;
        (failed.request == self.token || is_own_deploy)
            && failed.latest_release > self.before.latest_release
            && failed.reason != "Cancelled"
    }

    fn is_scaling(&self, status: &AppStatus) -> bool {
        self.goal.counts.keys().any(|name| status.processes.contains_key(name))
    }

    /// What came of `scale`, once that is known.
    async fn scaled(&self, app: &App, status: &AppStatus) -> Option<Option<Problem>> {
        let mut is_ready = true;
        for (name, count) in &self.goal.counts {
            let Some(is) = status.processes.get(name) else { continue };
            // The request wakes it, but only once its last instance has ended.
            if is.desired == 0 && *count > 0 && app.spec.processes.get(name).is_some_and(|it| it.sleep.is_some()) {
                return None;
            }
            if let Some(reason) = &is.reason {
                return Some(Some((reason.clone(), format!("instances of {name} cannot start"))));
            }
            if is.desired != *count {
                let (settings, volume) = (app.spec.processes.get(name), self.unshared_volume(status, name).await);
                return Some(Some(("NotScaled".into(), unscaled(name, is.desired, *count, settings, volume))));
            }
            is_ready &= is.ready == *count;
        }
        is_ready.then_some(None)
    }

    /// A volume that holds a process to one instance.
    async fn unshared_volume(&self, status: &AppStatus, process: &str) -> Option<String> {
        let release = self.ctx.release(status.target_release).await.ok()??;
        let volumes = self.ctx.list::<Volume>("").await.ok()?;
        unshared_volume(release.spec.processes.get(process)?, &volumes).map(str::to_owned)
    }

    /// Why what runs is not what this deploy asked for, if a later request has made it so.
    async fn overtaken(&self, app: &App, status: &AppStatus) -> Outcome<Option<Problem>> {
        let live = self.ctx.release(status.live_release.filter(|_| self.goal.is_deploy())).await?;
        let Some(live) = live.map(|release| release.spec) else { return Ok(None) };
        let is_own = match &app.spec.source {
            Some(_) => live.build > self.before.latest_build,
            // Only a rollback brings other images than those that the processes name.
            None if app.spec.is_imageless() => {
                live.rollback_to.is_none() || status.live_release == self.before.live_release
            }
            None => {
                Before::of(status).image != self.before.image
                    && status.image.as_ref().is_some_and(|new| new.image == *live.app_image())
            }
        };
        let why = format!(
            "a later request created v{}, which does not use the image of this deploy; see `app builds`",
            live.number
        );
        Ok((!is_own).then(|| ("Superseded".into(), why)))
    }
}

/// Why a process has another number of instances than `scale` has asked for. `volume` is one that is not shared.
fn unscaled(name: &str, has: i32, count: i32, settings: Option<&Process>, volume: Option<String>) -> String {
    let why = match (volume, settings) {
        (_, Some(it)) if it.replicas.is_some_and(|now| now != count) => "a later request set another number".into(),
        (_, Some(it)) if it.schedule.is_some() => "it runs on a schedule".into(),
        (Some(volume), _) if count > 1 => {
            format!("its volume {volume} is not shared, so only one instance can mount it")
        }
        (None, Some(it)) if it.autoscale.is_some() => "autoscaling sets the number".into(),
        _ => "the project's quota allows no more".to_owned(),
    };
    format!("{name} has {has} instance{}, not {count}: {why}", if has == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::annotation::DEPLOYED_AT;
    use serde_json::json;

    use super::super::Goal;
    use super::*;
    use crate::ops::Context;

    #[tokio::test]
    async fn a_later_request_does_not_hide_the_failure_of_a_deploy() {
        let ctx = Context::new(kube::Client::new(axum::Router::<()>::new(), ""), "shop", drop).unwrap();
        let before = Before::of(&AppStatus { latest_release: Some(2), ..AppStatus::default() });
        let deploy = Request::new(ctx, Goal::stamped(DEPLOYED_AT, "1".into()), "ours".into(), before);
        for (request, release, reason, is_replaced, want) in [
            ("ours", 3, "CrashLoop", true, true),
            ("later", 3, "CrashLoop", false, true),
            ("later", 3, "CrashLoop", true, false),
            ("earlier", 2, "CrashLoop", false, false),
            ("later", 3, "Cancelled", false, false),
        ] {
            let failed = json!({"request": request, "latestRelease": release, "reason": reason, "retry": "deploy"});
            let attempt: Attempt = bko_base::json::from_value(&failed).unwrap();
            assert_eq!(deploy.has_failed_as(&attempt, is_replaced), want, "{failed} {is_replaced}");
        }
    }

    #[test]
    fn a_scale_that_falls_short_names_its_one_cause() {
        let message = |has, replicas, volume: Option<&str>| {
            let settings = Process { replicas: Some(replicas), ..Process::default() };
            unscaled("web", has, 3, Some(&settings), volume.map(str::to_owned))
        };
        let want = "web has 1 instance, not 3: its volume data is not shared, so only one instance can mount it";
        assert_eq!(message(1, 3, Some("data")), want);
        assert_eq!(message(2, 3, None), "web has 2 instances, not 3: the project's quota allows no more");
        assert_eq!(message(4, 4, None), "web has 4 instances, not 3: a later request set another number");
    }
}
