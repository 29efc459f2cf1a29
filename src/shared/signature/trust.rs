//! Who is believed. In: one signature and the digest that it must cover. Out: its signer, or a refusal.
//!
//! No IO. The Sigstore verifier reads the clock, to refuse log entries from the future.

use std::fmt;
use std::sync::Arc;

use bko_registry::Digest;
use sigstore_crypto::{KeyAlgorithm, SigningScheme, VerificationKey};
use sigstore_trust_root::TrustedRoot;
use sigstore_types::{Bundle, DerPublicKey, Sha256Hash, SignatureBytes};
use sigstore_verify::{CertificateError, Error, TimestampError, TransparencyLogError, VerificationPolicy, Verifier};

use crate::format::{Signature, prefixed};
use crate::refusal::printable;
use crate::{Refusal, Signer, provider};

/// Why a key or an identity cannot be trusted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrustError {
    /// The named key is not in PEM, is private, or is several keys.
    #[error("{0:?} must contain exactly one PEM block \"PUBLIC KEY\", as cosign.pub does")]
    KeyFormat(String),
    /// The named key is of an unknown algorithm.
    #[error("{0:?} must be an ECDSA P-256 or P-384 key, or an RSA key of 2048 to 8192 bits")]
    KeyAlgorithm(String),
    /// A part of an identity is empty.
    #[error("an identity needs an issuer, a subject and a trusted root")]
    Incomplete,
    /// The trusted root does not parse.
    #[error("the trusted root is not a Sigstore trusted_root.json: {0}")]
    Root(String),
}

/// The keys and identities that are believed. A signature of any one of them is enough.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    keys: Vec<PublicKey>,
    identities: Vec<Identity>,
}

impl Trust {
    /// Believes a public key. `name` tells in an error where it came from.
    ///
    /// # Errors
    /// The text is not one public key of a known algorithm.
    pub fn add_key(&mut self, name: &str, pem: &str) -> Result<(), TrustError> {
        let der = DerPublicKey::from_pem(pem).ok().filter(|_| pem.matches("-----BEGIN").count() == 1);
        let der = der.ok_or_else(|| TrustError::KeyFormat(name.to_owned()))?;
        self.keys.push(PublicKey::new(&der).ok_or_else(|| TrustError::KeyAlgorithm(name.to_owned()))?);
        Ok(())
    }

    /// Believes keyless signatures of exactly this subject and issuer. `trusted_root` is JSON.
    ///
    /// # Errors
    /// An argument is empty, or the trusted root is invalid.
    pub fn add_identity(&mut self, issuer: &str, subject: &str, trusted_root: &str) -> Result<(), TrustError> {
        if [issuer, subject, trusted_root].contains(&"") {
            return Err(TrustError::Incomplete);
        }
        provider::install();
        let root = TrustedRoot::from_json(trusted_root).map_err(|error| TrustError::Root(printable(&error)))?;
        let verifier = Arc::new(Verifier::new(&root).map_err(|error| TrustError::Root(printable(&error)))?);
        self.identities.push(Identity { issuer: issuer.to_owned(), subject: subject.to_owned(), verifier });
        Ok(())
    }

    /// Whether nobody is believed, so that every signature is refused.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.identities.is_empty()
    }

    /// Whether a trusted key has signed `blob`. `signature` is in base64, as `cosign sign-blob` prints it.
    pub fn verifies_blob(&self, blob: &[u8], signature: &str) -> bool {
        SignatureBytes::from_base64(signature).is_ok_and(|value| self.keys.iter().any(|key| key.verifies(blob, &value)))
    }

    pub(crate) fn only(key: &PublicKey) -> Self {
        Self { keys: vec![key.clone()], identities: Vec::new() }
    }

    pub(crate) fn judge(&self, signature: &Signature, digest: &Digest) -> Result<Signer, Refusal> {
        if !signature.digests.iter().any(|signed| signed == digest.as_str()) {
            return Err(Refusal::OtherDigest(printable(&signature.digests.join(", "))));
        }
        let signer = self.signer(signature, digest)?;
        if signature.vouches() { Ok(signer) } else { Err(Refusal::OtherStatement(printable(&signature.statement))) }
    }

    /// What a signature claims about its signer is not signed. It only chooses the words of a refusal.
    fn signer(&self, signature: &Signature, digest: &Digest) -> Result<Signer, Refusal> {
        if let Some(key) = self.keys.iter().find(|key| key.verifies(&signature.message, &signature.value)) {
            return Ok(key.signer());
        }
        match &signature.claimed {
            Signer::Identity { .. } if !self.identities.is_empty() => {
                self.keyless(signature.bundle.as_ref().ok_or(Refusal::KeylessTag)?, digest)
            }
            Signer::Unnamed => Err(Refusal::NoKeyVerifies),
            claimed if self.keys.iter().any(|key| key.signer() == *claimed) => Err(Refusal::ChangedPayload),
            claimed => Err(Refusal::OtherSigner(claimed.clone())),
        }
    }

    fn keyless(&self, bundle: &Bundle, digest: &Digest) -> Result<Signer, Refusal> {
        let hash = Sha256Hash::from_hex(digest.hex()).map_err(Refusal::unreadable)?;
        let mut refusals = Vec::new();
        for Identity { issuer, subject, verifier } in &self.identities {
            match verifier.verify(hash, bundle, &VerificationPolicy::new(subject, issuer)) {
                Ok(_) => return Ok(Signer::Identity { subject: subject.clone(), issuer: issuer.clone() }),
                Err(error) => refusals.push(refusal(error)),
            }
        }
        // The identity that came nearest tells most.
        let nearest = refusals.into_iter().min_by_key(|refusal| matches!(refusal, Refusal::OtherIdentity(_)));
        Err(nearest.unwrap_or(Refusal::NoKeyVerifies))
    }
}

fn refusal(error: Error) -> Refusal {
    match error {
        Error::IdentityMismatch { actual: Some(subject), .. } => Refusal::OtherIdentity(printable(&subject)),
        Error::IssuerMismatch { actual: Some(issuer), .. } => Refusal::OtherIssuer(printable(&issuer)),
        Error::SignatureInvalid { .. } => Refusal::ChangedPayload,
        Error::Certificate(CertificateError::NoValidAuthority { time })
        | Error::TransparencyLog(TransparencyLogError::LogKeyNotValidAt { time, .. })
        | Error::Timestamp(TimestampError::OutsideAuthorityValidity { time }) => Refusal::ExpiredRoot(time.to_string()),
        other => Refusal::Unconfirmed(printable(&other)),
    }
}

#[derive(Clone, Debug)]
pub(crate) struct PublicKey {
    /// One for each hash that signers use with it.
    keys: Vec<VerificationKey>,
    pub(crate) fingerprint: Sha256Hash,
}

impl PublicKey {
    pub(crate) fn new(der: &DerPublicKey) -> Option<Self> {
        provider::install();
        let key = VerificationKey::from_spki(der).ok()?;
        sigstore_crypto::validate_raw_public_key(key.scheme(), key.as_bytes()).ok()?;
        let keys = match key.scheme().key_algorithm() {
            KeyAlgorithm::EcdsaP256 | KeyAlgorithm::Rsa => vec![key],
            // Older releases of cosign hash with SHA-256 for every curve.
            KeyAlgorithm::EcdsaP384 => {
                vec![key, VerificationKey::from_spki_with_scheme(der, SigningScheme::EcdsaP384Sha256).ok()?]
            }
            _ => return None,
        };
        Some(Self { keys, fingerprint: sigstore_crypto::sha256(der.as_bytes()) })
    }

    fn verifies(&self, message: &[u8], signature: &SignatureBytes) -> bool {
        self.keys.iter().any(|key| key.verify(message, signature).is_ok())
    }

    pub(crate) fn signer(&self) -> Signer {
        Signer::Key { fingerprint: prefixed(&self.fingerprint) }
    }
}

#[derive(Clone)]
struct Identity {
    issuer: String,
    subject: String,
    verifier: Arc<Verifier>,
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.subject, self.issuer)
    }
}
