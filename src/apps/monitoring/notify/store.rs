//! The Secret with the receivers, and the ConfigMap with the settings and the ledger. IO: only in [`Store`].

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use bko_apps_core::config::NAMESPACE;
use bko_runtime::requests::{Collection, Error, Requests};
use bko_runtime::watches::{Cache, Source, Watch};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::Mutex;

use crate::ledger::Ledger;
use crate::receiver::{Form, Receiver};
use crate::settings::Settings;

/// Of the Secret, the ConfigMap and the account that reads kubelets. They are in the controller's namespace.
pub const NAME: &str = "bko-notify";
const SETTINGS: &str = "settings.json";
const LEDGER: &str = "ledger.json";
const TEST: &str = "shpyrd.io/test-";

/// The annotation of the Secret of which each new value asks for a test message to this receiver.
pub fn test_annotation(receiver: &str) -> String {
    format!("{TEST}{receiver}")
}

/// What the Secret holds.
#[derive(Default, Deserialize)]
#[serde(from = "Secret")]
pub struct Receivers {
    /// By their names. One that cannot be read fails each attempt, so that its messages wait.
    pub all: BTreeMap<String, Result<Receiver, String>>,
    /// The monitors that get a heartbeat, by their names.
    pub heartbeats: BTreeMap<String, Receiver>,
    pub(crate) tests: BTreeMap<String, String>,
}

impl Receivers {
    /// The names of the receivers, and then of the heartbeats.
    pub fn names(&self) -> Vec<String> {
        self.all.keys().chain(self.heartbeats.keys()).cloned().collect()
    }
}

impl From<Secret> for Receivers {
    fn from(secret: Secret) -> Self {
        let (mut all, mut heartbeats) = (BTreeMap::new(), BTreeMap::new());
        for (name, text) in secret.data.into_iter().flatten() {
            match read_entry(&text.0) {
                Ok(monitor) if monitor.form == Form::Heartbeat => drop(heartbeats.insert(name, monitor)),
                receiver => drop(all.insert(name, receiver)),
            }
        }
        let annotations = secret.metadata.annotations.into_iter().flatten();
        Self {
            all,
            heartbeats,
            tests: annotations.filter_map(|(key, value)| Some((key.strip_prefix(TEST)?.to_owned(), value))).collect(),
        }
    }
}

/// Reads an entry of the Secret. 0.3.0 stored a heartbeat monitor as a webhook inside `{"heartbeat": …}`.
fn read_entry(text: &[u8]) -> Result<Receiver, String> {
    #[derive(Deserialize)]
    struct Nested {
        heartbeat: Receiver,
    }
    let migrated = |nested: Nested| Receiver { form: Form::Heartbeat, ..nested.heartbeat };
    let entry = bko_base::json::from_slice(text).or_else(|_| bko_base::json::from_slice(text).map(migrated));
    // The parser's message could quote a secret.
    entry.map_err(|_| format!("the receiver's entry in the Secret {NAME} is not valid: add the receiver again"))
}

/// What the ConfigMap holds.
#[derive(Default, Deserialize)]
#[serde(from = "ConfigMap")]
pub struct Stored {
    /// The installer's part.
    pub settings: Option<Settings>,
    /// The controller's part. One that cannot be read begins anew.
    pub ledger: Ledger,
}

impl From<ConfigMap> for Stored {
    fn from(map: ConfigMap) -> Self {
        let text = |key: &str| map.data.as_ref().and_then(|data| data.get(key)).map_or("", String::as_str);
        let ledger = serde_json::from_str(text(LEDGER)).unwrap_or_default();
        Self { settings: serde_json::from_str(text(SETTINGS)).ok(), ledger }
    }
}

/// The ledger's storage. While the API server stores nothing, the ledger lives in memory, so that messages still go out
/// and none is repeated.
#[derive(Clone)]
pub(crate) struct Store {
    maps: Collection,
    cache: Cache<Stored>,
    unsaved: Arc<Mutex<Option<Ledger>>>,
}

impl Store {
    pub(crate) fn new(requests: &Requests) -> Self {
        let cache = Cache::new(Source { name: Some(NAME), ..Source::of::<ConfigMap>() });
        Self { maps: requests.of::<ConfigMap>(Some(NAMESPACE)), cache, unsaved: Arc::default() }
    }

    pub(crate) fn watch(&self, client: &kube::Client) -> Watch {
        self.cache.watch(client, Some(NAMESPACE))
    }

    pub(crate) fn cached(&self) -> Arc<Stored> {
        self.cache.get(NAMESPACE, NAME).unwrap_or_default()
    }

    /// The ledger, and whether it is the stored one.
    pub(crate) async fn current(&self) -> (Ledger, bool) {
        let unsaved = self.unsaved.lock().await.clone();
        unsaved.map_or_else(|| (self.cached().ledger.clone(), true), |ledger| (ledger, false))
    }

    /// Asks the API server only if the change alters the cached ledger.
    pub(crate) async fn change<T>(&self, change: impl Fn(&mut Ledger) -> T) -> T {
        let (before, _) = self.current().await;
        let mut tried = before.clone();
        let outcome = change(&mut tried);
        if tried == before { outcome } else { self.write(change).await }
    }

    pub(crate) async fn write<T>(&self, change: impl Fn(&mut Ledger) -> T) -> T {
        let mut unsaved = self.unsaved.lock().await;
        if unsaved.is_none() {
            match update(&self.maps, &change).await {
                Ok(outcome) => return outcome,
                Err(error) => tracing::warn!(error = format!("{error:#}"), "keeping notifications in memory"),
            }
        }
        change(unsaved.get_or_insert_with(|| self.cached().ledger.clone()))
    }

    /// Tries to store the ledger that is in memory. Deliveries go on meanwhile.
    pub(crate) async fn flush(&self) {
        let (ledger, is_saved) = self.current().await;
        if !is_saved && update(&self.maps, |stored| stored.clone_from(&ledger)).await.is_ok() {
            self.unsaved.lock().await.take_if(|unsaved| *unsaved == ledger);
        }
    }
}

/// Changes the newest ledger, and again if somebody else was first.
async fn update<T>(maps: &Collection, change: impl Fn(&mut Ledger) -> T) -> Result<T> {
    loop {
        let map: ConfigMap = maps.get(NAME).await?.with_context(|| format!("the ConfigMap {NAME} no longer exists"))?;
        let (metadata, old) = (map.metadata.clone(), Stored::from(map).ledger);
        let mut new = old.clone();
        let outcome = change(&mut new);
        if new == old {
            return Ok(outcome);
        }
        let fields = json!({"data": {LEDGER: serde_json::to_string(&new)?}});
        match maps.patch(&metadata, None, fields).await {
            Ok(_) => return Ok(outcome),
            Err(Error::Overtaken) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;

    use super::*;

    #[test]
    fn a_heartbeat_monitor_of_either_release_is_no_receiver_of_messages() {
        let entries = [
            ("chat", json!({"form": "webhook", "url": "https://chat.example.org"})),
            ("new", json!({"form": "heartbeat", "url": "https://new.example.org"})),
            ("old", json!({"heartbeat": {"form": "webhook", "url": "https://old.example.org", "caBundle": ""}})),
        ];
        let data = entries.map(|(name, entry)| (name.to_owned(), ByteString(entry.to_string().into_bytes())));
        let receivers = Receivers::from(Secret { data: Some(data.into()), ..Secret::default() });
        assert_eq!(Vec::from_iter(receivers.all.keys()), ["chat"]);
        let monitors = Vec::from_iter(receivers.heartbeats.values().map(Receiver::shown));
        assert_eq!(monitors, ["new.example.org", "old.example.org"]);
    }
}
