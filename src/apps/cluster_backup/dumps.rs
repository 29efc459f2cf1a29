//! Copies the newest dumps of each database into a cluster's archive, still encrypted, and puts them back in a restore.
//!
//! In: a project's databases, or an archive. Out: entries and summary lines for the archive, or files in the backup
//! location. IO: the backup location and the archive.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use bko_apps_core::project;
use bko_apps_data_core::backups::dump::LOG;
use bko_apps_data_core::dump::{self, About, DUMP};
use bko_backup::{Backup, Identity, Place, Record, State, Upload};
use bko_backup_cluster::{Contents, Contribution, Data, Installation, Reader, Restore};
use bko_base::clock::Clock;
use bko_base::error::{hinted, one_line};
use bko_base::{condition, elapsed, json, printable};
use jiff::Timestamp;

use super::data_object::DataObject;
use super::project_state::ProjectState;
use super::{entry, objects};

/// The suffix of a dump's record, the file with its metadata. The dump has the same name without the suffix.
pub(super) const RECORD: &str = ".json";
/// How long to wait for a listing of the backup location when the archive is stored outside it.
const LIST_TIMEOUT: Duration = Duration::from_secs(90);

/// The objects of a project that are backed up by dumps.
fn databases(project: &ProjectState) -> impl Iterator<Item = &DataObject> {
    project.data.iter().filter(|data| data.kind.is_database())
}

/// The folders with the dumps of a project's databases, which are the same in the location and in an archive.
pub(super) fn folders(project: &ProjectState) -> impl Iterator<Item = String> {
    let namespace = project::namespace(&project.name);
    databases(project).filter_map(move |database| Some(database.dump_folder(&namespace, project.seed.as_ref()?)))
}

/// Finds the dumps for one archive.
pub(super) struct Dumps<'a> {
    /// The backup location if there is one, or why it cannot be listed. Each further try would wait as long again.
    location: Result<Option<Place>, String>,
    /// The installation's key, which the archive holds.
    key: &'a [u8],
    /// Whether the archive is stored outside the backup location. Such an archive is written even while the location
    /// is down, and needs a dump of every database.
    is_saved_elsewhere: bool,
}

/// What an archive takes of one database.
#[derive(Default)]
struct Chosen {
    /// The newest unverified dump, unless a verified one is newer, followed by the newest verified one.
    records: Vec<Record>,
    has_proved: bool,
    /// Why the database's newest dump is not the verified one that the archive gets.
    flaw: Option<String>,
    /// Why the newest of the damaged dumps that were passed over cannot be read.
    damage: Option<String>,
}

impl<'a> Dumps<'a> {
    pub(super) async fn new(installation: &Installation, key: &'a [u8]) -> Result<Self> {
        let is_saved_elsewhere = installation.is_saved_elsewhere;
        let location = match installation.place().await {
            Err(error) if is_saved_elsewhere => Err(unreadable(&error)),
            location => Ok(location?),
        };
        Ok(Self { location, key, is_saved_elsewhere })
    }

    /// Adds the dumps of a project's databases, and names those that the archive lacks.
    pub(super) async fn save(&mut self, state: &ProjectState, all: &mut Contribution<'_>) -> Result<()> {
        let project = &state.name;
        let namespace = &project::namespace(project);
        for database in databases(state) {
            let name = &database.name;
            let what = format!("the data of the {}", database.describe(project));
            let has_log = condition::is_true(&database.status.conditions, LOG);
            let command = format!("bko-install app {} backup {name} --app {project}", database.kind.verb());
            let undumped = format!("{what}, which has no usable dump until you run `{command}`");
            match (self.location.clone(), &state.seed) {
                _ if database.is_external() => all.not_held.push(format!("{what}, which is external")),
                (Ok(None), _) => all.not_held.push(format!("{what}, since no database is dumped without backup.url")),
                (_, None) if self.is_saved_elsewhere => all.failed.push(undumped),
                (_, None) => all.missed.push(format!("{what}, which has no verified dump yet")),
                (Err(why), _) => all.failed.push(format!("{what}, {why}")),
                (Ok(Some(root)), Some(seed)) => {
                    let folder = database.dump_folder(namespace, seed);
                    let identity = Identity::from_hex(&dump::secret(self.key, namespace, seed))?;
                    let location = root.below(&folder)?;
                    match self.choose(&location, &identity).await {
                        Ok(Chosen { records, damage: None, .. }) if self.is_saved_elsewhere && records.is_empty() => {
                            all.failed.push(undumped);
                        }
                        Ok(Chosen { flaw: None, damage: None, has_proved: false, .. }) if has_log => {
                            all.not_held.push(format!(
                                "{what}, which has no dump yet and is restored from its write-ahead log"
                            ));
                        }
                        Ok(chosen) => chosen.add(&location, &folder, project, &what, all)?,
                        // While the whole location is down, the archive cannot be written there either.
                        Err(error) if self.is_saved_elsewhere || root.places().await.is_ok() => {
                            all.failed.push(format!("{what}, {}", unreadable(&error)))
                        }
                        Err(error) => return Err(error),
                    }
                }
            }
        }
        Ok(())
    }

    async fn list(&mut self, location: &Place) -> Result<Vec<Backup>> {
        if !self.is_saved_elsewhere {
            return location.backups().await;
        }
        let listed = tokio::time::timeout(LIST_TIMEOUT, location.backups()).await;
        let listed =
            listed.unwrap_or_else(|_| Err(anyhow!("cannot list {location} within {} s", LIST_TIMEOUT.as_secs())));
        listed.inspect_err(|error| self.location = Err(unreadable(error)))
    }

    /// Chooses the dumps to archive from a database's folder. Each file is tried, since a record may name no key.
    async fn choose(&mut self, location: &Place, identity: &Identity) -> Result<Chosen> {
        let (backups, mut chosen) = (self.list(location).await?, Chosen::default());
        for backup in &backups {
            if backup.state == State::Damaged && backup.size.is_some() {
                chosen.damage.get_or_insert(format!("{} does not match its record", location.locate(&backup.name)));
            }
            let Some(record) = backup.record() else { continue };
            let name = record.name.strip_suffix(DUMP).unwrap_or(&record.name);
            let Ok(about) = About::parse(&record.about) else {
                chosen.flaw.get_or_insert(format!("this version cannot read its dump {name}"));
                continue;
            };
            if !about.is_proved && !chosen.records.is_empty() {
                continue;
            }
            match verify(location, record, identity).await {
                Ok(true) => {}
                Ok(false) => {
                    chosen.flaw.get_or_insert(format!("the installation's key cannot decrypt its dump {name}"));
                    continue;
                }
                // After a second failure the location is the likely cause, and each further dump would wait for it.
                Err(_) if chosen.damage.is_some() => break,
                Err(error) => {
                    chosen.damage =
                        Some(format!("cannot read {}: {}", location.locate(&record.name), one_line(&error)));
                    continue;
                }
            }
            chosen.records.push(record.clone());
            chosen.has_proved = about.is_proved;
            if about.is_proved {
                break;
            }
            chosen.flaw.get_or_insert(format!("its dump {name}, which the archive contains, is not verified"));
        }
        Ok(chosen)
    }
}

/// Whether the key decrypts a dump. All of it is read, since a later failure in its middle would abort the archive.
async fn verify(location: &Place, record: &Record, identity: &Identity) -> Result<bool> {
    if !location.read(&record.name).await?.is_opened_by(identity).await? {
        return Ok(false);
    }
    location.read(&record.name).await?.expecting(record.digest.clone()).copy_to(&mut tokio::io::sink()).await?;
    Ok(true)
}

fn unreadable(error: &anyhow::Error) -> String {
    format!("since the backup location cannot be read: {}", printable::line(&one_line(error), 500))
}

/// The time in the name of a dump, which `pg info` shows too. Its Job may have begun later.
fn begun(record: &Record) -> Timestamp {
    record.name.strip_suffix(DUMP).and_then(dump::begun).unwrap_or(record.created)
}

/// The time of a dump, and its age.
pub(super) fn dated(created: Timestamp) -> String {
    format!("as of {created:.0}, {} ago", elapsed::one_unit(elapsed::between(created, Clock::default().now())))
}

impl Chosen {
    /// Adds the chosen dumps and their flaws to the archive. Each dump is checked against its record as it is read.
    fn add(self, location: &Place, folder: &str, project: &str, what: &str, all: &mut Contribution<'_>) -> Result<()> {
        if let Some(damage) = &self.damage {
            all.failed.push(format!("{what} in its newest dump: {}", printable::line(damage, 500)));
        }
        match (self.flaw, self.records.last().filter(|_| self.has_proved)) {
            (None, Some(_)) => {}
            (None, None) if self.damage.is_some() => {}
            (None, None) => all.missed.push(format!("{what}, which has no verified dump yet")),
            (Some(flaw), None) => all.missed.push(format!("{what} in a verified dump: {flaw}")),
            (Some(flaw), Some(proved)) => {
                all.missed.push(format!("{what} in a verified dump later than {:.0}: {flaw}", begun(proved)));
            }
        }
        for record in self.records {
            all.bytes += record.digest.size;
            all.dated.push(format!("{what} {}", dated(begun(&record))));
            let name = format!("{folder}{}", record.name);
            all.data.push(entry::new(project, format!("{name}{RECORD}"), serde_json::to_vec(&record)?));
            let location = location.clone();
            let open = async move {
                let download = location.read(&record.name).await?.expecting(record.digest);
                anyhow::Ok::<Reader>(Box::pin(download.into_reader()))
            };
            all.data.push(Data { name, project: Some(project.to_owned()), open: Box::pin(open) });
        }
        Ok(())
    }
}

/// The time of the dump that a database will be restored from, and whether the backup location could be searched for it.
pub(super) async fn newest_at(
    restore: &Restore<'_>,
    project: &str,
    database: &DataObject,
) -> Option<(Timestamp, bool)> {
    let seed = objects::seed(objects::of_project(restore.contents.objects(), project))?;
    let folder = database.dump_folder(&project::namespace(project), &seed);
    let archived = archived_at(restore.contents, &folder).await;
    let Some(location) = restore.contents.location() else { return archived.map(|time| (time, false)) };
    match async { location.below(&folder)?.backups().await }.await {
        Ok(stored) => stored.iter().filter_map(Backup::record).map(begun).chain(archived).max().map(|it| (it, true)),
        Err(_) => archived.map(|time| (time, false)),
    }
}

/// The time of the verified dump that the archive has of this folder.
async fn archived_at(contents: &dyn Contents, folder: &str) -> Option<Timestamp> {
    for held in contents.data().iter().filter(|held| held.name.starts_with(folder)) {
        let Some(name) = held.name.strip_suffix(RECORD) else { continue };
        // The step that puts a dump back says why its record cannot be read.
        let Ok((_, record)) = record(contents, name).await else { continue };
        if About::parse(&record.about).is_ok_and(|about| about.is_proved) {
            return Some(begun(&record));
        }
    }
    None
}

/// The record of a dump in the archive, and its text.
async fn record(contents: &dyn Contents, name: &str) -> Result<(Vec<u8>, Record)> {
    let text = entry::read(contents, &format!("{name}{RECORD}"), 1 << 20).await?;
    let record = json::from_slice(&text).with_context(|| format!("cannot parse the record of {name}"))?;
    Ok((text, record))
}

/// Copies a dump from the archive to the backup location, where its database looks for it, unless it is there.
pub(super) async fn put_back(restore: &Restore<'_>, project: &str, name: &str) -> Result<()> {
    let (installation, contents) = (restore.installation, restore.contents);
    let own = format!("databases/{}/", project::namespace(project));
    let named = name.rsplit_once('/').filter(|_| name.starts_with(&own));
    let (folder, file) =
        named.with_context(|| format!("{name:?} is not the name of a dump of the project {project}"))?;
    let nowhere = hinted("restoring a database needs a backup location, and none is configured", "set backup.url");
    let location = installation.writable_place().await?.ok_or(nowhere)?.below(folder)?;
    let (text, record) = record(contents, name).await?;
    if location.has(file).await? {
        let found = location.read(file).await?.copy_to(&mut tokio::io::sink()).await?;
        let path = location.locate(file);
        let mismatch = hinted(format!("{path} differs from the dump in the archive"), "move that file elsewhere");
        ensure!(found == record.digest, mismatch);
        if location.has(&format!("{file}{RECORD}")).await? {
            return Ok(());
        }
        // An earlier run was cut off before the record.
        return location.put(&format!("{file}{RECORD}"), &text).await;
    }
    location.delete(&format!("{file}{RECORD}")).await?;
    let bytes = contents.read(name).await?;
    let mut upload = Upload::begin_encrypted(&location, file, record.created).await?;
    match upload.copy(bytes).await {
        Ok(_) => upload.finish(record.about).await.map(drop),
        Err(error) => {
            upload.abort().await;
            Err(error)
        }
    }
}

#[cfg(test)]
mod tests;
