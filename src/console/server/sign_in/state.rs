//! What one replica keeps for signing in.

use std::sync::Mutex;

use anyhow::Context as _;

use super::hashing::Hasher;
use super::identity::Jwts;
use super::keys::Keys;
use super::provider::Provider;
use crate::settings::Settings;

pub(crate) struct SignIn {
    pub(crate) hasher: Hasher,
    pub(super) keys: Keys,
    pub(super) provider: Option<Provider>,
    pub(super) jwts: Mutex<Jwts>,
}

impl SignIn {
    pub(crate) fn new(settings: &Settings, key: &[u8]) -> anyhow::Result<Self> {
        let provider = settings.oidc.as_ref().map(|oidc| Provider::new(oidc, &settings.url));
        Ok(Self {
            hasher: Hasher::new(),
            keys: Keys::derive(key)?,
            provider: provider.transpose().context("oidc")?,
            jwts: Mutex::default(),
        })
    }
}
