//! The Builds and Releases of all apps, divided into those that must stay and those that may be trimmed.
//!
//! In: a client. Out: [`History`]. IO: three lists.

use std::collections::BTreeMap;
use std::time::SystemTime;

use bko_apps_core::api::{App, Build, Release, ReleasePhase, annotation};
use bko_apps_core::rehearsal_request::is_rehearsal_build;
use bko_apps_core::{preview, project};
use kube::api::ObjectMeta;
use kube::{Client, ResourceExt as _};

use crate::collect::named::{Named, each};
use crate::error::Error;

#[derive(Default)]
pub(super) struct History {
    /// What the Apps themselves refer to.
    pub(super) apps: Named,
    /// When the oldest unfinished build of a project was created, by the project's id.
    pub(super) building_since: BTreeMap<String, SystemTime>,
    /// By namespace.
    projects: BTreeMap<String, Project>,
}

#[derive(Default)]
struct Project {
    id: String,
    is_preview: bool,
    /// False without an App, during a restore, and while a rollback has yet to choose its release.
    may_be_trimmed: bool,
    live: Option<u32>,
    target: Option<u32>,
    latest_release: Option<u32>,
    latest_build: Option<u32>,
    latest_rehearsal_build: Option<u32>,
    builds: BTreeMap<u32, Entry>,
    releases: BTreeMap<u32, Entry>,
}

/// A Build or a Release.
pub(super) struct Entry {
    /// The hashes of its images and its source, in hex.
    pub(super) hashes: Vec<String>,
    /// The namespace and name of a Release that is not marked as trimmed.
    pub(super) unmarked: Option<(String, String)>,
    created: SystemTime,
    is_active: bool,
    was_live: bool,
    /// The build that made a Release's image.
    build: Option<u32>,
}

impl Entry {
    fn new(metadata: &ObjectMeta, named: Named, is_active: bool) -> Self {
        let created = metadata.creation_timestamp.as_ref().map_or(SystemTime::UNIX_EPOCH, |time| time.0.into());
        let hashes = named.digests.into_iter().chain(named.sources).collect();
        Self { hashes, unmarked: None, created, is_active, was_live: false, build: None }
    }
}

impl History {
    /// Lists in the order of [`Named::list`], for the same reason.
    pub(super) async fn list(client: &Client) -> Result<Self, Error> {
        let mut history = Self::default();
        each(client, |app| history.add_app(app)).await?;
        each(client, |build| history.add_build(build)).await?;
        each(client, |release| history.add_release(release)).await?;
        Ok(history)
    }

    pub(super) fn add_app(&mut self, app: &App) {
        self.apps.app(app);
        let Some(status) = &app.status else { return };
        let requested = app.annotations().get(annotation::ROLLBACK_TO).filter(|request| !request.is_empty());
        let awaits_rollback =
            requested.is_some() && requested != status.rollback.as_ref().map(|answer| &answer.request);
        let namespace = app.namespace().unwrap_or_default();
        let project = Project {
            id: project::id(app),
            is_preview: preview::parent(&app.metadata).is_some(),
            may_be_trimmed: status.restored.is_none() && !awaits_rollback && !self.projects.contains_key(&namespace),
            live: status.live_release,
            target: status.target_release,
            latest_release: status.latest_release,
            latest_build: status.latest_build,
            ..Project::default()
        };
        self.projects.insert(namespace, project);
    }

    pub(super) fn add_build(&mut self, build: &Build) {
        let mut named = Named::default();
        named.build(build);
        let entry = Entry::new(&build.metadata, named, !build.phase().has_ended());
        let project = self.projects.entry(build.namespace().unwrap_or_default()).or_default();
        if entry.is_active {
            let since = self.building_since.entry(project.id.clone()).or_insert(entry.created);
            *since = entry.created.min(*since);
        }
        if is_rehearsal_build(build) {
            project.latest_rehearsal_build = project.latest_rehearsal_build.max(Some(build.spec.number));
        }
        project.builds.insert(build.spec.number, entry);
    }

    pub(super) fn add_release(&mut self, release: &Release) {
        let (mut named, namespace) = (Named::default(), release.namespace().unwrap_or_default());
        named.release(release);
        let is_active = release.phase().is_under_way() || release.phase() == ReleasePhase::Live;
        let entry = Entry {
            unmarked: (!release.is_trimmed()).then(|| (namespace.clone(), release.name_any())),
            was_live: release.status.as_ref().is_some_and(|status| status.live_at.is_some()),
            build: release.spec.build,
            ..Entry::new(&release.metadata, named, is_active)
        };
        self.projects.entry(namespace).or_default().releases.insert(release.spec.number, entry);
    }

    /// The entries that must stay, and the others in the order of deletion: those of previews, then the oldest.
    pub(super) fn divide(&self) -> (Vec<&Entry>, Vec<&Entry>) {
        let (mut needed, mut old) = (Vec::new(), Vec::new());
        for project in self.projects.values() {
            for (entry, is_needed) in project.entries() {
                if is_needed || !project.may_be_trimmed {
                    needed.push(entry);
                } else {
                    old.push((project.is_preview, entry));
                }
            }
        }
        old.sort_by_key(|&(is_preview, entry)| (!is_preview, entry.created));
        (needed, old.into_iter().map(|(_, entry)| entry).collect())
    }
}

impl Project {
    /// Each entry, and whether a rollout, a plain rollback, a rehearsal, a promotion or a backup can need it.
    fn entries(&self) -> Vec<(&Entry, bool)> {
        let live_images = self.live.and_then(|live| self.releases.get(&live)).map(|live| &live.hashes);
        let earlier = || self.releases.range(..self.live.unwrap_or(0)).rev().filter(|(_, release)| release.was_live);
        let previous = earlier().next().map(|(number, _)| *number);
        // After a restart or a change of config vars, the previous release has the live image.
        let previous_code = earlier().find(|(_, old)| Some(&old.hashes) != live_images).map(|(number, _)| *number);
        let needed_releases = [self.live, self.target, previous, previous_code];
        let (mut entries, mut needed_builds) = (Vec::new(), vec![self.latest_rehearsal_build]);
        for (&number, release) in &self.releases {
            let number = Some(number);
            let is_needed = release.is_active || number >= self.latest_release || needed_releases.contains(&number);
            needed_builds.extend(is_needed.then_some(release.build));
            entries.push((release, is_needed));
        }
        for (&number, build) in &self.builds {
            let number = Some(number);
            entries.push((build, build.is_active || number >= self.latest_build || needed_builds.contains(&number)));
        }
        entries
    }
}
