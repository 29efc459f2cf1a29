//! Signatures of OCI artefacts, as cosign makes and verifies them.
//!
//! In: a digest, and a key or a [`Trust`]. Out: a signature in the registry, or who signed.
//! IO: the registry, in `lookup` and `attach` alone. No Sigstore service is ever called.

mod attach;
mod format;
mod key;
mod lookup;
mod provider;
mod refusal;
mod trust;

use std::fmt;

use serde::Serialize;

pub use attach::{Attached, SignError, sign, sign_and_confirm};
pub use key::{KeyError, SigningKey};
pub use lookup::{VerifyError, claims, verify};
pub use refusal::Refusal;
pub use trust::{Trust, TrustError};

/// How a signature is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Form {
    /// A Sigstore bundle that refers to the artefact. The default of cosign 3.
    Bundle,
    /// A layer of the manifest at the tag `sha256-<hex>.sig`. The default of cosign 2.
    #[serde(rename = "sig")]
    Tag,
}

impl fmt::Display for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bundle => "bundle",
            Self::Tag => "sig",
        })
    }
}

/// Who signed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum Signer {
    /// The holder of a key.
    Key {
        /// `sha256:` and the hash of the public key in DER.
        fingerprint: String,
    },
    /// The subject of a certificate.
    Identity {
        /// An email address or a URI.
        subject: String,
        /// The OIDC issuer that vouched for the subject.
        issuer: String,
    },
    /// A signature that does not name its key. Only [`claims`] reports it.
    Unnamed,
}

impl fmt::Display for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key { fingerprint } => write!(f, "key {fingerprint:.23}"),
            Self::Identity { subject, issuer } => write!(f, "{subject} ({issuer})"),
            Self::Unnamed => f.write_str("an unnamed key"),
        }
    }
}

/// One signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Signed {
    /// Who made it.
    pub signer: Signer,
    /// How it is stored.
    pub form: Form,
}

#[cfg(test)]
mod tests;
