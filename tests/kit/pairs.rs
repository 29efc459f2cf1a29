//! The client certificates that routes have brought, as a client keeps them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use serde_json::Value;

/// The last answer of `/route` for each endpoint.
pub(crate) struct Pairs(Mutex<BTreeMap<String, Value>>);

impl Pairs {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Any other answer than that of a route is ignored.
    pub(crate) fn remember(&self, answer: &Value) {
        if let (Some(endpoint), true) = (answer["endpoint"].as_str(), answer["buildId"].is_string()) {
            self.0.lock().unwrap().insert(endpoint.to_owned(), answer.clone());
        }
    }

    /// A folder with `ca.pem`, `cert.pem` and `key.pem` for an endpoint: `shared`, unless its route brought a pair.
    pub(crate) fn folder(&self, endpoint: &str, shared: &Path) -> PathBuf {
        let answers = self.0.lock().unwrap();
        let text = |name: &str| answers.get(endpoint).and_then(|answer| answer[name].as_str());
        let (Some(build), Some(cert), Some(key)) = (text("buildId"), text("clientCert"), text("clientKey")) else {
            return shared.to_owned();
        };
        let folder = Path::new("/run/bko/pairs").join(build);
        // A client may be reading the files.
        if !folder.exists() {
            std::fs::create_dir_all(&folder).unwrap();
            std::fs::copy(shared.join("ca.pem"), folder.join("ca.pem")).unwrap();
            std::fs::write(folder.join("cert.pem"), cert).unwrap();
            std::fs::write(folder.join("key.pem"), key).unwrap();
        }
        folder
    }

    /// Makes `address` lead to the daemon of `endpoint`.
    pub(crate) fn alias(&self, address: &str, endpoint: &str) {
        let mut answers = self.0.lock().unwrap();
        let answer = answers.get(endpoint).cloned().unwrap_or_default();
        answers.insert(address.to_owned(), answer);
    }

    /// The key of the project that `address` leads to.
    pub(crate) fn key(&self, address: &str) -> Option<String> {
        Some(self.0.lock().unwrap().get(address)?["key"].as_str()?.to_owned())
    }
}
