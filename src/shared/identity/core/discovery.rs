//! An issuer's discovery document. Pure; no IO.

use serde::Deserialize;

use crate::url::{HttpsUrl, Issuer, ParseUrl};

/// Why the document at a URL is not believed.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// It is no discovery document.
    #[error("{0} is not a discovery document: expected a JSON object with \"issuer\" and \"jwks_uri\"")]
    Shape(HttpsUrl),
    /// It names another issuer.
    #[error("{0} belongs to a different issuer, {1:?}; configure exactly that issuer")]
    OtherIssuer(HttpsUrl, String),
    /// The address of the keys is not a valid HTTPS URL.
    #[error("jwks_uri of {0}")]
    KeysUrl(HttpsUrl, #[source] ParseUrl),
}

#[derive(Deserialize)]
struct Document {
    issuer: String,
    jwks_uri: String,
}

/// Where an issuer's keys are, by the document that came from `url`.
pub fn keys_url(issuer: &Issuer, url: HttpsUrl, json: &[u8]) -> Result<HttpsUrl, DiscoveryError> {
    let Ok(document) = serde_json::from_slice::<Document>(json) else { return Err(DiscoveryError::Shape(url)) };
    if !issuer.is(&document.issuer) {
        return Err(DiscoveryError::OtherIssuer(url, document.issuer.chars().take(256).collect()));
    }
    document.jwks_uri.parse().map_err(|source| DiscoveryError::KeysUrl(url, source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_issuers_own_document_names_its_keys() {
        let issuer: Issuer = "https://a".parse().unwrap();
        let read = |json: &str| keys_url(&issuer, issuer.discovery().unwrap(), json.as_bytes());
        assert_eq!(read(r#"{"issuer":"https://a/","jwks_uri":"https://b/k"}"#).unwrap().as_str(), "https://b/k");
        assert!(matches!(read(r#"{"issuer":"https://b","jwks_uri":""}"#), Err(DiscoveryError::OtherIssuer(..))));
        assert!(matches!(read(r#"{"issuer":"https://a","jwks_uri":"http://a"}"#), Err(DiscoveryError::KeysUrl(..))));
    }
}
