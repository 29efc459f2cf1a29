//! Copies the base images of a bundle into the registry of apps, where BuildKit finds them as a mirror. Shell.
//!
//! BuildKit cannot read a node's containerd, so on a single server behind an air gap it has no other source.

use std::collections::BTreeMap;

use bko_apps_core::config::REGISTRY;
use bko_apps_registry::ImagePart;
use bko_base::error::failed;
use bko_engine::airgap::{Archive, Image, Part};
use kube::Client;

use super::images::Images;
use super::key;
use crate::ops::context::{Outcome, usage};

/// Every project may pull from `farm/`, and no collection deletes it.
const PREFIX: &str = "farm/bundle";

/// Copies the images that `--add-image` named. Returns the value `registries.mirrors` with which builds use them.
pub(crate) async fn import(
    client: &Client,
    archive: &Archive,
    say: impl Fn(&str),
) -> Outcome<BTreeMap<String, [String; 1]>> {
    let added = Vec::from_iter(archive.images().iter().filter(|image| image.is_added));
    if added.is_empty() {
        return Err(
            usage("the bundle has no base images").hint("name them with `bko-install bundle create --add-image`")
        );
    }
    let (registry, mut mirrors) = (Images::new(client, &key(client).await?), BTreeMap::new());
    for image in added {
        let source = &image.name.repository;
        // A folder for each registry keeps equal names of two registries apart.
        let folder = format!("{PREFIX}/{}", source.host().replace(':', "-"));
        say(&format!("Importing {}", image.name));
        import_image(&registry, archive, image, &format!("{folder}/{}", source.path())).await?;
        mirrors.insert(source.host().to_owned(), [format!("{REGISTRY}/{folder}")]);
    }
    Ok(mirrors)
}

/// Uploads only what the registry lacks, so an interrupted import resumes.
async fn import_image(registry: &Images, archive: &Archive, image: &Image, repository: &str) -> Outcome {
    let (parts, root) = (archive.parts(image)?, image.root.digest.hex());
    let entry = |part: &Part| ImagePart {
        sha256: part.descriptor.digest.hex().to_owned(),
        size: part.descriptor.size,
        is_manifest: part.is_manifest,
    };
    let list = Vec::from_iter(parts.iter().map(entry));
    let lacking = registry.enter(repository, root, &list).await?;
    for digest in parts.iter().map(|part| &part.descriptor.digest) {
        if lacking.iter().any(|sha256| sha256 == digest.hex()) {
            registry.put(digest.hex(), archive.blob(digest)?).await?;
        }
    }
    if !lacking.is_empty() && !registry.enter(repository, root, &list).await?.is_empty() {
        let error = format!("the registry's garbage collection removed a part of \"{}\" during the import", image.name);
        return Err(failed(error).hint("run the same command again"));
    }
    registry.tag(repository, root, &image.tag()).await
}
