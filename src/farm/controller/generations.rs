//! The ConfigMap that remembers the resets of cold caches beyond the life of their projects.
//!
//! In: resets from the leader. Out: a project's last reset, for routes. IO: one write per reset, and one read per
//! project, replica and reset. Without a bucket it is only written.

use std::collections::{BTreeMap, HashMap};
use std::sync::Mutex;

use bko_farm_core::api::BuildProject;
use bko_farm_core::cold_cache::generation::{self, CONFIG_MAP, RESET};
use bko_farm_core::key::ProjectKey;
use bko_farm_core::names::GROUP;
use bko_runtime::lock;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client, ResourceExt};

use super::requests::post_params;
use super::{Controller, ReconcileError};

/// A project's uid and its annotation [`RESET`]. Each reset changes one of them, after it was recorded.
type Incarnation = (Option<String>, Option<String>);

/// Reads the recorded resets for routes. A watch could lag behind a reset, and name the old cache once more.
pub(super) struct Generations {
    maps: Api<ConfigMap>,
    known: Mutex<HashMap<String, (Incarnation, Option<String>)>>,
}

impl Generations {
    pub(super) fn new(client: Client, namespace: &str) -> Self {
        Self { maps: Api::namespaced(client, namespace), known: Mutex::default() }
    }

    /// The time of the key's last recorded reset, if it has had one.
    pub(super) async fn recorded(&self, key: &str, project: Option<&BuildProject>) -> kube::Result<Option<String>> {
        let incarnation = project.map(|project| (project.uid(), project.annotations().get(RESET).cloned()));
        let known = lock(&self.known).get(key).cloned();
        if let Some((_, recorded)) = known.filter(|(known, _)| Some(known) == incarnation.as_ref()) {
            return Ok(recorded);
        }
        let recorded = self.maps.get_opt(CONFIG_MAP).await?.and_then(|map| map.data?.remove(key));
        if let Some(incarnation) = incarnation {
            lock(&self.known).insert(key.to_owned(), (incarnation, recorded.clone()));
        }
        Ok(recorded)
    }
}

impl Controller {
    /// The ConfigMap as the API server has it, or a new one.
    pub(super) async fn read_resets(&self) -> Result<ConfigMap, ReconcileError> {
        let live =
            self.maps.get_opt(CONFIG_MAP).await.map_err(Self::error("get", format!("ConfigMap {CONFIG_MAP}")))?;
        Ok(live.unwrap_or_else(|| {
            let mut map = ConfigMap::default();
            map.metadata.name = Some(CONFIG_MAP.to_owned());
            map.metadata.annotations = Some(BTreeMap::from([(format!("{GROUP}/format"), "1".to_owned())]));
            map
        }))
    }

    /// Adds a reset to what [`Self::read_resets`] returned. The write fails if the ConfigMap has changed since.
    pub(super) async fn record_reset(
        &self,
        mut map: ConfigMap,
        key: &ProjectKey,
        time: Timestamp,
    ) -> Result<(), ReconcileError> {
        generation::record(map.data.get_or_insert_default(), key.as_str(), time);
        let (verb, written) = match map.metadata.resource_version {
            Some(_) => ("replace", self.maps.replace(CONFIG_MAP, &post_params(), &map).await),
            None => ("create", self.maps.create(&post_params(), &map).await),
        };
        written.map(drop).map_err(Self::error(verb, format!("ConfigMap {CONFIG_MAP}")))
    }
}
