//! The admin token, as its Secret has it at this moment. IO: one watch.

use std::sync::Mutex;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use bko_runtime::admin::Readiness;
use bko_runtime::watches::watch_all;
use bko_runtime::{lock, reason};
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Secret;
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::{Config, Event};
use kube::{Api, Client};
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;

const NAMESPACE: &str = "bko-console";
const SECRET: &str = "shpyrd-admin-token";
/// The name under which it holds up readiness.
pub(crate) const READINESS: &str = "admin token";
/// A shorter one could be guessed, since the admin token is tried however often an address has failed.
const SHORTEST: usize = 16;

#[derive(Default)]
pub(crate) struct AdminToken {
    /// None while it is disabled.
    hash: Mutex<Option<[u8; 32]>>,
    uid: Mutex<String>,
}

impl AdminToken {
    /// By the SHA-256 of what a caller shows.
    pub(crate) fn is(&self, hash: &[u8; 32]) -> bool {
        lock(&self.hash).is_some_and(|own| own[..].ct_eq(&hash[..]).into())
    }

    /// Stands for the present token in what is sealed. None while it is disabled.
    pub(crate) fn mark(&self) -> Option<String> {
        lock(&self.hash).map(|hash| BASE64.encode(&hash[..12]))
    }

    /// Of its Secret. It is no secret, and no other cluster has it.
    pub(crate) fn uid(&self) -> String {
        lock(&self.uid).clone()
    }

    /// Takes the Secret, or that there is none. A key `disabled` beside the token switches it off.
    pub(crate) fn observe(&self, secret: Option<Secret>) {
        *lock(&self.uid) = secret.as_ref().and_then(|secret| secret.metadata.uid.clone()).unwrap_or_default();
        let mut data =
            secret.and_then(|secret| secret.data).filter(|data| !data.contains_key("disabled")).unwrap_or_default();
        let bytes = data.remove("token").unwrap_or_default().0;
        let token = bytes.trim_ascii();
        if (1..SHORTEST).contains(&token.len()) {
            tracing::error!("the admin token is not accepted: it must have at least {SHORTEST} characters");
        }
        *lock(&self.hash) = (token.len() >= SHORTEST).then(|| Sha256::digest(token).into());
    }

    /// Never ends. It selects the Secret by name, since the console may read no other here.
    pub(crate) async fn follow(&self, client: &Client, readiness: &Readiness) {
        let config = Config::default().fields(&format!("metadata.name={SECRET}"));
        let mut events =
            watch_all(Api::<Secret>::namespaced(client.clone(), NAMESPACE), config).default_backoff().boxed();
        let mut listed = None;
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => listed = None,
                Ok(Event::InitApply(secret)) => listed = Some(secret),
                Ok(Event::InitDone) => {
                    self.observe(listed.take());
                    readiness.set(READINESS, true);
                }
                Ok(Event::Apply(secret)) => self.observe(Some(secret)),
                Ok(Event::Delete(_)) => self.observe(None),
                Err(error) => {
                    let error = reason::of_watch(&error);
                    tracing::warn!(object.kind = "Secret", object.name = SECRET, error, "watch failed, trying again");
                }
            }
        }
    }
}
