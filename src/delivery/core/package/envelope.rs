//! The two JSON documents of a package: its OCI manifest and its config. Pure.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::layer::{self, Packed};
use super::{ARTIFACT_TYPE, BuildInfo, Error, File, Image, MAX_CONFIG, MAX_MANIFEST, digest, is_digest, within};
use crate::manifest::{Contents, Migration, Transform};

const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG_TYPE: &str = "application/vnd.infoblox.dk.config.v1+json";
const STANDARD_CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const STANDARD_LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";
/// The annotation that holds the artifact type of a package with standard types, and tells it from an image.
const MARK: &str = "io.infoblox.dk.artifact-type";

/// An OCI descriptor.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Blob {
    /// What the blob holds.
    pub media_type: String,
    /// Its digest.
    pub digest: String,
    /// Its size in bytes.
    pub size: u64,
    /// Its annotations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct OciManifest {
    schema_version: u32,
    media_type: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    artifact_type: String,
    config: Blob,
    layers: Vec<Blob>,
    annotations: BTreeMap<String, String>,
}

/// The OCI manifest of a package, checked.
#[derive(Clone, Debug, PartialEq)]
pub struct Envelope {
    /// Its own digest.
    pub digest: String,
    /// The config.
    pub config: Blob,
    /// The manifest layer.
    pub manifests: Blob,
    /// The content layer. Other tools may omit it.
    pub content: Option<Blob>,
}

impl Envelope {
    /// Parses an OCI manifest, with our own media types or with standard ones.
    ///
    /// # Errors
    /// It is not that of a package, or announces blobs beyond the limits.
    pub fn parse(bytes: &[u8]) -> Result<Self, Error> {
        let part = "OCI manifest";
        within(part, bytes.len() as u64, MAX_MANIFEST)?;
        let OciManifest { media_type, artifact_type, config, layers, annotations, .. } =
            bko_base::json::from_slice(bytes).map_err(|error| Error::malformed(part, &error))?;
        let is_standard = artifact_type.is_empty() && annotations.get(MARK).is_some_and(|kind| kind == ARTIFACT_TYPE);
        if artifact_type != ARTIFACT_TYPE && !is_standard {
            let found = [artifact_type, config.media_type, media_type].into_iter().find(|name| !name.is_empty());
            return Err(Error::Foreign { found: bko_base::printable::line(&found.unwrap_or_default(), 200) });
        }
        let config_type = if is_standard { STANDARD_CONFIG } else { CONFIG_TYPE };
        if config.media_type != config_type || !(1..=2).contains(&layers.len()) {
            return Err(Error::malformed(
                part,
                &format!("expected a config of type {config_type} and one or two layers"),
            ));
        }
        if !layers.iter().chain([&config]).all(|blob| is_digest(&blob.digest)) {
            return Err(Error::malformed(part, &"expected sha256 digests"));
        }
        within("config", config.size, MAX_CONFIG)?;
        for (blob, kind) in layers.iter().zip([&layer::MANIFESTS, &layer::CONTENT]) {
            let layer_type = if is_standard { STANDARD_LAYER } else { kind.media_type };
            if blob.media_type != layer_type {
                return Err(Error::malformed(kind.name, &format!("expected the type {layer_type}")));
            }
            within(kind.name, blob.size, kind.packed)?;
        }
        Ok(Self { digest: digest(bytes), config, manifests: layers[0].clone(), content: layers.get(1).cloned() })
    }

    /// Its `artifactType`. A package with standard types has none.
    pub fn artifact_type(&self) -> Option<&'static str> {
        (self.config.media_type == CONFIG_TYPE).then_some(ARTIFACT_TYPE)
    }

    /// The config and the layers.
    pub fn blobs(&self) -> impl Iterator<Item = &Blob> {
        [&self.config, &self.manifests].into_iter().chain(&self.content)
    }

    /// The content layer, if manifests may lie in it: tools that list no files put them there.
    ///
    /// # Errors
    /// It is too large to search.
    pub fn searched(&self, config: &Config) -> Result<Option<&Blob>, Error> {
        let content = self.content.as_ref().filter(|_| config.files.is_empty());
        within(layer::SEARCHED.name, content.map_or(0, |blob| blob.size), layer::SEARCHED.packed)?;
        Ok(content)
    }
}

/// The config of a package.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[serde(default)]
pub struct Config {
    /// The Transform as it was built.
    pub manifest: Value,
    /// `Transform`.
    pub kind: String,
    /// Where the package came from.
    pub build_info: BuildInfo,
    /// The pinned image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<Image>,
    /// The files of both layers. Other tools list none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<File>,
    /// The migrations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub migrations: Vec<Migration>,
}

impl Config {
    /// Parses a config.
    ///
    /// # Errors
    /// It is malformed or too large.
    pub fn parse(bytes: &[u8]) -> Result<Self, Error> {
        within("config", bytes.len() as u64, MAX_CONFIG)?;
        let config: Self = bko_base::json::from_slice(bytes).map_err(|error| Error::malformed("config", &error))?;
        if !config.image.as_ref().is_none_or(Image::is_valid) {
            return Err(Error::malformed("config", &"the image needs a name and a sha256 digest"));
        }
        Ok(config)
    }
}

/// What a build records beside the files. The default is the epoch and no commit.
#[derive(Clone, Debug, Default)]
pub struct Stamp {
    /// The time of the package and of every file in it.
    pub time: Timestamp,
    /// The commit.
    pub revision: Option<String>,
}

/// The documents of a built package.
#[derive(Clone, Debug)]
pub struct Sealed {
    /// The OCI manifest.
    pub manifest: Vec<u8>,
    /// The config.
    pub config: Vec<u8>,
    /// The OCI manifest, parsed.
    pub envelope: Envelope,
}

impl Sealed {
    /// The same package with the media types of an image, for a registry that takes no others. It has another digest.
    ///
    /// # Errors
    /// A reader would refuse the package.
    pub fn with_standard_types(&self) -> Result<Self, Error> {
        let malformed = |error: serde_json::Error| Error::malformed("JSON", &error);
        let mut manifest: OciManifest = bko_base::json::from_slice(&self.manifest).map_err(malformed)?;
        let mut config: Map<String, Value> = bko_base::json::from_slice(&self.config).map_err(malformed)?;
        // Registries parse these fields. Nothing runs a package, so the layers' own digests will do.
        let layers: Value = manifest.layers.iter().map(|layer| layer.digest.as_str()).collect();
        config.insert("rootfs".to_owned(), Value::from_iter([("type", "layers".into()), ("diff_ids", layers)]));
        config.extend(["architecture", "os"].map(|field| (field.to_owned(), "unknown".into())));
        let config = canonical(Ok(config.into()))?;
        let (media_type, size) = (STANDARD_CONFIG.to_owned(), config.len() as u64);
        manifest.config = Blob { media_type, digest: digest(&config), size, ..Blob::default() };
        manifest.layers.iter_mut().for_each(|layer| STANDARD_LAYER.clone_into(&mut layer.media_type));
        manifest.artifact_type.clear();
        manifest.annotations.insert(MARK.to_owned(), ARTIFACT_TYPE.to_owned());
        let manifest = canonical(serde_json::to_value(manifest))?;
        Ok(Self { envelope: Envelope::parse(&manifest)?, manifest, config })
    }
}

/// Makes the documents for two layers. `image` is pinned if it has a digest.
///
/// # Errors
/// A reader would refuse the package.
pub fn seal(contents: &Contents, image: Option<&str>, stamp: &Stamp, layers: &[Packed; 2]) -> Result<Sealed, Error> {
    let mut transform = contents.transform.clone();
    transform.spec.image = image.map(str::to_owned);
    let config = canonical(serde_json::to_value(Config {
        manifest: serde_json::to_value(&transform).map_err(|error| Error::malformed("config", &error))?,
        kind: transform.kind.clone(),
        build_info: BuildInfo {
            timestamp: stamp.time.to_string(),
            // With a version, every release of the tool would change every digest.
            builder: "bko-install".to_owned(),
            git_commit: stamp.revision.clone(),
            ..BuildInfo::default()
        },
        image: image.and_then(Image::parse),
        files: layers.iter().flat_map(|layer| layer.files.clone()).collect(),
        migrations: contents.migrations.clone(),
    }))?;
    let size = config.len() as u64;
    let manifest = canonical(serde_json::to_value(OciManifest {
        schema_version: 2,
        media_type: MANIFEST_TYPE.to_owned(),
        artifact_type: ARTIFACT_TYPE.to_owned(),
        config: Blob { media_type: CONFIG_TYPE.to_owned(), digest: digest(&config), size, ..Blob::default() },
        layers: layers.iter().map(|layer| layer.blob.clone()).collect(),
        annotations: annotations(&transform, stamp),
    }))?;
    Ok(Sealed { envelope: Envelope::parse(&manifest)?, manifest, config })
}

fn annotations(Transform { kind, metadata, spec, .. }: &Transform, stamp: &Stamp) -> BTreeMap<String, String> {
    [
        ("org.opencontainers.image.created", Some(&stamp.time.to_string())),
        ("org.opencontainers.image.version", metadata.version.as_ref()),
        ("org.opencontainers.image.title", Some(&metadata.name)),
        ("org.opencontainers.image.description", spec.description.as_ref()),
        ("org.opencontainers.image.revision", stamp.revision.as_ref()),
        ("io.infoblox.dk.namespace", metadata.namespace.as_ref()),
        ("io.infoblox.dk.kind", Some(kind)),
    ]
    .into_iter()
    .filter_map(|(key, value)| Some((key.to_owned(), value?.clone())))
    .collect()
}

/// JSON with sorted keys and no white space.
fn canonical(value: serde_json::Result<Value>) -> Result<Vec<u8>, Error> {
    let mut value = value.map_err(|error| Error::malformed("JSON", &error))?;
    value.sort_all_objects();
    Ok(value.to_string().into_bytes())
}
