//! Issuer and keys of service account tokens, from the own cluster's API server.
//!
//! Kubernetes lets every service account read both documents. The issuer's own address is not
//! dialled: pods often cannot reach it.

use std::sync::{OnceLock, PoisonError, RwLock};

use bko_identity_core::keys::KeySet;
use bko_identity_core::url::Issuer;
use kube::Client;
use serde_json::Value;

use crate::fetch::FetchError;

const DISCOVERY: &str = "/.well-known/openid-configuration";
const KEYS: &str = "/openid/v1/jwks";

/// The cluster that the server runs in.
#[derive(Default)]
pub struct OwnCluster {
    client: OnceLock<Client>,
    issuer: RwLock<Option<Issuer>>,
}

impl OwnCluster {
    /// Names the cluster. Until then, every look-up fails.
    pub fn connect(&self, client: &Client) {
        self.client.get_or_init(|| client.clone());
    }

    /// The issuer that the API server named last.
    pub fn issuer(&self) -> Option<Issuer> {
        self.issuer.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Fetches the keys, and notes their issuer.
    pub(crate) async fn keys(&self) -> Result<KeySet, FetchError> {
        let document: Value = serde_json::from_str(&self.get(DISCOVERY).await?).map_err(|e| failed(DISCOVERY, e))?;
        let issuer = document["issuer"].as_str().unwrap_or_default().parse::<Issuer>();
        let issuer = issuer.map_err(|error| failed(DISCOVERY, error))?;
        let keys = KeySet::parse(self.get(KEYS).await?.as_bytes()).map_err(|error| failed(KEYS, error))?;
        *self.issuer.write().unwrap_or_else(PoisonError::into_inner) = Some(issuer);
        Ok(keys)
    }

    async fn get(&self, path: &'static str) -> Result<String, FetchError> {
        let client = self.client.get().ok_or_else(|| failed(path, "this process is not connected to a cluster"))?;
        let request = http::Request::get(path).body(Vec::new()).map_err(|error| failed(path, error))?;
        client.request_text(request).await.map_err(|error| match error {
            kube::Error::Api(status) if status.code == 403 => failed(
                path,
                "forbidden; bind the ClusterRole system:service-account-issuer-discovery to the server's account",
            ),
            kube::Error::Api(status) => failed(path, &status.message),
            error => failed(path, error),
        })
    }
}

fn failed(path: &'static str, why: impl ToString) -> FetchError {
    FetchError::Cluster(path, why.to_string())
}
