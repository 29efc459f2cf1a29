//! `app cancel`: ends the build and the release that are under way. Shell.

use bko_apps_core::api::{AppPhase, Build, BuildPhase, Release, ReleasePhase, annotation};
use bko_apps_core::project;
use kube::ResourceExt as _;
use serde_json::json;

use super::Outcome;
use super::change::write;
use super::session::{Session, failed, until};

pub(super) async fn run(session: &Session, no_wait: bool) -> Outcome {
    session.app().await?;
    let (build, release) = until(|| under_way(session)).await?;
    let json = json!({"app": session.name, "build": build, "release": release});
    let named = |of_build: &str, of_release: &str, between: &str| {
        let names = [build.map(|it| format!("{of_build}{it}")), release.map(|it| format!("{of_release}{it}"))];
        Vec::from_iter(names.into_iter().flatten()).join(between)
    };
    let what = named("build ", "release v", " and ");
    if what.is_empty() {
        return session.cli.show(&json, "Nothing to cancel: no build and no release is under way.");
    }
    write(session, &[(annotation::CANCEL, Some(named("b", "v", ",")))], &|_| Ok(())).await?;
    if no_wait {
        return session.cli.show(&json, &format!("Requested. See `bko-install app info -a {}`.", session.name));
    }
    until(|| ended(session, build, release)).await??;
    session.cli.show(&json, &format!("Cancelled {what}."))
}

/// The numbers of the build and the release, once the controller has made what the last request asks for.
async fn under_way(session: &Session) -> Outcome<Option<(Option<u32>, Option<u32>)>> {
    let app = session.app().await?;
    let status = app.status.clone().unwrap_or_default();
    if status.observed_request.as_ref() != app.annotations().get(annotation::REQUEST) {
        return Ok(None);
    }
    let (builds, releases) = (session.list::<Build>("").await?, session.list::<Release>("").await?);
    let build = builds.iter().filter(|one| !one.phase().has_ended()).map(|one| one.spec.number).max();
    let release = releases.iter().filter(|one| one.phase().is_under_way()).map(|one| one.spec.number).max();
    // Between the end of a build and its release, there is neither.
    let is_between = build.or(release).is_none() && status.phase == Some(AppPhase::Building);
    Ok((!is_between).then_some((build, release)))
}

/// Whether the request came in time, once that is known.
async fn ended(session: &Session, build: Option<u32>, release: Option<u32>) -> Outcome<Option<Outcome>> {
    let late = |what: String, hint: &str| Ok(Some(Err(failed(format!("it is too late: {what}")).hint(hint))));
    if let Some(number) = build {
        match session.get::<Build>(&project::build(&session.name, number)).await?.map(|build| build.phase()) {
            Some(BuildPhase::Succeeded) => {
                return late(format!("build {number} has succeeded"), "run this again to cancel its release");
            }
            Some(phase) if !phase.has_ended() => return Ok(None),
            _ => {}
        }
    }
    match session.release(release).await?.map(|release| (release.spec.number, release.phase())) {
        Some((number, ReleasePhase::Live)) => {
            late(format!("v{number} is live"), "go back with `bko-install app rollback`")
        }
        Some((_, phase)) if phase.is_under_way() => Ok(None),
        _ => Ok(Some(Ok(()))),
    }
}
