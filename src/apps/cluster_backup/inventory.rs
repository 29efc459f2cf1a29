//! The data of apps that a backup location holds, as the names of its files tell. IO: that location.

use std::fmt;

use anyhow::Result;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::project;
use bko_apps_data_core::dump::log::{BASES, Chain, Piece};
use bko_apps_data_core::{dump, restic};
use bko_backup::Place;
use bko_base::dns;
use jiff::Timestamp;

use super::dumps::RECORD;

/// One database, volume, bucket or Redis that has a folder there.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Stored {
    pub(crate) project: String,
    /// Stands for the project's seed, from which its key is derived.
    pub(crate) tag: String,
    pub(super) kind: DataKind,
    pub(super) name: String,
}

/// When data was backed up, by the clock of the cluster that had it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Activity {
    /// When its newest backup, or the newest chain of its log, was begun.
    pub(super) begun: Timestamp,
    /// The time of its newest state, which a log takes beyond that.
    pub(crate) until: Timestamp,
}

/// The [`Stored::tag`] of a seed.
pub(super) fn tag(seed: &[u8]) -> String {
    dump::folder("", seed, "").split('/').nth(2).unwrap_or_default().to_owned()
}

impl fmt::Display for Stored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.row().archive_noun, self.name)
    }
}

impl Stored {
    /// The folder of its dumps, or of its restic repository, with a slash at its end.
    pub(super) fn folder(&self) -> String {
        let (namespace, tag, name) = (project::namespace(&self.project), &self.tag, &self.name);
        let suffix = self.kind.addon().and_then(AddonKind::engine).map_or("", |engine| engine.folder_suffix);
        match restic::Kind::of(self.kind) {
            None => format!("databases/{namespace}/{tag}/{name}{suffix}/"),
            Some(kind) => format!("volumes/{namespace}/{tag}/{}/{name}/", kind.word()),
        }
    }

    /// The folder of a database's log.
    pub(super) fn log_folder(&self) -> Option<String> {
        self.kind.is_database().then(|| self.folder().replacen("databases/", "logs/", 1))
    }

    /// The command that brings its newest state back. A database replays its log only under its own name, and the
    /// other kinds refuse theirs.
    pub(crate) fn restore_command(&self) -> String {
        let Self { project, name, .. } = self;
        let target = match self.kind {
            kind if kind.is_database() => name.clone(),
            DataKind::Volume => format!("{name}-restored --storage SIZE"),
            _ => format!("{name}-restored"),
        };
        format!("bko-install app {} restore {name} --as {target} --app {project}", self.kind.verb())
    }

    /// `None` if its folders hold neither a finished backup nor any log.
    pub(crate) async fn activity(&self, root: &Place) -> Result<Option<Activity>> {
        let (mut begun, mut until) = (newest_backup(&root.below(&self.folder())?).await?, None);
        if let Some(log) = self.log_folder().map(|folder| root.below(&folder)).transpose()? {
            begun = begun.max(newest_backup(&log.below(BASES)?).await?);
            let chains = log.places().await?.into_iter().filter_map(|name| Chain::parse(&name).ok().flatten());
            if let Some(chain) = chains.max() {
                let files = log.below(&chain.name())?.list().await?;
                until = files.iter().filter_map(|file| Some(Piece::parse(&file.name, chain.timeline)?.until)).max();
                begun = begun.max(Some(chain.begun));
            }
        }
        Ok(begun.map(|begun| Activity { begun, until: until.map_or(begun, |until| until.max(begun)) }))
    }
}

async fn newest_backup(place: &Place) -> Result<Option<Timestamp>> {
    let files = place.list().await?;
    Ok(files.iter().filter_map(|file| dump::begun(file.name.strip_suffix(RECORD)?.split('.').next()?)).max())
}

/// These names go into commands and API paths, and a NAS may add folders of its own.
async fn names(root: &Place, folder: &str) -> Result<Vec<String>> {
    Ok(root.below(folder)?.places().await?.into_iter().filter(|name| dns::is_name(name)).collect())
}

/// The data of these projects, or of all if none is named.
pub(crate) async fn list(root: &Place, projects: &[String]) -> Result<Vec<Stored>> {
    let mut all = Vec::new();
    for (top, kinds) in [("databases", &[None][..]), ("logs", &[None]), ("volumes", &restic::Kind::ALL.map(Some))] {
        for namespace in names(root, top).await? {
            let project = namespace.strip_prefix(&project::namespace("")).map(str::to_owned);
            let Some(project) = project.filter(|name| projects.is_empty() || projects.contains(name)) else { continue };
            for tag in names(root, &format!("{top}/{namespace}")).await? {
                for &storage in kinds {
                    let folder = format!("{top}/{namespace}/{tag}/{}", storage.map_or("", restic::Kind::word));
                    for last in names(root, &folder).await? {
                        let database = || dump::database_of(&last).map(|(kind, name)| (DataKind::from(kind), name));
                        let named = storage.map(|kind| (DataKind::from(kind), last.as_str())).or_else(database);
                        let Some((kind, name)) = named else { continue };
                        all.push(Stored { project: project.clone(), tag: tag.clone(), kind, name: name.into() });
                    }
                }
            }
        }
    }
    // A database is listed twice if it has both dumps and a log.
    all.sort_by_cached_key(|it| {
        (it.project.clone(), it.tag.clone(), restic::Kind::of(it.kind), it.name.clone(), it.kind.name())
    });
    all.dedup();
    Ok(all)
}
