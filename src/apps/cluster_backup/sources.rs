//! Saves the uploaded sources from which apps are built again, and puts them back in a restore. An archive also gets a
//! check value of the installation's key, without which its sources, environments and dumps do not open.
//!
//! In: a project's App and builds, or an archive. Out: entries of the archive. IO: the source store and the archive.

use std::collections::BTreeSet;
use std::io::Seek as _;

use anyhow::{Context as _, Result, anyhow, ensure};
use bko_apps_core::api::App;
use bko_apps_core::project;
use bko_backup_cluster::{Conflict, Contents, Contribution, Data, Reader, Restore};
use bko_base::error::hinted;
use bko_engine::cli::exit::Failure;
use kube::Client;
use tokio::io::AsyncWriteExt as _;

use super::project_state::ProjectState;
use super::save::Scope;
use super::{entry, shared_sources};
use crate::deploy::ops::store::{self, Sources};

/// The prefix of the archive entries with uploaded source code. `ID/SHA256` follows.
pub(super) const SOURCES: &str = "sources/";
/// The prefix of the archive entry with a check value of the installation's key. The project's name follows.
pub(super) const CHECKS: &str = "key-checks/";

/// Converts the failure of an operation into the error type of backups and restores.
pub(super) fn into_error(failure: Failure) -> anyhow::Error {
    anyhow!(failure.into_problem().line())
}

pub(super) async fn key(client: &Client) -> Result<Vec<u8>> {
    store::key(client).await.map_err(into_error)
}

fn check(key: &[u8]) -> String {
    project::keyed(key, "backup")
}

/// The hashes of the source code that the App asks for, and of the code that its live release was built from.
fn needed<'a>(app: &'a App, state: &'a ProjectState) -> BTreeSet<&'a str> {
    let live = app.status.as_ref().and_then(|status| state.release(status.live_release));
    let build = live.and_then(|live| state.build(live.build));
    let sources = app.spec.source.iter().chain(build.map(|build| &build.spec.source));
    let blobs = sources.filter_map(|source| source.blob.as_ref());
    blobs.filter(|blob| blob.url.is_none()).map(|blob| blob.sha256.as_str()).collect()
}

/// Adds a project's sources and the check value of the key to an archive, and names the sources that it lacks.
pub(super) async fn save(
    client: &Client,
    key: &[u8],
    state: &ProjectState,
    scope: Scope,
    all: &mut Contribution<'_>,
) -> Result<()> {
    let name = &state.name;
    all.data.push(entry::new(name, format!("{CHECKS}{name}"), check(key).into_bytes()));
    let Some(app) = &state.app else { return Ok(()) };
    let id = project::id(app);
    for sha256 in needed(app, state).into_iter().map(str::to_owned) {
        let sources = Sources::with_key(client, &id, key);
        let stream = format!("{SOURCES}{id}/{sha256}");
        if !sources.holds(&sha256).await.map_err(into_error)? {
            all.missed
                .push(format!("the source {sha256} of the project {name}, which is missing from the source store"));
            all.borrowed.extend((scope == Scope::Changes).then_some(stream));
            continue;
        }
        if scope == Scope::Changes {
            shared_sources::save(sources, name, &stream, sha256, all).await?;
            continue;
        }
        // A source that fails in the middle of the archive would take the archive along.
        let mut bytes = Box::pin(sources.get(&sha256).await.map_err(into_error)?);
        if let Err(error) = tokio::io::copy(&mut bytes, &mut tokio::io::sink()).await {
            all.failed.push(format!("the source {sha256} of the project {name}, which cannot be read: {error}"));
            continue;
        }
        let open =
            Box::pin(async move { anyhow::Ok::<Reader>(Box::pin(sources.get(&sha256).await.map_err(into_error)?)) });
        all.data.push(Data { name: stream, project: Some(name.clone()), open });
    }
    Ok(())
}

/// Refuses a restore into an installation whose key differs from the key of the archived installation.
pub(super) async fn require_same_key(restore: &Restore<'_>) -> Result<()> {
    let contents = restore.contents;
    let Some(held) = contents.data().iter().find(|held| held.name.starts_with(CHECKS)) else { return Ok(()) };
    // A fresh restore brings its key, unless it is told to keep the one that an uninstall has left.
    let client = &restore.installation.client;
    if restore.is_fresh && (restore.conflict != Conflict::Skip || key(client).await.is_err()) {
        return Ok(());
    }
    let saved = entry::read(contents, &held.name, 256).await?;
    let why = "the archive comes from an installation with a different key, so its releases and dumps cannot be decrypted \
         here";
    let hint = "restore it on an empty cluster, or with --overwrite after an uninstall";
    ensure!(saved == check(&key(client).await?).as_bytes(), hinted(why, hint));
    Ok(())
}

pub(super) async fn put_back(client: &Client, contents: &dyn Contents, name: &str) -> Result<()> {
    upload(client, name, contents.read(name)).await
}

/// Uploads an archived source, unless the store has it. The store checks its hash.
pub(super) async fn upload(client: &Client, name: &str, open: impl Future<Output = Result<Reader>>) -> Result<()> {
    let named = name.strip_prefix(SOURCES).and_then(|rest| rest.split_once('/'));
    let named = named.filter(|(id, _)| id.bytes().all(|byte| byte.is_ascii_alphanumeric()));
    let (id, sha256) = named.with_context(|| format!("{name:?} is not the name of a source"))?;
    let sources = Sources::with_key(client, id, &key(client).await?);
    if sources.holds(sha256).await.map_err(into_error)? {
        return Ok(());
    }
    let mut file = tokio::fs::File::from_std(tempfile::tempfile().context("cannot create a temporary file")?);
    let bytes = tokio::io::copy(&mut open.await?, &mut file).await?;
    file.flush().await?;
    let mut file = file.into_std().await;
    file.rewind()?;
    sources.put(sha256, bytes, bko_apps_registry::streamed(file).await?).await.map_err(into_error)
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::{Build, BuildSpec, ReleaseSpec};
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_source_of_the_live_release_is_saved_beside_that_of_a_failed_deploy() {
        let source = |hash: &str| json!({"blob": {"sha256": hash}});
        let app = json!({"metadata": {}, "spec": {"source": source("failed")}, "status": {"liveRelease": 3}});
        let build = |number, hash| {
            Build::new("", BuildSpec { number, source: from_value(source(hash)).unwrap(), ..BuildSpec::default() })
        };
        let state = ProjectState {
            releases: vec![ReleaseSpec { number: 3, build: Some(1), ..ReleaseSpec::default() }],
            builds: vec![build(1, "live"), build(3, "old")],
            ..ProjectState::default()
        };
        assert_eq!(needed(&from_value(app).unwrap(), &state), ["failed", "live"].into());
    }
}
