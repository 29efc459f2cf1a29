//! The account at the authority. IO: its Secret, the ConfigMap with its thumbprint, and the authority.
//!
//! The Secret has a key for each directory that was ever used, so going back to one finds its account again.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use bko_apps_core::edge::{ACCOUNT_SECRET, Acme};
use bko_runtime::requests::Error;
use rcgen::KeyPair;
use rustls::pki_types::PrivatePkcs8KeyDer;
use sha2::{Digest as _, Sha256};
use tokio::sync::{Mutex, OnceCell};

use super::transport::Transport;
use crate::failure::{Failure, Reason};
use crate::store::{self, Store};

pub(super) fn is_configured(settings: &Acme) -> bool {
    settings.has_consent() && !settings.directory.is_empty()
}

struct Key {
    pkcs8: Vec<u8>,
    thumbprint: String,
}

pub(crate) struct Account {
    store: Store,
    pub(super) settings: Acme,
    key: OnceCell<Key>,
    session: Mutex<Option<instant_acme::Account>>,
}

impl Account {
    pub(super) fn new(store: Store, settings: Acme) -> Self {
        Self { store, settings, key: OnceCell::new(), session: Mutex::default() }
    }

    /// Keeps the thumbprint published, and tells an existing account of a new contact. Makes no account.
    pub(crate) async fn maintain(&self) -> Result<(), String> {
        if !is_configured(&self.settings) {
            return Ok(());
        }
        self.publish().await.map_err(|failure| failure.message)?;
        let secret = self.store.installed(ACCOUNT_SECRET).await.map_err(|error| error.to_string())?;
        let told = store::entry(&secret, &self.entry("contact"));
        if !told.is_empty() && told != self.settings.email.as_bytes() {
            self.session().await.map_err(|error| bko_base::printable::line(&error.to_string(), 500))?;
        }
        Ok(())
    }

    /// Makes the thumbprint of the saved key known to the consoles, and returns it.
    pub(super) async fn publish(&self) -> Result<&str, Failure> {
        let key = self.key.get_or_try_init(|| self.load()).await?;
        match self.store.announce("thumbprint", Some(&key.thumbprint)).await {
            // Another write has been faster, and each one makes the loop look at the thumbprint again.
            Ok(()) | Err(Error::Exists | Error::Overtaken) => Ok(&key.thumbprint),
            Err(error) => {
                Err(Failure::new(Reason::WriteFailed, error, "check the controller's permissions and the quotas"))
            }
        }
    }

    /// The account of the published key, which is registered if the authority does not know it.
    pub(super) async fn session(&self) -> Result<instant_acme::Account, instant_acme::Error> {
        let mut session = self.session.lock().await;
        if let Some(account) = &*session {
            return Ok(account.clone());
        }
        let der = PrivatePkcs8KeyDer::from(self.key.get().ok_or("the account's key")?.pkcs8.clone());
        let key = (instant_acme::Key::from_pkcs8_der(der.clone_key())?, der.into());
        let builder = instant_acme::Account::builder_with_http(Box::new(Transport::new(&self.settings.ca_bundle)?));
        let (account, _) = builder.create_from_key(key, self.settings.directory.clone()).await?;
        let contact = Some(&self.settings.email).filter(|it| !it.is_empty()).map(|it| format!("mailto:{it}"));
        let secret = self.store.installed(ACCOUNT_SECRET).await;
        let had_one = secret.is_ok_and(|secret| !store::entry(&secret, &self.entry("contact")).is_empty());
        if contact.is_some() || had_one {
            account.update_contacts(contact.as_deref().as_slice()).await?;
        }
        if let Err(error) = self.save_contact().await {
            tracing::warn!(%error, "cannot record the contact of the ACME account");
        }
        Ok(session.insert(account).clone())
    }

    /// Makes the next session begin with the directory: the authority may have moved, or lost the account.
    pub(super) async fn end_session(&self) {
        *self.session.lock().await = None;
    }

    /// The name of this directory's entry in the Secret.
    fn entry(&self, what: &str) -> String {
        format!("{}.{what}", hex::encode(&Sha256::digest(&self.settings.directory)[..8]))
    }

    async fn load(&self) -> Result<Key, Failure> {
        let (name, not_installed) = (self.entry("key"), |error: Error| store::not_installed(&error));
        let unusable = || {
            let what = format!("{name:?} is not a P-256 key in PKCS #8 format");
            Failure::new(Reason::InvalidKey, what, "remove that entry to get a new account").in_secret(ACCOUNT_SECRET)
        };
        let mut secret = self.store.installed(ACCOUNT_SECRET).await.map_err(not_installed)?;
        if store::entry(&secret, &name).is_empty() {
            store::set(&mut secret, &name, &KeyPair::generate().map_err(|_| unusable())?.serialize_pem());
            self.store.own_secrets.update(ACCOUNT_SECRET, &secret).await.map_err(not_installed)?;
        }
        let key = KeyPair::from_pem(&String::from_utf8_lossy(store::entry(&secret, &name))).ok();
        let key = key.filter(|key| key.is_compatible(&rcgen::PKCS_ECDSA_P256_SHA256)).ok_or_else(unusable)?;
        Ok(Key { pkcs8: key.serialize_der(), thumbprint: thumbprint(key.public_key_raw()) })
    }

    async fn save_contact(&self) -> Result<(), Error> {
        let (mut secret, name) = (self.store.installed(ACCOUNT_SECRET).await?, self.entry("contact"));
        if store::entry(&secret, &name) != self.settings.email.as_bytes() {
            store::set(&mut secret, &name, &self.settings.email);
            self.store.own_secrets.update(ACCOUNT_SECRET, &secret).await?;
        }
        Ok(())
    }
}

/// That of RFC 7638, for an uncompressed point of P-256. The library tells it only once the account is registered.
fn thumbprint(point: &[u8]) -> String {
    let [x, y] = [&point[1..33], &point[33..]].map(|coordinate| BASE64_URL_SAFE_NO_PAD.encode(coordinate));
    BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(format!(r#"{{"crv":"P-256","kty":"EC","x":"{x}","y":"{y}"}}"#)))
}
