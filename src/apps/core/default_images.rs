//! What apps use of `manifests/images.yaml`, for a configuration that names no images. Pure.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bko_base::yaml;
use serde::Deserialize;

const FILE: &str = include_str!("../../../manifests/images.yaml");

/// The installer refuses that file if an entry is missing, so the fallback is never in use.
pub(crate) static DEFAULT_IMAGES: LazyLock<DefaultImages> = LazyLock::new(|| yaml::from_str(FILE).unwrap_or_default());

/// The images of add-ons are by major version.
#[derive(Default, Deserialize)]
pub(crate) struct DefaultImages {
    pub(crate) builder: String,
    pub(crate) node: String,
    pub(crate) nginx: String,
    pub(crate) postgres: BTreeMap<String, String>,
    pub(crate) cnpg: BTreeMap<String, String>,
    pub(crate) mariadb: BTreeMap<String, String>,
    pub(crate) valkey: BTreeMap<String, String>,
    pub(crate) redis: BTreeMap<String, String>,
}
