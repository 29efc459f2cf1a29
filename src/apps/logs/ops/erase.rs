//! Erases an app's copy of a build's log, when an administrator erases the farm's. Shell.
//!
//! The copy is the log of the Job's pod, and the lines that a failure quotes. Drains and the log store read no such pod.

use bko_api::{FarmBuild, LogCopy, LogKeeper};
use bko_apps_core::api::{Build, annotation, label};
use bko_apps_core::project;
use futures::TryFutureExt as _;
use futures::future::BoxFuture;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::api::DeleteParams;
use kube::{Client, ResourceExt as _};

use crate::ops::context::{Context, Failure, Outcome, Reason, ask, unless, until};
use crate::ops::update::set_annotation;
use crate::projects::ops::rights;

/// By how many seconds the clocks of the controller and of a build daemon may differ.
const CLOCK_SKEW_SECONDS: i64 = 60;

/// The logs of all apps' builds.
pub(crate) struct BuildLogs(pub(crate) Client);

impl BuildLogs {
    async fn open(&self, app: &str) -> Outcome<Context> {
        let ctx = Context::new(self.0.clone(), app, drop)?;
        rights::ensure(&ctx).await?;
        Ok(ctx)
    }

    async fn find_copy(&self, built: &FarmBuild) -> Outcome<Option<LogCopy>> {
        let Some(app) = app_of(built) else { return Ok(None) };
        let builds = self.open(app).await?.list::<Build>("").await?;
        let copy = |build: &Build| LogCopy {
            app: app.into(),
            number: build.spec.number,
            is_running: !build.phase().has_ended(),
        };
        Ok(build_of(built, &builds).map(copy))
    }

    async fn erase_copy(&self, copy: &LogCopy) -> Outcome {
        let (ctx, number) = (&self.open(&copy.app).await?, copy.number);
        let builds = &ctx.list::<Build>("").await?;
        ctx.update("update the App", &ctx.name, || async move {
            let mut app = ctx.app().await?;
            let mut erased = app.erased_logs();
            // No number is used twice, so those of deleted builds can go.
            erased.retain(|earlier| builds.iter().any(|build| build.spec.number == *earlier));
            erased.insert(number);
            let listed = Vec::from_iter(erased.iter().map(u32::to_string)).join(",");
            set_annotation(&mut app, annotation::ERASED_LOGS, Some(listed));
            Ok(app)
        })
        .await?;
        until(|| is_erased(ctx, number)).await
    }
}

impl LogKeeper for BuildLogs {
    fn find<'a>(&'a self, build: &'a FarmBuild) -> BoxFuture<'a, bko_api::Outcome<Option<LogCopy>>> {
        Box::pin(async move {
            match self.find_copy(build).await.map_err(Failure::into_problem) {
                // The app was destroyed.
                Err(problem) if problem.reason == Reason::NotFound => Ok(None),
                found => found,
            }
        })
    }

    fn erase<'a>(&'a self, copy: &'a LogCopy) -> BoxFuture<'a, bko_api::Outcome<()>> {
        Box::pin(self.erase_copy(copy).map_err(Failure::into_problem))
    }
}

/// Some once the controller has done its part and the pods are gone. A Job that still exists could replace its pod.
async fn is_erased(ctx: &Context, number: u32) -> Outcome<Option<()>> {
    let name = project::build(&ctx.name, number);
    let has_job = ctx.list::<Job>("").await?.iter().any(|job| job.name_any() == name);
    if has_job || ctx.build(number).await?.is_some_and(|build| build.quotes_output()) {
        return Ok(None);
    }
    let (api, params) = (ctx.api::<Pod>(), DeleteParams::default());
    let pods = ctx.list::<Pod>(&format!("{}={number}", label::BUILD)).await?;
    for pod in &pods {
        ask("delete the build's pod", unless(404, api.delete(&pod.name_any(), &params))).await?;
    }
    Ok(pods.is_empty().then_some(()))
}

/// The app that has run a build. A preview builds in its parent's repository, so that is the last resort.
fn app_of(built: &FarmBuild) -> Option<&str> {
    let (of_repository, _) = built.repo.strip_prefix("apps/app-")?.split_once("/build-")?;
    let account = built.subject.as_deref().and_then(|subject| subject.strip_prefix("system:serviceaccount:app-"));
    let of_account = account.and_then(|account| account.split(':').next());
    Some(built.deploy.as_ref().map(|(app, _)| app.as_str()).or(of_account).unwrap_or(of_repository))
}

/// The Build that ran when the farm's build began. An app builds one at a time, and an earlier app of the same name had
/// the same numbers.
fn build_of<'a>(built: &FarmBuild, builds: &'a [Build]) -> Option<&'a Build> {
    let began = Timestamp::try_from(built.started).ok()?.as_second();
    let named = built.deploy.as_ref().map(|(_, number)| *number);
    let skew = if named.is_some() { CLOCK_SKEW_SECONDS } else { 0 };
    let was_running = |build: &&Build| {
        build.status.as_ref().is_some_and(|status| {
            status.started_at.as_ref().is_some_and(|start| start.0.as_second() <= began + skew)
                && status.ended_at.as_ref().is_none_or(|end| began - skew <= end.0.as_second())
        })
    };
    let candidates = builds.iter().filter(|build| named.is_none_or(|number| number == build.spec.number));
    candidates.filter(was_running).max_by_key(|build| build.spec.number)
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::BuildSpec;
    use serde_json::json;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    fn built(second: i64, number: Option<u32>) -> FarmBuild {
        let deploy = number.map(|number| ("shop-pr-4".to_owned(), number));
        FarmBuild { repo: project::farm_repo("shop", "1"), subject: None, deploy, started: at(second).into() }
    }

    #[test]
    fn a_build_belongs_to_the_app_that_it_names_or_else_to_that_of_its_account() {
        let subject = Some("system:serviceaccount:app-shop-pr-3:fork.build-1".to_owned());
        assert_eq!(app_of(&built(0, Some(1))), Some("shop-pr-4"));
        assert_eq!(app_of(&FarmBuild { subject, ..built(0, None) }), Some("shop-pr-3"));
        assert_eq!(app_of(&built(0, None)), Some("shop"));
        assert_eq!(app_of(&FarmBuild { repo: "github.com/acme/shop".into(), ..built(0, Some(1)) }), None);
    }

    #[test]
    fn the_copy_is_that_of_the_build_which_ran_at_the_time() {
        let build = |number, start, end| Build {
            status: bko_base::json::from_value(&json!({"startedAt": at(start), "endedAt": at(end)})).unwrap(),
            ..Build::new("", BuildSpec { number, ..BuildSpec::default() })
        };
        let builds = [build(1, 0, 100), build(2, 100, 200)];
        let found = |second, number| build_of(&built(second, number), &builds).map(|build| build.spec.number);
        assert_eq!([found(50, None), found(150, None), found(250, None)], [Some(1), Some(2), None]);
        assert_eq!(found(95, Some(2)), Some(2), "the daemon's clock is behind");
        assert_eq!(found(-5000, Some(2)), None, "it is of an earlier app of this name");
    }
}
