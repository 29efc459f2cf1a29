//! Reads apps, their builds and their releases. Shell.

use std::cmp::Reverse;

use bko_apps_core::api::{AUTOSCALING, App, AppStatus, Build, Release};
use bko_base::condition;
use kube::api::ListParams;
use kube::{Api, Client};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::deploy::ops::cause::Cause;
use crate::deploy::ops::follow::awaited::{LatestRequest, newer_rehearsal};
use crate::ops::context::{Context, Failure, Outcome, Reason, ask, because, not_installed, unless};
use crate::ops::event::Event;

/// What an app runs.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Info {
    /// As the controller wrote it.
    pub status: AppStatus,
    /// The release that is live.
    pub live: Option<Release>,
    /// Why the last request failed, if it did.
    pub cause: Option<Cause>,
    /// Whether its hosts show the maintenance page.
    pub maintenance: bool,
    /// The last change that was requested. Absent in the report of a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<LatestRequest>,
    /// The id of the last request for a rehearsal, if it is newer than that change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal_request: Option<String>,
}

impl Info {
    pub(crate) fn without_requests(
        status: AppStatus,
        live: Option<Release>,
        cause: Option<Cause>,
        maintenance: bool,
    ) -> Self {
        Self { status, live, cause, maintenance, request: None, rehearsal_request: None }
    }
}

/// Why a process with `autoscale` does not follow its load.
pub(crate) fn scaling_warning(status: &AppStatus) -> Option<String> {
    condition::find(&status.conditions, AUTOSCALING).filter(|one| one.status == "False").map(|one| one.message.clone())
}

/// Why the app no longer follows its branch.
pub(crate) fn source_warning(status: &AppStatus) -> Option<String> {
    condition::find(&status.conditions, bko_apps_core::connection::SOURCE).map(|found| found.message.clone())
}

/// How the process types of a release differ from those of an earlier one.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
pub struct Types {
    /// Those that only it has.
    pub added: Vec<String>,
    /// Those that only the earlier one has.
    pub removed: Vec<String>,
}

impl Types {
    pub(crate) fn between(old: Option<&Release>, new: &Release) -> Self {
        let names = |of: &Release| Vec::from_iter(of.spec.processes.keys().cloned());
        let (old, new) = (old.map(names).unwrap_or_default(), names(new));
        let only = |here: &[String], there: &[String]| here.iter().filter(|it| !there.contains(it)).cloned().collect();
        Self { added: only(&new, &old), removed: only(&old, &new) }
    }

    pub(crate) fn events(&self, release: u32) -> Vec<Event> {
        let some = |names: &[String]| (!names.is_empty()).then(|| names.to_vec());
        let added = some(&self.added).map(|names| Event::TypesAdded { release, names });
        added.into_iter().chain(some(&self.removed).map(|names| Event::TypesRemoved { release, names })).collect()
    }
}

/// All apps of the cluster.
pub async fn apps(client: Client) -> Outcome<Vec<App>> {
    let apps = Api::<App>::all(client);
    Ok(ask("list apps", unless(404, apps.list(&ListParams::default()))).await?.ok_or_else(not_installed)?.items)
}

/// What an App runs now.
pub(crate) async fn describe(ctx: &Context, app: App) -> Outcome<Info> {
    let status = app.status.clone().unwrap_or_default();
    let (live, cause) = (ctx.release(status.live_release).await?, Cause::of_app(ctx, &status).await);
    let (request, rehearsal_request) = (LatestRequest::of(&app, &status), newer_rehearsal(&app));
    Ok(Info { status, live, cause, maintenance: app.spec.maintenance, request, rehearsal_request })
}

/// The newest first.
pub async fn builds(ctx: &Context) -> Outcome<Vec<Build>> {
    ctx.app().await?;
    let mut builds = ctx.list::<Build>("").await?;
    builds.sort_by_key(|build| Reverse(build.spec.number));
    Ok(builds)
}

/// One build, which must exist.
pub async fn build(ctx: &Context, number: u32) -> Outcome<Build> {
    ctx.app().await?;
    ctx.build(number).await?.ok_or_else(|| no_build(number))
}

pub(crate) fn no_build(number: u32) -> Failure {
    because(Reason::NotFound, format!("build {number} does not exist")).hint("see `bko-install app builds`")
}

pub(crate) fn no_release(number: u32) -> Failure {
    because(Reason::NotFound, format!("release v{number} does not exist")).hint("see `bko-install app releases`")
}

/// The newest first.
pub async fn releases(ctx: &Context) -> Outcome<Vec<Release>> {
    ctx.app().await?;
    let mut releases = ctx.list::<Release>("").await?;
    releases.sort_by_key(|release| Reverse(release.spec.number));
    Ok(releases)
}

/// One release, and how it differs from the one that was live before it.
pub async fn release(ctx: &Context, number: u32) -> Outcome<(Release, Types)> {
    let releases = releases(ctx).await?;
    let release = releases.iter().find(|one| one.spec.number == number).ok_or_else(|| no_release(number))?;
    let was_live = |one: &&Release| one.status.as_ref().is_some_and(|status| status.live_at.is_some());
    let before = releases.iter().filter(|one| one.spec.number < number).find(was_live);
    // What ran before may be no longer kept.
    let types = before.map(|before| Types::between(Some(before), release)).unwrap_or_default();
    Ok((release.clone(), types))
}
