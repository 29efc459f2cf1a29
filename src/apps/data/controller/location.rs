//! Reads what a project has in the backup location. IO: that location, and the Secret with its key.

pub(crate) mod data;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::DatabaseBackup;
use bko_apps_data_core::dump::listing::{Listing, Log, MOST, MOST_OF_LOGS};
use bko_apps_data_core::dump::{self, About, DUMP};
use bko_apps_data_core::location::FOLDER_BUCKET;
use bko_apps_data_core::names::{self, BACKUP_NAMESPACE};
use bko_backup::{Addressing, Backup, Credentials, Identity, MARKER, Place, Record, S3Settings, State};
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

/// The dumps and the log of each database that the project has or had, and the backups of its other data.
pub(crate) async fn dumps(context: &Context, namespace: &str, seed: &[u8]) -> Result<Listing> {
    let root = open(context).await?;
    let project = root.below(&dump::folder(namespace, seed, ""))?;
    let secret = dump::secret(&context.settings.key, namespace, seed);
    let all = async {
        let (databases, mariadbs) = list(&project, &secret).await?;
        let logs = logs(&root.below(&dump::log::folder(namespace, seed, ""))?, &secret).await?;
        let data = data::list(context, namespace, seed).await?;
        Ok(Listing { databases, mariadbs, logs, data, ..Listing::default() })
    };
    let listed = tokio::time::timeout(LIST_TIMEOUT, all).await;
    listed.ok().with_context(|| format!("cannot list {project} within {} s", LIST_TIMEOUT.as_secs()))?
}

async fn open(context: &Context) -> Result<Place> {
    let config = &context.settings.config.backup;
    ensure!(
        !config.url.is_empty(),
        hinted("no backup location is configured", "ask an administrator to set the value backup.url")
    );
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
    let unmounted = format!("the folder {url} is not mounted, or the pod that reads it is not running");
    ensure!(is_mounted.unwrap_or(false), hinted(unmounted, "`bko-install cluster check` shows which"));
    Ok(folder)
}

type Dumps = BTreeMap<String, Vec<DatabaseBackup>>;

/// The dumps of each Postgres, and those of each MariaDB.
async fn list(project: &Place, secret: &str) -> Result<(Dumps, Dumps)> {
    let mut databases = project.places().await?;
    databases.retain(|name| names::check(name.strip_suffix(dump::MARIADB).unwrap_or(name)).is_ok());
    databases.truncate(MOST);
    let (share, mut postgres, mut mariadbs) = (MOST / databases.len().max(1), Dumps::new(), Dumps::new());
    for database in databases {
        let (place, mut dumps) = (project.below(&database)?, Vec::new());
        for backup in place.backups().await?.into_iter().take(share) {
            dumps.extend(describe(&place, backup, secret).await?);
        }
        if !dumps.is_empty() {
            match database.strip_suffix(dump::MARIADB) {
                Some(name) => mariadbs.insert(name.to_owned(), dumps),
                None => postgres.insert(database, dumps),
            };
        }
    }
    Ok((postgres, mariadbs))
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

/// `None` for a file whose name no restore can ask for.
async fn describe(place: &Place, backup: Backup, secret: &str) -> Result<Option<DatabaseBackup>> {
    let name = backup.name.strip_suffix(DUMP).unwrap_or_default();
    let Some(begun) = dump::begun(name) else { return Ok(None) };
    let (phase, message) = match &backup.state {
        State::Good(record) => judge(place, record, secret).await?,
        State::Unfinished => owned(UNFINISHED),
        State::Unrecorded => owned(UNRECORDED),
        State::Damaged => owned(DAMAGED),
        State::Newer => owned(NEWER),
    };
    let ended = backup.record().and_then(|record| Timestamp::from_second(record.verified.as_second()).ok());
    Ok(Some(DatabaseBackup {
        name: name.into(),
        phase: phase.into(),
        started_at: Some(Time(begun)),
        ended_at: ended.map(Time),
        bytes: backup.size.and_then(|size| size.try_into().ok()),
        message: Some(message),
        ..DatabaseBackup::default()
    }))
}

fn owned((phase, message): (&'static str, &str)) -> (&'static str, String) {
    (phase, message.into())
}

async fn judge(place: &Place, record: &Record, secret: &str) -> Result<(&'static str, String)> {
    let Ok(about) = About::parse(&record.about) else {
        let is_newer = record.about["format"].as_u64().is_some_and(|format| format > dump::FORMAT.into());
        return Ok(owned(if is_newer { NEWER } else { DAMAGED }));
    };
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
