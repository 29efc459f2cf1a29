//! What a deploy, a promotion or a rollback would do, in sentences for pages and for the command line. Pure.
//!
//! In: the App, its Releases and the change. Which image each process gets is decided by [`crate::history`], on which
//! the planner acts too.

use std::collections::{BTreeMap, BTreeSet};

use kube_core::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::{App, AppPhase, AppSpec, AppStatus, Binding, OnFailure, Process, Release, ReleaseSpec, annotation};
use crate::history::{self, History, must_stay, shared_volumes};
use crate::image_copy::digest;
use crate::switches;
use crate::validate::{RELEASE, WEB};

/// A change that is not made yet.
#[derive(Clone, Copy)]
pub enum Change<'a> {
    /// An image, a source or settings.
    Deploy {
        /// The App as the deploy would write it.
        after: &'a App,
        /// Whether the deploy brings settings that replace the app's.
        has_settings: bool,
    },
    /// The images of another app.
    Promotion {
        /// The App as the promotion would write it.
        after: &'a App,
        /// The release that is live there.
        from: &'a ReleaseSpec,
    },
    /// The content of an earlier release.
    Rollback {
        /// That release.
        to: &'a Release,
        /// Whether processes that write to a volume return to their older images too.
        images: bool,
        /// The data that returns with it.
        data: Option<&'a DataReturn>,
    },
}

/// The data of a rollback of code and data.
#[derive(Debug, Default)]
pub struct DataReturn {
    /// The release before which the data was saved.
    pub before: u32,
    /// The names of the volumes that copies replace.
    pub volumes: Vec<String>,
    /// The names of the databases that copies replace.
    pub databases: Vec<String>,
}

/// What a change would do.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "ChangePrediction")]
pub struct Prediction {
    /// What happens, in sentences.
    pub effects: Vec<String>,
    /// What stays as it is.
    pub kept: Vec<String>,
    /// What the app no longer has afterwards.
    pub lost: Vec<String>,
    /// What does not return, or cannot be undone.
    pub warnings: Vec<String>,
    /// The images of the process types that name their own afterwards, as they are written. Empty if only a build can
    /// tell.
    pub images: BTreeMap<String, String>,
    /// The process types that keep their present image in this rollback.
    pub kept_images: Vec<String>,
    /// The process types that would keep their new image if the rollout failed.
    pub lasting_images: Vec<String>,
    /// The process types that are certain to be removed.
    pub removed: Vec<String>,
}

/// Answers what a change would do to an app that has these releases.
pub fn predict(app: &App, releases: &[Release], change: Change<'_>) -> Prediction {
    let status = app.status.clone().unwrap_or_default();
    let history = History::of(&status, releases);
    let mut all = Prediction::default();
    let settings = match change {
        Change::Deploy { after, has_settings } => {
            all.deploy(app, &history, after, has_settings);
            &after.spec
        }
        Change::Promotion { after, from } => {
            all.promotion(&history, &after.spec, from);
            &after.spec
        }
        Change::Rollback { to, images, data } => {
            all.rollback(app, &history, to, images, data);
            &app.spec
        }
    };
    if history.releases().last().is_some_and(|latest| latest.phase().is_under_way()) {
        all.lost.push("The release in progress is cancelled.".into());
    } else if status.phase == Some(AppPhase::Building) {
        all.lost.push("The build in progress is not released.".into());
    }
    all.effects.push(all.rollout(status.live_release, settings));
    all
}

/// What the rollout of a release with these settings does, and what returns if it fails.
pub fn rollout(status: &AppStatus, releases: &[Release], settings: &AppSpec) -> String {
    let mut all = Prediction::default();
    all.new_images(&History::of(status, releases), &settings.processes);
    all.rollout(status.live_release, settings)
}

fn code(names: &[impl AsRef<str>]) -> String {
    Vec::from_iter(names.iter().map(|name| format!("`{}`", name.as_ref()))).join(", ")
}

/// The image of a process as it is written, with the release that has pinned it, since a tag can move.
fn image_in(release: &Release, process: &str) -> String {
    format!("`{}` of v{}", release.image_name(process), release.spec.number)
}

/// Whether a process that names the image `written` would get another digest than it has in `release`.
fn is_other_image(history: &History<'_>, release: &ReleaseSpec, process: &str, written: &str) -> bool {
    let (present, returned) = (&release.image_of(process).reference, history.returned());
    let pinned = history::pinned(history.releases(), returned.as_ref(), process, written);
    match pinned {
        Some(image) => image.reference != *present,
        None if digest(written).is_some() => digest(written) != digest(present),
        None => release.processes.get(process).and_then(|it| it.image.as_deref()) != Some(written),
    }
}

fn mounted(processes: &BTreeMap<String, Process>) -> BTreeSet<&str> {
    processes.values().flat_map(|process| &process.volumes).map(|mount| mount.name.as_str()).collect()
}

fn own_images(processes: &BTreeMap<String, Process>) -> BTreeMap<String, String> {
    processes.iter().filter_map(|(name, process)| Some((name.clone(), process.image.clone()?))).collect()
}

impl Prediction {
    fn deploy(&mut self, app: &App, history: &History<'_>, after: &App, has_settings: bool) {
        self.source(&app.spec, &after.spec);
        if !has_settings && after.annotations().contains_key(annotation::SETTINGS_FROM_SOURCE) {
            return self.unread_settings(history);
        }
        if has_settings {
            let text = match history.releases() {
                [] => "These settings become the app's first release.",
                _ => "These settings replace the app's current ones.",
            };
            self.effects.push(text.into());
            let has_addons = !after.spec.bindings.is_empty();
            self.effects.extend(has_addons.then(|| "Add-ons that do not exist yet are created.".to_owned()));
            self.kept.push("Config vars, added domains and data are kept.".into());
        } else {
            self.kept.push("The app keeps its settings, config vars, domains and instance counts.".into());
            let text = match after.spec.source {
                Some(_) => "Only `access` and `exposure` are read from its `shpyrd.yaml`, and only to restrict access.",
                None => "No `shpyrd.yaml` is read.",
            };
            self.kept.push(text.into());
        }
        self.new_images(history, &after.spec.processes);
        let Some(Release { spec: live, .. }) = history.live() else { return };
        let is_new = |name: &String, it: &Process| {
            !live.processes.contains_key(name) && (it.has_own_image() || !it.command.is_empty())
        };
        let added = after.spec.processes.iter().filter(|(name, process)| is_new(name, process));
        self.effects.extend(added.map(|(name, _)| format!("`{name}` is added.")));
        for (name, process) in live.processes.iter().filter(|(name, _)| !after.spec.processes.contains_key(*name)) {
            if after.spec.lacks_app_image() || (process.has_own_image() && name != WEB) {
                self.remove(name);
            } else if name != WEB && app.spec.processes.contains_key(name) {
                self.lost.push(format!("`{name}` is removed, unless the image declares it."));
            }
        }
        self.detached(live, &after.spec.processes, &after.spec.bindings);
    }

    fn source(&mut self, before: &AppSpec, after: &AppSpec) {
        let git = after.source.as_ref().and_then(|source| source.git.as_ref());
        self.effects.push(match &after.source {
            None if after.image.is_some() => {
                "The image is pinned to its current digest, and becomes a new release.".into()
            }
            None => "Each new image is pinned to its current digest. The others keep theirs.".into(),
            Some(source) => match &source.sub_path {
                Some(folder) => format!("The folder `{folder}` of the source is built, and becomes a new release."),
                None => "The source is built, and becomes a new release.".into(),
            },
        });
        if let Some(git) = git {
            let secret = git.credentials_secret.as_ref();
            self.effects.extend(secret.map(|name| format!("The repository is accessed with the Secret `{name}`.")));
            self.effects.push("If the revision is a branch, each new commit on it is deployed too.".into());
        } else if before.source.as_ref().is_some_and(|source| source.git.is_some()) {
            self.lost.push("New commits of the repository are no longer deployed.".into());
        } else if before.source.is_some() && after.source.is_none() {
            self.lost.push("The app's source is no longer built.".into());
        }
    }

    /// Only the build reads the file in the source, so its images are not known yet.
    fn unread_settings(&mut self, history: &History<'_>) {
        let text = "The `shpyrd.yaml` of this commit, and of each new one, replaces the app's settings. This commit can \
                    change only what your role allows, and later commits cannot make the app more public.";
        self.effects.push(text.into());
        self.kept.push("Config vars, added domains and instance counts are kept.".into());
        for (name, process) in history.live().iter().flat_map(|live| &live.spec.processes) {
            let volumes = shared_volumes(process, process);
            if !volumes.is_empty() {
                self.warnings.push(format!(
                    "If that file gives `{name}` another image, it keeps that image even if the rollout fails, because \
                     it writes to {}.",
                    code(&volumes)
                ));
            }
        }
    }

    fn promotion(&mut self, history: &History<'_>, after: &AppSpec, from: &ReleaseSpec) {
        self.effects.push(format!(
            "A new release gets the image of {} v{}, with its commands, ports, health checks and schedules. Nothing is \
             built.",
            from.app, from.number
        ));
        self.kept.push("The app keeps its config vars, add-ons, volumes, domains, sizes and instance counts.".into());
        self.new_images(history, &after.processes);
    }

    /// What follows from the images that the App's processes name.
    fn new_images(&mut self, history: &History<'_>, processes: &BTreeMap<String, Process>) {
        self.images = own_images(processes);
        let Some(live) = history.live() else { return };
        for (name, process) in processes {
            let (Some(written), Some(old)) = (&process.image, live.spec.processes.get(name)) else { continue };
            if is_other_image(history, &live.spec, name, written) {
                self.may_last(name, process, written, &shared_volumes(process, old));
            } else if let Some(present) = history.last_started(name).filter(|it| must_stay(&it.spec, &live.spec, name))
            {
                self.hand_over(name, present, live);
            }
        }
    }

    fn rollback(&mut self, app: &App, history: &History<'_>, to: &Release, images: bool, data: Option<&DataReturn>) {
        let (number, content) = (to.spec.number, history.rollback(&to.spec, images));
        let is_restored = |volume: &str| data.is_some_and(|data| data.volumes.iter().any(|name| name == volume));
        self.images = own_images(&content.processes);
        for (name, present) in history.staying(&to.spec) {
            let volumes = volumes_between(&present.spec, &to.spec, &name);
            if must_stay(&content, &to.spec, &name) {
                self.warnings.push(format!(
                    "`{name}` keeps {} and its settings, and does not return to {}, because the newer image may have \
                     converted the files in {}.",
                    image_in(present, &name),
                    image_in(to, &name),
                    code(&volumes)
                ));
                self.kept_images.push(name);
            } else if !volumes.iter().all(|volume| is_restored(volume)) {
                self.hand_over(&name, present, to);
            }
        }
        let except = if self.kept_images.is_empty() {
            String::new()
        } else {
            format!(", except in {}", code(&self.kept_images))
        };
        self.effects.push(format!("A new release gets the images, processes and variables of v{number}{except}."));
        if to.status.as_ref().is_none_or(|status| status.live_at.is_none()) {
            self.warnings.push(format!("v{number} has never been live."));
        }
        let has_command = content.processes.contains_key(RELEASE);
        self.effects.extend(has_command.then(|| "The release command runs again.".to_owned()));
        if app.spec.source.as_ref().is_some_and(|source| source.git.is_some()) {
            self.effects.push("New commits are not deployed until your next deploy.".into());
        }
        self.data(data);
        self.kept.push("Instance counts, domains and access do not change.".into());
        let Some(Release { spec: live, .. }) = history.live() else { return };
        for (name, process) in &content.processes {
            if !live.processes.contains_key(name) {
                self.effects.push(format!("`{name}` is added."));
            } else if must_stay(&content, live, name) {
                let mut volumes = volumes_between(&content, live, name);
                volumes.retain(|volume| !is_restored(volume));
                self.may_last(name, process, process.image.as_deref().unwrap_or_default(), &volumes);
            }
        }
        live.processes.keys().filter(|name| !content.processes.contains_key(*name)).for_each(|name| self.remove(name));
        if data.is_none() {
            self.detached(live, &content.processes, &content.bindings);
        }
    }

    fn data(&mut self, data: Option<&DataReturn>) {
        let Some(DataReturn { before, volumes, databases }) =
            data.filter(|it| it.volumes.len() + it.databases.len() > 0)
        else {
            return self.kept.push("Data in volumes and databases is not rolled back.".into());
        };
        let names = code(&[&databases[..], &volumes[..]].concat());
        self.effects.push(format!(
            "The data of {names} is restored into copies, as it was just before v{before} started. The app keeps \
             running meanwhile, and the new release switches it to the copies."
        ));
        self.effects.push("If `shpyrd.yaml` names the originals, replace them with the new names.".into());
        self.warnings.push(format!(
            "The app no longer sees what was written to {names} since v{before} started. That data exists only in the \
             originals, which are not changed."
        ));
        self.kept.push("Other data, such as buckets and Redis, is not rolled back.".into());
    }

    /// A process gets another image than it has in the live release, and writes to these volumes.
    fn may_last(&mut self, name: &str, process: &Process, image: &str, volumes: &[&str]) {
        // These are not rolled out, so the next run is always that of the target release.
        if volumes.is_empty() || process.once || name == RELEASE {
            return;
        }
        self.lasting_images.push(name.into());
        if self.kept_images.iter().any(|kept| kept == name) {
            return;
        }
        self.warnings.push(format!(
            "`{name}` does not return by itself: it keeps `{image}` even if the rollout fails, because that image may \
             convert the files in {}. A later rollback returns its image only if you ask for that.",
            code(volumes)
        ));
    }

    /// A process returns to the image of `older`, on volumes that the image of `present` has written to.
    fn hand_over(&mut self, name: &str, present: &Release, older: &Release) {
        self.warnings.push(format!(
            "`{name}` returns to {}, which may not be able to read the files in {} if {} has converted them.",
            image_in(older, name),
            code(&volumes_between(&present.spec, &older.spec, name)),
            image_in(present, name)
        ));
    }

    fn remove(&mut self, name: &str) {
        self.removed.push(name.into());
        self.lost.push(format!("`{name}` is removed."));
    }

    /// The volumes and add-ons that the live release has, and the next one has not.
    fn detached(&mut self, live: &ReleaseSpec, processes: &BTreeMap<String, Process>, bindings: &[Binding]) {
        let (old, new) = (mounted(&live.processes), mounted(processes));
        let unmounted = old.difference(&new);
        self.lost.extend(unmounted.map(|name| format!("The volume `{name}` is no longer mounted. Its data is kept.")));
        let stays = |old: &Binding| bindings.iter().any(|new| new.kind == old.kind && new.name == old.name);
        let unbound = live.bindings.iter().filter(|old| !stays(old));
        self.lost.extend(unbound.map(|old| format!("{old} is no longer attached. Its data is kept.")));
        let moves = switches::between(&live.bindings, bindings);
        self.warnings.extend(moves.iter().map(|switch| format!("The release moves {switch}.")));
    }

    fn rollout(&self, live: Option<u32>, settings: &AppSpec) -> String {
        let Some(live) = live else { return "The app's first instances start.".into() };
        let failure = if settings.rollout.on_failure == Some(OnFailure::Hold) {
            "they stay as they are, since `rollout.onFailure` is `hold`".to_owned()
        } else if self.lasting_images.is_empty() {
            format!("the app returns to v{live}")
        } else {
            format!("the app returns to v{live}, except for {}", code(&self.lasting_images))
        };
        format!("New instances replace those of v{live}. If they do not become healthy, {failure}.")
    }
}

fn volumes_between<'a>(newer: &'a ReleaseSpec, older: &ReleaseSpec, name: &str) -> Vec<&'a str> {
    let both = newer.processes.get(name).zip(older.processes.get(name));
    both.map(|(new, old)| shared_volumes(new, old)).unwrap_or_default()
}
