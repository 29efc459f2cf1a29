//! Warns of certificates, tokens and software versions before they expire. IO: one watch, and what `certificates` reads.

mod certificates;
mod warnings;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::config::NAMESPACE;
use bko_base::json;
use bko_core::drift::{self, DriftedObject};
use bko_runtime::lock;
use bko_runtime::watches::{Cache, Source, Watch};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Client;
use serde::Deserialize;
use tokio::time::sleep;

use self::warnings::{Certificate, Token, Validity};
use crate::disks::Node;
use crate::faults::Seen;

const CONFIG_MAP: &str = "bko-notify-expiry";
const READ_INTERVAL: Duration = Duration::from_secs(3600);

/// What the installer and the console have written to the ConfigMap.
#[derive(Default, Deserialize)]
#[serde(from = "ConfigMap")]
pub(crate) struct Published {
    warns_of_age: bool,
    tokens: Vec<Token>,
    pub(crate) drift: Vec<DriftedObject>,
}

impl From<ConfigMap> for Published {
    fn from(map: ConfigMap) -> Self {
        let data = map.data.unwrap_or_default();
        let tokens = data.get("tokens.v1.json").and_then(|text| json::from_slice(text.as_bytes()).ok());
        let warns_of_age = data.get("ageWarnings").is_some_and(|text| text == "true");
        let drift = data.get(drift::KEY).and_then(|text| json::from_slice(text.as_bytes()).ok());
        Self { warns_of_age, tokens: tokens.unwrap_or_default(), drift: drift.unwrap_or_default() }
    }
}

/// What is known about the things that expire.
pub(crate) struct Expiry {
    published: Cache<Published>,
    certificates: Mutex<BTreeMap<Certificate, Validity>>,
}

impl Expiry {
    pub(crate) fn new() -> Self {
        let published = Cache::new(Source { name: Some(CONFIG_MAP), ..Source::of::<ConfigMap>() });
        Self { published, certificates: Mutex::default() }
    }

    pub(crate) fn watch(&self, client: &Client) -> Watch {
        self.published.watch(client, Some(NAMESPACE))
    }

    pub(crate) fn published(&self) -> Arc<Published> {
        self.published.get(NAMESPACE, CONFIG_MAP).unwrap_or_default()
    }

    /// Reads the certificates every hour, until it is dropped.
    pub(crate) async fn read_certificates(&self, nodes: &Cache<Node>) {
        loop {
            let found = certificates::read(&nodes.all()).await;
            *lock(&self.certificates) = found;
            sleep(READ_INTERVAL).await;
        }
    }

    pub(crate) fn sights(&self, databases: &[Arc<BackupSource>], nodes: &[Arc<Node>], now: Timestamp) -> Vec<Seen> {
        let published = self.published();
        let known = lock(&self.certificates);
        let kubelets = nodes.iter().map(|node| Certificate::Kubelet(node.name().into()));
        let all = Certificate::OF_CLUSTER.into_iter().chain(kubelets);
        let mut seen = Vec::from_iter(all.map(|it| warnings::certificate(&it, known.get(&it).copied(), now)));
        seen.extend(published.tokens.iter().map(|token| warnings::token(token, now)));
        seen.extend(databases.iter().map(|database| warnings::collations(database)));
        if published.warns_of_age {
            seen.push(warnings::release(now));
            seen.extend(databases.iter().map(|database| warnings::postgres_version(database, now)));
        }
        seen
    }
}
