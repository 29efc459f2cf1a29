//! Why there is no new certificate. Pure.

use std::fmt::Display;

use bko_base::error::{self, Problem};
use bko_base::printable;
use jiff::Timestamp;

/// Authorities and certificates may say anything, at any length.
const LONGEST_MESSAGE: usize = 700;

/// The word that a record has for a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The certificate is missing, damaged, too long or not one for a server.
    InvalidCertificate,
    /// The key is missing, damaged, encrypted or of a kind that is not supported.
    InvalidKey,
    /// The key is that of another certificate.
    KeyMismatch,
    /// The certificate does not cover the host.
    WrongHost,
    /// The certificate's validity has not begun. It is served once it has.
    NotYetValid,
    /// The certificate, or the platform's authority, expires soon, and the platform cannot renew it.
    Expiring,
    /// The certificate has expired.
    Expired,
    /// The certificate also covers a host that is not the project's.
    ForeignHost,
    /// The Secret that should hold it does not exist, or the controller may not read it.
    SecretMissing,
    /// The platform's authority, in the Secret `bko-edge-ca`, cannot sign for this host.
    InvalidAuthority,
    /// The installation lacks an email, an issuer, cert-manager or one of its own Secrets.
    NotConfigured,
    /// The test request to the host has not come back, so nothing was ordered.
    Unreachable,
    /// The ACME authority gives no usable answer.
    Unavailable,
    /// The authority has refused, and the message quotes it.
    Refused,
    /// A rate limit of the authority is reached.
    RateLimited,
    /// The API server has refused a write. An issued certificate is kept in memory and written again.
    WriteFailed,
    /// cert-manager's order makes no progress. The message says what it waits for.
    Stalled,
}

/// What is wrong with a certificate, or with the way to one. It holds nothing secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// In one word.
    pub reason: Reason,
    /// On one line, with a hint.
    pub message: String,
    /// No attempt is made before this.
    pub retry_at: Option<Timestamp>,
    /// The same for the person who gave the certificate, with the hint apart.
    pub problem: Box<Problem>,
}

impl Failure {
    pub(crate) fn new(reason: Reason, what: impl Display, hint: impl Display) -> Self {
        let what = printable::line(&what.to_string(), LONGEST_MESSAGE);
        let problem = Problem::new(error::Reason::Invalid, what).hint(hint.to_string());
        Self { reason, message: problem.line(), retry_at: None, problem: problem.into() }
    }

    /// The same, said of something.
    pub(crate) fn of(mut self, subject: &str) -> Self {
        self.problem.error = format!("{subject}: {}", self.problem.error);
        Self { message: self.problem.line(), ..self }
    }

    /// The same, said of what is in a Secret.
    pub(crate) fn in_secret(self, name: &str) -> Self {
        self.of(&format!("Secret {name:?}"))
    }
}
