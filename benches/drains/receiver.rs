//! A receiver of HTTPS that only counts lines and keeps them, so that it does not limit the forwarder.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use anyhow::Result;
use bko_testkit::{ADDRESS, ROOT};
use http::{Request, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

pub(crate) struct Receiver {
    pub(crate) url: String,
    /// While this is set, it keeps nothing and never answers.
    pub(crate) hangs: AtomicBool,
    lines: AtomicUsize,
    bodies: Mutex<Vec<String>>,
}

impl Receiver {
    /// It shows the API server's certificate, and serves until the process ends.
    pub(crate) async fn start() -> Result<Arc<Self>> {
        let certificate = CertificateDer::from_pem_file(format!("{ROOT}/pki/apiserver.crt"))?;
        let key = PrivateKeyDer::from_pem_file(format!("{ROOT}/pki/apiserver.key"))?;
        let tls = rustls::ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
        let tls = tls.with_safe_default_protocol_versions()?.with_no_client_auth();
        let acceptor = TlsAcceptor::from(Arc::new(tls.with_single_cert(vec![certificate], key)?));
        let listener = TcpListener::bind((ADDRESS, 0)).await?;
        let (url, (hangs, lines, bodies)) = (format!("https://{}", listener.local_addr()?), Default::default());
        let receiver = Arc::new(Self { url, hangs, lines, bodies });
        let shared = receiver.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (acceptor, shared) = (acceptor.clone(), shared.clone());
                tokio::spawn(async move {
                    stream.set_nodelay(true)?;
                    let service = hyper::service::service_fn(|request| shared.clone().answer(request));
                    let stream = TokioIo::new(acceptor.accept(stream).await?);
                    anyhow::Ok(hyper::server::conn::http1::Builder::new().serve_connection(stream, service).await?)
                });
            }
        });
        Ok(receiver)
    }

    pub(crate) fn lines(&self) -> usize {
        self.lines.load(Ordering::Relaxed)
    }

    /// Gives the bodies so far, and begins anew.
    pub(crate) fn take(&self) -> Vec<String> {
        self.lines.store(0, Ordering::Relaxed);
        std::mem::take(&mut self.bodies.lock().unwrap())
    }

    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<String>> {
        if self.hangs.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
        let body = String::from_utf8(request.into_body().collect().await?.to_bytes().into())?;
        let lines = body.matches('\n').count();
        self.bodies.lock().unwrap().push(body);
        self.lines.fetch_add(lines, Ordering::Relaxed);
        Ok(Response::default())
    }
}
