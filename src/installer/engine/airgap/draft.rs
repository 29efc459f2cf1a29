//! Finds every blob of a bundle before any layer is downloaded. IO: reads manifests from registries, and writes our own
//! image to a temporary file.

use std::collections::BTreeMap;
use std::io::{BufWriter, Write as _};
use std::path::Path;

use anyhow::Context as _;
use bko_base::arch::Arch;
use bko_base::error::{Failure, failed};
use bko_registry::{
    Bytes, Client, Descriptor, Digest, Fetched, IMAGE_INDEX, IMAGE_MANIFEST, Manifest, Reference, Repository,
};
use serde_json::{Value, json};

use super::index::{Contents, Image, canonical};
use super::layout::{BLOBS, Extent, INDEX, Layout};
use super::registry_failure;
use crate::image::{self, Platform};

/// Limits on what a registry can make us read for one image.
const MAX_MANIFESTS: usize = 1000;
const MAX_CONFIG_SIZE: u64 = 4 << 20;

/// Where a blob comes from.
#[derive(Debug)]
pub(super) enum Source {
    Memory(Bytes),
    Registry(Repository, u64),
    /// In the archive of our own image.
    Own(Extent),
}

impl Source {
    pub(super) fn size(&self) -> u64 {
        match self {
            Self::Memory(bytes) => bytes.len() as u64,
            Self::Registry(_, size) => *size,
            Self::Own(extent) => extent.size,
        }
    }
}

/// A bundle whose every digest and size is known.
#[derive(Debug)]
pub(crate) struct Draft {
    pub(crate) contents: Contents,
    pub(super) client: Client,
    pub(super) blobs: BTreeMap<Digest, Source>,
    pub(super) own: Option<Layout>,
}

impl Draft {
    pub(crate) fn new(client: Client, architectures: Vec<Arch>, skipped: Vec<Reference>) -> Self {
        let contents = Contents { architectures, images: Vec::new(), skipped };
        Self { contents, client, blobs: BTreeMap::new(), own: None }
    }

    /// Adds the image of these executables, under the name that each of them installs by default.
    pub(crate) fn add_own(&mut self, platforms: &[Platform], scratch: &Path) -> anyhow::Result<()> {
        let file = tempfile::tempfile_in(scratch).with_context(|| format!("cannot write to {scratch:?}"))?;
        let mut writer = BufWriter::new(&file);
        image::write(platforms, None, &mut writer)?;
        writer.flush()?;
        drop(writer);
        let layout = Layout::read(file)?;
        let index: Manifest = bko_base::json::from_slice(&layout.document(INDEX)?)?;
        let root = index.manifests.first().context("the executable's image has no manifest")?;
        for platform in platforms {
            let name = canonical(&image::default_reference(&platform.executable)?)?;
            self.insert(Image { name, root: root.clone(), is_added: false });
        }
        for (path, extent) in &layout.files {
            if let Some(hex) = path.strip_prefix(BLOBS) {
                self.blobs.insert(format!("sha256:{hex}").parse()?, Source::Own(*extent));
            }
        }
        self.own = Some(layout);
        Ok(())
    }

    /// Adds the image that is pulled as `from`, under `name`.
    pub(crate) async fn add(&mut self, name: Reference, from: &Reference, is_added: bool) -> Result<(), Failure> {
        let fetched = self.fetch(from).await?;
        let entries = self.entries(from, &fetched).await?;
        let root = if name.digest.is_some() {
            // Pods ask for this very digest, and a registry accepts an index only with all of its entries.
            self.add_tree(&from.repository, fetched).await?
        } else if fetched.manifest.config.is_some() {
            self.add_tree(&from.repository, fetched).await?;
            self.root_of(entries)
        } else {
            for entry in &entries {
                let manifest = self.fetch(&from.repository.at(&entry.digest)).await?;
                self.add_tree(&from.repository, manifest).await?;
            }
            self.root_of(entries)
        };
        self.insert(Image { name, root, is_added });
        Ok(())
    }

    fn insert(&mut self, image: Image) {
        self.contents.images.push(image);
        self.contents.images.sort_by(|one, other| one.name.cmp(&other.name));
    }

    async fn fetch(&self, from: &Reference) -> Result<Fetched, Failure> {
        self.client.manifest(from).await.map_err(|error| unreadable(from, error))
    }

    /// The image's manifest for each architecture of the bundle.
    async fn entries(&self, from: &Reference, fetched: &Fetched) -> Result<Vec<Descriptor>, Failure> {
        let mut offered = fetched.manifest.clone();
        if let Some(config) = &fetched.manifest.config {
            let config = self.client.blob(&from.repository, config, MAX_CONFIG_SIZE).await;
            let config = config.map_err(|error| unreadable(from, error))?;
            let config: Value = bko_base::json::from_slice(&config).unwrap_or_default();
            let platform = json!({"architecture": config["architecture"], "os": config["os"]});
            offered.manifests = vec![Descriptor { platform: Some(platform), ..fetched.descriptor.clone() }];
        }
        let entry = |arch: &Arch| {
            offered.image_for(arch.as_str()).cloned().ok_or_else(|| {
                failed(format!("\"{from}\" has no image for linux/{arch}"))
                    .hint("choose other architectures with --arch, or leave the image out with --skip-image")
            })
        };
        self.contents.architectures.iter().map(entry).collect()
    }

    /// Adds a manifest and all that it names.
    async fn add_tree(&mut self, repository: &Repository, root: Fetched) -> Result<Descriptor, Failure> {
        let (descriptor, mut pending) = (root.descriptor.clone(), Vec::new());
        self.add_manifest(repository, root, &mut pending);
        for _ in 0..MAX_MANIFESTS {
            let Some(digest) = pending.pop() else { return Ok(descriptor) };
            let child = self.fetch(&repository.at(&digest)).await?;
            self.add_manifest(repository, child, &mut pending);
        }
        Err(failed(format!("\"{}\" has more than {MAX_MANIFESTS} manifests", repository.at(&descriptor.digest))))
    }

    fn add_manifest(&mut self, repository: &Repository, fetched: Fetched, pending: &mut Vec<Digest>) {
        let Fetched { descriptor, bytes, manifest } = fetched;
        pending.extend(manifest.manifests.into_iter().map(|child| child.digest));
        for blob in manifest.config.into_iter().chain(manifest.layers) {
            self.blobs.entry(blob.digest).or_insert_with(|| Source::Registry(repository.clone(), blob.size));
        }
        self.blobs.insert(descriptor.digest, Source::Memory(bytes));
    }

    /// A single OCI manifest is its own root. Others get an index, since skopeo finds only OCI types by name.
    fn root_of(&mut self, manifests: Vec<Descriptor>) -> Descriptor {
        if let [only] = manifests.as_slice()
            && only.media_type == IMAGE_MANIFEST
        {
            return only.clone();
        }
        let index = Manifest { media_type: Some(IMAGE_INDEX.to_owned()), manifests, ..Manifest::default() }.to_bytes();
        let root = Descriptor::of(IMAGE_INDEX, &index);
        self.blobs.insert(root.digest.clone(), Source::Memory(index.into()));
        root
    }
}

fn unreadable(from: &Reference, error: bko_registry::Error) -> Failure {
    registry_failure(format!("cannot read image \"{from}\""), from.repository.host(), error)
}
