//! Sources in saves of changes. Each is stored once as a blob, and a save only points to it. IO: the source store.

use std::rc::Rc;

use anyhow::{Context as _, Result};
use bko_backup::Digest;
use bko_backup_cluster::{Blobs, Contribution, Reader, Restore, Stage, Step};
use futures::future::LocalBoxFuture;
use serde::{Deserialize, Serialize};

use super::entry;
use super::sources::{self, into_error};
use crate::deploy::ops::store::Sources;

/// Comes before the name that the source has in a full archive.
pub(super) const SHARED: &str = "shared/";
const FORMAT: u32 = 1;
const LONGEST_POINTER: u64 = 4096;

/// The archive's entry that names the blob of a source.
#[derive(Deserialize, Serialize)]
struct Pointer {
    format: u32,
    blob: Digest,
}

/// Adds a source to a save as a blob, and a pointer to that blob.
pub(super) async fn save(
    store: Sources,
    project: &str,
    name: &str,
    sha256: String,
    all: &mut Contribution<'_>,
) -> Result<()> {
    let size =
        store.size(&sha256).await.map_err(into_error)?.context("the source store did not send a source's size")?;
    let pointer = Pointer { format: FORMAT, blob: Digest { size, sha256 } };
    all.data.push(entry::new(project, format!("{SHARED}{name}"), serde_json::to_vec(&pointer)?));
    let store = Rc::new(store);
    let open = move |blob: &Digest| -> LocalBoxFuture<'static, Result<Reader>> {
        let (store, sha256) = (store.clone(), blob.sha256.clone());
        Box::pin(async move { Ok(Box::pin(store.get(&sha256).await.map_err(into_error)?) as Reader) })
    };
    let what = format!("a source of the project {project}");
    all.blobs.push(Blobs { what, project: project.into(), digests: vec![pointer.blob], open: Box::new(open) });
    Ok(())
}

/// The step that uploads the source whose pointer is [`SHARED`] and this name.
pub(super) async fn step<'a>(restore: &'a Restore<'a>, project: &str, name: &'a str) -> Result<Step<'a>> {
    let (contents, stage) = (restore.contents, Stage::Stored);
    let text = entry::read(contents, &format!("{SHARED}{name}"), LONGEST_POINTER).await?;
    let Pointer { blob, .. } =
        entry::decode(&text, FORMAT).with_context(|| format!("cannot parse {SHARED}{name} in the archive"))?;
    if !contents.has_blob(&blob) {
        let line = format!("skip a source of the project {project}, because it is not in blobs/ next to the archives");
        return Ok(Step { line, stage, run: Box::pin(async { Ok(()) }) });
    }
    let run = async move { sources::upload(&restore.installation.client, name, contents.blob(&blob)).await };
    Ok(Step { line: format!("upload a source of the project {project}"), stage, run: Box::pin(run) })
}
