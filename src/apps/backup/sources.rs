//! The sources from which apps are built again, and the key that opens them. IO: the source store.

use std::collections::BTreeSet;
use std::io::{self, Seek as _};

use anyhow::{Context as _, Result, anyhow, ensure};
use bko_apps_core::api::App;
use bko_apps_core::project;
use bko_backup_cluster::{Conflict, Contents, Contribution, Data, Reader, Restore};
use bko_engine::cli::exit::Failure;
use kube::Client;
use serde::Deserialize as _;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::save::Scope;
use super::shared_sources;
use crate::ops::store::{self, Sources};

/// How the name of a source begins. `ID/SHA256` follows.
pub(super) const SOURCES: &str = "sources/";
/// How the name of a project's check of the key begins. The project follows.
pub(super) const CHECKS: &str = "key-checks/";

/// The same words, for the archive's verbs.
pub(super) fn told(failure: Failure) -> anyhow::Error {
    anyhow!(failure.into_problem().line())
}

pub(super) async fn key(client: &Client) -> Result<Vec<u8>> {
    store::key(client).await.map_err(told)
}

fn check(key: &[u8]) -> String {
    project::keyed(key, "backup")
}

/// The hashes of what the App asks for, and of what its live release was built from.
fn needed<'a>(app: &'a Value, objects: &'a [Value]) -> BTreeSet<&'a str> {
    let numbered = |kind: &str, number: &Value| {
        objects.iter().find(|object| object["kind"] == kind && object["spec"]["number"] == *number)
    };
    let build =
        numbered("Release", &app["status"]["liveRelease"]).and_then(|live| numbered("Build", &live["spec"]["build"]));
    let blobs = [app].into_iter().chain(build).map(|object| &object["spec"]["source"]["blob"]);
    blobs.filter(|blob| blob["url"].is_null()).filter_map(|blob| blob["sha256"].as_str()).collect()
}

pub(super) async fn save(
    client: &Client,
    key: &[u8],
    (name, objects): (&str, &[Value]),
    scope: Scope,
    all: &mut Contribution<'_>,
) -> Result<()> {
    let (project, text): (_, Reader) = (Some(name.to_owned()), Box::pin(io::Cursor::new(check(key))));
    all.data.push(Data {
        name: format!("{CHECKS}{name}"),
        project: project.clone(),
        open: Box::pin(async { Ok(text) }),
    });
    let Some(app) = objects.iter().find(|object| object["kind"] == "App" && object["metadata"]["name"] == name) else {
        return Ok(());
    };
    let id = project::id(&App::deserialize(app).with_context(|| format!("cannot understand the App {name}"))?);
    for sha256 in needed(app, objects).into_iter().map(str::to_owned) {
        let sources = Sources::with_key(client, &id, key);
        let stream = format!("{SOURCES}{id}/{sha256}");
        if !sources.holds(&sha256).await.map_err(told)? {
            all.missed.push(format!("the source {sha256} of the project {name}, which the source store lacks"));
            all.borrowed.extend((scope == Scope::Changes).then_some(stream));
            continue;
        }
        if scope == Scope::Changes {
            shared_sources::save(sources, name, &stream, sha256, all).await?;
            continue;
        }
        // A source that fails in the middle of the archive would take the archive along.
        let mut bytes = Box::pin(sources.get(&sha256).await.map_err(told)?);
        if let Err(error) = tokio::io::copy(&mut bytes, &mut tokio::io::sink()).await {
            all.failed.push(format!("the source {sha256} of the project {name}, which cannot be read: {error}"));
            continue;
        }
        let open = Box::pin(async move { anyhow::Ok::<Reader>(Box::pin(sources.get(&sha256).await.map_err(told)?)) });
        all.data.push(Data { name: stream, project: project.clone(), open });
    }
    Ok(())
}

/// Environments, sources and dumps open only with the key of the installation that saved them.
pub(super) async fn require_same_key(restore: &Restore<'_>) -> Result<()> {
    let contents = restore.contents;
    let Some(held) = contents.data().iter().find(|held| held.name.starts_with(CHECKS)) else { return Ok(()) };
    // A fresh restore brings its key, unless it is told to keep the one that an uninstall has left.
    let client = &restore.installation.client;
    if restore.is_fresh && (restore.conflict != Conflict::Skip || key(client).await.is_err()) {
        return Ok(());
    }
    let mut saved = String::new();
    contents.read(&held.name).await?.take(256).read_to_string(&mut saved).await?;
    ensure!(
        saved == check(&key(client).await?),
        "the archive is of an installation with another key, so its releases and dumps do not open here; hint: restore \
         it on an empty cluster, or with --overwrite after an uninstall"
    );
    Ok(())
}

pub(super) async fn put_back(client: &Client, contents: &dyn Contents, name: &str) -> Result<()> {
    upload(client, name, contents.read(name)).await
}

/// The store checks the hash of what it takes.
pub(super) async fn upload(client: &Client, name: &str, open: impl Future<Output = Result<Reader>>) -> Result<()> {
    let named = name.strip_prefix(SOURCES).and_then(|rest| rest.split_once('/'));
    let named = named.filter(|(id, _)| id.bytes().all(|byte| byte.is_ascii_alphanumeric()));
    let (id, sha256) = named.with_context(|| format!("{name:?} is not the name of a source"))?;
    let sources = Sources::with_key(client, id, &key(client).await?);
    if sources.holds(sha256).await.map_err(told)? {
        return Ok(());
    }
    let mut file = tokio::fs::File::from_std(tempfile::tempfile().context("cannot make a temporary file")?);
    let bytes = tokio::io::copy(&mut open.await?, &mut file).await?;
    file.flush().await?;
    let mut file = file.into_std().await;
    file.rewind()?;
    sources.put(sha256, bytes, bko_apps_registry::streamed(file).await?).await.map_err(told)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_source_of_the_live_release_is_saved_beside_that_of_a_failed_deploy() {
        let source = |hash: &str| json!({"blob": {"sha256": hash}});
        let app = json!({"kind": "App", "spec": {"source": source("failed")}, "status": {"liveRelease": 3}});
        let build = |number: u32, hash| json!({"kind": "Build", "spec": {"number": number, "source": source(hash)}});
        let objects =
            [build(1, "live"), build(3, "old"), json!({"kind": "Release", "spec": {"number": 3, "build": 1}})];
        assert_eq!(needed(&app, &objects), ["failed", "live"].into());
    }
}
