//! The newest dumps of each database, copied as they lie in the place for backups. IO: that place.

use std::io::Cursor;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use bko_apps_addons_core::dump::{self, About, DUMP};
use bko_apps_addons_core::postgres::LOG;
use bko_apps_core::project;
use bko_backup::{Backup, Identity, Place, Record, State, Upload};
use bko_backup_cluster::{Contents, Contribution, Data, Installation, Reader};
use bko_base::clock::Clock;
use bko_base::object::Live;
use bko_base::{elapsed, printable};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use serde::Deserialize as _;
use serde_json::Value;
use tokio::io::AsyncReadExt as _;

/// How the name of a dump's record ends. The dump has the name without it.
pub(super) const RECORD: &str = ".json";
/// How long an archive that goes elsewhere waits for a list of the place.
const LIST_TIMEOUT: Duration = Duration::from_secs(90);

/// The namespace of a database and the seed of its project, once that has had any dump.
fn seed<'a, 'd>(mut objects: impl Iterator<Item = &'a Value>, database: &'d Value) -> Option<(&'d str, Vec<u8>)> {
    let namespace = Live(database).namespace()?;
    let secret = objects.find(|object| {
        object["kind"] == "Secret"
            && (Live(object).namespace(), Live(object).name()) == (Some(namespace), Some(dump::SEED_SECRET))
    })?;
    Some((namespace, ByteString::deserialize(&secret["data"][dump::SEED]).ok()?.0))
}

/// The folders with the dumps of a project's databases, which are the same in the location and in an archive.
pub(super) fn folders(objects: &[Value]) -> impl Iterator<Item = String> {
    objects.iter().filter(|object| object["kind"] == "Postgres").filter_map(|database| {
        let (namespace, seed) = seed(objects.iter(), database)?;
        Some(dump::folder(namespace, &seed, Live(database).name()?))
    })
}

/// Whether its log is being stored, and a proved base leads to it.
fn has_log(database: &Value) -> bool {
    let mut conditions = database["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|told| told["type"] == LOG && told["status"] == "True")
}

/// Finds the dumps for one archive.
pub(super) struct Dumps<'a> {
    /// The place if there is one, or why it cannot be listed. Each further try would wait as long again.
    place: Result<Option<Place>, String>,
    /// The installation's key, which the archive holds.
    key: &'a [u8],
    /// Whether the archive goes elsewhere. It is then written even while the place is down, and needs every dump.
    may_lack: bool,
}

/// What an archive takes of one database.
#[derive(Default)]
struct Chosen {
    /// The newest dump that is unproved, unless a proved one is newer, and then the newest proved one.
    records: Vec<Record>,
    has_proved: bool,
    /// Why the newest dump is not that proved one.
    flaw: Option<String>,
    /// Why the newest of the damaged dumps that were passed over cannot be read.
    damage: Option<String>,
}

impl<'a> Dumps<'a> {
    pub(super) async fn new(installation: &Installation, key: &'a [u8]) -> Result<Self> {
        let may_lack = installation.is_saved_elsewhere;
        let place = match installation.place().await {
            Err(error) if may_lack => Err(unreadable(&error)),
            place => Ok(place?),
        };
        Ok(Self { place, key, may_lack })
    }

    /// Adds the dumps of a project's databases, and names those that the archive lacks.
    pub(super) async fn save(&mut self, project: &str, objects: &[Value], all: &mut Contribution<'_>) -> Result<()> {
        for database in objects.iter().filter(|object| object["kind"] == "Postgres") {
            let name = Live(database).name().unwrap_or_default();
            let what = format!("the data of the database {name} of the project {project}");
            let undumped = || {
                format!(
                    "{what}, which has no usable dump until you run `bko-install app pg backup {name} --app {project}`"
                )
            };
            match (self.place.clone(), seed(objects.iter(), database)) {
                _ if database["status"]["provider"] == "external" => {
                    all.not_held.push(format!("{what}, which is external"));
                }
                (Ok(None), _) => all.not_held.push(format!("{what}, since no database is dumped without backup.url")),
                (_, None) if self.may_lack => all.failed.push(undumped()),
                (_, None) => all.missed.push(format!("{what}, which has no proved dump yet")),
                (Err(why), _) => all.failed.push(format!("{what}, {why}")),
                (Ok(Some(root)), Some((namespace, seed))) => {
                    let folder = dump::folder(namespace, &seed, name);
                    let identity = Identity::from_hex(&dump::secret(self.key, namespace, &seed))?;
                    let place = root.below(&folder)?;
                    match self.choose(&place, &identity).await {
                        Ok(Chosen { records, damage: None, .. }) if self.may_lack && records.is_empty() => {
                            all.failed.push(undumped());
                        }
                        Ok(Chosen { flaw: None, damage: None, has_proved: false, .. }) if has_log(database) => {
                            all.not_held.push(format!("{what}, which has no dump yet and comes back from its log"));
                        }
                        Ok(chosen) => chosen.add(&place, &folder, project, &what, all)?,
                        // While the whole location is down, the archive cannot be written there either.
                        Err(error) if self.may_lack || root.places().await.is_ok() => {
                            all.failed.push(format!("{what}, {}", unreadable(&error)))
                        }
                        Err(error) => return Err(error),
                    }
                }
            }
        }
        Ok(())
    }

    async fn list(&mut self, place: &Place) -> Result<Vec<Backup>> {
        if !self.may_lack {
            return place.backups().await;
        }
        let listed = tokio::time::timeout(LIST_TIMEOUT, place.backups()).await;
        let listed = listed.unwrap_or_else(|_| Err(anyhow!("cannot list {place} within {} s", LIST_TIMEOUT.as_secs())));
        listed.inspect_err(|error| self.place = Err(unreadable(error)))
    }

    /// The head of each file decides, since a record may name no key.
    async fn choose(&mut self, place: &Place, identity: &Identity) -> Result<Chosen> {
        let (backups, mut chosen) = (self.list(place).await?, Chosen::default());
        for backup in &backups {
            if backup.state == State::Damaged && backup.size.is_some() {
                chosen.damage.get_or_insert(format!("{} does not match its record", place.locate(&backup.name)));
            }
            let Some(record) = backup.record() else { continue };
            let name = record.name.strip_suffix(DUMP).unwrap_or(&record.name);
            let Ok(about) = About::parse(&record.about) else {
                chosen.flaw.get_or_insert(format!("this release does not understand its dump {name}"));
                continue;
            };
            if !about.is_proved && !chosen.records.is_empty() {
                continue;
            }
            match verify(place, record, identity).await {
                Ok(true) => {}
                Ok(false) => {
                    chosen.flaw.get_or_insert(format!("the installation's key does not open its dump {name}"));
                    continue;
                }
                // After a second failure the location is the likely cause, and each further dump would wait for it.
                Err(_) if chosen.damage.is_some() => break,
                Err(error) => {
                    chosen.damage = Some(format!("cannot read {}: {error:#}", place.locate(&record.name)));
                    continue;
                }
            }
            chosen.records.push(record.clone());
            chosen.has_proved = about.is_proved;
            if about.is_proved {
                break;
            }
            chosen.flaw.get_or_insert(format!("its dump {name}, which the archive holds, is unproved"));
        }
        Ok(chosen)
    }
}

/// Whether the key opens a dump. All of it is read, since one that fails in the middle would take the archive along.
async fn verify(place: &Place, record: &Record, identity: &Identity) -> Result<bool> {
    if !place.read(&record.name).await?.is_opened_by(identity).await? {
        return Ok(false);
    }
    place.read(&record.name).await?.expecting(record.digest.clone()).copy_to(&mut tokio::io::sink()).await?;
    Ok(true)
}

fn unreadable(error: &anyhow::Error) -> String {
    format!("since the backup location cannot be read: {}", printable::line(&format!("{error:#}"), 500))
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
    /// Each dump is held against its record as it is read.
    fn add(self, place: &Place, folder: &str, project: &str, what: &str, all: &mut Contribution<'_>) -> Result<()> {
        if let Some(damage) = &self.damage {
            all.failed.push(format!("{what} in its newest dump: {}", printable::line(damage, 500)));
        }
        match (self.flaw, self.records.last().filter(|_| self.has_proved)) {
            (None, Some(_)) => {}
            (None, None) if self.damage.is_some() => {}
            (None, None) => all.missed.push(format!("{what}, which has no proved dump yet")),
            (Some(flaw), None) => all.missed.push(format!("{what} in a proved dump: {flaw}")),
            (Some(flaw), Some(proved)) => {
                all.missed.push(format!("{what} in a proved dump later than {:.0}: {flaw}", begun(proved)));
            }
        }
        for record in self.records {
            all.bytes += record.digest.size;
            all.dated.push(format!("{what} {}", dated(begun(&record))));
            let (name, project, place) = (format!("{folder}{}", record.name), Some(project.to_owned()), place.clone());
            let text: Reader = Box::pin(Cursor::new(serde_json::to_vec(&record)?));
            let open = Box::pin(async { Ok(text) });
            all.data.push(Data { name: format!("{name}{RECORD}"), project: project.clone(), open });
            let open = async move {
                anyhow::Ok::<Reader>(Box::pin(place.read(&record.name).await?.expecting(record.digest).into_reader()))
            };
            all.data.push(Data { name, project, open: Box::pin(open) });
        }
        Ok(())
    }
}

/// The time of the proved dump of this database, if the archive holds one.
pub(super) async fn held(contents: &dyn Contents, database: &Value) -> Option<Timestamp> {
    let (namespace, seed) = seed(contents.objects().iter().map(|saved| &saved.object), database)?;
    let folder = dump::folder(namespace, &seed, Live(database).name().unwrap_or_default());
    for held in contents.data().iter().filter(|held| held.name.starts_with(&folder)) {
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
    let mut text = Vec::new();
    contents.read(&format!("{name}{RECORD}")).await?.take(1 << 20).read_to_end(&mut text).await?;
    let record = serde_json::from_slice(&text).with_context(|| format!("cannot understand the record of {name}"))?;
    Ok((text, record))
}

/// Writes a dump into the place unless it is good there, since that is where its database looks for it.
pub(super) async fn put_back(
    installation: &Installation,
    contents: &dyn Contents,
    project: &str,
    name: &str,
) -> Result<()> {
    let own = format!("databases/{}/", project::namespace(project));
    let named = name.rsplit_once('/').filter(|_| name.starts_with(&own));
    let (folder, file) =
        named.with_context(|| format!("{name:?} is not the name of a dump of the project {project}"))?;
    let nowhere = "a database is filled from the backup location, and there is none; hint: set backup.url";
    let place = installation.writable_place().await?.context(nowhere)?.below(folder)?;
    let (text, record) = record(contents, name).await?;
    if place.has(file).await? {
        let found = place.read(file).await?.copy_to(&mut tokio::io::sink()).await?;
        let location = place.locate(file);
        ensure!(found == record.digest, "{location} is not the dump that the archive holds; hint: move it away");
        if place.has(&format!("{file}{RECORD}")).await? {
            return Ok(());
        }
        // An earlier run was cut off before the record.
        return place.put(&format!("{file}{RECORD}"), &text).await;
    }
    place.delete(&format!("{file}{RECORD}")).await?;
    let bytes = contents.read(name).await?;
    let mut upload = Upload::begin_encrypted(&place, file, record.created).await?;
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
