//! The request for a rollback. It is refused at once if it would undo a change of a config var without a choice. Shell.
//!
//! The controller makes the same check when it answers, so that it also holds for kubectl and for a later change.

use bko_apps_core::api::{App, Release, annotation};
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::restore_point::Moves;
use bko_apps_core::rollback::{self, ConfigChoice, ConfigReturn, Options};
use bko_apps_core::{limited, project};
use k8s_openapi::api::core::v1::Secret;

use super::change::{Change, deployed};
use super::follow::Goal;
use crate::data::ops::objects;
use crate::ops::context::{Context, Outcome, refused};
use crate::ops::version;
use crate::settings::ops::config;

/// A warning for each volume and add-on that the release uses, and that has been deleted since.
pub(crate) async fn deleted_data(ctx: &Context, to: &Release) -> Vec<String> {
    let mut used: Vec<(DataKind, &str)> = Vec::new();
    for mount in to.spec.processes.values().flat_map(|process| &process.volumes) {
        if !used.contains(&(DataKind::Volume, mount.name.as_str())) {
            used.push((DataKind::Volume, mount.name.as_str()));
        }
    }
    for binding in &to.spec.bindings {
        used.extend(DataKind::named(&binding.kind).map(|kind| (kind, binding.name.as_str())));
    }
    let (number, mut warnings) = (to.spec.number, Vec::new());
    for (kind, name) in used {
        // A caller who may not read the object still gets the rest of the review.
        if matches!(objects::find(ctx, kind, name).await, Ok(None)) {
            warnings.push(format!(
                "v{number} cannot run, because {kind} `{name}` no longer exists. Choose another release, or deploy \
                 the source of v{number} with the volumes and add-ons that the app uses now."
            ));
        }
    }
    warnings
}

/// What a rollback returns to.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rollback {
    /// Default: the release that was live before.
    pub release: Option<u32>,
    /// Whether processes that have their own image and write to a volume return to their older image too.
    pub images: bool,
    /// What happens to the config vars that have changed since that release.
    pub config: Option<ConfigChoice>,
}

impl Change {
    /// Releases again what an earlier release ran.
    pub async fn rollback(ctx: &Context, to: Rollback) -> Outcome<Self> {
        let (app, releases) = (ctx.app().await?, ctx.list::<Release>("").await?);
        version::check(ctx, &app)?;
        let find = |number: Option<u32>| releases.iter().find(|release| Some(release.spec.number) == number);
        let live = app.status.as_ref().and_then(|status| status.live_release);
        let target = if to.release.is_some() { find(to.release) } else { rollback::previous(&releases, live) };
        let mut number = to.release;
        if ctx.is_limited() {
            let missing = || refused("there is no such earlier release").hint("see `bko-install app releases`");
            let (live, target) = find(live).zip(target).ok_or_else(missing)?;
            limited::check_rollback(&app, &live.spec, target, to.images)?;
            // `previous` may be another release by the time that the controller answers.
            number = Some(target.spec.number);
        }
        // The controller says why a release is missing or trimmed.
        let options = options(ctx, &app, target.filter(|release| !release.is_trimmed()), to.config).await?;
        let release = number.map_or("previous".into(), |number| number.to_string());
        Ok(Self::rollback_with(&release, &Options { images: to.images, ..options }, &Moves::default()))
    }

    pub(crate) fn rollback_with(release: &str, options: &Options, moves: &Moves) -> Self {
        Self::new(Goal::stamped(annotation::ROLLBACK_TO, moves.request(&format!("{release}{options}"))), deployed)
    }
}

/// The options that carry this choice. Fails if a rollback to `target` needs one, and none is given.
pub(crate) async fn options(
    ctx: &Context,
    app: &App,
    target: Option<&Release>,
    config: Option<ConfigChoice>,
) -> Outcome<Options> {
    // Somebody who may roll back need not have the right to read Secrets, and then gets the controller's answer.
    if let (Some(target), None) = (target, config)
        && let Ok(names) = undone(ctx, app, target).await
        && !names.is_empty()
    {
        let hint = "nothing was changed; pass --keep-config to keep today's config vars, or --restore-config to return \
                    to the old ones; in the API, set `config` to `keep` or `restore`";
        return Err(refused(rollback::needs_choice(target.spec.number, &names)).hint(hint));
    }
    let config_version = match config {
        Some(ConfigChoice::Restore) => config::list(ctx).await.ok().map(|(version, _)| version),
        _ => None,
    };
    Ok(Options { images: false, config, config_version })
}

/// The names of the config vars whose changes a rollback to `target` would undo.
pub(crate) async fn undone(ctx: &Context, app: &App, target: &Release) -> Outcome<Vec<String>> {
    let name = project::config_secret(&ctx.name);
    let (present, old) = tokio::try_join!(ctx.get::<Secret>(&name), ctx.get::<Secret>(&target.spec.env_secret))?;
    let present = present.and_then(|secret| secret.data).unwrap_or_default();
    Ok(old.map(|old| ConfigReturn::new(&app.spec, &present, &old).undone).unwrap_or_default())
}
