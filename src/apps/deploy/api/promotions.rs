//! The way of an image from one app to another. The caller needs the same right in both.

use bko_api::need::{DEPLOYER, VIEWER};
use bko_api::{Call, Caller, Endpoint, Operation, Reason, Right};
use bko_apps_core::promotion::Promotion;
use bko_apps_core::{preview, validate};
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::Serialize;

use super::changes::submit;
use crate::api::Reported;
use crate::api::console::{Console, open, signed_in};
use crate::deploy::api::bodies::{Promote, PromotionQuery};
use crate::deploy::ops::order::{Order, Submitted};
use crate::deploy::ops::promote::{self, Plan};
use crate::ops::{Context, Outcome, because, usage};
use crate::projects::ops::rights;
use crate::repositories::api::connection::asker;

/// Where the images of an app come from and go to.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "AppPipeline")]
struct Pipeline {
    /// The app that it was last promoted from.
    from: Option<Stage>,
    /// The apps that were last promoted from it, and that the caller may view.
    to: Vec<Stage>,
    /// All other apps that the caller may deploy, without previews.
    others: Vec<String>,
}

/// An app at the other end of a promotion.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "PipelineStage")]
struct Stage {
    /// Its name.
    project: String,
    /// What was promoted last, by its number in the app that it came from.
    release: u32,
}

const GET_PIPELINE: Operation<(), (), Pipeline> =
    Operation::get("/api/projects/{project}/pipeline", "getPipeline", VIEWER)
        .summary("Lists the apps that an app is promoted from and to.");
pub(crate) const GET_PROMOTION: Operation<PromotionQuery, (), Plan> =
    Operation::get("/api/projects/{project}/promotion", "getPromotion", VIEWER)
        .summary("Shows what a promotion would change. Requires the same permission in the other app.");
pub(crate) const PROMOTE: Operation<(), Promote, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/promotion", "promote", DEPLOYER)
        .summary("Releases the image that another app runs. Requires the same permission in that app.")
        .audited_as("Promote")
        .versioned();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![GET_PIPELINE.serve(pipeline), GET_PROMOTION.serve(plan), PROMOTE.serve(release)]
}

/// Whether a token that is limited to the target may take the image of `from`. Its owner needs the right there, and
/// the target must have been promoted from there last. Otherwise a leaked token could fetch all of its owner's images.
async fn is_pipeline_token(call: &Call, caller: &Caller, from: &str, right: Right) -> Outcome<bool> {
    if !caller.grants.iter().any(|grant| grant.gives(right, Some(from))) {
        return Ok(false);
    }
    let target = open(call, drop).await?.app().await?;
    Ok(Promotion::last(&target).is_some_and(|last| last.from == from))
}

/// Lets the console into the other project. A refusal does not tell whether that exists.
async fn enter(call: &Call, from: &str, right: Right) -> Outcome {
    validate::name(from).map_err(|fault| usage(format!("from: {fault}")))?;
    let Some(caller) = signed_in(call) else { return Ok(()) };
    if !caller.may(right, Some(from)) && !is_pipeline_token(call, caller, from, right).await? {
        let role = if right == Right::View { "viewer" } else { "deployer" };
        let what = format!("you need the role {role} in {from}, or that app does not exist, or it is a preview");
        let hint = if caller.ceiling.as_ref().is_some_and(|limit| limit.project.is_some()) {
            "a token that is limited to one project can promote only from the app of the last promotion, and \
                 its owner needs the role there: sign in, and run `bko-install app promote --from APP` once"
        } else {
            "check the app's name with `bko-install app list`; previews cannot be promoted"
        };
        return Err(because(Reason::Forbidden, what).hint(hint));
    }
    rights::ensure(&Context::new(call.state::<Console>()?.client.clone(), from, drop)?).await
}

async fn plan(call: Call, PromotionQuery { from }: PromotionQuery) -> Outcome<Plan> {
    let ctx = open(&call, drop).await?;
    let from = match from {
        Some(from) => Some(from),
        None => Promotion::last(&ctx.app().await?).map(|last| last.from),
    };
    let hint = "specify the source app with --from (in the API, `from`)";
    let from = from.ok_or_else(|| usage(format!("nothing has been promoted to {} yet", ctx.name)).hint(hint))?;
    enter(&call, &from, Right::View).await?;
    promote::plan(&ctx, &from, asker(&call)).await
}

async fn release(call: Call, Promote { from, release, note }: Promote) -> Outcome<Reported<Submitted>> {
    enter(&call, &from, Right::Deploy).await?;
    submit(&call, Order::Promote { from, release }, note).await
}

async fn pipeline(call: Call) -> Outcome<Pipeline> {
    let (own, mut apps) = (call.parameter("project"), call.state::<Console>()?.apps().await?);
    apps.retain(|app| app.namespace() == Some(bko_apps_core::project::namespace(&app.name_any())));
    apps.sort_by_key(|app| app.name_any());
    let mut pipeline = Pipeline { from: None, to: Vec::new(), others: Vec::new() };
    for app in apps {
        let (project, last) = (app.name_any(), Promotion::last(&app));
        if project == own {
            pipeline.from = last.map(|last| Stage { project: last.from, release: last.release });
            continue;
        }
        if call.caller.may(Right::Deploy, Some(&project)) && preview::parent(&app.metadata).is_none() {
            pipeline.others.push(project.clone());
        }
        let last = last.filter(|last| last.from == own && call.caller.may(Right::View, Some(&project)));
        pipeline.to.extend(last.map(|last| Stage { project, release: last.release }));
    }
    Ok(pipeline)
}
