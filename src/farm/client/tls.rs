//! The client's TLS configuration: trusted authorities and its own certificate.

use std::sync::Arc;

use bko_runtime::http_client::tls::{public_roots, system_roots, trusting};
use jiff::Timestamp;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use super::certificates::Certificates;

/// Why no connection can be set up.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// No certificate within the PEM.
    #[error("the {0} does not contain a usable certificate")]
    NoCertificate(&'static str),
    /// No key within the PEM, or one that does not belong to the certificate.
    #[error("the client's key cannot be used, or does not belong to its certificate")]
    Key(#[source] rustls::Error),
    /// No key within the PEM.
    #[error("the client's key does not contain a private key")]
    NoKey,
    /// The certificate has expired.
    #[error("the client's certificate expired on {0}")]
    Expired(Timestamp),
}

/// Trusts the farm's authority and the system's roots, or Mozilla's roots if the system has none.
///
/// # Errors
/// The authority is not a valid certificate.
pub fn api_trust(authority: Option<&[u8]>) -> Result<Arc<ClientConfig>, TlsError> {
    let system = system_roots();
    let mut roots = if system.is_empty() { public_roots() } else { system };
    if let Some(pem) = authority {
        add(&mut roots, pem)?;
    }
    let mut config = trusting(roots).with_no_client_auth();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// Checks that a daemon could accept the certificate.
///
/// # Errors
/// Says why not.
pub fn check(certificates: &Certificates, now: Timestamp) -> Result<(), TlsError> {
    daemon_trust(certificates)?;
    let chain = parse(&certificates.cert);
    let parsed = chain.first().and_then(|der| x509_parser::parse_x509_certificate(der).ok());
    let (_, certificate) = parsed.ok_or(TlsError::NoCertificate("client's certificate"))?;
    match Timestamp::from_second(certificate.validity().not_after.timestamp()) {
        Ok(end) if end < now => Err(TlsError::Expired(end)),
        _ => Ok(()),
    }
}

/// Checks that authority, certificate and key, in PEM, can be used together. Ignores expiry.
///
/// # Errors
/// Says why not.
pub fn check_pair(ca: &[u8], cert: &[u8], key: &[u8]) -> Result<(), TlsError> {
    trust(ca, cert, key).map(drop)
}

/// Trusts only the farm's authority, and presents the client certificate.
pub(super) fn daemon_trust(certificates: &Certificates) -> Result<Arc<ClientConfig>, TlsError> {
    trust(&certificates.ca, &certificates.cert, &certificates.key)
}

/// Trusts only these authorities, and presents this certificate to a daemon. All are in PEM.
///
/// # Errors
/// Says why they cannot be used.
pub fn trust(ca: &[u8], cert: &[u8], key: &[u8]) -> Result<Arc<ClientConfig>, TlsError> {
    let mut roots = RootCertStore::empty();
    add(&mut roots, ca)?;
    let chain: Vec<_> = parse(cert);
    if chain.is_empty() {
        return Err(TlsError::NoCertificate("client's certificate"));
    }
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| TlsError::NoKey)?;
    let mut config = trusting(roots).with_client_auth_cert(chain, key).map_err(TlsError::Key)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}

fn add(roots: &mut RootCertStore, pem: &[u8]) -> Result<(), TlsError> {
    match roots.add_parsable_certificates(parse(pem)) {
        (0, _) => Err(TlsError::NoCertificate("CA")),
        _ => Ok(()),
    }
}

fn parse(pem: &[u8]) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem).filter_map(Result::ok).collect()
}
