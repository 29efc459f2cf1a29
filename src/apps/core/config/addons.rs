//! The installation's settings for databases and key-value stores.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Images by major version.
pub type Images = BTreeMap<String, String>;

/// What add-ons are made of.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Addons {
    /// Stock PostgreSQL.
    pub postgres: Images,
    /// PostgreSQL as CloudNativePG wants it.
    pub cnpg: Images,
    /// Stock MariaDB, by release series.
    pub mariadb: Images,
    /// Stock Valkey.
    pub valkey: Images,
    /// Stock Redis.
    pub redis: Images,
    /// PostgreSQL for the scratch servers that prove dumps, where it is not the stock one.
    pub scratch: Images,
    /// The class of new disks; empty for the cluster's default.
    pub storage_class: String,
    /// How long a run waits until its add-ons accept a connection; 0 for not at all.
    pub wait_seconds: u32,
    /// The architectures of our own image, which does the waiting; empty for any.
    pub wait_architectures: Vec<String>,
}

impl Addons {
    /// The `nodeSelector` of a pod that runs our own image, if that lacks an architecture.
    pub fn own_nodes(&self) -> Option<BTreeMap<String, String>> {
        let [only] = self.wait_architectures.as_slice() else { return None };
        Some([("kubernetes.io/arch".to_owned(), only.clone())].into())
    }
}

impl Default for Addons {
    fn default() -> Self {
        let images = &*crate::default_images::DEFAULT_IMAGES;
        Self {
            postgres: images.postgres.clone(),
            cnpg: images.cnpg.clone(),
            mariadb: images.mariadb.clone(),
            valkey: images.valkey.clone(),
            redis: images.redis.clone(),
            storage_class: String::new(),
            scratch: Images::new(),
            wait_seconds: 0,
            wait_architectures: Vec::new(),
        }
    }
}
