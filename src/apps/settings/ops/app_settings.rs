//! The settings of an app as a whole, changed without a deploy. Shell.

mod edit;

use bko_apps_core::api::{AppSpec, annotation};
use kube::ResourceExt as _;

pub(crate) use self::edit::{EnvChange, SettingsChange};
use super::process::{SettingsOwner, owner};
use crate::deploy::ops::change::{Change, check};
use crate::deploy::ops::follow::Goal;
use crate::deploy::ops::order::Submitted;
use crate::ops::context::{Context, Outcome, refused, usage};

/// Changes `build`, `rollout`, `allow` and `edge`.
pub(crate) async fn change(ctx: &Context, change: SettingsChange) -> Outcome<Submitted> {
    submit(ctx, "Change of settings", change.note.clone(), move |spec| change.apply(spec)).await
}

/// Changes `env` or `build.env`.
pub(crate) async fn change_env(ctx: &Context, change: EnvChange) -> Outcome<Submitted> {
    let subject = if change.for_build { "Change of build variables" } else { "Change of plain variables" };
    submit(ctx, subject, change.note.clone(), move |spec| change.apply(spec)).await
}

async fn submit(
    ctx: &Context,
    subject: &'static str,
    note: Option<String>,
    edit: impl Fn(&mut AppSpec) -> Result<(), String> + Send + Sync + 'static,
) -> Outcome<Submitted> {
    let (app, config) = (ctx.app().await?, ctx.config().await?);
    let mut wanted = app.spec.clone();
    edit(&mut wanted).map_err(usage)?;
    // The controller builds a source anew when its `build` differs, so that request is followed as a deploy is.
    let builds = wanted.source.is_some() && wanted.build != app.spec.build;
    if builds && owner(&app) == Some(SettingsOwner::Source) {
        let hint = "change `build` in that file, or first deploy with `--keep-settings`";
        return Err(refused(
            "`build` is set by the shpyrd.yaml in the source, so the next build would undo this change",
        )
        .hint(hint));
    }
    let goal = if builds { Goal::stamped(annotation::REBUILD_AT, String::new()) } else { Goal::default() };
    let change = Change::new(goal, move |app| {
        edit(&mut app.spec).map_err(usage)?;
        app.annotations_mut().insert(annotation::SUBJECT.into(), subject.into());
        check(app, Some(&config))
    });
    let request = change.submit(&ctx.acting_as_caller().await, note).await?;
    Ok(Submitted { handle: request.handle(), request: request.token, version: None })
}
