//! TLS that checks a database's certificate as libpq does. IO: reads the system's authorities.

mod certificate;

use std::sync::{Arc, LazyLock};

use bko_runtime::http_client::tls::{self, InvalidAuthorities};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// TLS that trusts only the authorities in `ca`, which is PEM. Without them it trusts the public ones if the name is
/// to be checked, and otherwise anybody.
pub fn config(ca: Option<&str>, check_name: bool) -> Result<ClientConfig, InvalidAuthorities> {
    static PUBLIC: LazyLock<Option<ClientConfig>> = LazyLock::new(|| tls::config(b"").ok());
    let mut config = PUBLIC.clone().ok_or(InvalidAuthorities)?;
    config.alpn_protocols.clear();
    // Clones share their sessions, and a resumed session shows no certificate.
    config.resumption = rustls::client::Resumption::disabled();
    if check_name && ca.is_none() {
        return Ok(config);
    }
    let algorithms = config.crypto_provider().signature_verification_algorithms;
    let verifier = Verifier { roots: ca.map(roots).transpose()?, check_name, algorithms };
    config.dangerous().set_certificate_verifier(Arc::new(verifier));
    Ok(config)
}

fn roots(pem: &str) -> Result<Roots, InvalidAuthorities> {
    let given: Vec<_> = CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok).collect();
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(given.iter().cloned());
    if store.is_empty() { Err(InvalidAuthorities) } else { Ok(Roots { store, given }) }
}

#[derive(Debug)]
struct Roots {
    store: RootCertStore,
    given: Vec<CertificateDer<'static>>,
}

/// Checks as libpq does: the chain whenever there are authorities, and the name only for `verify-full`.
#[derive(Debug)]
struct Verifier {
    roots: Option<Roots>,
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
        let parsed = certificate::parse(leaf)?;
        match &self.roots {
            None => {}
            Some(roots) if roots.given.contains(leaf) => certificate::check_dates(&parsed, now)?,
            Some(roots) if certificate::is_version_1(&parsed) => {
                certificate::check_chain(&parsed, intermediates, &roots.given, now)?;
            }
            Some(roots) => {
                let leaf = ParsedCertificate::try_from(leaf)?;
                verify_server_cert_signed_by_trust_anchor(
                    &leaf,
                    &roots.store,
                    intermediates,
                    now,
                    self.algorithms.all,
                )?;
            }
        }
        if self.check_name {
            certificate::check_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // rustls would take the key only out of a certificate of version 3.
        let parsed = certificate::parse(leaf)?;
        let key = &parsed.public_key().subject_public_key.data;
        let fitting = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let is_valid =
            fitting.flat_map(|(_, all)| *all).any(|it| it.verify_signature(key, message, signed.signature()).is_ok());
        if is_valid { Ok(HandshakeSignatureValid::assertion()) } else { Err(CertificateError::BadSignature.into()) }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let parsed = certificate::parse(leaf)?;
        verify_tls13_signature_with_raw_key(message, &parsed.public_key().raw.into(), signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
