//! The archives of a place, and which of them a verb means.
//!
//! Each installation writes to `archives/ID/` and prunes only there. So a new cluster, restored or empty, never
//! pushes out the archives of the one that was lost.

use std::path::PathBuf;

use anyhow::Result;
use bko_backup::{Backup, Place, S3Flags};
use bko_base::error::{Failure, failed, usage};
use bko_engine::cli::bundle::BundleArgs;
use bko_engine::cli::{Global, connect, report};

use crate::installation::{self, Installation};
use crate::latest::Wanted;
use crate::outcome::Listed;
use crate::recovery::RecoveryFile;

/// What the record beside an archive says in `about.of`.
pub(crate) const OF_CLUSTER: &str = "cluster";
pub(crate) const OF_STATE_DIR: &str = "state-dir";
/// The folder below an installation's archives that has its saves of changes.
pub(crate) const SAVES: &str = "changes";

/// Where one installation keeps its archives.
pub(crate) fn of(place: &Place, id: &str) -> Result<Place> {
    place.below("archives")?.below(id)
}

/// An archive, and where it lies.
pub(crate) struct Shelved {
    pub(crate) place: Place,
    /// Empty for one that lies in the place itself.
    pub(crate) installation: String,
    pub(crate) is_save: bool,
    pub(crate) backup: Backup,
}

impl Shelved {
    pub(crate) fn listed(&self) -> Listed {
        let (installation, backup) = (self.installation.clone(), &self.backup);
        let path = [installation.as_str(), if self.is_save { SAVES } else { "" }, &backup.name];
        let name = Vec::from_iter(path.into_iter().filter(|part| !part.is_empty())).join("/");
        let (size, proved) = (backup.size.unwrap_or_default(), backup.record().is_some());
        Listed { name, created: backup.created, installation, size, proved }
    }
}

/// The archives of all installations, newest first.
pub(crate) async fn list(place: &Place) -> Result<Vec<Shelved>> {
    list_kind(place, false).await
}

/// The archives and the saves of changes of all installations, newest first.
pub(crate) async fn list_all(place: &Place) -> Result<Vec<Shelved>> {
    let mut all = list(place).await?;
    all.extend(list_kind(place, true).await?);
    all.sort_by_key(|shelved| std::cmp::Reverse(shelved.backup.created));
    Ok(all)
}

async fn list_kind(place: &Place, is_save: bool) -> Result<Vec<Shelved>> {
    let mut shelves = vec![(String::new(), place.clone())];
    for id in place.below("archives")?.places().await? {
        shelves.push((id.clone(), of(place, &id)?));
    }
    let mut all = Vec::new();
    for (id, place) in shelves {
        let place = if is_save { place.below(SAVES)? } else { place };
        let backups = place.backups().await?.into_iter();
        all.extend(backups.map(|backup| Shelved { place: place.clone(), installation: id.clone(), is_save, backup }));
    }
    all.sort_by_key(|shelved| std::cmp::Reverse(shelved.backup.created));
    Ok(all)
}

/// Where archives are read from.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SourceArgs {
    /// A backup location such as s3://BUCKET/PREFIX or a folder, or one archive in it [default: the installation's own]
    #[arg(long, value_name = "LOCATION|ARCHIVE")]
    from: Option<String>,
    /// An archive on this machine
    #[arg(long, value_name = "FILE", conflicts_with_all = ["from", "archive"])]
    file: Option<PathBuf>,
    /// An archive or a save of changes in the location, as listed by `cluster backups` [default: the newest archive
    /// that was read back, or a later save when restoring a lost cluster or app]
    #[arg(long, value_name = "NAME")]
    pub(crate) archive: Option<String>,
    #[command(flatten)]
    pub(crate) s3: S3Flags,
}

/// A place, and the one archive in it that the flags name.
pub(crate) struct Source {
    pub(crate) place: Place,
    pub(crate) only: Option<String>,
}

impl SourceArgs {
    /// These flags, with the location of a recovery file unless they name another.
    pub(crate) fn completed_by(&self, recovery: &RecoveryFile) -> Result<Self, Failure> {
        if self.from.is_none() && self.file.is_none() {
            recovery.require_folder()?;
        }
        let from = self.from.clone().or_else(|| self.file.is_none().then(|| recovery.location.clone()));
        Ok(Self { from, s3: recovery.s3_flags(&self.s3), ..self.clone() })
    }

    /// The cluster is asked only where no flag names a place.
    pub(crate) async fn source(
        &self,
        global: &Global,
        namespace: Option<&str>,
        flags: &BundleArgs,
    ) -> Result<Source, Failure> {
        let file = self.file.as_ref().map(|path| path.display().to_string());
        if let Some(archive) = file.as_ref().or(self.from.as_ref().filter(|from| from.ends_with(".age"))) {
            let (place, name) = self.s3.object(archive)?;
            return Ok(Source { place, only: Some(name) });
        }
        if let Some(from) = &self.from {
            return Ok(Source { place: self.s3.place(from)?, only: None });
        }
        let client = connect::connect(global).await?;
        let found = installation::expect(&client, global, namespace).await?;
        let installation =
            Installation::render(&client, global, flags, &found.record.run.settings, found.stored.as_ref())?;
        let place = installation.place().await?;
        Ok(Source { place: place.ok_or_else(|| no_place("--from or --file"))?, only: None })
    }
}

pub(crate) fn no_place(flags: &str) -> Failure {
    usage("the installation has no backup location")
        .hint(format!("specify one with {flags}, or set backup.url as in docs/operate/backup.md"))
}

impl Source {
    /// The archive of this name, else the good one of this kind that is wanted.
    pub(crate) async fn choose(
        &self,
        name: Option<&str>,
        of: Option<&str>,
        wanted: Wanted<'_>,
        global: &Global,
    ) -> Result<(Place, String), Failure> {
        if let Some(only) = &self.only {
            return Ok((self.place.clone(), only.clone()));
        }
        let mut all = list_all(&self.place).await?;
        all.retain(|shelved| match name {
            Some(name) => shelved.listed().name == name || shelved.backup.name == name,
            None => shelved.backup.record().is_some_and(|record| of.is_none_or(|of| record.about["of"] == of)),
        });
        let Some(newest) = wanted.pick(&all) else {
            let which = name.map_or("that was read back".to_owned(), |name| format!("{name:?}"));
            let error = format!("{} has no archive {which}", self.place);
            return Err(failed(error).hint("list the archives with `bko-install cluster backups`"));
        };
        if let Some(other) = all.iter().find(|other| other.installation != newest.installation) {
            let other = other.listed().name;
            report::message(global, &format!("warning: another installation has archives here too, such as {other}"));
        }
        let last = all.iter().find(|other| other.installation == newest.installation);
        if let Some(later) = last.filter(|last| last.backup.created > newest.backup.created) {
            report::message(global, &format!("note: `--archive {}` chooses a later state", later.listed().name));
        }
        Ok((newest.place.clone(), newest.backup.name.clone()))
    }
}
