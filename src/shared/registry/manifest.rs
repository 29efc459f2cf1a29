//! Manifests, indexes and descriptors of the OCI image specification. Pure.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize};

use crate::Digest;

/// The media type of an image manifest.
pub const IMAGE_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
/// The media type of an index.
pub const IMAGE_INDEX: &str = "application/vnd.oci.image.index.v1+json";
/// The media type of the blob `{}`.
pub const EMPTY_JSON: &str = "application/vnd.oci.empty.v1+json";

/// Names content by type, digest and size.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Descriptor {
    /// The type of the content.
    #[serde(default)]
    pub media_type: String,
    /// Its digest.
    pub digest: Digest,
    /// Its length in bytes.
    pub size: u64,
    /// The type of the artifact, if the content is a manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub artifact_type: Option<String>,
    /// Free metadata.
    #[serde(default, deserialize_with = "nullable", skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Where an image of an index runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub platform: Option<serde_json::Value>,
}

impl Descriptor {
    /// A descriptor without metadata.
    pub fn new(media_type: &str, digest: Digest, size: u64) -> Self {
        let media_type = media_type.to_owned();
        Self { media_type, digest, size, artifact_type: None, annotations: BTreeMap::new(), platform: None }
    }

    /// The descriptor of these bytes.
    pub fn of(media_type: &str, bytes: &[u8]) -> Self {
        Self::new(media_type, Digest::of(bytes), bytes.len() as u64)
    }
}

/// An image manifest or an index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Manifest {
    /// Which of the two it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub media_type: Option<String>,
    /// The type of an artifact that is no image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub artifact_type: Option<String>,
    /// The configuration. An index has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<Descriptor>,
    /// The layers, lowest first.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub layers: Vec<Descriptor>,
    /// The entries of an index.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub manifests: Vec<Descriptor>,
    /// The manifest that this one refers to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<Descriptor>,
    /// Free metadata.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

impl Manifest {
    /// As JSON, with `schemaVersion`.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut document = serde_json::to_value(self).unwrap_or_default();
        document["schemaVersion"] = 2.into();
        document.to_string().into_bytes()
    }

    /// The entry of an index for Linux on an architecture, such as `amd64`.
    pub fn image_for(&self, architecture: &str) -> Option<&Descriptor> {
        let fits = |platform: &serde_json::Value| platform["os"] == "linux" && platform["architecture"] == architecture;
        self.manifests.iter().find(|entry| entry.platform.as_ref().is_some_and(fits))
    }
}

/// A manifest with the bytes that it was read from.
#[derive(Clone, Debug)]
pub struct Fetched {
    /// Media type, digest and size of the bytes.
    pub descriptor: Descriptor,
    /// The bytes as they came.
    pub bytes: Bytes,
    /// What they say.
    pub manifest: Manifest,
}

impl Fetched {
    /// The media type comes from the bytes, which the digest covers, and not from a header.
    pub(crate) fn parse(bytes: Bytes) -> Result<Self, serde_json::Error> {
        let manifest: Manifest = bko_base::json::from_slice(&bytes)?;
        let implied = if manifest.config.is_some() { IMAGE_MANIFEST } else { IMAGE_INDEX };
        let descriptor = Descriptor::of(manifest.media_type.as_deref().unwrap_or(implied), &bytes);
        Ok(Self { descriptor, bytes, manifest })
    }

    /// Its entry in a list of referrers.
    pub(crate) fn as_referrer(&self) -> Descriptor {
        let Manifest { artifact_type, config, annotations, .. } = self.manifest.clone();
        let artifact_type = artifact_type.or(config.map(|config| config.media_type));
        Descriptor { artifact_type, annotations, ..self.descriptor.clone() }
    }
}

/// Go writes an empty list or map as `null`.
pub(crate) fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(from: D) -> Result<T, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_default())
}
