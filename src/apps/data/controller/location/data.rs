//! Reads which backups of volumes, buckets and key-value stores a project has. IO: the backup location.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use bko_apps_core::api::DatabaseBackup;
use bko_apps_data_core::dump;
use bko_apps_data_core::restic::{self, About, Kind, SUFFIX};
use bko_apps_data_core::volume_backups::kind_name;
use bko_backup::{Backup, Place, State};
use bko_base::dns;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{DAMAGED, LIST_TIMEOUT, LOCKED, NEWER, UNFINISHED, UNRECORDED, open, owned};
use crate::context::Context;

/// How many a listing has at most, so that it fits into a Secret beside the dumps. All data shares them evenly.
const MOST: usize = 1200;

type Listed = BTreeMap<String, Vec<DatabaseBackup>>;

/// Those of all data that the project has or had by `KIND/NAME`, the newest first.
pub(crate) async fn list(context: &Context, namespace: &str, seed: &[u8]) -> Result<Listed> {
    let (root, secret) = (open(context).await?, dump::secret(&context.settings.key, namespace, seed));
    let listed = tokio::time::timeout(LIST_TIMEOUT, read(&root, namespace, seed, &secret)).await;
    listed.ok().with_context(|| format!("cannot list {root} within {} s", LIST_TIMEOUT.as_secs()))?
}

async fn read(root: &Place, namespace: &str, seed: &[u8], secret: &str) -> Result<Listed> {
    let mut found = Vec::new();
    for kind in Kind::ALL {
        let names = root.below(&restic::folder(namespace, seed, kind, ""))?.places().await?;
        found.extend(names.into_iter().filter(|name| dns::is_name(name)).map(|name| (kind, name)));
    }
    found.truncate(MOST);
    let (share, mut all) = (MOST / found.len().max(1), BTreeMap::new());
    for (kind, name) in found {
        let backups = root.below(&restic::folder(namespace, seed, kind, &name))?.backups().await?;
        let backups = Vec::from_iter(backups.iter().filter_map(|backup| describe(backup, kind, secret)).take(share));
        if !backups.is_empty() {
            all.insert(format!("{}/{name}", kind_name(kind)), backups);
        }
    }
    Ok(all)
}

/// `None` for a file whose name no restore can ask for.
fn describe(backup: &Backup, kind: Kind, secret: &str) -> Option<DatabaseBackup> {
    let name = backup.name.strip_suffix(SUFFIX)?;
    let (begun, mut bytes) = (dump::begun(name)?, None);
    let (phase, message) = match &backup.state {
        State::Good(record) => match About::parse(&record.about) {
            Ok(about) if about.is_opened_by(secret) => {
                bytes = about.saved.contents.bytes.try_into().ok();
                let how = if about.proved { "read back from the backup location" } else { "but not verified" };
                (about.state(), format!("{}, {how}", about.saved.contents.describe(kind)))
            }
            Ok(_) => owned(LOCKED),
            Err(_) if record.about["format"].as_u64() > Some(restic::FORMAT.into()) => owned(NEWER),
            Err(_) => owned(DAMAGED),
        },
        State::Unfinished => owned(UNFINISHED),
        State::Unrecorded => owned(UNRECORDED),
        State::Damaged => owned(DAMAGED),
        State::Newer => owned(NEWER),
    };
    let ended = backup.record().and_then(|record| Timestamp::from_second(record.verified.as_second()).ok());
    Some(DatabaseBackup {
        name: name.into(),
        phase: phase.into(),
        started_at: Some(Time(begun)),
        ended_at: ended.map(Time),
        bytes,
        message: Some(message),
        request: None,
    })
}
