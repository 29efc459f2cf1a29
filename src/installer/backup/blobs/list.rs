//! The unencrypted lists of the blobs that each archive or save needs. IO: the backup location.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use bko_backup::{Place, Recipient};
use serde::{Deserialize, Serialize};

use super::{key, tag};
use crate::contract::Blobs;

/// How the name of a list ends. Its archive has the name without it.
pub(super) const LIST: &str = ".list";
const LIST_FORMAT: u32 = 1;
const LONGEST_LIST: usize = 64 << 20;

/// What one archive needs, each as `SHA256-KEYS`.
#[derive(Serialize, Deserialize)]
struct List {
    format: u32,
    blobs: BTreeSet<String>,
}

pub(super) async fn write(place: &Place, archive: &str, recipients: &[Recipient], all: &[Blobs]) -> Result<()> {
    let tag = tag(recipients);
    let blobs = all.iter().flat_map(|it| &it.digests).map(|blob| key(blob, &tag)).collect();
    place.put(&format!("{archive}{LIST}"), &serde_json::to_vec(&List { format: LIST_FORMAT, blobs })?).await
}

pub(super) async fn read(place: &Place, name: &str) -> Result<BTreeSet<String>> {
    let read = async {
        let list: serde_json::Value = bko_base::json::from_slice(&place.read(name).await?.bytes(LONGEST_LIST).await?)?;
        ensure!(list["format"] == LIST_FORMAT, "it was written by a later release");
        anyhow::Ok(List::deserialize(list)?.blobs)
    };
    read.await.with_context(|| format!("cannot parse {}", place.locate(name)))
}

/// The blobs of the lists in `place` that are not `known` yet.
pub(super) async fn read_new(place: &Place, known: &mut BTreeSet<String>) -> Result<BTreeSet<String>> {
    let mut blobs = BTreeSet::new();
    for file in place.list().await? {
        if file.name.ends_with(LIST) && known.insert(file.name.clone()) {
            blobs.extend(read(place, &file.name).await?);
        }
    }
    Ok(blobs)
}

/// Deletes the lists whose saves are gone. Only the writer of saves may call it, since a list comes before its save.
pub(crate) async fn prune_lists_of_saves(saves: &Place) -> Result<()> {
    let names: BTreeSet<_> = saves.list().await?.into_iter().map(|file| file.name).collect();
    for list in names.iter().filter(|name| name.strip_suffix(LIST).is_some_and(|save| !names.contains(save))) {
        saves.delete(list).await?;
    }
    Ok(())
}
