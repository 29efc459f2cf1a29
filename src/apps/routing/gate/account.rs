//! The thumbprint of the ACME account and the answers of cert-manager, with which any replica answers any challenge.
//! IO: one watch.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bko_apps_core::edge::{ACCOUNT_CONFIG_MAP, NAMESPACE};
use bko_runtime::watches::{Signal, Watch, watch_all};
use bko_runtime::{lock, reason};
use futures::{StreamExt as _, future};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::{Config, Event};
use kube::{Api, Client};

/// Authorities send 43 characters.
const LONGEST_TOKEN: usize = 255;

#[derive(Clone, Default)]
pub(crate) struct Account {
    announced: Arc<Mutex<Announced>>,
}

#[derive(Default)]
struct Announced {
    thumbprint: Option<String>,
    /// By token. cert-manager has an account of its own.
    challenges: BTreeMap<String, String>,
}

impl Account {
    /// The key authorization of RFC 8555, section 8.1. Only base64url is repeated, so no caller chooses what a host says.
    pub(crate) fn answer(&self, token: &str) -> Option<String> {
        let is_base64url = token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        let announced = lock(&self.announced);
        if let Some(answer) = announced.challenges.get(token) {
            return Some(answer.clone());
        }
        let thumbprint = announced.thumbprint.as_ref()?;
        (is_base64url && (1..=LONGEST_TOKEN).contains(&token.len())).then(|| format!("{token}.{thumbprint}"))
    }

    /// Takes the ConfigMap, or that there is none.
    pub(crate) fn observe(&self, map: Option<ConfigMap>) {
        let mut data = map.and_then(|map| map.data).unwrap_or_default();
        *lock(&self.announced) = Announced {
            thumbprint: data.remove("thumbprint").filter(|text| !text.is_empty()),
            challenges: data.get("challenges").and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default(),
        };
    }

    /// It selects the ConfigMap by name, which a cache cannot, since the console may read no other.
    pub(crate) fn watch(&self, client: &Client) -> Watch {
        let config = Config::default().fields(&format!("metadata.name={ACCOUNT_CONFIG_MAP}"));
        let events = watch_all(Api::<ConfigMap>::namespaced(client.clone(), NAMESPACE), config).default_backoff();
        let (account, mut listed, mut filled) = (self.clone(), None, Some(Signal::Filled));
        let signals = events.filter_map(move |event| {
            match event {
                Ok(Event::Init) => listed = None,
                Ok(Event::InitApply(map)) => listed = Some(map),
                Ok(Event::InitDone) => {
                    account.observe(listed.take());
                    return future::ready(filled.take());
                }
                Ok(Event::Apply(map)) => account.observe(Some(map)),
                Ok(Event::Delete(_)) => account.observe(None),
                Err(error) => {
                    let error = reason::of_watch(&error);
                    tracing::warn!(object.kind = "ConfigMap", error, "watch failed, trying again");
                }
            }
            future::ready(None)
        });
        signals.boxed()
    }
}
