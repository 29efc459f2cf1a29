//! Authorities that are computed from a seed and a scope, and so need no storage.
//!
//! In: a Secret, a scope, the time. Out: the scope's authority, and client certificates that only it
//! accepts. IO: none, except that a client's key is random.
//!
//! The authorities are Ed25519, whose signatures are deterministic: every process computes the same
//! bytes. They are self-signed, so whoever trusts the main authority does not trust them.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use ring::hmac;

use super::issue::{BACKDATE, date};
use super::secret::{CA_KEY, NEXT_KEY, SecretData};

/// The keys of a Secret that hold seeds: an authority's private keys, or random values.
const KEYS: [&str; 4] = [CA_KEY, NEXT_KEY, "seed", "next-seed"];

/// Fewer bytes could be guessed from a public key.
const SHORTEST: usize = 32;

/// What precedes the 32 bytes of an Ed25519 key in PKCS#8: RFC 8410, section 7.
const PKCS8_ED25519: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];

/// A secret from which authorities are derived. `Debug` does not show it.
#[derive(Clone, Debug)]
pub struct Seed {
    key: hmac::Key,
    id: String,
}

/// A client certificate and its private key, in PEM.
#[derive(Clone)]
pub struct ClientPair {
    /// The certificate.
    pub cert: String,
    /// Its key.
    pub key: String,
}

impl fmt::Debug for ClientPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClientPair(…)")
    }
}

/// A key or a certificate could not be made.
#[derive(Debug, thiserror::Error)]
#[error("cannot create a certificate: {0}")]
pub struct DeriveError(rcgen::Error);

impl Seed {
    /// The seeds of a Secret: the present one, then its successor if there is one.
    pub fn all(secret: &SecretData) -> Vec<Self> {
        let seed = |bytes: &[u8]| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, bytes);
            Self { id: hex::encode(&hmac::sign(&key, b"id").as_ref()[..6]), key }
        };
        KEYS.iter().filter_map(|key| secret.get(key)).filter(|bytes| bytes.len() >= SHORTEST).map(seed).collect()
    }

    /// Its public name: 12 hex digits.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The certificate of a scope's authority, in PEM. It ends with its seed, not by a date.
    ///
    /// # Errors
    /// See [`DeriveError`].
    pub fn authority(&self, scope: &str) -> Result<String, DeriveError> {
        let (params, key) = self.derive(scope)?;
        Ok(params.self_signed(&key).map_err(DeriveError)?.pem())
    }

    /// A new client certificate of a scope's authority.
    ///
    /// # Errors
    /// See [`DeriveError`].
    pub fn client(&self, scope: &str, now: Timestamp, lifetime: Duration) -> Result<ClientPair, DeriveError> {
        let (authority, signer) = self.derive(scope)?;
        let mut params = named("client");
        params.not_before = date(now.saturating_sub(BACKDATE).unwrap_or(now));
        params.not_after = date(now.saturating_add(lifetime).unwrap_or(now));
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let key = KeyPair::generate().map_err(DeriveError)?;
        let certificate = params.signed_by(&key, &Issuer::new(authority, signer)).map_err(DeriveError)?;
        Ok(ClientPair { cert: certificate.pem(), key: key.serialize_pem() })
    }

    fn derive(&self, scope: &str) -> Result<(CertificateParams, KeyPair), DeriveError> {
        let secret = hmac::sign(&self.key, format!("authority\0{scope}").as_bytes());
        let key = KeyPair::try_from([PKCS8_ED25519.as_slice(), secret.as_ref()].concat()).map_err(DeriveError)?;
        let mut params = named(&format!("clients {}", self.id));
        (params.not_before, params.not_after) = (date_time_ymd(2000, 1, 1), date_time_ymd(9999, 1, 1));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Ok((params, key))
    }
}

fn named(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params
}
