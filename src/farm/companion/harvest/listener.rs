//! Serves a feed over TLS, with the daemon's certificate. Build steps share the pod's network, and CI clients have
//! certificates of the same authority. So the handshake fails unless the client's names [`READER`].
#![expect(clippy::disallowed_methods, reason = "shell: reads the authority")]

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use bko_farm_history_core::feed::{Feed, LOG_PATH, OFFERS_PATH, READER, REPORT_PATH};
use bko_runtime::http::{self as serving, Bounds};
use bko_runtime::tls::{Certificate, Files};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{self, CryptoProvider};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig, SignatureScheme,
};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use x509_parser::extensions::GeneralName;

/// Serves until `closing`. The folder has `ca.pem`, `cert.pem` and `key.pem`, which may change meanwhile.
///
/// # Errors
/// The folder has a certificate that cannot be served.
pub async fn serve(
    listener: TcpListener,
    certs: &Path,
    feed: Arc<dyn Feed>,
    closing: CancellationToken,
) -> io::Result<()> {
    let files = Files { certificate: certs.join("cert.pem"), key: certs.join("key.pem") };
    let certificate = Certificate::read(files).map_err(io::Error::other)?;
    let provider = Arc::new(crypto::ring::default_provider());
    let verifier = OnlyReader { authority: certs.join("ca.pem"), provider: provider.clone() };
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_client_cert_verifier(Arc::new(verifier))
        .with_cert_resolver(certificate.clone());
    // A resumed session would outlive the authority that has admitted it.
    config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
    let tls = Some(TlsAcceptor::from(Arc::new(config)));
    let served = serving::run(listener, router(feed), Bounds::sidecar("feed"), tls, closing.clone());
    tokio::join!(served, certificate.follow(closing));
    Ok(())
}

#[derive(Deserialize)]
struct Asked {
    reference: String,
    #[serde(default)]
    from: u32,
}

fn router(feed: Arc<dyn Feed>) -> Router {
    type Shared = State<Arc<dyn Feed>>;
    let offers = |State(feed): Shared| async move { answer(feed.offers().await) };
    let report =
        |State(feed): Shared, Query(asked): Query<Asked>| async move { answer(feed.report(&asked.reference).await) };
    let log = |State(feed): Shared, Query(asked): Query<Asked>| async move {
        answer(feed.log(&asked.reference, asked.from).await)
    };
    let erase =
        |State(feed): Shared, Query(asked): Query<Asked>| async move { answer(feed.erase(&asked.reference).await) };
    Router::new()
        .route(OFFERS_PATH, get(offers))
        .route(REPORT_PATH, get(report))
        .route(LOG_PATH, get(log).delete(erase))
        .with_state(feed)
}

fn answer(read: Result<impl Serialize, String>) -> Response {
    read.map(Json).map_err(|error| (StatusCode::SERVICE_UNAVAILABLE, error)).into_response()
}

#[derive(Debug)]
struct OnlyReader {
    /// It is read at each handshake, so a rotation needs no restart.
    authority: PathBuf,
    provider: Arc<CryptoProvider>,
}

impl OnlyReader {
    fn of_authority(&self) -> Option<Arc<dyn ClientCertVerifier>> {
        let pem = bko_base::text::pem(std::fs::read(&self.authority).ok()?);
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&pem).flatten());
        WebPkiClientVerifier::builder_with_provider(Arc::new(roots), self.provider.clone()).build().ok()
    }
}

fn names_reader(certificate: &CertificateDer<'_>) -> bool {
    let Ok((_, certificate)) = x509_parser::parse_x509_certificate(certificate) else { return false };
    let names = certificate.subject_alternative_name().ok().flatten();
    names.is_some_and(|names| names.value.general_names.contains(&GeneralName::URI(READER)))
}

impl ClientCertVerifier for OnlyReader {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let authority = self.of_authority().ok_or(CertificateError::UnknownIssuer)?;
        let verified = authority.verify_client_cert(certificate, intermediates, now)?;
        if names_reader(certificate) {
            Ok(verified)
        } else {
            Err(CertificateError::ApplicationVerificationFailure.into())
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests;
