//! Why a signature is not believed. No IO.

use std::fmt::Display;

use crate::Signer;

/// Why one signature is not believed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It is valid, for another artefact.
    #[error("the signature is for another digest, {0}")]
    OtherDigest(String),
    /// It names a signer who is not trusted.
    #[error("the signer is not trusted: {0}")]
    OtherSigner(Signer),
    /// It names no key, so the two causes cannot be told apart.
    #[error("no trusted key verifies the signature: it was made with another key, or its payload was changed")]
    NoKeyVerifies,
    /// Its certificate has another subject.
    #[error("the certificate is for another identity, {0:?}")]
    OtherIdentity(String),
    /// Its certificate has the subject from another issuer.
    #[error("the identity comes from another issuer, {0:?}")]
    OtherIssuer(String),
    /// The trusted root does not cover the time of signing.
    #[error("the trusted root had expired or was not yet valid at the time of signing, {0}")]
    ExpiredRoot(String),
    /// It names a trusted signer, and does not verify.
    #[error("the payload was changed after signing")]
    ChangedPayload,
    /// It says something about the artefact without vouching for it, as a scan report does.
    #[error("a statement of type {0:?} is not a signature")]
    OtherStatement(String),
    /// Its certificate, log entry or timestamp does not verify.
    #[error("the trusted root does not confirm the signature: {0}")]
    Unconfirmed(String),
    /// It is keyless and stored at the tag.
    #[error("a keyless signature is verified only as a bundle; sign again with cosign 3")]
    KeylessTag,
    /// It is damaged, too large, or of an unknown format.
    #[error("a signature cannot be read: {0}")]
    Unreadable(String),
    /// The search was given up.
    #[error("only the first {0} signatures were examined")]
    TooMany(usize),
}

impl Refusal {
    pub(crate) fn unreadable(cause: impl Display) -> Self {
        Self::Unreadable(printable(&cause))
    }
}

/// Text of whoever can push to the repository, made fit for a terminal and a condition.
pub(crate) fn printable(text: &dyn Display) -> String {
    text.to_string().chars().filter(|c| !c.is_control()).take(256).collect()
}
