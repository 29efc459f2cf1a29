//! The requests that repeat something: a retry of a failed change, a redeploy and a restart. Shell.

use bko_apps_core::api::{App, AppPhase, annotation};
use bko_apps_core::attempt::{self, Attempt, Retry};
use kube::ResourceExt as _;

use super::change::{Change, check, deployed};
use super::follow::Goal;
use crate::ops::context::{Context, Outcome, ready, refused};
use crate::ops::version;

/// The failed change that the App's status tells of.
pub(crate) fn shown_attempt(app: &App) -> Option<Attempt> {
    let status = app.status.as_ref().filter(|status| status.phase == Some(AppPhase::Failed))?;
    Attempt::of(app).filter(|attempt| attempt.reason == ready(&status.conditions).0)
}

impl Change {
    /// Makes the last change again that has failed, was refused or was cancelled.
    pub async fn retry(ctx: &Context) -> Outcome<Self> {
        let app = ctx.app().await?;
        if let Some(attempt) = Attempt::of(&app) {
            return Self::repeat(ctx, &app, attempt).await;
        }
        let Some(status) = app.status.filter(|status| status.phase == Some(AppPhase::Failed)) else {
            let hint = "only the last failed change is kept, until the next deploy or a change of the same settings";
            return Err(refused("the app has no failed change to try again").hint(hint));
        };
        // The settings still have the change. Without a failed release, its image has to be built or resolved again.
        Ok(Self::release_again(status.subject.is_none_or(|subject| subject.release.is_none())))
    }

    /// A new release of the same content, or after a failure a retry. With `rebuild`, the source is built or the image
    /// resolved again.
    pub async fn redeploy(ctx: &Context, rebuild: bool) -> Outcome<Self> {
        let app = ctx.app().await?;
        match shown_attempt(&app) {
            Some(mut attempt) => {
                attempt.retry = if rebuild { Retry::Deploy } else { attempt.retry };
                Self::repeat(ctx, &app, attempt).await
            }
            None => Ok(Self::release_again(rebuild)),
        }
    }

    /// A new release of what runs. It is refused while the App's settings still have a change that has failed.
    pub async fn restart(ctx: &Context) -> Outcome<Self> {
        let status = ctx.app().await?.status.unwrap_or_default();
        let (live, base) = tokio::try_join!(ctx.release(status.live_release), ctx.release(status.base_release()))?;
        if let Some((live, base)) = live.zip(base)
            && !base.phase().is_under_way()
            && attempt::is_pending(&live.spec, &base.spec)
        {
            let (live, number) = (live.spec.number, base.spec.number);
            let hint = format!(
                "restart the live release with `bko-install app rollback {live}`, or retry v{number} with \
                 `bko-install app retry`"
            );
            let why = format!("v{live} is live, but a restart would retry v{number}, which did not go live");
            return Err(refused(why).hint(hint));
        }
        Ok(Self::release_again(false))
    }

    fn release_again(rebuild: bool) -> Self {
        let (key, subject) =
            if rebuild { (annotation::REBUILD_AT, "rebuild") } else { (annotation::RESTARTED_AT, "restart") };
        Self::new(Goal::stamped(key, String::new()), move |app| {
            app.annotations_mut().insert(annotation::SUBJECT.into(), subject.into());
            deployed(app)
        })
    }

    async fn repeat(ctx: &Context, app: &App, attempt: Attempt) -> Outcome<Self> {
        let malformed = || refused("the record of the failed change cannot be read").hint("make the change again");
        let goal = match attempt.retry {
            Retry::Settings => Goal::default(),
            Retry::Deploy => Goal::stamped(annotation::DEPLOYED_AT, String::new()),
            Retry::Rollback(number) => {
                let failed = ctx.release(Some(number)).await?;
                let repeated = failed.and_then(|failed| attempt::repeated_rollback(&failed.spec));
                let (to, options, moves) = repeated.ok_or_else(malformed)?;
                return Ok(Self::rollback_with(&to.to_string(), &options, &moves));
            }
        };
        let (settings, seen) = (attempt.settings(app).ok_or_else(malformed)?, version::of(app));
        let config = ctx.config().await.ok();
        Ok(Self::new(goal, move |app| {
            if version::of(&*app) != seen {
                return Err(refused("the app was changed at the same time, so nothing was retried").hint("try again"));
            }
            attempt.repeat(&settings, app);
            check(app, config.as_ref())
        }))
    }
}
