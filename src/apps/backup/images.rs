//! The images that apps run, out of the bundled registry and back into it. IO: the registry.

use std::collections::BTreeSet;
use std::io::Cursor;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::config::REGISTRY;
use bko_apps_registry::ImagePart;
use bko_backup::Digest;
use bko_backup_cluster::{Blobs, Contents, Contribution, Data, Installation, Reader, Restore, Stage, Step};
use futures::future::LocalBoxFuture;
use kube::Client;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::io::AsyncReadExt as _;

use super::sources::{self, told};
use crate::ops::store::images::Images;

/// How the name of a project's list of images begins. The project follows.
pub(super) const IMAGES: &str = "images/";
const FORMAT: u32 = 1;
const LONGEST_LIST: u64 = 16 << 20;

const OFF: &str = "the images of apps: that of each live release is built again from its source";
const FOREIGN: &str = "the images of other registries, which are pulled again by their digests";

#[derive(Serialize, Deserialize)]
struct List {
    format: u32,
    images: Vec<Image>,
}

#[derive(Serialize, Deserialize)]
struct Image {
    /// Such as `the image of v3 of the project shop`.
    what: String,
    repository: String,
    sha256: String,
    parts: Vec<ImagePart>,
}

impl Image {
    fn blobs(&self) -> impl Iterator<Item = Digest> {
        self.parts.iter().map(|part| Digest { size: part.size, sha256: part.sha256.clone() })
    }
}

/// The repository and the hash of an image of the bundled registry.
fn bundled(reference: &str) -> Option<(&str, &str)> {
    let (name, sha256) = reference.strip_prefix(REGISTRY)?.strip_prefix('/')?.split_once("@sha256:")?;
    Some((name.split(':').next()?, sha256))
}

/// The image of the live release, and then those of which the controller would make the next one. Each has its name.
fn needed(objects: &[Value]) -> Vec<(String, &str)> {
    let of = |kind: &'static str| objects.iter().filter(move |object| object["kind"] == kind);
    let Some(status) = of("App").next().map(|app| &app["status"]) else { return Vec::new() };
    let numbered = |kind, field: &str| of(kind).find(|object| object["spec"]["number"] == status[field]);
    let releases = ["liveRelease", "latestRelease"].into_iter().filter_map(|field| numbered("Release", field));
    let released = releases.map(|it| (format!("the image of v{}", it["spec"]["number"]), &it["spec"]["image"]));
    let built = numbered("Build", "latestBuild").map(|build| &build["status"]["image"]);
    let is_new = |image: &&Value| of("Release").all(|it| it["spec"]["image"]["reference"] != image["reference"]);
    let coming = built.into_iter().chain([&status["image"]["image"]]).filter(is_new);
    let mut seen = BTreeSet::new();
    released
        .chain(coming.map(|image| ("the image of the next release".to_owned(), image)))
        .filter_map(|(name, image)| Some((name, image["reference"].as_str()?)))
        .filter(|(_, reference)| seen.insert(*reference))
        .collect()
}

fn note_once(all: &mut Contribution<'_>, what: &str) {
    if !all.not_held.iter().any(|noted| noted == what) {
        all.not_held.push(what.to_owned());
    }
}

fn has_registry(installation: &Installation) -> bool {
    installation.text("apps.registry.external").is_empty()
}

/// Adds the images of a project, and names those that the archive lacks.
pub(super) async fn save(
    installation: &Installation,
    key: &[u8],
    project: &str,
    objects: &[Value],
    all: &mut Contribution<'_>,
) -> Result<()> {
    let is_on = installation.values.get("backup.images").is_some_and(|value| *value == true);
    if !is_on || installation.text("backup.url").is_empty() {
        note_once(all, OFF);
        return Ok(());
    }
    let (registry, mut images) = (Images::new(&installation.client, key), Vec::new());
    for (name, reference) in needed(objects) {
        let what = format!("{name} of the project {project}");
        let Some((repository, sha256)) = bundled(reference).filter(|_| has_registry(installation)) else {
            note_once(all, FOREIGN);
            continue;
        };
        match registry.parts(repository, sha256).await.map_err(told)? {
            Some(parts) => images.push(Image { what, repository: repository.into(), sha256: sha256.into(), parts }),
            None => all.missed.push(format!("{what}, which is not whole in the registry")),
        }
    }
    for image in &images {
        let registry = registry.clone();
        let open = move |blob: &Digest| -> LocalBoxFuture<'static, Result<Reader>> {
            let (registry, sha256) = (registry.clone(), blob.sha256.clone());
            Box::pin(async move { Ok(Box::pin(registry.get(&sha256).await.map_err(told)?) as Reader) })
        };
        all.blobs.push(Blobs { what: image.what.clone(), digests: image.blobs().collect(), open: Box::new(open) });
    }
    if !images.is_empty() {
        let text: Reader = Box::pin(Cursor::new(serde_json::to_vec_pretty(&List { format: FORMAT, images })?));
        let (name, project) = (format!("{IMAGES}{project}"), Some(project.to_owned()));
        all.data.push(Data { name, project, open: Box::pin(async { Ok(text) }) });
    }
    Ok(())
}

fn parse(text: &[u8]) -> Result<Vec<Image>> {
    let list: Value = serde_json::from_slice(text)?;
    ensure!(list["format"] == FORMAT, "a later release wrote it; hint: use that release, or a later one");
    Ok(List::deserialize(list)?.images)
}

/// One step for each image of the list with this name.
pub(super) async fn steps<'a>(restore: &'a Restore<'a>, name: &str) -> Result<Vec<Step<'a>>> {
    let (installation, contents, mut text) = (restore.installation, restore.contents, Vec::new());
    contents.read(name).await?.take(LONGEST_LIST).read_to_end(&mut text).await?;
    let step = |image: Image| {
        let (what, stage) = (&image.what, Stage::Stored);
        let why = if !has_registry(installation) {
            "the installation has an external registry"
        } else if !image.blobs().all(|blob| contents.has_blob(&blob)) {
            "not all its parts lie in blobs/ beside the archive"
        } else {
            let line = format!("put {what} into the registry");
            return Step { line, stage, run: Box::pin(put_back(&installation.client, contents, image)) };
        };
        let line = format!("leave {what} to be built again if it is gone, since {why}");
        Step { line, stage, run: Box::pin(async { Ok(()) }) }
    };
    Ok(parse(&text)
        .with_context(|| format!("cannot understand {name} in the archive"))?
        .into_iter()
        .map(step)
        .collect())
}

async fn put_back(client: &Client, contents: &dyn Contents, image: Image) -> Result<()> {
    let registry = Images::new(client, &sources::key(client).await?);
    let enter = || registry.enter(&image.repository, &image.sha256, &image.parts);
    let mut lacking = BTreeSet::from_iter(enter().await.map_err(told)?);
    for blob in image.blobs().filter(|blob| lacking.remove(&blob.sha256)) {
        let sha256 = &blob.sha256;
        let without = format!("if blobs/{sha256}-* is damaged, move it away, and the image is built again");
        let put = registry.put(sha256, contents.blob(&blob).await?).await;
        put.map_err(|failure| if failure.hint.is_some() { failure } else { failure.hint(without) }).map_err(told)?;
    }
    ensure!(enter().await.map_err(told)?.is_empty(), "the registry has collected a part of it meanwhile");
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_images_are_those_that_run_and_those_that_the_next_release_would() {
        let image = |name: &str| json!({"reference": name});
        let release = |number: u32, name| json!({"kind": "Release", "spec": {"number": number, "image": image(name)}});
        let build =
            |number: u32, name| json!({"kind": "Build", "spec": {"number": number}, "status": {"image": image(name)}});
        let of = |status: Value| {
            let app = json!({"kind": "App", "status": status});
            let all = [app, release(1, "a"), release(2, "b"), release(3, "a"), build(2, "b"), build(3, "c")];
            Vec::from_iter(needed(&all).iter().map(|(name, reference)| format!("{name}: {reference}")))
        };
        assert_eq!(of(json!({"liveRelease": 3, "latestRelease": 3, "latestBuild": 2})), ["the image of v3: a"]);
        assert_eq!(
            of(json!({"liveRelease": 1, "latestRelease": 2, "latestBuild": 3})),
            ["the image of v1: a", "the image of v2: b", "the image of the next release: c"]
        );
        assert_eq!(of(json!({"image": {"image": image("d")}})), ["the image of the next release: d"]);
        assert!(of(json!({})).is_empty());
    }

    #[test]
    fn only_the_bundled_registry_is_asked() {
        assert_eq!(bundled(&format!("{REGISTRY}/farm/team/web:v1@sha256:ab")), Some(("farm/team/web", "ab")));
        assert_eq!(bundled(&format!("{REGISTRY}/apps/0/1@sha256:ab")), Some(("apps/0/1", "ab")));
        assert_eq!(bundled(&format!("{REGISTRY}1/apps/0/1@sha256:ab")), None);
        assert_eq!(bundled("registry.example.com/web@sha256:ab"), None);
    }

    #[test]
    fn the_list_of_a_later_release_is_refused() {
        assert!(parse(br#"{"format": 1, "images": []}"#).unwrap().is_empty());
        assert!(parse(br#"{"format": 2, "images": []}"#).is_err_and(|error| error.to_string().contains("later")));
    }
}
