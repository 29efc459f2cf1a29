//! A source or an image, and the app's settings, in one update of the App. Shell.

use bko_apps_core::api::{App, AppSpec, Binding, Commit, Process, Release, Source, annotation};
use bko_apps_core::config::Config;
use bko_apps_core::prediction::{self, Prediction};
use bko_apps_core::settings_file::source::{Following, app_folder};
use bko_apps_core::{rehearsal_request, settings_file, validate};
use bko_base::printable;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::change::Change;
use super::follow::Goal;
use super::limits;
use crate::data::ops::{addons, volumes};
use crate::ops::context::{Context, Outcome, refused, usage};
use crate::ops::update::set_annotation;
use crate::ops::version;

/// What to release: an image, a source, or only settings in which every process type has its own image.
#[derive(Debug, Default)]
pub struct Deploy {
    /// An image to run as it is.
    pub image: Option<String>,
    /// The add-ons that may take over variables which something else gives now.
    pub switch_to: Vec<String>,
    /// A repository, or an archive of the source store, to build.
    pub source: Option<Source>,
    /// Without them, the `shpyrd.yaml` in the source counts. Without that, the app keeps its settings.
    pub settings: Option<Settings>,
    /// Whether the file in the source counts. Beside `settings`, it does from the next commit on. Default: only
    /// without them.
    pub settings_from_source: Option<bool>,
    /// Whether the deployer may not set who can open the app, so that no file in the source may either.
    pub may_not_set_access: bool,
    /// What the list of releases calls it, such as the subject of a commit.
    pub subject: Option<String>,
    /// The author of the commit that the archive's `ref` names. With it, `subject` is recorded as that commit's.
    pub author: Option<String>,
    /// Whether its release is rehearsed first. Default: as the app's setting says.
    pub rehearse: Option<bool>,
}

/// The part of an App that `shpyrd.yaml` replaces.
#[derive(Debug)]
pub struct Settings {
    /// Where they were written, for errors.
    pub place: String,
    /// Only the fields that the file covers count.
    pub spec: AppSpec,
}

/// What a deploy would do, and what it would build, as far as packing its source depends on it.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Checked {
    /// The App's `source` and `build`, and the `image` and `build` of its processes, as they would be.
    pub spec: AppSpec,
    /// The installation's builder, unless the caller may not read it.
    pub builder: Option<String>,
    /// Whether an earlier version of the platform made the live release, perhaps without its submodules.
    pub is_of_an_earlier_version: bool,
    /// Whether a deploy may name an `author`. An earlier console leaves this out, and refuses that field.
    #[serde(default)]
    pub accepts_author: bool,
    /// What it keeps, what it loses, and what would not return.
    #[serde(default)]
    pub prediction: Prediction,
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
        crate::rehearsals::ops::rehearse::require_for(ctx, self).await?;
        let (before, config) = tokio::join!(ctx.app(), ctx.config());
        let (before, config) = (before?, config.ok());
        let mut app = before.clone();
        self.apply(&mut app, config.as_ref())?;
        limits::check(ctx, &before, &app).await?;
        crate::data::ops::switches::require_consent_on(ctx, &before, self).await?;
        let status = before.status.clone().unwrap_or_default();
        let releases = if status.latest_release.is_some() { ctx.list::<Release>("").await? } else { Vec::new() };
        let live = releases.iter().find(|release| Some(release.spec.number) == status.live_release);
        let change = prediction::Change::Deploy { after: &app, has_settings: self.settings.is_some() };
        let prediction = prediction::predict(&before, &releases, change);
        let of_image = |(name, Process { image, build, .. }): (String, Process)| {
            (name, Process { image, build, ..Process::default() })
        };
        let processes = app.spec.processes.into_iter().map(of_image).collect();
        Ok(Checked {
            spec: AppSpec { source: app.spec.source, build: app.spec.build, processes, ..AppSpec::default() },
            builder: config.map(|config| config.builder),
            is_of_an_earlier_version: live.is_some_and(|live| !live.spec.image_defaults),
            accepts_author: true,
            prediction,
        })
    }

    /// Makes the add-ons that its settings bind, unless it would be refused, and tells which ones it detaches.
    pub(crate) async fn provide(&self, ctx: &Context, config: Option<&Config>) -> Outcome {
        if let Some(settings) = &self.settings {
            volumes::classes::check_requests(ctx, &settings.spec).await?;
            volumes::warn_of_requests(ctx, &settings.spec).await;
        }
        let Some(Settings { place, spec }) = self.settings.as_ref().filter(|it| !it.spec.bindings.is_empty()) else {
            return Ok(());
        };
        let app = ctx.app().await?;
        version::check(ctx, &app)?;
        let mut after = app.clone();
        self.apply(&mut after, config)?;
        limits::check(ctx, &app, &after).await?;
        let is_named = |old: &&Binding| spec.bindings.iter().any(|new| new.kind == old.kind && new.name == old.name);
        for old in app.spec.bindings.iter().filter(|old| !is_named(old)) {
            ctx.warn(format!("{place} does not list {old}, so the add-on is detached; its data is kept"));
        }
        addons::spec::provide(ctx, &spec.bindings).await
    }

    /// Edits an App in memory as the deploy would, and checks it if the installation's settings are known.
    pub fn apply(&self, app: &mut App, config: Option<&Config>) -> Outcome {
        if let Some(Settings { place, spec }) = self.settings.as_ref().filter(|_| self.may_not_set_access) {
            settings_file::check_exposure(place, app, spec.exposure)?;
            settings_file::check_sites(place, app, spec)?;
        }
        let (old, before) = (app.spec.source.take().unwrap_or_default(), app.spec.processes.clone());
        let names_no_path = |source: &Source| source.sub_path.is_none() && source.app_path.is_none();
        self.settings.iter().for_each(|settings| settings_file::apply(&settings.spec, app));
        app.spec.image.clone_from(&self.image);
        app.spec.source = self.source.clone().map(|new| match self.settings {
            // An archive that comes without settings begins at the app, and not at the context that it once had.
            None if names_no_path(&new) && (new.git.is_some() || old.app_path.is_none()) => {
                Source { sub_path: old.sub_path, app_path: old.app_path, ..new }
            }
            _ => new,
        });
        self.end_limits(app);
        self.ask_for_file(app);
        self.ask_for_rehearsal(app)?;
        // The build of an archive whose settings come from a file must not warn of an unread one.
        let is_from_file = self.settings.as_ref().is_some_and(|it| it.place != Settings::NO_FILE);
        let archive = app.spec.source.as_ref().and_then(|source| Some(source.blob.as_ref()?.sha256.clone()));
        set_annotation(app, annotation::SETTINGS_OF, archive.filter(|_| is_from_file));
        if let Some(subject) = self.subject.as_ref().filter(|subject| !subject.is_empty()) {
            app.annotations_mut().insert(annotation::SUBJECT.into(), printable::line(subject, 200));
        }
        Commit::write(self.commit().as_ref(), &mut app.metadata);
        let checked = config.map_or(Ok(()), |config| validate::spec(&app.spec, config));
        checked.and_then(|()| bko_apps_core::schedule::check_new(&app.spec.processes, &[&before])).map_err(|problem| {
            let place = self.settings.as_ref().map_or(String::new(), |settings| format!("{}: ", settings.place));
            usage(format!("{place}{} ({})", problem.message, problem.reason))
        })
    }

    /// The commit of an archive, as the deployer describes it.
    fn commit(&self) -> Option<Commit> {
        let id = self.source.as_ref()?.blob.as_ref()?.r#ref.as_ref()?;
        Some(Commit::new(id, self.subject.as_deref().unwrap_or_default(), self.author.as_ref()?))
    }

    /// Removes the marks of earlier limited callers as far as this deploy replaces their changes. If its own caller is
    /// limited, the same update sets them again.
    fn end_limits(&self, app: &mut App) {
        app.annotations_mut().remove(annotation::LIMITED_DEPLOY);
        if self.settings.is_some() || self.rehearse == Some(false) {
            app.annotations_mut().remove(annotation::LIMITED);
        }
    }

    /// The annotation names this deploy, and so holds for no later one.
    fn ask_for_rehearsal(&self, app: &mut App) -> Outcome {
        if self.rehearse == Some(true) && !rehearsal_request::has_database(&app.spec) {
            let hint = format!("attach one with `bko-install app attach NAME -a {}`", app.name_any());
            return Err(refused("the app has no database to rehearse on").hint(hint));
        }
        let deploy = app.annotations().get(annotation::DEPLOYED_AT).cloned().unwrap_or_default();
        set_annotation(app, annotation::REHEARSE, self.rehearse.map(|is_wanted| format!("{is_wanted}@{deploy}")));
        Ok(())
    }

    /// Tells the controller whether the file in the source counts, and what it may set.
    fn ask_for_file(&self, app: &mut App) {
        app.annotations_mut().remove(annotation::SETTINGS_FROM_SOURCE);
        let counts = self.settings_from_source.unwrap_or(self.settings.is_none());
        let Some(source) = app.spec.source.as_ref().filter(|_| counts) else { return };
        let following = Following {
            deploy: app.annotations().get(annotation::DEPLOYED_AT).cloned().unwrap_or_default(),
            folder: app_folder(source),
            may_set_access: !self.may_not_set_access,
            switch_to: self.switch_to.clone(),
            from_next_commit: self.settings.is_some(),
            applied: None,
            is_rebuilt: false,
        };
        following.write(app);
    }
}

impl Settings {
    /// The place of those that come from no file.
    pub(crate) const NO_FILE: &str = "settings";
    /// The fields of an App's spec that they replace.
    pub(crate) const COVERED: [&str; 17] = settings_file::COVERED;
}

impl From<settings_file::File> for Settings {
    fn from(file: settings_file::File) -> Self {
        Self { place: file.place, spec: file.settings }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use http::{StatusCode, Uri};
    use serde_json::json;
    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_check_reads_the_app_once_and_beside_the_installations_settings() {
        let requests = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&requests);
        let answer = move |uri: Uri| {
            counted.fetch_add(1, Ordering::Relaxed);
            async move {
                sleep(Duration::from_secs(1)).await;
                if uri.path().ends_with("/apps/shop") {
                    (StatusCode::OK, json!(App::new("shop", AppSpec::default())).to_string())
                } else {
                    (StatusCode::FORBIDDEN, json!({"code": 403, "reason": "Forbidden"}).to_string())
                }
            }
        };
        let client = kube::Client::new(axum::Router::<()>::new().fallback(answer), "");
        let (ctx, deploy) = (Context::new(client, "shop", drop).unwrap(), Deploy::default());
        let checked = timeout(Duration::from_millis(1500), Box::pin(deploy.check(&ctx))).await.unwrap().unwrap();
        assert_eq!((checked.builder, requests.load(Ordering::Relaxed)), (None, 2));
    }
}
