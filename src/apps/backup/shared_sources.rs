//! Sources in saves of changes. Each is stored once as a blob, and a save only points to it. IO: the source store.

use std::io::Cursor;
use std::rc::Rc;

use anyhow::{Context as _, Result, ensure};
use bko_backup::Digest;
use bko_backup_cluster::{Blobs, Contribution, Data, Reader, Restore, Stage, Step};
use futures::future::LocalBoxFuture;
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;

use super::sources::{self, told};
use crate::ops::store::Sources;

/// Comes before the name that the source has in a full archive.
pub(super) const SHARED: &str = "shared/";
const FORMAT: u32 = 1;
const LONGEST_POINTER: u64 = 4096;

pub(super) async fn save(
    store: Sources,
    project: &str,
    name: &str,
    sha256: String,
    all: &mut Contribution<'_>,
) -> Result<()> {
    let size = store.size(&sha256).await.map_err(told)?.context("the source store did not send a source's size")?;
    let digest = Digest { size, sha256 };
    let pointer: Reader = Box::pin(Cursor::new(json!({"format": FORMAT, "blob": digest}).to_string()));
    all.data.push(Data {
        name: format!("{SHARED}{name}"),
        project: Some(project.to_owned()),
        open: Box::pin(async { Ok(pointer) }),
    });
    let store = Rc::new(store);
    let open = move |blob: &Digest| -> LocalBoxFuture<'static, Result<Reader>> {
        let (store, sha256) = (store.clone(), blob.sha256.clone());
        Box::pin(async move { Ok(Box::pin(store.get(&sha256).await.map_err(told)?) as Reader) })
    };
    let what = format!("a source of the project {project}");
    all.blobs.push(Blobs { what, digests: vec![digest], open: Box::new(open) });
    Ok(())
}

/// The step that uploads the source whose pointer is [`SHARED`] and this name.
pub(super) async fn step<'a>(restore: &'a Restore<'a>, project: &str, name: &'a str) -> Result<Step<'a>> {
    let (contents, stage) = (restore.contents, Stage::Stored);
    let mut text = Vec::new();
    contents.read(&format!("{SHARED}{name}")).await?.take(LONGEST_POINTER).read_to_end(&mut text).await?;
    let blob = parse(&text).with_context(|| format!("cannot understand {SHARED}{name} in the archive"))?;
    if !contents.has_blob(&blob) {
        let line =
            format!("leave out a source of the project {project}, since it is not in blobs/ beside the archives");
        return Ok(Step { line, stage, run: Box::pin(async { Ok(()) }) });
    }
    let run = async move { sources::upload(&restore.installation.client, name, contents.blob(&blob)).await };
    Ok(Step { line: format!("upload a source of the project {project}"), stage, run: Box::pin(run) })
}

fn parse(text: &[u8]) -> Result<Digest> {
    let pointer: Value = serde_json::from_slice(text)?;
    ensure!(pointer["format"] == FORMAT, "a later release wrote it; hint: use that release, or a later one");
    Ok(Digest::deserialize(&pointer["blob"])?)
}
