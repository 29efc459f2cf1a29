//! `app rehearse`: asks the controller to build and rehearse what a deploy would release. Shell.
//!
//! It writes one annotation. The App's spec, its version and the request that others may follow stay as they are.

use bko_apps_core::api::{App, annotation};
use bko_apps_core::dry_run::DryRun;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::change::write;
use super::context::{Context, Outcome, refused, usage, uuid};
use super::deploy::Deploy;
use super::switches;
use super::update::set_annotation;

/// Bytes of the request. The API server allows twice as many for all annotations of an object.
const LARGEST: usize = 128 << 10;

/// A request for a rehearsal that is written.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct RehearsalRequest {
    /// The app's `status.dryRun` repeats it, and names the build and the rehearsal. So does that rehearsal's spec.
    pub(crate) request: String,
}

/// Fails as the deploy would. It makes no add-on that the settings bind.
pub(crate) async fn submit(ctx: &Context, deploy: Deploy, note: Option<String>) -> Outcome<RehearsalRequest> {
    if deploy.rehearse == Some(false) {
        return Err(usage("rehearse: only a deploy can go without a rehearsal"));
    }
    let (ctx, deploy) = (&ctx.acting_as_caller().await, Deploy { rehearse: Some(true), ..deploy });
    let (config, request) = (ctx.config().await.ok(), uuid()?);
    switches::require_consent(ctx, &deploy).await?;
    let edit = |app: &mut App| -> Outcome {
        if app.status.as_ref().is_some_and(|status| status.restored.is_some()) {
            return Err(refused("the app is still being restored").hint("see `bko-install app info`"));
        }
        let mut deployed = app.clone();
        for (key, value) in [
            (annotation::DEPLOYED_AT, Some(request.clone())),
            (annotation::ACTOR, ctx.actor.clone()),
            (annotation::RELEASE_NOTE, note.clone()),
            (annotation::SUBJECT, None),
        ] {
            set_annotation(&mut deployed, key, value);
        }
        deploy.apply(&mut deployed, config.as_ref())?;
        DryRun::new(request.clone(), deployed).write(app);
        if app.annotations().get(annotation::DRY_RUN).is_some_and(|written| written.len() > LARGEST) {
            let failure = usage(format!("the app's settings have more than {} KiB", LARGEST >> 10));
            return Err(failure.hint("keep long values in config vars, or run `bko-install app deploy --rehearse`"));
        }
        Ok(())
    };
    write(ctx, &[], &edit).await?;
    Ok(RehearsalRequest { request })
}
