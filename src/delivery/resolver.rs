//! Turns a package's name into its digest and content, believed as the target cell's values say.
//!
//! In: a [`Request`]. Out: a [`Resolved`] package, or a [`Failure`] with its class. IO: registries; Secrets and
//! ServiceAccounts by name. When to ask again is the caller's decision.

mod credentials;
mod registries;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bko_delivery_core::package::Package;

pub use bko_registry::Class;
pub use registries::Resolver;
pub(crate) use registries::trust;

/// Reasons of a [`Failure`], as conditions and Events show them.
pub mod reason {
    /// The registry did not give the package.
    pub const PULL_FAILED: &str = "PullFailed";
    /// A pull secret that the object names is absent or is none.
    pub const PULL_SECRET_NOT_FOUND: &str = "PullSecretNotFound";
    /// The artifact is no valid package.
    pub const INVALID_PACKAGE: &str = "InvalidPackage";
    /// There is no signature yet.
    pub const UNSIGNED: &str = "Unsigned";
    /// There are signatures, and none is believed.
    pub const SIGNATURE_REFUSED: &str = "SignatureRefused";
    /// The registry did not tell whether there are signatures.
    pub const SIGNATURE_LOOKUP_FAILED: &str = "SignatureLookupFailed";
}

/// Resolves packages.
#[async_trait]
pub trait Resolve: Send + Sync {
    /// Reads the tag once. Everything else is fetched and verified by digest.
    async fn resolve(&self, request: &Request) -> Result<Resolved, Failure>;
}

/// Which package, and for whom.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// `HOST/PATH`.
    pub repository: String,
    /// The package's own namespace, if the object names one.
    pub team: Option<String>,
    /// The version as a tag.
    pub tag: String,
    /// With a digest, the tag is only compared.
    pub digest: Option<String>,
    /// Where the package runs. It decides on the signature policy, and it holds the pull secrets.
    pub namespace: String,
    /// The object's own pull secrets.
    pub pull_secrets: Vec<String>,
    /// The account whose pull secrets come next; `default` if none is named.
    pub service_account: Option<String>,
}

/// A package that may run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Resolved {
    /// Its digest and content.
    pub package: Arc<Package>,
    /// What its signatures showed.
    pub verification: Verification,
    /// The tag's digest, if it is not the one that was asked for.
    pub tag_moved: Option<String>,
    /// `User` of the image's configuration, which is empty for root. `None`: it could not be read.
    pub image_user: Option<String>,
}

/// The outcome of a signature policy that lets a package run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Verification {
    /// Nothing was checked.
    #[default]
    Off,
    /// This signer is believed.
    Signed(String),
    /// The policy `require` would have failed so.
    Warning(Failure),
}

/// Why a package may not run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// What to expect of asking again.
    pub class: Class,
    /// One of [`reason`].
    pub reason: &'static str,
    /// For the object's owner. It holds no secret.
    pub message: String,
    /// How long the registry asked to be left alone.
    pub retry_after: Option<Duration>,
}

impl Failure {
    /// A failure without a wish of the registry.
    pub fn new(class: Class, reason: &'static str, message: impl Into<String>) -> Self {
        Self { class, reason, message: message.into(), retry_after: None }
    }

    /// Whether the package was found, and failed the signature policy.
    pub(crate) fn is_of_signature(&self) -> bool {
        matches!(self.reason, reason::UNSIGNED | reason::SIGNATURE_REFUSED | reason::SIGNATURE_LOOKUP_FAILED)
    }
}

impl From<bko_registry::Error> for Failure {
    fn from(error: bko_registry::Error) -> Self {
        Self { retry_after: error.retry_after(), ..Self::new(error.class(), reason::PULL_FAILED, error.to_string()) }
    }
}
