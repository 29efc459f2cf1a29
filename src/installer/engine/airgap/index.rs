//! The `index.json` of a bundle: its format version, its architectures and the names of its images. Pure.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use bko_base::arch::Arch;
use bko_base::value::syntax::relocated;
use bko_registry::{Descriptor, IMAGE_INDEX, Manifest, ParseError, Reference};
use serde_json::Value;

/// The version of the format that this executable writes, and the newest that it reads.
pub(crate) const FORMAT: u32 = 1;

const FORMAT_KEY: &str = "dev.bko.bundle.format";
const ARCHITECTURES_KEY: &str = "dev.bko.bundle.architectures";
const SKIPPED_KEY: &str = "dev.bko.bundle.skipped";
const ADDED_KEY: &str = "dev.bko.bundle.added";

/// Where containerd looks for an image's name.
const CONTAINERD_NAME: &str = "io.containerd.image.name";
/// Where skopeo and oras look for it.
const OCI_NAME: &str = "org.opencontainers.image.ref.name";

/// An image of a bundle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image {
    /// Its name in its maker's registry, with either a tag or a digest.
    pub name: Reference,
    /// Its manifest or index.
    pub root: Descriptor,
    /// Whether `--add-image` named it.
    pub is_added: bool,
}

impl Image {
    /// The tag that it gets in a registry. An image without one gets a tag too, since registries delete untagged images.
    pub fn tag(&self) -> String {
        self.name.tag.clone().unwrap_or_else(|| format!("bundle-{}", &self.root.digest.hex()[..12]))
    }
}

/// What a bundle has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    pub(crate) architectures: Vec<Arch>,
    pub(crate) images: Vec<Image>,
    /// The images that `--skip-image` left out.
    pub(crate) skipped: Vec<Reference>,
}

impl Contents {
    pub(super) fn to_index(&self) -> Vec<u8> {
        let entry = |image: &Image| {
            let mut entry = Descriptor::new(&image.root.media_type, image.root.digest.clone(), image.root.size);
            entry.annotations.extend([CONTAINERD_NAME, OCI_NAME].map(|key| (key.to_owned(), image.name.to_string())));
            entry.annotations.extend(image.is_added.then(|| (ADDED_KEY.to_owned(), "true".to_owned())));
            entry
        };
        let annotations = BTreeMap::from([
            (FORMAT_KEY.to_owned(), FORMAT.to_string()),
            (ARCHITECTURES_KEY.to_owned(), joined(&self.architectures)),
            (SKIPPED_KEY.to_owned(), joined(&self.skipped)),
        ]);
        let (media_type, manifests) = (Some(IMAGE_INDEX.to_owned()), self.images.iter().map(entry).collect());
        Manifest { media_type, manifests, annotations, ..Manifest::default() }.to_bytes()
    }

    pub(super) fn from_index(bytes: &[u8]) -> anyhow::Result<Self> {
        let index: Manifest = bko_base::json::from_slice(bytes).context("index.json is not an OCI index")?;
        let list = |key: &str| {
            let text = index.annotations.get(key).map(String::as_str).unwrap_or_default();
            Vec::from_iter(text.split(',').filter(|item| !item.is_empty()))
        };
        let architectures: Vec<Arch> =
            list(ARCHITECTURES_KEY).into_iter().map(str::parse::<Arch>).collect::<Result<_, _>>()?;
        ensure!(!architectures.is_empty(), "index.json names no architecture");
        let skipped: Vec<Reference> = list(SKIPPED_KEY).into_iter().map(canonical).collect::<Result<_, _>>()?;
        let mut images = Vec::new();
        for entry in &index.manifests {
            let name = entry.annotations.get(CONTAINERD_NAME).context("an image in index.json has no name")?;
            let root = Descriptor::new(&entry.media_type, entry.digest.clone(), entry.size);
            images.push(Image { name: canonical(name)?, root, is_added: entry.annotations.contains_key(ADDED_KEY) });
        }
        Ok(Self { architectures, images, skipped })
    }

    /// The image that pods get when they ask for `wanted`, directly or from the copy in `registry`.
    pub(crate) fn find(&self, wanted: &Reference, registry: Option<&str>) -> Option<&Image> {
        self.images.iter().find(|image| is_known_as(&image.name, wanted, registry))
    }

    /// Whether an image was left out on purpose.
    pub(crate) fn skips(&self, wanted: &Reference, registry: Option<&str>) -> bool {
        self.skipped.iter().any(|name| is_known_as(name, wanted, registry))
    }
}

fn is_known_as(name: &Reference, wanted: &Reference, registry: Option<&str>) -> bool {
    let copy = registry.and_then(|registry| canonical(&relocated(&name.to_string(), registry)).ok());
    name == wanted || copy.as_ref() == Some(wanted)
}

fn joined(items: &[impl ToString]) -> String {
    Vec::from_iter(items.iter().map(ToString::to_string)).join(",")
}

/// The format version of an index, if it is that of a bundle. It is read alone, since a later format may change the rest.
pub(super) fn format_of(index: &[u8]) -> Option<u32> {
    bko_base::json::from_slice::<Value>(index).ok()?["annotations"][FORMAT_KEY].as_str()?.parse().ok()
}

/// An image's name as a container runtime looks it up: in full, and with the digest alone if it has one.
pub(crate) fn canonical(name: &str) -> Result<Reference, ParseError> {
    let Reference { repository, tag, digest } = name.parse()?;
    match digest {
        Some(digest) => Ok(repository.at(&digest)),
        None => repository.tagged(tag.as_deref().unwrap_or("latest")),
    }
}

#[cfg(test)]
mod tests {
    use bko_registry::{Digest, IMAGE_MANIFEST};

    use super::*;

    fn name(text: &str) -> Reference {
        canonical(text).unwrap()
    }

    fn contents() -> Contents {
        let image = Image { name: name("alpine:3"), root: Descriptor::of(IMAGE_MANIFEST, b""), is_added: true };
        let skipped = vec![name("ghcr.io/acme/large:1")];
        Contents { architectures: vec![Arch::Amd64, Arch::Arm64], images: vec![image], skipped }
    }

    #[test]
    fn an_index_of_format_1_is_read_and_written() {
        let stored = serde_json::json!({
            "schemaVersion": 2,
            "mediaType": IMAGE_INDEX,
            "manifests": [{"mediaType": IMAGE_MANIFEST, "digest": Digest::of(b""), "size": 0, "annotations": {
                "dev.bko.bundle.added": "true",
                "io.containerd.image.name": "docker.io/library/alpine:3",
                "org.opencontainers.image.ref.name": "docker.io/library/alpine:3",
            }}],
            "annotations": {
                "dev.bko.bundle.architectures": "amd64,arm64",
                "dev.bko.bundle.format": "1",
                "dev.bko.bundle.skipped": "ghcr.io/acme/large:1",
            },
        });
        assert_eq!(format_of(stored.to_string().as_bytes()), Some(1));
        assert_eq!(Contents::from_index(stored.to_string().as_bytes()).unwrap(), contents());
        assert_eq!(bko_base::json::from_slice::<Value>(&contents().to_index()).unwrap(), stored);
    }

    #[test]
    fn an_image_is_found_by_its_own_name_and_by_that_of_its_copy() {
        let (contents, registry) = (contents(), Some("r.example:5000/mirror"));
        assert!(contents.find(&name("docker.io/library/alpine:3"), None).is_some());
        assert!(contents.find(&name("r.example:5000/mirror/library/alpine:3"), registry).is_some());
        assert!(contents.find(&name("r.example:5000/mirror/library/alpine:3"), None).is_none());
        assert!(contents.find(&name("alpine"), registry).is_none());
        assert!(contents.skips(&name("r.example:5000/mirror/acme/large:1"), registry));
    }
}
