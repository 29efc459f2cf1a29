//! Plays the kubelet's logs for the pods of [`fake_kubelet`]. Each container has printed [`FIRST`].

mod scripted;

use std::sync::Arc;

use anyhow::{Context as _, Result};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::broadcast;
use tokio_rustls::TlsAcceptor;

pub use self::scripted::{ScriptedNode, ScriptedPod};
use crate::{ADDRESS, ROOT, fake_kubelet};

pub const FIRST: &str = "the played instance has started";

/// It serves until the process ends.
pub struct PlayedLogs {
    /// A namespace, and what its containers print.
    printed: broadcast::Sender<(String, String)>,
}

impl PlayedLogs {
    pub async fn start(client: Client) -> Result<Self> {
        let (listener, acceptor) = (TcpListener::bind((ADDRESS, 0)).await?, acceptor()?);
        let status = json!({"status": {
            "addresses": [{"type": "InternalIP", "address": ADDRESS}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": listener.local_addr()?.port()}},
        }});
        Api::<Node>::all(client)
            .patch_status(fake_kubelet::NODE, &PatchParams::default(), &Patch::Merge(status))
            .await?;
        let printed = broadcast::Sender::new(64);
        let sender = printed.clone();
        let started = Timestamp::now();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(answer(acceptor.clone(), stream, started, sender.clone()));
            }
        });
        Ok(Self { printed })
    }

    /// Lets each container of a namespace print a line, for those who follow it now.
    pub fn print(&self, namespace: &str, line: &str) {
        let _ = self.printed.send((namespace.into(), line.into()));
    }
}

/// The API server does not check a kubelet's certificate, so its own will do.
pub(crate) fn acceptor() -> Result<TlsAcceptor> {
    let certificate = CertificateDer::from_pem_file(format!("{ROOT}/pki/apiserver.crt"))?;
    let key = PrivateKeyDer::from_pem_file(format!("{ROOT}/pki/apiserver.key"))?;
    let builder = rustls::ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions()?.with_no_client_auth();
    Ok(Arc::new(builder.with_single_cert(vec![certificate], key)?).into())
}

async fn answer(
    acceptor: TlsAcceptor,
    stream: TcpStream,
    started: Timestamp,
    printed: broadcast::Sender<(String, String)>,
) -> Result<()> {
    let (mut stream, mut head) = (BufReader::new(acceptor.accept(stream).await?), String::new());
    while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await? > 0 {}
    // GET /containerLogs/NAMESPACE/POD/CONTAINER?…
    let (own, mut printed) = (head.split('/').nth(2).context("no namespace")?, printed.subscribe());
    let line = |time: Timestamp, text: &str| match head.contains("timestamps=true") {
        true => format!("{time:.9} {text}\n"),
        false => format!("{text}\n"),
    };
    stream
        .write_all(format!("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{}", line(started, FIRST)).as_bytes())
        .await?;
    while head.contains("follow=true") {
        stream.flush().await?;
        let (namespace, text) = tokio::select! {
            next = printed.recv() => next?,
            _ = stream.read_u8() => break,
        };
        if namespace == own {
            stream.write_all(line(Timestamp::now(), &text).as_bytes()).await?;
        }
    }
    Ok(stream.shutdown().await?)
}
