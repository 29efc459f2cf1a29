//! Saves the images that apps run from the bundled registry, and all images of stacks, and puts them back in a restore.
//!
//! In: a project's releases and builds, or an archive. Out: a list of images in the archive with their blobs beside it,
//! or the steps of a restore. IO: the registry and the archive.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use bko_apps_controller::Registries;
use bko_apps_core::config::REGISTRY;
use bko_apps_core::image_copy::{self, Original};
use bko_apps_core::project;
use bko_apps_registry::ImagePart;
use bko_backup::Digest;
use bko_backup_cluster::{Blobs, Contents, Contribution, Installation, Reader, Restore, Stage, Step};
use bko_base::error::one_line;
use bko_base::printable;
use bko_forge::Guard;
use futures::future::LocalBoxFuture;
use kube::Client;
use serde::{Deserialize, Serialize};

use super::image_copies::{self, Copies};
use super::project_state::ProjectState;
use super::sources::{self, into_error};
use super::{entry, settings};
use crate::deploy::ops::store::images::Images;
use crate::ops::instant;

/// The prefix of the archive entry that lists a project's images. The project's name follows.
pub(super) const IMAGES: &str = "images/";
const FORMAT: u32 = 1;
const LONGEST_LIST: u64 = 16 << 20;
/// How long one backup copies the images of one project. The next backup continues with those that are left.
const COPY_TIMEOUT: Duration = Duration::from_secs(15 * 60);

const OFF: &str = "the images of apps: each live release is rebuilt from its source";
const FOREIGN: &str = "the images of other registries, which are pulled again by their digests";
const UNCOPIED: &str = "the newest images of stacks, which the next full backup copies from their registries";

/// The archive's entry with the images of one project.
#[derive(Serialize, Deserialize)]
struct List {
    format: u32,
    images: Vec<Image>,
}

/// A saved image, whose parts are blobs beside the archive.
#[derive(Serialize, Deserialize)]
struct Image {
    /// The image's description in messages, such as `the image of v3 of the project shop`.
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

/// The description and reference of each image that the live, the latest or the next release needs.
fn needed(project: &ProjectState) -> Vec<(String, &str)> {
    let Some(status) = project.app.as_ref().and_then(|app| app.status.as_ref()) else { return Vec::new() };
    let mut needed = Vec::new();
    for release in [status.live_release, status.latest_release].into_iter().filter_map(|it| project.release(it)) {
        let name = format!("the image of v{}", release.number);
        needed.extend(release.images().into_iter().map(|image| (name.clone(), image.reference.as_str())));
    }
    let built = project.build(status.latest_build).and_then(|build| build.status.as_ref());
    let pinned = status.image.as_ref().map(|pinned| &pinned.image);
    for image in built.into_iter().flat_map(|status| status.all_images()).chain(pinned) {
        let mut released = project.releases.iter().flat_map(|release| release.images());
        if released.all(|old| old.reference != image.reference) {
            needed.push(("the image of the next release".to_owned(), image.reference.as_str()));
        }
    }
    let mut seen = BTreeSet::new();
    needed.retain(|(_, reference)| seen.insert(*reference));
    needed
}

fn note_once(all: &mut Contribution<'_>, what: &str) {
    if !all.not_held.iter().any(|noted| noted == what) {
        all.not_held.push(what.to_owned());
    }
}

fn has_registry(installation: &Installation) -> bool {
    installation.text("apps.registry.external").is_empty()
}

/// The images of other registries that the live or the latest release needs as a stack, with their descriptions.
fn originals(project: &ProjectState) -> Vec<(String, Original<'_>)> {
    let Some(status) = project.app.as_ref().and_then(|app| app.status.as_ref()) else { return Vec::new() };
    let mut all: Vec<(String, Original<'_>)> = Vec::new();
    for release in [status.live_release, status.latest_release].into_iter().filter_map(|it| project.release(it)) {
        for original in image_copy::originals(release) {
            let reference = &original.image.reference;
            if all.iter().all(|(_, known)| known.image.reference != *reference) {
                let repository = printable::line(reference.split('@').next().unwrap_or_default(), 200);
                let what = format!("the image {repository} of v{} of the project {}", release.number, project.name);
                all.push((what, original));
            }
        }
    }
    all
}

/// The copies of a stack's images. With `may_copy`, those that are missing are made.
async fn copies(
    installation: &Installation,
    registry: &Images,
    project: &ProjectState,
    may_copy: bool,
    all: &mut Contribution<'_>,
) -> Result<Vec<Image>> {
    let (originals, mut images) = (originals(project), Vec::new());
    let Some(app) = project.app.as_ref().filter(|_| has_registry(installation) && !originals.is_empty()) else {
        return Ok(images);
    };
    let (config, repository) = (settings::config(installation)?, project::repository_path(&project::id(app)));
    let guard = Guard::new(&config.credential_networks, &config.closed_networks)?;
    let (registries, start) = (Registries::new(config, guard)?, instant());
    let copies = Copies { registry, repository, architectures: image_copies::architectures(installation).await? };
    for (what, Original { image, pull_secret }) in originals {
        let Some((_, sha256)) = image.reference.split_once("@sha256:") else { continue };
        let parts = match copies.parts(sha256).await? {
            Some(parts) => Ok(parts),
            None if may_copy => {
                let logins = Vec::from_iter(pull_secret.and_then(|name| project.logins.get(name)).cloned());
                let copy = Box::pin(copies.copy(&registries, &image.reference, &logins));
                let copied = tokio::time::timeout(COPY_TIMEOUT.saturating_sub(start.elapsed()), copy).await;
                copied.unwrap_or_else(|_| Err(anyhow!("the project's images took more than 15 minutes")))
            }
            None => {
                note_once(all, UNCOPIED);
                continue;
            }
        };
        match parts {
            Ok(parts) => {
                images.push(Image { what, repository: copies.repository.clone(), sha256: sha256.into(), parts })
            }
            Err(error) => {
                let why = printable::line(&one_line(&error), 300);
                all.missed.push(format!("{what}, which cannot be copied from its registry: {why}"));
            }
        }
    }
    Ok(images)
}

/// Adds the images of a project, and names those that the archive lacks. With `may_copy`, it downloads the images of a
/// stack that have no copy yet. A save does not, since a slow registry would delay the changes of all projects.
pub(super) async fn save(
    installation: &Installation,
    key: &[u8],
    project: &ProjectState,
    may_copy: bool,
    all: &mut Contribution<'_>,
) -> Result<()> {
    let is_on = installation.values.get("backup.images").is_some_and(|value| *value == true);
    if !is_on || installation.text("backup.url").is_empty() {
        note_once(all, OFF);
        return Ok(());
    }
    let (registry, originals) = (Images::new(&installation.client, key), originals(project));
    let mut images = Box::pin(copies(installation, &registry, project, may_copy, all)).await?;
    for (name, reference) in needed(project) {
        let what = format!("{name} of the project {}", project.name);
        let Some((repository, sha256)) = bundled(reference).filter(|_| has_registry(installation)) else {
            if !has_registry(installation) || originals.iter().all(|(_, it)| it.image.reference != reference) {
                note_once(all, FOREIGN);
            }
            continue;
        };
        let mut parts = registry.parts(repository, sha256).await.map_err(into_error)?;
        if parts.is_none() && project.releases.iter().any(image_copy::has_process_images) {
            // A restored stack may run a copy, which has only the platforms of the nodes.
            let architectures = image_copies::architectures(installation).await?;
            parts = Copies { registry: &registry, repository: repository.into(), architectures }.parts(sha256).await?;
        }
        match parts {
            Some(parts) => images.push(Image { what, repository: repository.into(), sha256: sha256.into(), parts }),
            None => all.missed.push(format!("{what}, which is incomplete in the registry")),
        }
    }
    for image in &images {
        let registry = registry.clone();
        let open = move |blob: &Digest| -> LocalBoxFuture<'static, Result<Reader>> {
            let (registry, sha256) = (registry.clone(), blob.sha256.clone());
            Box::pin(async move { Ok(Box::pin(registry.get(&sha256).await.map_err(into_error)?) as Reader) })
        };
        all.blobs.push(Blobs {
            what: image.what.clone(),
            project: project.name.clone(),
            digests: image.blobs().collect(),
            open: Box::new(open),
        });
    }
    if !images.is_empty() {
        let list = serde_json::to_vec_pretty(&List { format: FORMAT, images })?;
        all.data.push(entry::new(&project.name, format!("{IMAGES}{}", project.name), list));
    }
    Ok(())
}

/// One step for each image of the list with this name.
pub(super) async fn steps<'a>(restore: &'a Restore<'a>, name: &str) -> Result<Vec<Step<'a>>> {
    let (installation, contents) = (restore.installation, restore.contents);
    let text = entry::read(contents, name, LONGEST_LIST).await?;
    let list: List = entry::decode(&text, FORMAT).with_context(|| format!("cannot parse {name} in the archive"))?;
    let step = |image: Image| {
        let (what, stage) = (&image.what, Stage::Stored);
        let why = if !has_registry(installation) {
            "the installation has an external registry"
        } else if !image.blobs().all(|blob| contents.has_blob(&blob)) {
            "some of its parts are missing from blobs/ next to the archive"
        } else {
            let line = format!("put {what} into the registry");
            return Step { line, stage, run: Box::pin(put_back(&installation.client, contents, image)) };
        };
        let line = format!("skip {what}, which is rebuilt if it is missing, because {why}");
        Step { line, stage, run: Box::pin(async { Ok(()) }) }
    };
    Ok(list.images.into_iter().map(step).collect())
}

async fn put_back(client: &Client, contents: &dyn Contents, image: Image) -> Result<()> {
    let registry = Images::new(client, &sources::key(client).await?);
    let enter = || registry.enter(&image.repository, &image.sha256, &image.parts);
    let mut lacking = BTreeSet::from_iter(enter().await.map_err(into_error)?);
    for blob in image.blobs().filter(|blob| lacking.remove(&blob.sha256)) {
        let sha256 = &blob.sha256;
        let without = format!("if blobs/{sha256}-* is damaged, move it elsewhere, and the image will be rebuilt");
        let put = registry.put(sha256, contents.blob(&blob).await?).await;
        put.map_err(|failure| if failure.hint.is_some() { failure } else { failure.hint(without) })
            .map_err(into_error)?;
    }
    ensure!(
        enter().await.map_err(into_error)?.is_empty(),
        "the registry's garbage collection removed a part of it in the meantime"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::{Build, ReleaseSpec};
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn the_images_are_those_that_run_and_those_that_the_next_release_would() {
        let image = |name: &str| json!({"reference": name});
        let release =
            |number, name| ReleaseSpec { number, image: from_value(image(name)).unwrap(), ..Default::default() };
        let build = |number, name| {
            let mut build = Build { status: from_value(json!({"image": image(name)})).unwrap(), ..Build::default() };
            build.spec.number = number;
            build
        };
        let of = |status: Value| {
            let all = ProjectState {
                app: from_value(json!({"metadata": {}, "spec": {}, "status": status})).unwrap(),
                releases: vec![release(1, "a"), release(2, "b"), release(3, "a")],
                builds: vec![build(2, "b"), build(3, "c")],
                ..ProjectState::default()
            };
            Vec::from_iter(needed(&all).iter().map(|(name, reference)| format!("{name}: {reference}")))
        };
        assert_eq!(of(json!({"liveRelease": 3, "latestRelease": 3, "latestBuild": 2})), ["the image of v3: a"]);
        assert_eq!(
            of(json!({"liveRelease": 1, "latestRelease": 2, "latestBuild": 3})),
            ["the image of v1: a", "the image of v2: b", "the image of the next release: c"]
        );
        assert_eq!(of(json!({"image": {"basis": "", "image": image("d")}})), ["the image of the next release: d"]);
        assert!(of(json!({})).is_empty());
    }

    #[test]
    fn the_images_of_a_stack_are_copied_for_its_live_and_its_latest_release() {
        let release = |number, db: &str| {
            let (web, db) = (json!({"reference": "hub.example/web@sha256:1"}), json!({"reference": db}));
            let resolved = from_value(json!({"db": {"pinned": {"image": db}}})).unwrap();
            ReleaseSpec { number, image: from_value(web).unwrap(), resolved, ..Default::default() }
        };
        let status = json!({"liveRelease": 2, "latestRelease": 3});
        let project = ProjectState {
            name: "shop".into(),
            app: from_value(json!({"metadata": {}, "spec": {}, "status": status})).unwrap(),
            releases: [1, 2, 3].map(|number| release(number, &format!("hub.example/db@sha256:{number}"))).into(),
            ..ProjectState::default()
        };
        let all = originals(&project);
        let references = Vec::from_iter(all.iter().map(|(_, original)| original.image.reference.as_str()));
        assert_eq!(references, ["hub.example/db@sha256:2", "hub.example/web@sha256:1", "hub.example/db@sha256:3"]);
        assert_eq!(all[0].0, "the image hub.example/db of v2 of the project shop");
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
        let parse = |text: &[u8]| entry::decode::<List>(text, FORMAT).map(|list| list.images);
        assert!(parse(br#"{"format": 1, "images": []}"#).unwrap().is_empty());
        assert!(
            parse(br#"{"format": 2, "images": []}"#).is_err_and(|error| error.to_string().contains("newer version"))
        );
    }
}
