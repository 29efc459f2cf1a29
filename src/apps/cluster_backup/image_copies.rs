//! Copies the images of a stack from their registries into the project's repository, from where a backup saves them.
//!
//! In: an image by its digest. Out: the parts of its copy. IO: the image's registry, the bundled one, the API server.
//!
//! The copy outlasts the original, so later backups have the image even if its registry has lost it. Of an image for
//! several platforms, only the index and the platforms of the cluster's nodes are copied.

use std::collections::BTreeSet;
use std::io;

use anyhow::{Context as _, Result, ensure};
use bko_apps_controller::Registries;
use bko_apps_core::api::MANAGER;
use bko_apps_core::config::NAMESPACE;
use bko_apps_registry::ImagePart;
use bko_backup_cluster::{Installation, api};
use bko_base::json;
use bko_base::object::Live;
use bko_registry::{Client, Descriptor, Fetched, Manifest, Reference, Repository};
use futures::TryStreamExt as _;
use tokio::io::AsyncReadExt as _;
use tokio_util::io::StreamReader;

use super::sources::into_error;
use crate::deploy::ops::store::images::Images;

/// The most bytes of one copy.
const MAX_IMAGE_BYTES: u64 = 20 << 30;
/// The most images of one index that are copied. Their manifests are held in memory.
const MAX_PLATFORMS: usize = 16;
/// The most bytes of an index, as registries limit it.
const MAX_INDEX_BYTES: u64 = 4 << 20;

/// The copies of one project.
pub(super) struct Copies<'a> {
    pub(super) registry: &'a Images,
    /// The path of the project's repository.
    pub(super) repository: String,
    /// The architectures of the cluster's nodes.
    pub(super) architectures: BTreeSet<String>,
}

/// The architectures of the cluster's nodes, which the controller may list.
pub(super) async fn architectures(installation: &Installation) -> Result<BTreeSet<String>> {
    let nodes = api::list(&installation.acting_as(NAMESPACE, MANAGER), "/api/v1/nodes").await?;
    Ok(nodes.iter().filter_map(|node| Live(node).label("kubernetes.io/arch").map(str::to_owned)).collect())
}

/// The entries of an index that run on one of these architectures, with all their variants.
fn platforms<'a>(index: &'a Manifest, architectures: &BTreeSet<String>) -> Vec<&'a Descriptor> {
    let runs = |entry: &&Descriptor| {
        entry.platform.as_ref().is_some_and(|platform| {
            platform["os"] == "linux" && architectures.iter().any(|name| platform["architecture"] == name.as_str())
        })
    };
    index.manifests.iter().filter(runs).collect()
}

fn part(descriptor: &Descriptor, is_manifest: bool) -> ImagePart {
    ImagePart { sha256: descriptor.digest.hex().to_owned(), size: descriptor.size, is_manifest }
}

impl Copies<'_> {
    /// The parts of the copy with this hash, with the image itself last. `None` unless it is complete.
    pub(super) async fn parts(&self, sha256: &str) -> Result<Option<Vec<ImagePart>>> {
        if let Some(parts) = self.registry.parts(&self.repository, sha256).await.map_err(into_error)? {
            return Ok(Some(parts));
        }
        // The registry does not list an index that lacks some of its platforms.
        let Some((index, size)) = self.index(sha256).await else { return Ok(None) };
        let mut all = Vec::new();
        for entry in platforms(&index, &self.architectures) {
            match self.registry.parts(&self.repository, entry.digest.hex()).await.map_err(into_error)? {
                Some(parts) => all.extend(parts),
                None => return Ok(None),
            }
        }
        let root = ImagePart { sha256: sha256.into(), size, is_manifest: true };
        Ok((!all.is_empty()).then(|| all.into_iter().chain([root]).collect()))
    }

    /// An index that the bundled registry has, and its size.
    async fn index(&self, sha256: &str) -> Option<(Manifest, u64)> {
        let (blob, mut bytes) = (Box::pin(self.registry.get(sha256).await.ok()?), Vec::new());
        blob.take(MAX_INDEX_BYTES).read_to_end(&mut bytes).await.ok()?;
        Some((json::from_slice(&bytes).ok()?, bytes.len() as u64))
    }

    /// Copies an image, and returns its parts. `logins` are Docker configurations.
    pub(super) async fn copy(&self, from: &Registries, image: &str, logins: &[Vec<u8>]) -> Result<Vec<ImagePart>> {
        let image: Reference = image.parse()?;
        let client = from.client(&image, logins);
        let (root, mut manifests) = (client.manifest(&image).await?, Vec::new());
        let entries = platforms(&root.manifest, &self.architectures);
        ensure!(entries.len() <= MAX_PLATFORMS, "its index has more than {MAX_PLATFORMS} images for the nodes");
        for entry in entries {
            manifests.push(client.manifest(&image.repository.at(&entry.digest)).await?);
        }
        let sha256 = root.descriptor.digest.hex().to_owned();
        manifests.push(root);
        let blobs = blobs(&manifests)?;
        // A blob that the registry has already is downloaded too. Otherwise a manifest could name a blob of another
        // project, and so get it into this project's repository.
        for blob in &blobs {
            let copied = self.copy_blob(&client, &image.repository, blob).await;
            copied.with_context(|| format!("cannot copy its part {}", blob.digest))?;
        }
        let mut parts = Vec::from_iter(blobs.iter().map(|blob| part(blob, false)));
        for Fetched { descriptor, bytes, .. } in &manifests {
            self.registry.put(descriptor.digest.hex(), &bytes[..]).await.map_err(into_error)?;
            parts.push(part(descriptor, true));
        }
        let lacking = self.registry.enter(&self.repository, &sha256, &parts).await.map_err(into_error)?;
        ensure!(lacking.is_empty(), "the registry's garbage collection removed a part of it in the meantime");
        Ok(parts)
    }

    /// The bundled registry verifies the hash.
    async fn copy_blob(&self, client: &Client, repository: &Repository, blob: &Descriptor) -> Result<()> {
        let (_, chunks) = client.stream_blob(repository, &blob.digest).await?;
        let bytes = StreamReader::new(chunks.map_err(io::Error::other)).take(blob.size);
        self.registry.put(blob.digest.hex(), bytes).await.map_err(into_error)
    }
}

/// The configurations and layers of these manifests, each once.
fn blobs(manifests: &[Fetched]) -> Result<Vec<&Descriptor>> {
    let named = manifests.iter().flat_map(|one| one.manifest.config.iter().chain(&one.manifest.layers));
    let mut seen = BTreeSet::new();
    let all = Vec::from_iter(named.filter(|blob| seen.insert(blob.digest.clone())));
    ensure!(!all.is_empty(), "it has no platform that the cluster's nodes can run");
    let bytes = all.iter().fold(0, |sum: u64, blob| sum.saturating_add(blob.size));
    ensure!(bytes <= MAX_IMAGE_BYTES, "it is larger than {} GiB", MAX_IMAGE_BYTES >> 30);
    Ok(all)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn described(content: &str, size: u64) -> Descriptor {
        Descriptor { size, ..Descriptor::of("any", content.as_bytes()) }
    }

    #[test]
    fn only_the_platforms_of_the_nodes_are_copied() {
        let entry = |(size, os, architecture): (u64, &str, &str)| Descriptor {
            platform: Some(json!({"os": os, "architecture": architecture})),
            ..described("entry", size)
        };
        let all = [(1, "linux", "amd64"), (2, "linux", "arm64"), (3, "windows", "amd64"), (4, "linux", "amd64")];
        let index = Manifest { manifests: all.map(entry).into(), ..Manifest::default() };
        let chosen = platforms(&index, &BTreeSet::from(["amd64".to_owned()]));
        assert_eq!(Vec::from_iter(chosen.iter().map(|entry| entry.size)), [1, 4]);
    }

    #[test]
    fn a_shared_layer_is_copied_once_and_an_empty_or_huge_image_is_refused() {
        let image = |config: &str, size| Fetched {
            descriptor: described("manifest", 1),
            bytes: bko_registry::Bytes::new(),
            manifest: Manifest {
                config: Some(described(config, 1)),
                layers: vec![described("layer", size)],
                ..Manifest::default()
            },
        };
        assert_eq!(blobs(&[image("a", 5), image("b", 5)]).unwrap().len(), 3);
        assert!(blobs(&[]).unwrap_err().to_string().contains("no platform"));
        assert!(blobs(&[image("a", u64::MAX)]).unwrap_err().to_string().contains("larger than 20 GiB"));
    }
}
