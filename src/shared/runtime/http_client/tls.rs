//! Which servers are trusted. IO: reads the system's certificate authorities.

mod any_certificate;

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WantsClientCert, WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, RootCertStore, SignatureScheme};

pub use self::any_certificate::any_certificate;

/// The text holds no certificate, or a broken one.
#[derive(Debug, thiserror::Error)]
#[error("the certificate authorities are not valid: expected certificates in PEM")]
pub struct InvalidAuthorities;

/// The authorities of this machine; there may be none.
pub fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

/// Mozilla's authorities, which are built in.
pub fn public_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter().cloned());
    roots
}

/// TLS that trusts exactly these authorities. The caller adds a client certificate, or none.
#[expect(clippy::expect_used, reason = "depends on no input")]
pub fn trusting(roots: RootCertStore) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    let builder = ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    builder.with_safe_default_protocol_versions().expect("ring has the default versions").with_root_certificates(roots)
}

/// TLS that trusts the system's authorities, the public ones, and those in `authorities` (PEM; may be empty).
pub fn config(authorities: &[u8]) -> Result<ClientConfig, InvalidAuthorities> {
    let given: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(authorities).collect();
    let (given, mut roots) = (given.map_err(|_| InvalidAuthorities)?, RootCertStore::empty());
    let (added, broken) = roots.add_parsable_certificates(given.iter().cloned());
    if broken > 0 || (added == 0 && !authorities.trim_ascii().is_empty()) {
        return Err(InvalidAuthorities);
    }
    roots.extend(system_roots().roots.into_iter().chain(public_roots().roots));
    let mut config = trusting(RootCertStore::empty()).with_no_client_auth();
    let usual = WebPkiServerVerifier::builder_with_provider(roots.into(), config.crypto_provider().clone());
    let verifier = Verifier { usual: usual.build().map_err(|_| InvalidAuthorities)?, given };
    config.dangerous().set_certificate_verifier(Arc::new(verifier));
    Ok(config)
}

/// Also accepts a server that shows one of the given authorities itself, as Docker does.
/// `openssl req -x509` makes such certificates.
#[derive(Debug)]
struct Verifier {
    usual: Arc<WebPkiServerVerifier>,
    given: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match self.usual.verify_server_cert(leaf, intermediates, name, ocsp, now) {
            // The dates have been checked before this refusal, and the name has not.
            Err(rustls::Error::InvalidCertificate(CertificateError::Other(why)))
                if why.to_string() == "CaUsedAsEndEntity" =>
            {
                if !self.given.iter().any(|given| given == leaf) {
                    return Err(CertificateError::UnknownIssuer.into());
                }
                verify_server_name(&ParsedCertificate::try_from(leaf)?, name).map(|()| ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.usual.verify_tls12_signature(message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.usual.verify_tls13_signature(message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}
