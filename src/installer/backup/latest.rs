//! The state that a restore returns to: one archive or save, and the earlier ones that complete it. IO: the API server
//! and the backup location.

use anyhow::{Context as _, Result};
use bko_backup::{Archive, Backup, Identity, Place};
use bko_base::error::one_line;
use kube::Client;

use crate::api;
use crate::contract::{Closing, Contributor, Verdict};
use crate::layout::{Lent, Opened};
use crate::shelf::{SAVES, Shelved};
use crate::summary::Summary;

/// Which backup a verb wants if none is named.
#[derive(Clone, Copy, Default)]
pub(crate) struct Wanted<'a> {
    /// Whether it wants the last state. Otherwise it prefers an archive to a later save.
    is_last_state: bool,
    projects: &'a [String],
}

impl<'a> Wanted<'a> {
    /// What was lost returns to its last state. What still exists is in that state already, so restoring it means
    /// returning to the newest archive.
    pub(crate) async fn by_restore(
        client: &Client,
        contributors: &[Contributor],
        is_installed: bool,
        projects: &'a [String],
    ) -> Result<Self> {
        let mut is_last_state = !is_installed;
        for project in projects.iter().filter(|_| is_installed) {
            for path in contributors.iter().filter_map(|it| (it.project_path)(project)) {
                is_last_state |= api::get(client, &path).await?.is_none();
            }
        }
        Ok(Self { is_last_state, projects })
    }

    /// Chooses among archives and saves, of which the newest comes first.
    pub(crate) fn pick<'s>(&self, all: &'s [Shelved]) -> Option<&'s Shelved> {
        all.iter().min_by_key(|shelved| {
            let summary = Summary::of_backup(&shelved.backup).unwrap_or_default();
            let lacks_project = !self.projects.iter().all(|project| summary.may_hold(project));
            // A `cluster init` on the new server saves an empty installation, which must not hide the lost one.
            (lacks_project, is_blank(&shelved.installation, all), shelved.is_save && !self.is_last_state)
        })
    }
}

/// Whether an installation has written only saves without any project.
fn is_blank(installation: &str, all: &[Shelved]) -> bool {
    let is_empty = |backup| Summary::of_backup(backup).is_some_and(|it| it.projects.as_deref() == Some(""));
    all.iter().filter(|it| it.installation == installation).all(|it| it.is_save && is_empty(&it.backup))
}

/// Opens archives and saves.
pub(crate) struct Opener<'a> {
    pub(crate) identities: &'a [Identity],
    pub(crate) max_json_values: u64,
}

impl Opener<'_> {
    /// Opens one, and those of the same installation that have what it lacks.
    pub(crate) async fn open(&self, place: &Place, name: &str) -> Result<Opened> {
        let mut opened = self.open_one(place, name).await?;
        let archives = if opened.manifest.is_save { place.parent() } else { place.clone() };
        if !opened.manifest.borrowed.is_empty() {
            // The save has all that apps need, so a damaged archive does not stop the restore.
            match self.newest_archive(&archives, &opened).await {
                Ok(archive) => opened.earlier.push((Lent::Streams, archive)),
                Err(error) => opened.manifest.not_held.push(format!(
                    "the build history and second copies of dumps, which only a full archive has: {}",
                    one_line(&error)
                )),
            }
        }
        if !opened.manifest.left_out.is_empty() {
            self.add_left_out(&archives, &mut opened).await?;
        }
        Ok(opened)
    }

    async fn open_one(&self, place: &Place, name: &str) -> Result<Opened> {
        let archive = Archive::open(place, name, self.identities).await?.with_most_values(self.max_json_values);
        Opened::new(archive, place, self.identities.to_vec()).await
    }

    async fn newest_archive(&self, archives: &Place, save: &Opened) -> Result<Opened> {
        let backups = archives.backups().await?;
        let good = backups.iter().filter_map(Backup::record);
        let chosen = good.min_by_key(|record| (record.created > save.created(), Summary::of(record).incomplete));
        let archive = self.open_one(archives, &chosen.context("none has been written yet")?.name).await?;
        anyhow::ensure!(archive.is_sibling_of(save), "the one in {archives} belongs to another installation");
        Ok(archive)
    }

    /// Adds each project that could not be saved from the last archive or save that did not fail on it.
    async fn add_left_out(&self, archives: &Place, opened: &mut Opened) -> Result<()> {
        let mut earlier = Vec::new();
        for place in [archives.clone(), archives.below(SAVES)?] {
            let backups = place.backups().await?;
            let records = backups.iter().filter_map(Backup::record).filter(|it| it.created < opened.created());
            earlier.extend(records.map(|record| (place.clone(), record.clone())));
        }
        earlier.sort_by_key(|(_, record)| std::cmp::Reverse(record.created));
        let mut wanted = opened.manifest.left_out.clone();
        for (place, record) in earlier {
            let summary = Summary::of(&record);
            let mut projects: Vec<_> = wanted.extract_if(.., |project| !summary.leaves_out(project)).collect();
            if projects.is_empty() {
                continue;
            }
            match self.open_one(&place, &record.name).await {
                Ok(lender) if lender.is_sibling_of(opened) => {
                    let held = lender.projects()?;
                    projects.retain(|project| held.contains(project));
                    opened.earlier.push((Lent::Projects(projects), lender));
                }
                // An older one may still open. The verdicts name the time that each project returns to.
                _ => wanted.extend(projects),
            }
        }
        Ok(())
    }
}

/// Reports each chosen project that the restored archive left out, so that none is lost or set back unnoticed.
pub(crate) fn left_out_projects<'a>(opened: &Opened, chosen: &[String]) -> Vec<Closing<'a>> {
    let closing = |project: &String| {
        let lends = |lent: &Lent| matches!(lent, Lent::Projects(projects) if projects.contains(project));
        let lender = opened.earlier.iter().find(|(lent, _)| lends(lent));
        let message = match lender {
            Some((_, lender)) => format!(
                "the project is restored to its state of {}, because it could not be backed up after that",
                lender.id
            ),
            None => "the project could not be backed up, and no earlier archive next to this one contains it; if \
                 another archive does, restore it with --project and --archive"
                .to_owned(),
        };
        let line = format!("report on the project {project}: {message}");
        let verdict = Verdict { name: format!("project {project}"), up: lender.is_some(), message };
        Closing { line, run: Box::pin(async { Ok(vec![verdict]) }) }
    };
    opened.manifest.left_out.iter().filter(|it| chosen.is_empty() || chosen.contains(it)).map(closing).collect()
}

#[cfg(test)]
mod tests;
