//! Holds each write of an App to the rights of its caller, and tells the controller of a limited one. Shell.

use bko_apps_core::api::{App, Volume, annotation};
use bko_apps_core::limited::{self, Rights};
use bko_apps_core::preview;
use bko_apps_core::rehearsal_request::RehearsalRequest;
use kube::ResourceExt as _;

use super::deploy::Deploy;
use super::follow::Goal;
use crate::ops::context::{Context, Outcome};
use crate::ops::update::set_annotation;

/// Refuses a change of the App, or a new request to rehearse one, that needs more rights than the caller has.
pub(crate) async fn check(ctx: &Context, before: &App, after: &App) -> Outcome {
    if ctx.rights == Rights::Admin {
        return Ok(());
    }
    let request = RehearsalRequest::of(after).filter(|new| RehearsalRequest::of(before).as_ref() != Some(new));
    let rehearsed = request.map(|request| Box::new(request.applied_to(before)));
    let after = rehearsed.as_deref().unwrap_or(after);
    // The data of a preview goes with it anyway.
    let may_lose_backups = before.spec.volumes != after.spec.volumes && preview::parent(&before.metadata).is_none();
    let volumes = if may_lose_backups { ctx.list::<Volume>("").await? } else { Vec::new() };
    Ok(limited::check(ctx.rights, &limited::established(before), &after.spec, &volumes)?)
}

/// Refuses the options of a deploy that only a person may choose.
pub(crate) fn check_options(ctx: &Context, deploy: &Deploy) -> Outcome {
    let what = match deploy.rehearse {
        _ if !ctx.is_limited() => return Ok(()),
        Some(false) => "skip the rehearsal of a deploy",
        _ if !deploy.switch_to.is_empty() => "switch the app to other data",
        _ => return Ok(()),
    };
    Err(limited::forbidden(what).into())
}

/// Marks the App for the request of a limited caller, in the same update. Nothing else is marked: `scale` makes no
/// release, and a restart brings nothing new.
pub(crate) fn mark(app: &mut App, goal: &Goal) {
    let live = app.status.as_ref().and_then(|status| status.live_release).unwrap_or(0);
    match &goal.stamp {
        None if !goal.counts.is_empty() => {}
        Some((annotation::RESTARTED_AT, _)) => {}
        Some((annotation::ROLLBACK_TO, request)) => {
            set_annotation(app, annotation::LIMITED_ROLLBACK, Some(request.clone()));
        }
        stamp => {
            set_annotation(app, annotation::LIMITED, Some(live.to_string()));
            if matches!(stamp, Some((annotation::DEPLOYED_AT, _))) {
                mark_deploy(app);
            }
        }
    }
}

/// Records that a limited caller has chosen the App's source or image.
pub(crate) fn mark_deploy(app: &mut App) {
    app.annotations_mut().insert(annotation::LIMITED_DEPLOY.into(), "true".into());
}
