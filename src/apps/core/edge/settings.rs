//! The installation's settings of the edge.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::api::Issuer;

/// They count when the routing mode is `edge`.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Edge {
    /// The port of HTTPS, as clients dial it.
    pub https_port: u16,
    /// Whether a further host is served only once DNS has named its project.
    pub verify_domains: bool,
    /// The DNS servers that are asked about hosts, each an address with or without a port; empty for the pod's.
    pub resolvers: Vec<String>,
    /// The addresses and networks of proxies whose `X-Forwarded-For` the edge passes on.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub trusted_proxies: Vec<String>,
    /// Whether the console has a database, without which nobody can sign in.
    pub sign_in: bool,
    /// Who signs the certificate of a host that names nobody.
    pub issuer: Issuer,
    /// Whether the installer asks for [`super::WILDCARD`], which then serves every `NAME.DOMAIN`.
    pub wildcard: bool,
    /// The issuer `acme`.
    pub acme: Acme,
    /// The issuer `cert-manager`.
    pub cert_manager: CertManager,
}

/// An ACME authority.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Acme {
    /// The URL of its directory.
    pub directory: String,
    /// The account's contact. Giving one accepts the authority's terms.
    pub email: String,
    /// Whether those are accepted without a contact. With neither, nothing is ordered.
    pub accept_terms: bool,
    /// Authorities of the directory's own certificate in PEM, beside the public ones.
    pub ca_bundle: String,
    /// Whether an order waits until a test request to its host has come back.
    pub self_check: bool,
}

/// An issuer of cert-manager.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CertManager {
    /// Its name; empty for none.
    pub name: String,
    /// Its kind.
    pub kind: String,
    /// Its API group.
    pub group: String,
}

impl Edge {
    /// The error begins with the field that is wrong.
    pub(crate) fn check(&self) -> Result<(), String> {
        let is_server = |text: &str| text.parse::<SocketAddr>().is_ok() || text.parse::<IpAddr>().is_ok();
        if let Some(text) = self.resolvers.iter().find(|text| !is_server(text)) {
            return Err(format!("resolvers: expected addresses, such as 192.0.2.53:53, found {text:?}"));
        }
        let fault = match self.issuer {
            _ if self.https_port == 0 => "httpsPort: expected 1 to 65535",
            Issuer::Acme if !self.acme.has_consent() => "acme.email: is required for the issuer acme",
            Issuer::Acme if !self.acme.directory.starts_with("https://") => "acme.directory: expected an https URL",
            Issuer::CertManager if self.cert_manager.name.is_empty() => {
                "certManager.name: is required for the issuer cert-manager"
            }
            _ => return Ok(()),
        };
        Err(fault.into())
    }
}

impl Acme {
    /// Whether the authority's terms are accepted.
    pub fn has_consent(&self) -> bool {
        self.accept_terms || !self.email.is_empty()
    }
}

impl Default for Edge {
    fn default() -> Self {
        Self {
            https_port: 443,
            verify_domains: true,
            resolvers: Vec::new(),
            trusted_proxies: Vec::new(),
            sign_in: true,
            issuer: Issuer::Platform,
            wildcard: true,
            acme: Acme::default(),
            cert_manager: CertManager::default(),
        }
    }
}

impl Default for Acme {
    fn default() -> Self {
        Self {
            directory: String::new(),
            email: String::new(),
            accept_terms: false,
            ca_bundle: String::new(),
            self_check: true,
        }
    }
}

impl Default for CertManager {
    fn default() -> Self {
        Self { name: String::new(), kind: "ClusterIssuer".into(), group: "cert-manager.io".into() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::config::Config;

    #[test]
    fn a_wrong_setting_is_named_where_it_counts() {
        for (edge, want) in [
            (json!({"httpsPort": 0}), "edge.httpsPort: "),
            (json!({"resolvers": ["::1", "dns.example"]}), "edge.resolvers: "),
            (json!({"issuer": "acme"}), "edge.acme.email: "),
            (json!({"issuer": "acme", "acme": {"email": "a@example.com"}}), "edge.acme.directory: "),
            (json!({"issuer": "acme", "acme": {"acceptTerms": true}}), "edge.acme.directory: "),
            (json!({"issuer": "cert-manager"}), "edge.certManager.name: "),
        ] {
            let read =
                |mode| json!({"routing": {"mode": mode, "domain": "a"}, "edge": edge}).to_string().parse::<Config>();
            assert!(read("edge").unwrap_err().starts_with(want), "{want}");
            assert!(read("ingress").is_ok());
        }
    }
}
