//! The TLS configuration for each `sslmode`. IO: reads the system's authorities.

use std::sync::{Arc, LazyLock};

use bko_delivery_core::stores::{Login, Problem, TlsMode};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

pub(crate) fn config(login: &Login) -> Result<ClientConfig, Problem> {
    static PUBLIC: LazyLock<Option<ClientConfig>> = LazyLock::new(|| bko_registry::tls_config(b"").ok());
    let mut config =
        PUBLIC.clone().ok_or_else(|| Problem::new("TlsFailed", "the system's authorities cannot be read"))?;
    config.alpn_protocols.clear();
    // Clones share their sessions, and a resumed session shows no certificate.
    config.resumption = rustls::client::Resumption::disabled();
    let roots = match (login.tls, &login.ca) {
        (TlsMode::VerifyFull, None) => return Ok(config),
        (TlsMode::VerifyCa, None) => return Err(Problem::invalid("sslmode verify-ca needs setting \"ca\"")),
        (_, ca) => ca.as_deref().map(roots).transpose()?,
    };
    let algorithms = config.crypto_provider().signature_verification_algorithms;
    let verifier = Verifier { roots, check_name: login.tls == TlsMode::VerifyFull, algorithms };
    config.dangerous().set_certificate_verifier(Arc::new(verifier));
    Ok(config)
}

fn roots(pem: &str) -> Result<RootCertStore, Problem> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok));
    if roots.is_empty() { Err(Problem::invalid("setting \"ca\" holds no PEM certificate")) } else { Ok(roots) }
}

/// Checks as libpq does: the chain whenever there are authorities, and the name only for `verify-full`.
#[derive(Debug)]
struct Verifier {
    roots: Option<RootCertStore>,
    check_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let leaf = ParsedCertificate::try_from(leaf)?;
        if let Some(roots) = &self.roots {
            verify_server_cert_signed_by_trust_anchor(&leaf, roots, intermediates, now, self.algorithms.all)?;
        }
        if self.check_name {
            verify_server_name(&leaf, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, leaf, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, leaf, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
