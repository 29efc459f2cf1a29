//! The key that the installation makes for its backups when `backup.recipients` names nobody. IO: the API server.
//!
//! It is a generated Secret like the tokens, so `plan`, exports, rollbacks, archives and restores treat it as one. Its
//! random text is the seed of an age key. The pods that back up data get only the public key, from a second Secret.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_backup::{Identity, Recipient};
use bko_base::json;
use bko_base::object::{Live, Object};
use bko_core::manifest::Rendered;
use bko_workload::parts;
use k8s_openapi::api::core::v1::Secret;
use kube::Client;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::api;
use crate::installation::Installation;

/// The Secret with the seed, in the operator's namespace.
pub(crate) const SECRET: &str = "bko-backup-identity";
/// The Secret with the public key, in the namespace of backups.
const PUBLIC_SECRET: &str = "bko-backup-recipient";
/// The annotation of [`SECRET`] with the location that the last recovery file names. A new key lacks it.
const WRITTEN_FOR: &str = "bko-install/recovery-file";
/// What whoever installs such an installation has to know.
pub(crate) const REMINDER: &str = "the key of the backups is made in the cluster: write it to a file with `bko-install cluster \
     recovery-file`, and keep that file elsewhere";

/// Whether an installation encrypts to its own key.
pub(crate) fn is_used(rendered: &Rendered) -> bool {
    rendered.generated.iter().any(|secret| secret.name == SECRET)
}

fn identity_of(secret: &Value) -> Option<Identity> {
    let seed = STANDARD.decode(secret["data"]["seed"].as_str()?).ok().filter(|seed| !seed.is_empty())?;
    let key: [u8; 32] = Sha256::digest(seed).into();
    Some(Identity::derive(&key))
}

/// Gives the public Secret the key that belongs to the seed, whether that is new or kept. Pure.
pub(crate) fn derive_recipient(secrets: &mut [Object]) {
    let seed = secrets.iter().find(|secret| secret.id.name == SECRET);
    let Some(identity) = seed.and_then(|seed| identity_of(&seed.body)) else { return };
    for public in secrets.iter_mut().filter(|secret| secret.id.name == PUBLIC_SECRET) {
        Arc::make_mut(&mut public.body)["data"]["recipient"] = STANDARD.encode(identity.recipient().to_string()).into();
    }
}

fn path(namespace: &str) -> String {
    format!("/api/v1/namespaces/{namespace}/secrets/{SECRET}")
}

/// The key as the cluster has stored it, so that nothing is encrypted to a key that exists only in memory.
pub(crate) async fn read(installation: &Installation) -> Result<Identity> {
    read_in(&installation.client, &installation.rendered.operator_namespace).await
}

/// Reads the stored key from the operator's namespace.
pub(crate) async fn read_in(client: &Client, namespace: &str) -> Result<Identity> {
    let secret = api::get(client, &path(namespace)).await?;
    secret.as_ref().and_then(identity_of).with_context(|| {
        format!(
            "Secret {namespace}/{SECRET} with the backups' key is missing: create a new key with `bko-install cluster \
             init`, and a new recovery file with `bko-install cluster recovery-file`"
        )
    })
}

/// Notes that somebody has a recovery file for the installation's key and present location.
pub(crate) async fn mark_written(installation: &Installation) -> Result<()> {
    let namespace = &installation.rendered.operator_namespace;
    let mut metadata = parts::metadata(namespace, SECRET, &[]);
    metadata.annotations = Some([(WRITTEN_FOR.to_owned(), installation.text("backup.url").to_owned())].into());
    let secret = json::to_value(&Secret { metadata, ..Secret::default() });
    // With the manager of a restore, this would remove the seed that the restore has written.
    api::apply(&installation.client, &path(namespace), "bko-recovery-file", &secret).await
}

/// The location that the last recovery file names, if one was written for this key.
pub(crate) async fn written_for(client: &Client, namespace: &str) -> Result<Option<String>> {
    let secret = api::get(client, &path(namespace)).await?;
    Ok(secret.as_ref().and_then(|secret| Live(secret).annotation(WRITTEN_FOR)).map(str::to_owned))
}

/// Whether the installation has a key of its own, and no recovery file is known to have that key and this location.
pub(crate) async fn lacks_recovery_file(client: &Client, rendered: &Rendered, location: &str) -> bool {
    // Whoever may not read the Secret could not write the file either.
    let is_outdated = |written: Option<String>| written.as_deref() != Some(location);
    is_used(rendered) && written_for(client, &rendered.operator_namespace).await.is_ok_and(is_outdated)
}

impl Installation {
    /// The public keys to which its backups are encrypted: those of `backup.recipients`, or else its own.
    ///
    /// # Errors
    /// When the Secret with its own key cannot be read.
    pub async fn recipients(&self) -> Result<Vec<Recipient>> {
        if is_used(&self.rendered) {
            return Ok(vec![read(self).await?.recipient()]);
        }
        let listed = self.values.get("backup.recipients").and_then(Value::as_array).into_iter().flatten();
        Recipient::parse_list(&Vec::from_iter(listed.filter_map(Value::as_str)).join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use bko_base::object::{ObjectId, Runlevel};
    use serde_json::json;

    use super::*;

    fn secret(name: &str, key: &str, text: &str) -> Object {
        let (id, body) = (ObjectId::core("Secret", Some("any"), name), json!({"data": {key: STANDARD.encode(text)}}));
        Object {
            id,
            component: "backup-place".into(),
            runlevel: Runlevel::Rc0,
            body: body.into(),
            source: String::new(),
        }
    }

    #[test]
    fn the_public_key_always_follows_the_seed() {
        let mut secrets = [secret(PUBLIC_SECRET, "recipient", "of an interrupted run"), secret(SECRET, "seed", "abc")];
        derive_recipient(&mut secrets);
        // SHA-256 of the seed. Another derivation would make every recovery file useless.
        let key = Identity::from_hex("ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad").unwrap();
        assert_eq!(secrets[0].body["data"]["recipient"], STANDARD.encode(key.recipient().to_string()));
        assert_eq!(secrets[1].body["data"], json!({"seed": STANDARD.encode("abc")}));
    }
}
