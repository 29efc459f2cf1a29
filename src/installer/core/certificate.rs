//! Certificates: compares the declared ones with the live ones and decides what to do.
//!
//! In: `certs/*.yaml` rendered with the values, the live Secrets, the time. Out: keep, issue, renew
//! or leave alone, and why. IO: none, except that [`issue`] draws randomness.
//!
//! [`parse`] → [`CertificateSpec`]s; [`issue::materialise`] reads the live certificates
//! ([`LiveCertificate`]), decides ([`decide_authority`], [`decide_leaf`]) and returns the Secrets;
//! [`secret_object`] makes objects of them.

mod decide;
mod declare;
pub mod derived;
pub mod issue;
pub mod key;
mod live;
mod provided;
pub mod rotate;
mod secret;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::str::FromStr;
use std::time::Duration;

use bko_base::object::Runlevel;
use serde::{Deserialize, Serialize};

pub use decide::{Authority, Decision, Reason, decide_authority, decide_leaf};
pub use declare::{CertificateError, DeclarationFault, parse};
pub use live::{KeyState, Layout, LiveCertificate, Malformed};
pub use provided::{SecretFault, misplaced, provided};
pub use secret::{LiveSecret, ReadSecret, SecretData, secret_object};

/// Who makes the certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// The installer makes them, and the server renews them while it runs.
    #[default]
    Own,
    /// cert-manager, from objects of the bundle.
    CertManager,
    /// The user provides them. They are checked, never made.
    Provided,
}

impl FromStr for Mode {
    type Err = UnknownMode;

    fn from_str(s: &str) -> Result<Self, UnknownMode> {
        match s {
            "self" => Ok(Self::Own),
            "cert-manager" => Ok(Self::CertManager),
            "provided" => Ok(Self::Provided),
            _ => Err(UnknownMode(s.to_owned())),
        }
    }
}

/// The text names no known mode.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("\"{0}\" is not a certificate mode: expected self, cert-manager or provided")]
pub struct UnknownMode(String);

/// One certificate that the bundle declares.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CertificateSpec {
    /// Name within the bundle, such as `ca` or `client`.
    pub name: String,
    /// Component that it belongs to.
    pub component: String,
    /// Level that its Secret is applied in.
    pub runlevel: Runlevel,
    /// Namespace of its Secret.
    pub namespace: String,
    /// Name of its Secret.
    pub secret: String,
    /// Labels of its Secret; the bundle adds those that every object carries.
    pub labels: BTreeMap<String, String>,
    /// Common name of its subject.
    pub common_name: String,
    /// What it is for.
    pub role: Role,
    /// DNS names that it must cover, lower case; a leading `*.` is a wildcard.
    pub dns_names: Vec<String>,
    /// Addresses that it must cover.
    pub ip_addresses: Vec<IpAddr>,
    /// URIs that name its holder.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uris: Vec<String>,
    /// How long it is valid from its issue.
    #[serde(with = "seconds")]
    pub lifetime: Duration,
    /// How long before its end it is renewed; shorter than `lifetime`.
    #[serde(with = "seconds")]
    pub renew_before: Duration,
    /// Whether an installation whose authority is elsewhere can do without it.
    pub optional: bool,
    /// The declaring file, such as `certs/client.yaml`, for messages.
    pub source: String,
}

/// What a certificate is for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum Role {
    /// It signs others.
    Authority,
    /// It identifies a server, a client, or both.
    Leaf {
        /// Name of the certificate that signs it.
        issuer: String,
        /// What it may be used for, at least one.
        usages: Vec<Usage>,
    },
}

/// What a leaf certificate may be used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Usage {
    /// To identify a TLS server.
    ServerAuth,
    /// To identify a TLS client.
    ClientAuth,
}

impl CertificateSpec {
    /// `namespace/secret`, for messages.
    pub fn secret_path(&self) -> String {
        format!("{}/{}", self.namespace, self.secret)
    }

    /// Whether it signs others.
    pub fn is_authority(&self) -> bool {
        self.role == Role::Authority
    }

    /// Whether it is an optional client certificate. Others may control its Secret, so that Secret
    /// must not decide about the authority.
    pub fn is_guest(&self) -> bool {
        self.optional && matches!(&self.role, Role::Leaf { usages, .. } if usages == &[Usage::ClientAuth])
    }
}

/// Durations as whole seconds.
mod seconds {
    use std::time::Duration;

    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(duration.as_secs())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        u64::deserialize(deserializer).map(Duration::from_secs)
    }
}

/// When the first certificate of a PEM file expires, or `None` if the file does not begin with one.
pub fn expiry(pem: &[u8]) -> Option<jiff::Timestamp> {
    let (_, block) = x509_parser::pem::parse_x509_pem(pem).ok()?;
    let second = block.parse_x509().ok()?.validity().not_after.timestamp();
    jiff::Timestamp::from_second(second).ok()
}

/// The command that hands the key of an adopted authority to the installer,
/// after which it issues and renews by itself.
pub fn hand_over_command(authority: &CertificateSpec) -> String {
    format!(
        "kubectl --namespace {} create secret generic {} --from-file={}=ca.pem --from-file={}=ca-key.pem \
         --dry-run=client --output=yaml | kubectl apply --server-side --filename=-",
        authority.namespace,
        authority.secret,
        secret::CA,
        secret::CA_KEY,
    )
}
