//! A real S3 server behind a relay that injects faults: the prebuilt MinIO, or else versitygw.
//!
//! Both check the signature of a lifecycle request. Then versitygw answers 501, and MinIO keeps the rules without
//! their part on unfinished uploads. So the relay keeps them whole, as S3 does.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::host::ROOM;
use crate::process::{Process, START, answers};
use crate::tools::Tools;

/// The one bucket.
pub const BUCKET: &str = "cold-cache";

/// The variables that open it.
pub const CREDENTIALS: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "farm"), ("AWS_SECRET_ACCESS_KEY", "bucket-hush")];

/// What the relay does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// It passes everything on, but knows no lifecycle rules.
    #[default]
    Plain,
    /// Lifecycle rules are kept too.
    Lifecycle,
    /// It holds each request for a second.
    Slow,
    /// It spoils each signature, so that the server answers 403.
    Forbidden,
    /// It gives back only half of each file of age, as a store would that has lost the end of an upload.
    Truncated,
}

#[derive(Default)]
struct State {
    mode: Mode,
    rules: Vec<String>,
}

/// A running server.
pub struct S3 {
    pub address: SocketAddr,
    /// The bucket's folder, in which each object and each prefix has an entry.
    pub objects: PathBuf,
    state: Arc<Mutex<State>>,
    server: Process,
    relay: JoinHandle<()>,
}

impl S3 {
    /// Starts one on an address of the sandbox.
    pub async fn start(tools: &Tools, ip: &str) -> anyhow::Result<Self> {
        static NEXT: AtomicU16 = AtomicU16::new(19_000);
        let port = NEXT.fetch_add(2, Ordering::Relaxed);
        let (root, behind) = (PathBuf::from(format!("{ROOM}/s3-{port}")), SocketAddr::from(([127, 0, 0, 1], port + 1)));
        std::fs::create_dir_all(root.join(BUCKET))?;
        let server = Process::spawn("s3", command(tools, &root, behind))?;
        let health = format!("http://{behind}{HEALTH}");
        server.wait_until(START, async move || answers(&health).await).await?;
        let (listener, state) = (TcpListener::bind((ip, port)).await?, Arc::<Mutex<State>>::default());
        let (address, shared) = (listener.local_addr()?, state.clone());
        let relay = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let state = shared.clone();
                let service = service_fn(move |request| relay(request, behind, state.clone()));
                tokio::spawn(http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service));
            }
        });
        Ok(Self { address, objects: root.join(BUCKET), state, server, relay })
    }

    /// Changes how the next requests are treated.
    pub fn set(&self, mode: Mode) {
        self.state.lock().unwrap().mode = mode;
    }

    /// Every lifecycle configuration that was written.
    pub fn rules(&self) -> Vec<String> {
        self.state.lock().unwrap().rules.clone()
    }
}

/// MinIO answers here when it takes requests, and versitygw is told to.
const HEALTH: &str = "/minio/health/cluster";

fn command(tools: &Tools, root: &Path, address: SocketAddr) -> Command {
    let [(_, key), (_, secret)] = CREDENTIALS;
    let (minio, address) = (tools.file("minio"), address.to_string());
    if !minio.exists() {
        let mut command = tools.command("versitygw");
        command.args(["--access", key, "--secret", secret, "--port", &address, "--health", HEALTH, "posix"]).arg(root);
        return command;
    }
    let mut command = Command::new(minio);
    command.envs([("MINIO_ROOT_USER", key), ("MINIO_ROOT_PASSWORD", secret)]);
    command.envs(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"].map(|name| (name, "off")));
    command.args(["server", "--quiet", "--address", &address]).arg(root);
    command
}

impl Drop for S3 {
    fn drop(&mut self) {
        self.relay.abort();
        let _ = self.server.kill();
    }
}

async fn relay(
    request: Request<Incoming>,
    behind: SocketAddr,
    state: Arc<Mutex<State>>,
) -> anyhow::Result<Response<Full<Bytes>>> {
    let mode = state.lock().unwrap().mode;
    let (mut head, body) = request.into_parts();
    let is_lifecycle = head.uri.query().is_some_and(|query| query.split(['&', '=']).any(|word| word == "lifecycle"));
    let is_cut = mode == Mode::Truncated && head.method == Method::GET && head.uri.path().ends_with(".age");
    let (sent, method) = (body.collect().await?.to_bytes(), head.method.clone());
    let spoiled = if mode == Mode::Forbidden { "x" } else { "" };
    head.uri = format!("http://{behind}{}{spoiled}", head.uri).parse()?;
    if mode == Mode::Slow {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let client = Client::builder(TokioExecutor::new()).build_http();
    let (head, body) = client.request(Request::from_parts(head, Full::new(sent.clone()))).await?.into_parts();
    let body = body.collect().await?.to_bytes();
    if is_cut && head.status.is_success() {
        return Ok(Response::new(Full::new(body.slice(..body.len() / 2))));
    }
    let answer = Response::from_parts(head, Full::new(body));
    if !is_lifecycle || [StatusCode::FORBIDDEN, StatusCode::BAD_REQUEST].contains(&answer.status()) {
        return Ok(answer);
    }
    if mode != Mode::Lifecycle {
        return Ok(Response::builder().status(501).body("<Error><Code>NotImplemented</Code></Error>".into())?);
    }
    let mut state = state.lock().unwrap();
    if method == Method::PUT {
        state.rules.push(String::from_utf8(sent.to_vec())?);
    }
    Ok(match state.rules.last() {
        Some(rules) => Response::new(rules.clone().into()),
        None => {
            Response::builder().status(404).body("<Error><Code>NoSuchLifecycleConfiguration</Code></Error>".into())?
        }
    })
}
