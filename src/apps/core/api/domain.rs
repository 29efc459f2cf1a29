//! The hosts of an App: their certificates, and what became of each.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_default;

/// The condition of an App behind the edge that says whether each of its hosts is served with a certificate.
pub const DOMAINS_READY: &str = "DomainsReady";

/// The certificate of one host, where it differs from the installation's.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostCertificate {
    /// One of `domains`.
    pub host: String,
    /// Who signs it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer: Option<Issuer>,
    /// Instead, a Secret of the project with `tls.crt` and `tls.key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,
}

/// Who signs a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Issuer {
    /// The platform's own authority.
    #[default]
    Platform,
    /// The installation's ACME authority.
    Acme,
    /// The installation's issuer of cert-manager.
    CertManager,
}

/// One host of an App behind the edge.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DomainStatus {
    /// The host.
    pub host: String,
    /// Whether the edge leads it to the app.
    #[serde(default, skip_serializing_if = "is_default")]
    pub served: bool,
    /// Whether it was served when the App was backed up, and so is served again without a new proof.
    #[serde(default, skip_serializing_if = "is_default")]
    pub restored: bool,
    /// The name that a CNAME of it should have as its target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// The address or name of the edge's load balancer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Whether DNS leads it here.
    #[serde(default)]
    pub dns: DnsState,
    /// What DNS answers, for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    /// The addresses in that answer that are not the edge's, while others are.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub surplus_addresses: Vec<String>,
    /// The records to create for it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub records: Vec<DnsRecord>,
    /// The state of its certificate. Absent while the host is not served.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<CertificateState>,
    /// Where its certificate is asked for: `platform`, `acme`, `cert-manager` or `secret`. Absent for the wildcard.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// When the certificate that is served ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_after: Option<Time>,
    /// What is wrong, in one word. A certificate that is `ready` has one while its renewal fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// What is wrong or awaited, and what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// A record of DNS.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DnsRecord {
    /// `CNAME`, `A`, `AAAA`, `ALIAS` or `TXT`.
    pub r#type: String,
    /// Its whole name.
    pub name: String,
    /// Its value.
    pub value: String,
}

/// What DNS says of a host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DnsState {
    /// It leads here.
    Ok,
    /// A record does not exist.
    Missing,
    /// It leads elsewhere, or names another project.
    Wrong,
    /// DNS has not answered.
    #[default]
    Unknown,
}

/// How far a host's certificate is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CertificateState {
    /// Its own is served.
    Ready,
    /// It is on its way. One from an earlier source serves meanwhile.
    Issuing,
    /// Its source has given none that is valid, and the last attempt failed.
    Failed,
    /// The platform's wildcard serves it.
    Wildcard,
}
