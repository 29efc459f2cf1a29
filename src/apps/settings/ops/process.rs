//! The settings of process types, read and changed without a deploy. Shell.

mod edit;

use std::collections::BTreeMap;

use bko_apps_core::api::{App, AppSpec, BuildSettings, EdgeSettings, Process, Rollout, Variable, annotation};
use bko_apps_core::settings_file::source::Following;
use bko_apps_core::validate;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::edit::ProcessChange;
pub(crate) use self::edit::ProcessSettings;
pub(crate) use self::edit::text;
use crate::data::ops::volumes;
use crate::deploy::ops::change::{Change, check, process_types};
use crate::deploy::ops::follow::Goal;
use crate::deploy::ops::order::Submitted;
use crate::ops::context::{Context, Outcome, Reason, because, usage};
use crate::ops::version;

/// What an app asks for. After a rollback, the live release may have other settings.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AppSettings {
    /// For `If-Match`.
    version: String,
    /// Where the `shpyrd.yaml` is that owns them, if one is known to.
    owner: Option<SettingsOwner>,
    /// Those of the latest release, and those that the app names.
    pub(crate) processes: Vec<ProcessSettings>,
    /// Variables that are not secret. Only those who may change them get their values, here and in `build`.
    env: Vec<Variable>,
    /// How a source is built.
    build: BuildSettings,
    /// What a rollout may take, and what its failure does.
    rollout: Rollout,
    /// Projects whose pods may connect to this one's.
    allow: Vec<String>,
    /// What the platform's edge does for the app.
    edge: EdgeSettings,
}

impl AppSettings {
    /// For a viewer, since people put tokens even into variables that are not secret.
    pub(crate) fn without_values(mut self) -> Self {
        self.env.iter_mut().chain(&mut self.build.env).for_each(|one| one.value.clear());
        self
    }
}

/// Where an app's `shpyrd.yaml` is.
#[derive(Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum SettingsOwner {
    /// In the source. Each build applies it.
    Source,
    /// In the folder that was last deployed.
    Folder,
}

pub(crate) fn owner(app: &App) -> Option<SettingsOwner> {
    match Following::of(app) {
        Some(following) if following.applied.is_some() || following.from_next_commit => Some(SettingsOwner::Source),
        _ => app.annotations().contains_key(annotation::SETTINGS_OF).then_some(SettingsOwner::Folder),
    }
}

pub(crate) async fn settings(ctx: &Context) -> Outcome<AppSettings> {
    let (app, unnamed) = (ctx.app().await?, Process::default());
    let names = process_types(ctx, &app).await?;
    let one = |name: &String| ProcessSettings::of(name, app.spec.processes.get(name).unwrap_or(&unnamed));
    let (version, owner, processes) = (version::of(&app), owner(&app), names.iter().map(one).collect());
    let AppSpec { env, build, rollout, allow, edge, .. } = app.spec;
    Ok(AppSettings { version, owner, processes, env, build, rollout, allow, edge })
}

/// Changes a type, or with a command or an image adds it.
pub(crate) async fn change(ctx: &Context, name: &str, change: ProcessChange) -> Outcome<Submitted> {
    let has_command = change.command.as_ref().is_some_and(|line| !line.trim().is_empty());
    if change.names_image() {
        // A deploy reviews a new image, and backs up the data that it could change.
        if process_types(ctx, &ctx.app().await?).await?.contains(name) {
            let failure = usage(format!("image: process type \"{name}\" exists, and only a new one can get an image"));
            return Err(failure.hint("deploy the app to change the image of a process"));
        }
    } else if !has_command {
        require(ctx, name).await?;
    }
    if let Some(mount) = &change.mount {
        volumes::check_mount(ctx, name, mount, change.unmount.as_deref()).await?;
    }
    if let Some(size) = &change.size {
        let config = ctx.config().await?;
        super::fit::check_processes(ctx, &[(name.to_owned(), size.clone())], &config).await?;
    }
    let (note, sets_size) = (change.note.clone(), change.size.is_some());
    let edit = move |process: &mut Process, others: &BTreeMap<String, Process>| {
        change.apply_image(process, others)?;
        change.apply(process)
    };
    submit(ctx, name, sets_size, note, edit).await
}

/// Drops all settings of a type. One that the image does not have ends with that.
pub(crate) async fn reset(ctx: &Context, name: &str) -> Outcome<Submitted> {
    require(ctx, name).await?;
    let edit = |process: &mut Process, _: &BTreeMap<String, Process>| {
        *process = Process::default();
        Ok(())
    };
    submit(ctx, name, true, None, edit).await
}

async fn require(ctx: &Context, name: &str) -> Outcome {
    validate::process_type(name).map_err(usage)?;
    if process_types(ctx, &ctx.app().await?).await?.contains(name) {
        return Ok(());
    }
    Err(because(Reason::NotFound, format!("process type \"{name}\" does not exist"))
        .hint("to add the process type, specify its command"))
}

async fn submit(
    ctx: &Context,
    name: &str,
    sets_size: bool,
    note: Option<String>,
    edit: impl Fn(&mut Process, &BTreeMap<String, Process>) -> Result<(), String> + Send + Sync + 'static,
) -> Outcome<Submitted> {
    validate::process_type(name).map_err(usage)?;
    let (config, name) = (ctx.config().await?, name.to_owned());
    // After a rollback, only the types that the stamp names get a size that the App has already.
    let goal = Goal::stamped(annotation::RESIZED_AT, format!("{}@", if sets_size { name.as_str() } else { "" }));
    let change = Change::new(goal, move |app| {
        let mut process = app.spec.processes.remove(&name).unwrap_or_default();
        edit(&mut process, &app.spec.processes).map_err(usage)?;
        // An entry without settings would still ask the image for this type.
        app.spec.processes.extend((process != Process::default()).then(|| (name.clone(), process)));
        app.annotations_mut().insert(annotation::SUBJECT.into(), format!("Settings of {name}"));
        check(app, Some(&config))
    });
    let request = change.submit(&ctx.acting_as_caller().await, note).await?;
    Ok(Submitted { handle: request.handle(), request: request.token, version: None })
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::Source;

    use super::*;

    #[test]
    fn a_file_owns_the_settings_once_it_is_known_to_be_there() {
        let mut app = App::default();
        app.spec.source = Some(Source::default());
        app.annotations_mut().insert(annotation::DEPLOYED_AT.into(), "1".into());
        let asked = Following { deploy: "1".into(), ..Following::default() };
        asked.write(&mut app);
        assert_eq!(owner(&app), None);
        app.annotations_mut().insert(annotation::SETTINGS_OF.into(), "abc".into());
        assert_eq!(owner(&app), Some(SettingsOwner::Folder));
        Following { applied: Some(1), ..asked }.write(&mut app);
        assert_eq!(owner(&app), Some(SettingsOwner::Source));
    }
}
