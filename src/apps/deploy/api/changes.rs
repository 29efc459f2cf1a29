//! The endpoints for source archives, and for changes that lead to a release. They respond once the change is written.

use axum::body::Body;
use axum::http::header::CONTENT_LENGTH;
use bko_api::need::{DEPLOYER, VIEWER};
use bko_api::{Call, Endpoint, Operation, Reason, Right, Upload};
use bko_apps_core::settings_file;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::Reported;
use crate::api::console::open;
use crate::api::routes::Events;
use crate::deploy::api::bodies::{
    ConfigChange, DeployOptions, DeployQuery, Deployment, Redeploy, Resize, Restart, Rollback, Scale, check_sha256,
    check_text,
};
use crate::deploy::ops::deploy::{Checked, Deploy, Settings};
use crate::deploy::ops::hidden::{self, Listing};
use crate::deploy::ops::order::{Order, Submitted};
use crate::deploy::ops::store::streams::relayed;
use crate::deploy::ops::store::{LARGEST_SOURCE, Sources};
use crate::ops::{Context, Outcome, because, usage};
use crate::projects::api::projects::{hide_build_values, may_see_values};
use crate::rehearsals::ops::rehearse::RehearsalRequest;

type Answer = Outcome<Reported<Submitted>>;

/// What to cancel, and whether to wait.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CancelQuery {
    /// Whether to answer only once the controller has acted.
    #[serde(default)]
    pub wait: bool,
    /// Cancel only this release, and fail unless it is in progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<u32>,
}

/// What was under way when a cancel came.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct Cancelled {
    /// The number of the build.
    pub build: Option<u32>,
    /// The number of the release.
    pub release: Option<u32>,
    /// The number of a rehearsal without a deploy. One is ended only if there was neither of those.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<u32>,
}

/// An archive in a project's part of the source store.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct StoredSource {
    /// Its SHA-256 in hex.
    pub sha256: String,
    /// Whether it is there.
    pub stored: bool,
}

pub(crate) const GET_SOURCE: Operation<(), (), StoredSource> =
    Operation::get("/api/sources/{project}/{sha256}", "getSource", DEPLOYER)
        .summary("Checks whether a project has uploaded an archive.");
pub(crate) const PUT_SOURCE: Operation<(), Upload, StoredSource> =
    Operation::put("/api/sources/{project}/{sha256}", "putSource", DEPLOYER)
        .summary("Uploads a gzipped tar archive of up to 512 MiB.")
        .audited_as("Upload a source");
pub(crate) const CHECK_DEPLOY: Operation<DeployQuery, Deployment, Checked> =
    Operation::post("/api/projects/{project}/deploy/check", "checkDeploy", DEPLOYER)
        .summary("Validates a deploy before its source is packed, without changing anything.");
pub(crate) const DEPLOY: Operation<DeployOptions, Deployment, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/deploy", "deploy", DEPLOYER)
        .summary("Deploys a source archive, a Git repository, a prebuilt image, or processes with their own images.")
        .audited_as("Deploy")
        .versioned();
pub(crate) const REHEARSE: Operation<DeployQuery, Deployment, RehearsalRequest> =
    Operation::post("/api/projects/{project}/rehearse", "rehearse", DEPLOYER)
        .summary("Builds and rehearses a deploy, without releasing it.")
        .audited_as("Rehearse")
        .versioned();
pub(crate) const REDEPLOY: Operation<(), Redeploy, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/redeploy", "redeploy", DEPLOYER)
        .summary("Creates a new release with the same content, or retries a change that has just failed.")
        .audited_as("Deploy again")
        .versioned();
pub(crate) const RETRY: Operation<(), Restart, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/retry", "retry", DEPLOYER)
        .summary("Makes the last change again that failed, was refused or was cancelled.")
        .audited_as("Retry a failed change")
        .versioned();
pub(crate) const RESTART: Operation<(), Restart, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/restart", "restart", DEPLOYER)
        .summary("Restarts all instances of the live release.")
        .audited_as("Restart")
        .versioned();
pub(crate) const ROLLBACK: Operation<(), Rollback, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/rollback", "rollback", DEPLOYER)
        .summary("Rolls back to an earlier release.")
        .audited_as("Roll back")
        .versioned();
pub(crate) const SCALE: Operation<(), Scale, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/scale", "scale", DEPLOYER)
        .summary("Sets the number of instances of process types.")
        .audited_as("Scale")
        .versioned();
pub(crate) const RESIZE: Operation<(), Resize, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/resize", "resize", DEPLOYER)
        .summary("Sets the instance size of process types.")
        .audited_as("Resize instances")
        .versioned();
pub(crate) const CANCEL: Operation<CancelQuery, (), Cancelled> =
    Operation::post("/api/projects/{project}/cancel", "cancel", DEPLOYER)
        .summary("Cancels the build or release that is in progress.")
        .audited_as("Cancel a deploy")
        .versioned();
pub(crate) const LIST_CONFIG_VARS: Operation<(), (), Listing> =
    Operation::get("/api/projects/{project}/secrets", "listConfigVars", VIEWER)
        .summary("Lists the names of config vars.");
pub(crate) const CHANGE_CONFIG_VARS: Operation<(), ConfigChange, Reported<Submitted>> =
    Operation::put("/api/projects/{project}/secrets", "changeConfigVars", DEPLOYER)
        .summary("Sets and unsets config vars, in one release.")
        .audited_as("Change config vars")
        .versioned();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        GET_SOURCE.serve(has_source),
        PUT_SOURCE.serve(upload),
        CHECK_DEPLOY.serve(check),
        DEPLOY.serve(deploy),
        REHEARSE.serve(rehearse),
        REDEPLOY.serve(redeploy),
        RETRY.serve(retry),
        RESTART.serve(restart),
        ROLLBACK.serve(rollback),
        SCALE.serve(scale),
        RESIZE.serve(resize),
        CANCEL.serve(cancel),
        LIST_CONFIG_VARS.serve(config_vars),
        CHANGE_CONFIG_VARS.serve(configure),
    ]
}

pub(crate) async fn submit(call: &Call, order: Order, note: Option<String>) -> Answer {
    submit_with(call, order, note, false).await
}

async fn submit_with(call: &Call, order: Order, note: Option<String>, no_cache: bool) -> Answer {
    check_text("note", note.as_ref())?;
    let events = Events::default();
    let mut ctx = open(call, events.sink()).await?;
    match &order {
        // `If-Match` is of the config vars, and not of the App.
        Order::Config { .. } => ctx = ctx.based_on(None),
        Order::Deploy(deploy) => require_archive(&ctx, deploy).await?,
        _ => {}
    }
    Ok(events.with(order.submit(&ctx, note, no_cache).await?))
}

async fn require_archive(ctx: &Context, deploy: &Deploy) -> Outcome {
    if let Some(blob) = deploy.source.as_ref().and_then(|source| source.blob.as_ref()) {
        sources(ctx).await?.require(&blob.sha256).await?;
    }
    Ok(())
}

async fn check(call: Call, query: DeployQuery, body: Deployment) -> Outcome<Checked> {
    let mut checked = permitted(&call, query, body).await?.check(&open(&call, drop).await?).await?;
    if !may_see_values(&call) {
        hide_build_values(&mut checked.spec);
    }
    Ok(checked)
}

async fn deploy(call: Call, query: DeployOptions, body: Deployment) -> Answer {
    let DeployOptions { settings_from_source, no_cache } = query;
    let (deploy, note) = deploy_with_note(&call, DeployQuery { settings_from_source }, body).await?;
    submit_with(&call, Order::Deploy(Box::new(deploy)), note, no_cache == Some(true)).await
}

async fn rehearse(call: Call, query: DeployQuery, body: Deployment) -> Outcome<RehearsalRequest> {
    let (deploy, note) = deploy_with_note(&call, query, body).await?;
    check_text("note", note.as_ref())?;
    let ctx = open(&call, drop).await?;
    require_archive(&ctx, &deploy).await?;
    crate::rehearsals::ops::rehearse::submit(&ctx, deploy, note).await
}

/// Reads a deploy and its note from a request. Fails if the deploy needs an image or a source and names none.
async fn deploy_with_note(call: &Call, query: DeployQuery, mut body: Deployment) -> Outcome<(Deploy, Option<String>)> {
    let names_nothing = body.image.as_ref().is_none_or(String::is_empty) && body.git.is_none() && body.blob.is_none();
    let note = body.note.take();
    let deploy = permitted(call, query, body).await?;
    // Only settings in which every process has its own image are read as neither an image nor a source.
    if names_nothing && (deploy.image.is_some() || deploy.source.is_some()) {
        return Err(
            usage("expected one of image, git and blob").hint("or send settings in which every process has an image")
        );
    }
    Ok((deploy, note))
}

/// Reads a deploy, and prevents a caller without the right to manage the project from changing the app's access with
/// it. A settings file that only repeats the current access is accepted, and does not set it.
pub(crate) async fn permitted(call: &Call, query: DeployQuery, body: Deployment) -> Outcome<Deploy> {
    let DeployQuery { settings_from_source } = query;
    let may_not_set_access = !call.caller.may(Right::Manage, Some(call.parameter("project")));
    let mut deploy = Deploy { settings_from_source, may_not_set_access, ..body.read()? };
    if may_not_set_access
        && let Some(Settings { place, spec }) = &mut deploy.settings
        && let Some(wanted) = spec.access.take()
    {
        settings_file::check_access(place, crate::routing::ops::access::get(&open(call, drop).await?).await?, wanted)?;
    }
    Ok(deploy)
}

async fn redeploy(call: Call, body: Redeploy) -> Answer {
    submit_with(&call, Order::Redeploy { rebuild: body.rebuild || body.no_cache }, body.note, body.no_cache).await
}

async fn retry(call: Call, body: Restart) -> Answer {
    submit(&call, Order::Retry, body.note).await
}

async fn restart(call: Call, body: Restart) -> Answer {
    submit(&call, Order::Restart, body.note).await
}

async fn rollback(call: Call, Rollback { release, images, config, note }: Rollback) -> Answer {
    submit(&call, Order::Rollback(crate::deploy::ops::rollback::Rollback { release, images, config }), note).await
}

async fn scale(call: Call, body: Scale) -> Answer {
    submit(&call, body.order()?, body.note).await
}

async fn resize(call: Call, body: Resize) -> Answer {
    submit(&call, body.order()?, body.note).await
}

async fn configure(call: Call, body: ConfigChange) -> Answer {
    submit(&call, Order::Config { changes: body.changes()?, if_match: call.version() }, body.note).await
}

async fn config_vars(call: Call) -> Outcome<Listing> {
    hidden::listing(&open(&call, drop).await?).await
}

async fn cancel(call: Call, CancelQuery { wait, release }: CancelQuery) -> Outcome<Cancelled> {
    let ctx = open(&call, drop).await?;
    let (build, release) = crate::deploy::ops::cancel::cancel(&ctx, wait, release).await?;
    let rehearsal =
        if build.or(release).is_none() { crate::deploy::ops::cancel::rehearsal(&ctx, wait).await? } else { None };
    Ok(Cancelled { build, release, rehearsal })
}

/// Opens the source store with the project's own token, which gives no access to other projects' sources.
async fn sources(ctx: &Context) -> Outcome<Sources> {
    Sources::read(ctx).await
}

async fn has_source(call: Call) -> Outcome<StoredSource> {
    let sha256 = call.parameter("sha256");
    check_sha256(sha256)?;
    let stored = sources(&open(&call, drop).await?).await?.has(sha256).await?;
    Ok(StoredSource { sha256: sha256.into(), stored })
}

/// Uploads a source archive. The store verifies its hash and size, and discards an interrupted upload.
async fn upload(call: Call, body: Body) -> Outcome<StoredSource> {
    let sha256 = call.parameter("sha256");
    check_sha256(sha256)?;
    let bytes = call.headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    if bytes.is_some_and(|bytes| bytes > LARGEST_SOURCE) {
        let failure = because(Reason::TooLarge, format!("the archive is larger than {} MiB", LARGEST_SOURCE >> 20));
        return Err(failure.hint("exclude files that the build does not need"));
    }
    let sources = sources(&open(&call, drop).await?).await?;
    sources.put(sha256, bytes, relayed(body).await?).await?;
    Ok(StoredSource { sha256: sha256.into(), stored: true })
}
