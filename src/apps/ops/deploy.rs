//! A source or an image, and the app's settings, in one update of the App. Shell.

use bko_apps_core::api::{App, AppSpec, Binding, Process, Source, annotation};
use bko_apps_core::config::Config;
use bko_apps_core::validate;
use bko_base::printable;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::change::Change;
use super::context::{Context, Outcome, usage};
use super::domains::keep_added;
use super::event::Event;
use super::follow::Goal;
use super::{addons, version};

/// What to release: an image, or a source.
#[derive(Debug, Default)]
pub struct Deploy {
    /// An image to run as it is.
    pub image: Option<String>,
    /// The add-ons that may take over variables which something else gives now.
    pub switch_to: Vec<String>,
    /// A repository, or an archive of the source store, to build.
    pub source: Option<Source>,
    /// Without them, the app keeps its settings and the paths in its source.
    pub settings: Option<Settings>,
    /// What the list of releases calls it, such as the subject of a commit.
    pub subject: Option<String>,
}

/// The part of an App that `shpyrd.yaml` replaces.
#[derive(Debug)]
pub struct Settings {
    /// Where they were written, for errors.
    pub place: String,
    /// Only the fields that the file covers count.
    pub spec: AppSpec,
}

/// What a deploy would build, as far as packing its source depends on it.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Checked {
    /// The App's `source` and `build`, as they would be.
    pub spec: AppSpec,
    /// The installation's builder, unless the caller may not read it.
    pub builder: Option<String>,
    /// Whether an earlier version of the platform made the live release, perhaps without its submodules.
    pub is_of_an_earlier_version: bool,
}

impl Change {
    /// Builds the source or takes the image, and releases it. Without the installation's settings, which not everybody
    /// may read, only the controller checks it.
    pub fn deploy(deploy: Deploy, config: Option<Config>) -> Self {
        Self::new(Goal::stamped(annotation::DEPLOYED_AT, String::new()), move |app| deploy.apply(app, config.as_ref()))
    }
}

impl Deploy {
    /// Fails as the deploy would, and writes nothing.
    pub async fn check(&self, ctx: &Context) -> Outcome<Checked> {
        let (mut app, config) = (ctx.app().await?, ctx.config().await.ok());
        self.apply(&mut app, config.as_ref())?;
        super::switches::consent::require(ctx, self).await?;
        let live = ctx.release(app.status.and_then(|status| status.live_release)).await;
        Ok(Checked {
            spec: AppSpec { source: app.spec.source, build: app.spec.build, ..AppSpec::default() },
            builder: config.map(|config| config.builder),
            is_of_an_earlier_version: live.ok().flatten().is_some_and(|live| !live.spec.image_defaults),
        })
    }

    /// Makes the add-ons that its settings bind, unless it would be refused, and tells which ones it detaches.
    pub(super) async fn provide(&self, ctx: &Context, config: Option<&Config>) -> Outcome {
        let Some(Settings { place, spec }) = self.settings.as_ref().filter(|it| !it.spec.bindings.is_empty()) else {
            return Ok(());
        };
        let app = ctx.app().await?;
        version::check(ctx, &app)?;
        self.apply(&mut app.clone(), config)?;
        let is_named = |old: &&Binding| spec.bindings.iter().any(|new| new.kind == old.kind && new.name == old.name);
        for old in app.spec.bindings.iter().filter(|old| !is_named(old)) {
            ctx.emit(Event::Warning(format!("{place} does not name {old}, so it is detached; its data stays")));
        }
        addons::spec::provide(ctx, &spec.bindings).await
    }

    /// Edits an App in memory as the deploy would, and checks it if the installation's settings are known.
    pub fn apply(&self, app: &mut App, config: Option<&Config>) -> Outcome {
        let old = app.spec.source.take().unwrap_or_default();
        self.settings.iter().for_each(|settings| settings.apply(app));
        app.spec.image.clone_from(&self.image);
        app.spec.source = self.source.clone().map(|new| match self.settings {
            // An archive that comes without settings begins at the app, and not at the context that it once had.
            None if new.git.is_some() || old.app_path.is_none() => {
                Source { sub_path: old.sub_path, app_path: old.app_path, ..new }
            }
            _ => new,
        });
        super::access::note_file(app, self.settings.as_ref().is_some_and(|it| it.place != Settings::NO_FILE));
        if let Some(subject) = self.subject.as_ref().filter(|subject| !subject.is_empty()) {
            app.annotations_mut().insert(annotation::SUBJECT.into(), printable::line(subject, 200));
        }
        config.map_or(Ok(()), |config| validate::spec(&app.spec, config)).map_err(|problem| {
            let place = self.settings.as_ref().map_or(String::new(), |settings| format!("{}: ", settings.place));
            usage(format!("{place}{} ({})", problem.message, problem.reason))
        })
    }
}

impl Settings {
    /// The place of those that come from no file.
    pub(crate) const NO_FILE: &str = "settings";
    /// The fields of an App's spec that they replace.
    pub(crate) const COVERED: [&str; 11] = bko_apps_core::settings_file::COVERED;

    /// Replaces what the file covers. What `scale`, `resize`, `attach` and `domains add` set stays, unless the file
    /// names it.
    pub(crate) fn apply(&self, app: &mut App) {
        let mut spec = self.spec.clone();
        keep_added(app, &mut spec);
        // A file that is silent about it must not open the app.
        if let Some(access) = spec.access {
            super::access::assign(app, access);
        }
        if !spec.bindings.is_empty() {
            app.spec.bindings.clone_from(&spec.bindings);
        }
        let AppSpec { build, mut processes, env, globals, rollout, domains, tls, allow, exposure, .. } = spec;
        let exposure = super::kept::exposure_after(app, exposure);
        for (name, old) in &app.spec.processes {
            // A type that only an earlier file defined, or misspelt, goes with that file.
            let runs = app.status.as_ref().is_some_and(|status| status.processes.contains_key(name));
            if runs && old.command.is_empty() && (old.replicas.is_some() || old.size.is_some()) {
                processes.entry(name.clone()).or_default();
            }
            let Some(Process { replicas, autoscale, schedule, size, resources, .. }) = processes.get_mut(name) else {
                continue;
            };
            if replicas.is_none() && autoscale.is_none() && schedule.is_none() {
                *replicas = old.replicas;
            }
            if size.is_none() && resources.is_none() {
                size.clone_from(&old.size);
            }
        }
        app.spec =
            AppSpec { build, processes, env, globals, rollout, domains, tls, allow, exposure, ..app.spec.clone() };
    }
}
