//! Ends the build and the release that are under way. Shell.

use bko_apps_core::api::{AppPhase, Build, BuildPhase, Release, ReleasePhase, annotation};
use bko_apps_core::rehearsal_request::is_rehearsal_build;
use kube::ResourceExt as _;

use super::change::write;
use crate::ops::context::{Context, Outcome, Reason, because, until};
use crate::rehearsals::ops::rehearsals;

/// Returns the numbers of the build and of the release that were under way. With `only`, it ends nothing but that
/// release.
pub(crate) async fn cancel(ctx: &Context, wait: bool, only: Option<u32>) -> Outcome<(Option<u32>, Option<u32>)> {
    ctx.app().await?;
    let (build, release) = until(|| under_way(ctx)).await?;
    if let Some(number) = only.filter(|_| only != release) {
        let failure = because(Reason::Refused, format!("v{number} is not in progress, so nothing was cancelled"));
        return Err(failure.hint("see `bko-install app releases`"));
    }
    let build = build.filter(|_| only.is_none());
    let names = [build.map(|number| format!("b{number}")), release.map(|number| format!("v{number}"))];
    let names = Vec::from_iter(names.into_iter().flatten()).join(",");
    if !names.is_empty() {
        write(ctx, &[(annotation::CANCEL, Some(names))], &|_| Ok(())).await?;
        if wait {
            until(|| ended(ctx, build, release)).await??;
        }
    }
    Ok((build, release))
}

/// Ends the newest rehearsal of `app rehearse` that is under way, and returns its number.
pub(crate) async fn rehearsal(ctx: &Context, wait: bool) -> Outcome<Option<u32>> {
    let all = rehearsals::list(ctx).await?;
    let found = all.iter().find(|one| one.spec.release.is_none() && !one.phase().has_ended());
    let Some(number) = found.map(|one| one.spec.number) else { return Ok(None) };
    write(ctx, &[(annotation::CANCEL, Some(format!("r{number}")))], &|_| Ok(())).await?;
    if wait {
        until(|| async { Ok(rehearsals::get(ctx, number).await?.phase().has_ended().then_some(())) }).await?;
    }
    Ok(Some(number))
}

/// The numbers of the build and the release, once the controller has made what the last request asks for.
async fn under_way(ctx: &Context) -> Outcome<Option<(Option<u32>, Option<u32>)>> {
    let app = ctx.app().await?;
    let status = app.status.clone().unwrap_or_default();
    if status.observed_request.as_ref() != app.annotations().get(annotation::REQUEST) {
        return Ok(None);
    }
    let (builds, releases) = (ctx.list::<Build>("").await?, ctx.list::<Release>("").await?);
    let newest = |is_dry: bool| {
        let unended = builds.iter().filter(|one| !one.phase().has_ended() && is_rehearsal_build(one) == is_dry);
        unended.map(|one| one.spec.number).max()
    };
    let build = newest(false);
    let release = releases.iter().filter(|one| one.phase().is_under_way()).map(|one| one.spec.number).max();
    // Between the end of a build and its release, there is neither.
    let is_between = build.or(release).is_none() && status.phase == Some(AppPhase::Building);
    // That of `app rehearse` is meant only while no deploy is under way.
    let build = if build.or(release).is_none() { newest(true) } else { build };
    Ok((!is_between).then_some((build, release)))
}

/// Whether the request came in time, once that is known.
async fn ended(ctx: &Context, build: Option<u32>, release: Option<u32>) -> Outcome<Option<Outcome>> {
    let late = |what: String, hint: &str| {
        Ok(Some(Err(because(Reason::Refused, format!("too late to cancel: {what}")).hint(hint))))
    };
    if let Some(number) = build {
        match ctx.build(number).await?.map(|build| build.phase()) {
            Some(BuildPhase::Succeeded) => {
                return late(
                    format!("build {number} has succeeded"),
                    "run this command again to cancel the step after the build",
                );
            }
            Some(phase) if !phase.has_ended() => return Ok(None),
            _ => {}
        }
    }
    match ctx.release(release).await?.map(|release| (release.spec.number, release.phase())) {
        Some((number, ReleasePhase::Live)) => {
            late(format!("v{number} is live"), "roll back with `bko-install app rollback`")
        }
        Some((_, phase)) if phase.is_under_way() => Ok(None),
        _ => Ok(Some(Ok(()))),
    }
}
