//! What stands for a node of arm64: a Node without a kubelet, whose daemons run on the real node under QEMU.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use axum::body::Body;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_testkit::{ADDRESS, ROOT, eventually, receivers};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::process::Child;
use tokio_rustls::TlsAcceptor;

use bko_testkit::apps::world::{HOME, World, items, write};

pub(super) const NODE: &str = "node2";
/// The emulator, in [`HOME`].
pub(super) const QEMU: &str = "qemu-aarch64";

/// Adds the Node, which has no room for any pod. It is ready as long as the returned process lives.
pub(super) async fn join(world: &World) -> Result<Child> {
    let metadata = json!({"name": NODE, "labels": {"kubernetes.io/arch": "arm64", "kubernetes.io/os": "linux"}});
    write("node.json", json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata}).to_string())?;
    write("webhook.json", webhook().await?.to_string())?;
    world.sh("", "kubectl create -f node.json -f webhook.json").await?;
    let ready = json!({"status": {"conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": "%s"}]}});
    let script = format!(
        "while sleep 1; do
            kubectl patch node {NODE} --subresource=status -p \"$(printf '{ready}' $(date -u +%FT%TZ))\" >/dev/null || true
            sleep 9
        done"
    );
    let heart = world.shell("", &script)?.spawn()?;
    eventually("the second node loses its taints", async || {
        let node = world.get(&format!("/api/v1/nodes/{NODE}")).await?;
        items(&node["spec"]["taints"]).is_empty().then_some(()).with_context(|| node.to_string())
    })
    .await?;
    Ok(heart)
}

/// Serves a webhook for the pods of daemons that ask for arm64, and returns its configuration.
async fn webhook() -> Result<Value> {
    let certificate = CertificateDer::from_pem_file(format!("{ROOT}/pki/apiserver.crt"))?;
    let key = PrivateKeyDer::from_pem_file(format!("{ROOT}/pki/apiserver.key"))?;
    let tls = rustls::ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let tls = tls.with_safe_default_protocol_versions()?.with_no_client_auth();
    let acceptor = TlsAcceptor::from(Arc::new(tls.with_single_cert(vec![certificate], key)?));
    let listener = TcpListener::bind((ADDRESS, 0)).await?;
    let url = format!("https://{}", listener.local_addr()?);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let acceptor = acceptor.clone();
            tokio::spawn(async move {
                let (stream, service) =
                    (TokioIo::new(acceptor.accept(stream).await?), hyper::service::service_fn(admit));
                anyhow::Ok(hyper::server::conn::http1::Builder::new().serve_connection(stream, service).await?)
            });
        }
    });
    let asks = "object.spec.containers[0].name == 'buildkitd' && has(object.spec.nodeSelector) \
        && object.spec.nodeSelector['kubernetes.io/arch'] == 'arm64'";
    Ok(json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": "arm64"},
        "webhooks": [{
            "name": "arm64.bko.test", "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "clientConfig": {"url": url, "caBundle": BASE64_STANDARD.encode(receivers::authority()?)},
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
            "matchConditions": [{"name": "daemon", "expression": asks}],
        }],
    }))
}

/// Lets the daemon run on any node, as one of arm64, with the emulator where BuildKit's own image has it.
async fn admit(request: http::Request<Incoming>) -> Result<http::Response<Body>> {
    let mut review: Value = serde_json::from_slice(&axum::body::to_bytes(Body::new(request), usize::MAX).await?)?;
    let volume = json!({"name": "qemu", "hostPath": {"path": format!("{HOME}/{QEMU}"), "type": "File"}});
    let mount = json!({"name": "qemu", "mountPath": "/usr/bin/buildkit-qemu-aarch64", "readOnly": true});
    let patch = json!([
        {"op": "remove", "path": "/spec/nodeSelector"},
        {"op": "add", "path": "/spec/volumes/-", "value": volume},
        {"op": "add", "path": "/spec/containers/0/volumeMounts/-", "value": mount},
        {"op": "add", "path": "/spec/containers/0/args/-", "value": "--oci-worker-platform=linux/arm64"},
    ]);
    let (request, patch) = (review["request"].take(), BASE64_STANDARD.encode(patch.to_string()));
    review["response"] = json!({"uid": request["uid"], "allowed": true, "patchType": "JSONPatch", "patch": patch});
    Ok(http::Response::builder().header("content-type", "application/json").body(review.to_string().into())?)
}
