//! The previews of a project. Each of them is a project too, with all the other endpoints.

use bko_api::need::{ADMIN, DEVELOPER, VIEWER};
use bko_api::{Call, Endpoint, Operation, Reason, Right};
use bko_apps_core::api::App;
use bko_apps_core::validate;

use super::ops as previews;
use super::ops::data::{self, NewDataConsent, PreviewData};
use super::ops::{PreviewApproval, PreviewSettings, PreviewVars, Previews};
use crate::api::Reported;
use crate::api::console::{Console, open, signed_in};
use crate::api::routes::Events;
use crate::deploy::api::bodies::ConfigChange;
use crate::ops::{Context, Outcome, because, usage};

pub(crate) const LIST_PREVIEWS: Operation<(), (), Previews> =
    Operation::get("/api/projects/{project}/previews", "listPreviews", VIEWER)
        .summary("Lists the open pull requests with their previews.");
pub(crate) const SET_PREVIEWS: Operation<(), PreviewSettings, Previews> =
    Operation::patch("/api/projects/{project}/previews", "setPreviews", ADMIN)
        .summary("Turns previews on or off, and sets their limits and their access.")
        .audited_as("Change the settings of previews")
        .versioned();
pub(crate) const APPROVE_PREVIEW: Operation<(), PreviewApproval, Previews> =
    Operation::post("/api/projects/{project}/previews/approvals", "approvePreview", DEVELOPER)
        .summary("Allows one commit of a pull request to be built and run.")
        .audited_as("Approve a commit for a preview")
        .versioned();
pub(crate) const LIST_PREVIEW_VARS: Operation<(), (), PreviewVars> =
    Operation::get("/api/projects/{project}/previews/secrets", "listPreviewVars", VIEWER)
        .summary("Lists the names of the config vars that previews get.");
pub(crate) const CHANGE_PREVIEW_VARS: Operation<(), ConfigChange, Reported<PreviewVars>> =
    Operation::put("/api/projects/{project}/previews/secrets", "changePreviewVars", DEVELOPER)
        .summary("Sets and unsets the config vars that previews get.")
        .audited_as("Change the config vars of previews")
        .versioned();
pub(crate) const LIST_PREVIEW_DATA: Operation<(), (), PreviewData> =
    Operation::get("/api/projects/{project}/previews/data", "listPreviewData", VIEWER)
        .summary("Lists the apps whose previews can use this app's data.");
pub(crate) const ALLOW_PREVIEW_DATA: Operation<(), NewDataConsent, PreviewData> =
    Operation::put("/api/projects/{project}/previews/data/{parent}", "allowPreviewData", ADMIN)
        .summary("Lets an app's previews start with a scrubbed copy of a database. Requires a role in that app.")
        .audited_as("Let previews begin with the app's data");
pub(crate) const REVOKE_PREVIEW_DATA: Operation<(), (), PreviewData> =
    Operation::delete("/api/projects/{project}/previews/data/{parent}", "revokePreviewData", ADMIN)
        .summary("Stops copying data to an app's new previews.")
        .audited_as("Give previews no more of the app's data");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        LIST_PREVIEWS.serve(list),
        SET_PREVIEWS.serve(set),
        APPROVE_PREVIEW.serve(approve),
        LIST_PREVIEW_VARS.serve(vars),
        CHANGE_PREVIEW_VARS.serve(change_vars),
        LIST_PREVIEW_DATA.serve(consents),
        ALLOW_PREVIEW_DATA.serve(allow),
        REVOKE_PREVIEW_DATA.serve(revoke),
    ]
}

async fn described(call: &Call, ctx: &Context, parent: App) -> Outcome<Previews> {
    let apps = match call.state::<Console>()?.apps().await {
        // A kubeconfig may open this project alone.
        Err(_) if signed_in(call).is_none() => Vec::new(),
        other => other?,
    };
    let mut all = previews::describe(&parent, &apps, &ctx.config().await?);
    if let Some(source) = &all.data_from {
        all.data_problem = data::obstacle(ctx, &parent, source).await?;
    }
    Ok(all)
}

async fn list(call: Call) -> Outcome<Previews> {
    let ctx = open(&call, drop).await?;
    let parent = ctx.app().await?;
    described(&call, &ctx, parent).await
}

async fn set(call: Call, body: PreviewSettings) -> Outcome<Previews> {
    let ctx = open(&call, drop).await?;
    let parent = previews::set(&ctx, &body).await?;
    described(&call, &ctx, parent).await
}

async fn approve(call: Call, body: PreviewApproval) -> Outcome<Previews> {
    let ctx = open(&call, drop).await?;
    let parent = previews::approve(&ctx, &body).await?;
    described(&call, &ctx, parent).await
}

async fn vars(call: Call) -> Outcome<PreviewVars> {
    previews::vars(&open(&call, drop).await?).await
}

async fn change_vars(call: Call, body: ConfigChange) -> Outcome<Reported<PreviewVars>> {
    if body.note.is_some() {
        return Err(usage("note: this change does not create a release of the project, so it does not accept a note"));
    }
    let (events, changes, version) = (Events::default(), body.changes()?, call.version());
    let ctx = open(&call, events.sink()).await?;
    let vars = previews::change_vars(&ctx, &changes, version.as_deref()).await?;
    Ok(events.with(vars))
}

async fn consents(call: Call) -> Outcome<PreviewData> {
    data::list(&open(&call, drop).await?).await
}

async fn allow(call: Call, body: NewDataConsent) -> Outcome<PreviewData> {
    let parent = call.parameter("parent").to_owned();
    validate::name(&parent).map_err(usage)?;
    // The answers tell of that app's databases. This one does not tell whether it exists.
    if signed_in(&call).is_some_and(|caller| !caller.may(Right::View, Some(&parent))) {
        let failure =
            because(Reason::Forbidden, format!("you need the role viewer in {parent}, or that app does not exist"));
        let hint = "you can share data only with an app that you can view; a token that is limited to one project cannot \
             do this";
        return Err(failure.hint(hint));
    }
    data::allow(&open(&call, drop).await?, &parent, body).await
}

async fn revoke(call: Call) -> Outcome<PreviewData> {
    data::revoke(&open(&call, drop).await?, call.parameter("parent")).await
}
