//! Reads what a project has in the backup location. IO: that location, and the Secret with its key.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::dump::listing::{Listing, Log, MOST, MOST_OF_LOGS};
use bko_apps_data_core::dump::{self, About, DUMP};
use bko_apps_data_core::location::{FOLDER_BUCKET, NO_LOCATION_HINT};
use bko_apps_data_core::names::{self, BACKUP_NAMESPACE};
use bko_apps_data_core::restic;
use bko_backup::{Addressing, Backup, Credentials, Identity, MARKER, Place, Record, S3Settings, State};
use bko_base::dns;
use bko_base::error::{hinted, one_line};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::context::Context;

const LIST_TIMEOUT: Duration = Duration::from_secs(120);

const LOCKED: (&str, &str) =
    ("Locked", "the project's key cannot decrypt this backup; use the private key of backup.recipients");
const DAMAGED: (&str, &str) =
    ("Damaged", "the backup's file is missing or has the wrong size, or its record cannot be read");
const UNFINISHED: (&str, &str) = ("Unfinished", "the backup's upload is in progress, or was interrupted");
const UNRECORDED: (&str, &str) = ("Unrecorded", "the backup has no record, so it cannot be restored");
const NEWER: (&str, &str) = ("Newer", "the backup was written by a newer version of the platform");

/// How many snapshots a listing has at most, so that it fits into a Secret beside the dumps.
const MAX_SNAPSHOTS: usize = 1200;

/// The folder with the backups of one object.
struct Folder {
    kind: DataKind,
    name: String,
    place: Place,
}

/// Lists the backups of the project's current and deleted data, and the write-ahead log of each database.
pub(crate) async fn list(context: &Context, namespace: &str, seed: &[u8]) -> Result<Listing> {
    let root = open(context).await?;
    let project = root.below(&dump::folder(namespace, seed, ""))?;
    let secret = dump::secret(&context.settings.key, namespace, seed);
    let all = async {
        let mut listing = Listing::default();
        add_backups(&mut listing, dump_folders(&project).await?, MOST, &secret).await?;
        listing.logs = logs(&root.below(&dump::log::folder(namespace, seed, ""))?, &secret).await?;
        add_backups(&mut listing, restic_folders(&root, namespace, seed).await?, MAX_SNAPSHOTS, &secret).await?;
        Ok(listing)
    };
    let listed = tokio::time::timeout(LIST_TIMEOUT, all).await;
    listed.ok().with_context(|| format!("cannot list {project} within {} s", LIST_TIMEOUT.as_secs()))?
}

async fn open(context: &Context) -> Result<Place> {
    let config = &context.settings.config.backup;
    ensure!(!config.url.is_empty(), hinted("no backup location is configured", NO_LOCATION_HINT));
    let name = format!("the Secret {BACKUP_NAMESPACE}/{}", config.secret);
    let secret = context.requests.of::<Secret>(Some(BACKUP_NAMESPACE)).get::<Secret>(&config.secret).await?;
    let data = secret.with_context(|| format!("{name} with the bucket's key is missing"))?.data.unwrap_or_default();
    let read = |key: &str| {
        let text = data.get(key).map(|bytes| String::from_utf8_lossy(&bytes.0).into_owned());
        text.with_context(|| format!("{name} has no key \"{key}\""))
    };
    let (id, token) = (read("AWS_ACCESS_KEY_ID")?, read("AWS_SESSION_TOKEN").unwrap_or_default());
    let settings = S3Settings {
        endpoint: Some(config.endpoint.clone()),
        region: Some(config.region.clone()),
        ca_bundle: config.ca_bundle.clone().into_bytes(),
        addressing: Addressing::named(&config.addressing),
        credentials: Credentials::new_with_token(id, read("AWS_SECRET_ACCESS_KEY")?, token),
    };
    if config.claim.is_empty() {
        return Place::s3(&config.url, settings);
    }
    let (folder, url) = (Place::s3(&format!("s3://{FOLDER_BUCKET}"), settings)?, &config.url);
    let is_mounted =
        folder.has(MARKER).await.inspect_err(|error| tracing::warn!("cannot read {url}: {}", one_line(error)));
    // The pod that reads the folder stops answering for each of these causes.
    let causes = "its permissions are wrong, it is not mounted, or the pod bko-backup-reader is not running";
    let hint = "`bko-install cluster backup-location --dry-run FOLDER` on the server tests the folder";
    ensure!(is_mounted.unwrap_or(false), hinted(format!("the folder {url} cannot be read: {causes}"), hint));
    Ok(folder)
}

async fn dump_folders(project: &Place) -> Result<Vec<Folder>> {
    let mut folders = Vec::new();
    for folder in project.places().await? {
        if let Some((kind, name)) = dump::database_of(&folder) {
            folders.push(Folder { kind: kind.into(), name: name.into(), place: project.below(&folder)? });
        }
    }
    Ok(folders)
}

async fn restic_folders(root: &Place, namespace: &str, seed: &[u8]) -> Result<Vec<Folder>> {
    let mut folders = Vec::new();
    for kind in restic::Kind::ALL {
        let names = root.below(&restic::folder(namespace, seed, kind, ""))?.places().await?;
        for name in names.into_iter().filter(|name| dns::is_name(name)) {
            let place = root.below(&restic::folder(namespace, seed, kind, &name))?;
            folders.push(Folder { kind: kind.into(), name, place });
        }
    }
    Ok(folders)
}

/// Lists the newest backups of each folder. The folders share `max_entries` evenly.
async fn add_backups(listing: &mut Listing, mut folders: Vec<Folder>, max_entries: usize, secret: &str) -> Result<()> {
    folders.truncate(max_entries);
    let share = max_entries / folders.len().max(1);
    for folder in folders {
        let mut listed = Vec::new();
        for backup in folder.place.backups().await? {
            if listed.len() < share {
                listed.extend(describe(&folder, &backup, secret).await?);
            }
        }
        if !listed.is_empty() {
            listing.insert(folder.kind, &folder.name, listed);
        }
    }
    Ok(())
}

async fn logs(project: &Place, secret: &str) -> Result<BTreeMap<String, Log>> {
    let (mut databases, mut all) = (project.places().await?, BTreeMap::new());
    databases.retain(|name| names::check(name).is_ok());
    databases.truncate(MOST_OF_LOGS.0);
    for database in databases {
        let stored = bko_apps_data_jobs::log::survey(&project.below(&database)?).await?;
        all.insert(database, Log::of(&stored.opened_by(secret)));
    }
    Ok(all)
}

/// Builds the listing's entry for a backup. Returns `None` if a restore could not refer to the file's name.
async fn describe(folder: &Folder, backup: &Backup, secret: &str) -> Result<Option<DatabaseBackup>> {
    let snapshots = restic::Kind::of(folder.kind);
    let name = backup.name.strip_suffix(snapshots.map_or(DUMP, |_| restic::SUFFIX)).unwrap_or_default();
    let Some(begun) = dump::begun(name) else { return Ok(None) };
    // The file of a snapshot holds only its password.
    let mut bytes = backup.size.filter(|_| snapshots.is_none());
    let (phase, message) = match (&backup.state, snapshots) {
        (State::Good(record), None) => judge_dump(&folder.place, record, secret).await?,
        (State::Good(record), Some(kind)) => match restic::About::parse(&record.about) {
            Ok(about) if about.is_opened_by(secret) => {
                bytes = Some(about.saved.contents.bytes);
                let how = if about.proved { "read back from the backup location" } else { "but not verified" };
                (about.state(), format!("{}, {how}", about.saved.contents.describe(kind)))
            }
            Ok(_) => owned(LOCKED),
            Err(_) => unreadable(record, restic::FORMAT),
        },
        (State::Unfinished, _) => owned(UNFINISHED),
        (State::Unrecorded, _) => owned(UNRECORDED),
        (State::Damaged, _) => owned(DAMAGED),
        (State::Newer, _) => owned(NEWER),
    };
    let ended = backup.record().and_then(|record| Timestamp::from_second(record.verified.as_second()).ok());
    Ok(Some(DatabaseBackup {
        name: name.into(),
        phase: phase.into(),
        started_at: Some(Time(begun)),
        ended_at: ended.map(Time),
        bytes: bytes.and_then(|bytes| bytes.try_into().ok()),
        message: Some(message),
        ..DatabaseBackup::default()
    }))
}

fn owned((phase, message): (&'static str, &str)) -> (&'static str, String) {
    (phase, message.into())
}

/// The phase and the message of a backup whose record cannot be read, given the latest `format` that is known.
fn unreadable(record: &Record, format: u32) -> (&'static str, String) {
    owned(if record.about["format"].as_u64() > Some(format.into()) { NEWER } else { DAMAGED })
}

async fn judge_dump(place: &Place, record: &Record, secret: &str) -> Result<(&'static str, String)> {
    let Ok(about) = About::parse(&record.about) else { return Ok(unreadable(record, dump::FORMAT)) };
    let opens = match about.is_opened_by(secret) {
        Some(opens) => opens,
        None => place.read(&record.name).await?.is_opened_by(&Identity::from_hex(secret)?).await?,
    };
    let how = if about.is_proved {
        "restored into a temporary server and read back"
    } else {
        "complete, but its verification failed"
    };
    Ok(if opens { (about.state(), format!("{}, {how}", about.proof.contents())) } else { owned(LOCKED) })
}
