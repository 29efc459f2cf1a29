//! The variables of a package's stores, and the Secret that holds their values. Pure.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{EnvVar, EnvVarSource, Secret, SecretKeySelector};
use kube_core::ObjectMeta;
use ring::hmac;

use super::{Connection, SecretData};
use crate::manifest::store_variable;

/// The stores of one workload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Variables(BTreeMap<String, Connection>);

/// The Secret of one workload, and how its pods refer to it.
#[derive(Clone, PartialEq)]
pub struct StoreSecret {
    /// `<name>-stores-<keyed hash>`.
    pub name: String,
    /// The variables. Only the types stand in them as text.
    pub env: Vec<EnvVar>,
    /// The Secret, without namespace, labels and owner.
    pub secret: Secret,
}

impl std::fmt::Debug for StoreSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoreSecret").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Variables {
    /// Adds a store.
    pub fn add(&mut self, store: &str, connection: Connection) {
        self.0.insert(store_variable(store), connection);
    }

    /// The Secret for the PackageDeployment of this name and UID; none without stores.
    ///
    /// Its name changes with its data, which rolls a Deployment. Everybody who reads pods sees that name. The key keeps
    /// them from trying passwords against it, and the UID from having the controller try for them.
    pub fn secret(&self, name: &str, uid: &str, key: &[u8]) -> Option<StoreSecret> {
        if self.0.is_empty() {
            return None;
        }
        let (mut data, mut env) = (SecretData::new(), Vec::new());
        for (suffix, Connection { connector, dsn, ca, .. }) in &self.0 {
            data.insert(format!("DK_STORE_DSN_{suffix}"), ByteString(dsn.clone().into()));
            data.extend(ca.clone().map(|ca| (format!("DK_STORE_CA_{suffix}"), ByteString(ca.into()))));
            env.push(EnvVar {
                name: format!("DK_STORE_TYPE_{suffix}"),
                value: Some(connector.clone()),
                value_from: None,
            });
        }
        let name = format!("{name}-stores-{}", keyed_hash(key, uid, &data));
        env.extend(data.keys().map(|variable| {
            let selector = SecretKeySelector { name: name.clone(), key: variable.clone(), optional: None };
            let source = EnvVarSource { secret_key_ref: Some(selector), ..EnvVarSource::default() };
            EnvVar { name: variable.clone(), value: None, value_from: Some(source) }
        }));
        let metadata = ObjectMeta { name: Some(name.clone()), ..ObjectMeta::default() };
        let secret = Secret { metadata, immutable: Some(true), data: Some(data), ..Secret::default() };
        Some(StoreSecret { name, env, secret })
    }
}

fn keyed_hash(key: &[u8], uid: &str, data: &SecretData) -> String {
    let mut hash = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, key));
    let entries = data.iter().flat_map(|(name, value)| [name.as_bytes(), value.0.as_slice()]);
    for part in entries.chain([uid.as_bytes()]) {
        hash.update(&(part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hex::encode(&hash.sign().as_ref()[..5])
}
