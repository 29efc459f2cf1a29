//! The package as an OCI artefact: a manifest, a config and two layers.
//!
//! In: files, or the bytes of an artefact. Out: the other. IO: only through the readers and writers that it is given.

mod allowance;
mod envelope;
pub mod layer;
mod read;
pub mod source;

use std::collections::BTreeSet;

use bko_base::fault::Fault;
use serde::{Deserialize, Serialize};

pub use crate::manifest::image::tag;
use crate::manifest::{Connector, DataSet, Files, Migration, Transform};
pub use allowance::Allowance;
pub(crate) use bko_base::value::syntax::is_digest;
pub use envelope::{Blob, Config, Envelope, Sealed, Stamp, seal};
pub use read::Unpacker;

/// The `artifactType` of a package.
pub const ARTIFACT_TYPE: &str = "application/vnd.infoblox.dk.package.v1";
/// The largest OCI manifest, in bytes.
pub const MAX_MANIFEST: u64 = 4 << 20;
/// The largest config, in bytes.
pub(crate) const MAX_CONFIG: u64 = 1 << 20;

/// Why bytes are not a package. Trying again does not help.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// It is an image or another artefact.
    #[error("not a package: the artifact type is {found:?}, expected {ARTIFACT_TYPE:?}")]
    Foreign {
        /// Its type.
        found: String,
    },
    /// A part cannot be parsed, or contradicts another.
    #[error("the package's {part} is malformed: {reason}")]
    Malformed {
        /// The part.
        part: &'static str,
        /// What is wrong.
        reason: String,
    },
    /// A part exceeds a limit.
    #[error("the package's {part} is too large: the limit is {limit}")]
    TooLarge {
        /// The part.
        part: &'static str,
        /// The limit, with its unit.
        limit: String,
    },
    /// A layer has an entry that is not allowed.
    #[error("the package's entry {path:?} is not allowed: {reason}")]
    Entry {
        /// Its path.
        path: String,
        /// Why.
        reason: &'static str,
    },
    /// A YAML manifest cannot be read.
    #[error("the package is invalid: {0}")]
    Manifest(Fault),
}

impl Error {
    fn malformed(part: &'static str, reason: &dyn std::fmt::Display) -> Self {
        Self::Malformed { part, reason: bko_base::printable::line(&reason.to_string(), 300) }
    }

    fn entry(path: &str, reason: &'static str) -> Self {
        Self::Entry { path: path.chars().take(300).collect(), reason }
    }
}

fn within(part: &'static str, bytes: u64, limit: u64) -> Result<(), Error> {
    if bytes > limit { Err(Error::TooLarge { part, limit: format!("{} MiB", limit >> 20) }) } else { Ok(()) }
}

/// All that is needed to promote and run a package.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Package {
    /// The digest of its OCI manifest.
    pub digest: String,
    /// Its `dk.yaml`, with the version that it was built as.
    pub transform: Transform,
    /// Its data sets.
    pub datasets: Vec<DataSet>,
    /// Its connectors.
    pub connectors: Vec<Connector>,
    /// Its migrations, in the order of execution.
    pub migrations: Vec<Migration>,
    /// Their files, by path.
    pub sql: Files,
    /// The pinned image. Without one, no pod may start.
    pub image: Option<Image>,
    /// The files of `semantic/`, by their path below it.
    pub semantic: Files,
    /// The files of both layers.
    pub files: Vec<File>,
    /// Where it came from.
    pub build_info: BuildInfo,
}

impl Package {
    /// Its name.
    pub fn name(&self) -> &str {
        &self.transform.metadata.name
    }

    /// Its team or domain.
    pub fn namespace(&self) -> Option<&str> {
        self.transform.metadata.namespace.as_deref()
    }

    /// Its version.
    pub fn version(&self) -> &str {
        self.transform.metadata.version.as_deref().unwrap_or_default()
    }

    /// The image for pods: `repository@sha256:…`.
    pub fn pinned_image(&self) -> Option<String> {
        self.image.as_ref().map(Image::pinned)
    }

    /// The stores of its migrations and of the packaged data sets in use, each after its cell if one is named.
    pub fn stores(&self) -> BTreeSet<(Option<String>, String)> {
        let mut stores: BTreeSet<_> = self.migrations.iter().map(|migration| (None, migration.store.clone())).collect();
        for reference in self.transform.spec.inputs.iter().chain(&self.transform.spec.outputs) {
            stores.extend(reference.select(&self.datasets).map(|set| (reference.cell.clone(), set.spec.store.clone())));
        }
        stores
    }
}

/// A pinned image.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Image {
    /// Its repository, and its tag if it had one.
    #[serde(rename = "ref")]
    pub reference: String,
    /// Its digest.
    pub digest: String,
}

impl Image {
    /// The image of a reference that has a digest.
    pub fn parse(text: &str) -> Option<Self> {
        let (reference, digest) = text.split_once('@')?;
        Some(Self { reference: reference.to_owned(), digest: digest.to_owned() }).filter(Self::is_valid)
    }

    /// `repository@sha256:…`.
    pub fn pinned(&self) -> String {
        let tagged = self.reference.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
        format!("{}@{}", tagged.map_or(self.reference.as_str(), |(repository, _)| repository), self.digest)
    }

    fn is_valid(&self) -> bool {
        crate::manifest::image::is_name(&self.reference) && is_digest(&self.digest)
    }
}

/// A file of a package.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct File {
    /// Its path.
    pub path: String,
    /// The hash of its content, in hex.
    pub sha256: String,
    /// Its size in bytes.
    pub size: u64,
}

/// Where a package came from.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[serde(default)]
pub struct BuildInfo {
    /// The time of its source, in RFC 3339.
    pub timestamp: String,
    /// The tool that built it.
    pub builder: String,
    /// The commit of its source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub git_commit: Option<String>,
    /// The branch. Only other tools record it: it differs between clones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub git_branch: Option<String>,
    /// The Git tag. Only other tools record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub git_tag: Option<String>,
}

/// The versions among tags, lowest first.
pub fn versions(tags: &[String]) -> Vec<String> {
    let versions: BTreeSet<_> =
        tags.iter().filter_map(|tag| semver::Version::parse(&tag.replace('_', "+")).ok()).collect();
    versions.iter().map(ToString::to_string).collect()
}

/// The repository of a package: `REGISTRY[/NAMESPACE]/NAME`.
pub fn repository(registry: &str, namespace: Option<&str>, name: &str) -> String {
    let registry = registry.trim_end_matches('/');
    match namespace {
        None | Some("") => format!("{registry}/{name}"),
        Some(namespace) => format!("{registry}/{namespace}/{name}"),
    }
}

fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex::encode(ring::digest::digest(&ring::digest::SHA256, bytes)))
}
