//! Reviews and deploys a pasted Compose file or a template.
//!
//! Either is converted to the settings that `app init` would write. They then take the way of any deploy's settings,
//! so they can set nothing that the caller could not.

use std::collections::BTreeMap;

use bko_api::need::DEVELOPER;
use bko_api::{Call, Endpoint, Operation, Problem, Reason};
use bko_apps_core::api::{Access, App};
use bko_apps_core::config::Config;
use bko_apps_core::prediction::Prediction;
use bko_apps_core::{project, settings_file, sites};
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::templates;
use crate::api::Reported;
use crate::api::console::open;
use crate::deploy::api::bodies::{ConfigChange, DeployQuery, Deployment, check_text};
use crate::deploy::api::changes::{permitted, submit};
use crate::deploy::ops::deploy::{Deploy, Settings};
use crate::deploy::ops::order::{Order, Submitted};
use crate::import::choice::Databases;
use crate::import::summary::PublicHost;
use crate::import::{self, Summary};
use crate::ops::{Context, Outcome, because, failed, usage, version};
use crate::settings::ops::config;

/// A Compose file to review. It has no `Debug`, since it may hold passwords.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ComposeFile {
    /// Its text.
    compose: String,
    /// How databases run, where that differs from the default: `SERVICE:process` or `SERVICE:addon`, with commas.
    databases: Option<String>,
}

/// The choices for the review of a template.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TemplateChoices {
    /// How databases run, where that differs from the default: `SERVICE:process` or `SERVICE:addon`, with commas.
    databases: Option<String>,
}

/// What to deploy: either `compose` or `template`. It has no `Debug`, since it holds the values of config vars.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StackDeployment {
    /// The text of a Compose file.
    compose: Option<String>,
    /// The name of a template of the catalogue.
    template: Option<String>,
    /// How databases run, where that differs from the default: `SERVICE:process` or `SERVICE:addon`, with commas.
    databases: Option<String>,
    /// The `digest` of a review. With it, files that differ from the reviewed ones are refused.
    digest: Option<String>,
    /// Config vars to set first.
    #[serde(default)]
    variables: BTreeMap<String, String>,
    /// A note for the release.
    note: Option<String>,
}

/// What a deploy of a Compose file or a template would do.
#[derive(Serialize, JsonSchema)]
pub(crate) struct StackReview {
    /// What the files run, publish and need, in any app.
    summary: Summary,
    /// The public hosts that this app would have.
    hosts: Vec<StackHost>,
    /// The settings, as the text of a `shpyrd.yaml`.
    settings: String,
    /// Identifies the files that were reviewed.
    digest: String,
    /// Why the caller's deploy would be refused.
    refusal: Option<Problem>,
    /// What the deploy keeps, what it loses, and what would not return. None if it would be refused.
    prediction: Option<Prediction>,
}

/// A public host of the app.
#[derive(Serialize, JsonSchema)]
struct StackHost {
    /// None if the installation has no domain for apps.
    host: Option<String>,
    /// The process that it leads to.
    process: String,
    /// Who could open it.
    access: Access,
}

/// Files that have been converted for one app.
struct Stack {
    summary: Summary,
    text: String,
    digest: String,
    settings: Settings,
}

pub(crate) const CHECK_TEMPLATE: Operation<TemplateChoices, (), StackReview> =
    Operation::get("/api/projects/{project}/templates/{name}", "checkTemplate", DEVELOPER)
        .summary("Shows what a template would run and publish, without changing anything.");
pub(crate) const CHECK_COMPOSE: Operation<(), ComposeFile, StackReview> =
    Operation::post("/api/projects/{project}/stack/check", "checkCompose", DEVELOPER)
        .summary("Shows what a Compose file would run and publish, without changing anything.");
pub(crate) const DEPLOY_STACK: Operation<(), StackDeployment, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/stack", "deployStack", DEVELOPER)
        .summary("Deploys a Compose file or a template, which replaces the app's settings.")
        .audited_as("Deploy a stack")
        .versioned();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![CHECK_TEMPLATE.serve(check_template), CHECK_COMPOSE.serve(check_compose), DEPLOY_STACK.serve(deploy)]
}

async fn check_template(call: Call, query: TemplateChoices) -> Outcome<StackReview> {
    let ctx = open(&call, drop).await?;
    review(&call, &ctx, Stack::of_template(&call, &ctx, call.parameter("name"), query.databases).await?).await
}

async fn check_compose(call: Call, body: ComposeFile) -> Outcome<StackReview> {
    let ctx = open(&call, drop).await?;
    review(&call, &ctx, Stack::of_compose(&ctx, body.compose, body.databases).await?).await
}

async fn review(call: &Call, ctx: &Context, stack: Stack) -> Outcome<StackReview> {
    let Stack { summary, text, digest, settings } = stack;
    let (mut app, installation) = (ctx.app().await?, ctx.config().await?);
    settings_file::apply(&settings.spec, &mut app);
    let hosts = summary.hosts.iter().map(|public| host(public, &app, &installation)).collect();
    let (prediction, refusal) = match checked(call, ctx, settings).await {
        Ok((_, prediction)) => (Some(prediction), None),
        Err(failure) => (None, Some(failure.into_problem())),
    };
    Ok(StackReview { summary, hosts, settings: text, digest, refusal, prediction })
}

fn host(public: &PublicHost, app: &App, installation: &Config) -> StackHost {
    let (name, site) = (app.name_any(), public.site.as_deref());
    let host = match site {
        Some(site) => sites::host(&name, site, installation),
        None => project::host(&name, installation),
    };
    let declared = sites::declared(&app.spec.processes);
    let of_site = site.and_then(|site| declared.get(site)).map(|site| site.access(&app.spec));
    StackHost {
        host: (!installation.routing.domain.is_empty()).then_some(host),
        process: public.process.clone(),
        access: of_site.or(app.spec.access).unwrap_or_default(),
    }
}

async fn deploy(call: Call, body: StackDeployment) -> Outcome<Reported<Submitted>> {
    check_text("note", body.note.as_ref())?;
    let variables = ConfigChange { set: body.variables, ..ConfigChange::default() }.changes()?;
    let ctx = open(&call, drop).await?;
    version::check(&ctx, &ctx.app().await?)?;
    let stack = match (body.compose, &body.template) {
        (Some(compose), None) => Stack::of_compose(&ctx, compose, body.databases).await?,
        (None, Some(name)) => Stack::of_template(&call, &ctx, name, body.databases).await?,
        _ => return Err(usage("expected either compose or template")),
    };
    if body.digest.is_some_and(|reviewed| reviewed != stack.digest) {
        let failure = because(Reason::Outdated, "the files have changed since they were reviewed");
        return Err(failure.hint("nothing was deployed; review them again"));
    }
    // A deploy that would be refused sets no config var.
    let (deploy, _) = checked(&call, &ctx, stack.settings).await?;
    if !variables.is_empty() {
        config::write(&ctx, &variables, None, body.note.clone()).await.map(drop)?;
    }
    let subject = body.template.map(|name| format!("Template {name}"));
    submit(&call, Order::Deploy(Box::new(Deploy { subject, ..deploy })), body.note).await
}

/// The deploy of these settings, after the checks that they would get if the caller had sent them, and what it
/// would do.
async fn checked(call: &Call, ctx: &Context, settings: Settings) -> Outcome<(Deploy, Prediction)> {
    let body = Deployment::new(&Deploy { settings: Some(settings), ..Deploy::default() }, None);
    let deploy = permitted(call, DeployQuery { settings_from_source: None }, body).await?;
    if deploy.source.is_some() {
        let failure = usage("there is no service that runs from an image");
        return Err(failure.hint("to build from source, run `bko-install app init` in the repository, and deploy that"));
    }
    let prediction = deploy.check(ctx).await?.prediction;
    Ok((deploy, prediction))
}

impl Stack {
    async fn of_compose(ctx: &Context, compose: String, databases: Option<String>) -> Outcome<Self> {
        let files = BTreeMap::from([("compose.yaml".to_owned(), compose)]);
        Self::convert(ctx, "the converted Compose file".to_owned(), files, databases).await
    }

    async fn of_template(call: &Call, ctx: &Context, name: &str, databases: Option<String>) -> Outcome<Self> {
        let template = templates::find(call, name).await?;
        Self::convert(ctx, format!("the converted template {name}"), template.files, databases).await
    }

    /// On a thread of its own, so a large file delays no other request. `place` names the settings in errors.
    async fn convert(
        ctx: &Context,
        place: String,
        files: BTreeMap<String, String>,
        databases: Option<String>,
    ) -> Outcome<Self> {
        let databases: Databases = databases.unwrap_or_default().parse().map_err(|why: String| usage(why))?;
        let app = ctx.name.clone();
        let conversion = tokio::task::spawn_blocking(move || -> Outcome<Self> {
            let digest = hex::encode(Sha256::digest(bko_base::json::to_value(&files).to_string()));
            let converted = import::convert(&app, &files, databases).map_err(usage)?;
            let settings = settings_file::parse(&place, &converted.text).map_err(usage)?.into();
            Ok(Self { summary: converted.summary, text: converted.text, digest, settings })
        });
        conversion.await.map_err(|error| failed(format!("cannot convert the files: {error}")))?
    }
}
