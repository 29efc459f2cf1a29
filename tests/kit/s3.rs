//! A real S3 server behind a relay that injects faults: the prebuilt MinIO, or else versitygw, or on request Garage.
//!
//! The first two check the signature of a lifecycle request. Then versitygw answers 501, and MinIO keeps the rules
//! without their part on unfinished uploads. So the relay keeps them whole, as S3 does.

mod relay;
mod servers;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, Result};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use self::relay::{State, Trap, relay};
use crate::host::ROOM;
use crate::process::{Process, output};
use crate::task::Task;
use crate::tcp_proxy::{Held, Moment};
use crate::tools::Tools;

/// The one bucket.
pub const BUCKET: &str = "cold-cache";

/// The variables that hold a key, with their values.
pub type Credentials = [(&'static str, &'static str); 2];

/// Those that open it, unless the server is Garage.
pub const CREDENTIALS: Credentials = [("AWS_ACCESS_KEY_ID", "farm"), ("AWS_SECRET_ACCESS_KEY", "bucket-hush")];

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
    /// Each request loses its connection.
    Down,
    /// Each write gets MinIO's answer for a full disk. Reading, listing and deleting work.
    Full,
    /// The server gets half of each upload, and then both connections are closed.
    Cut,
}

/// What a listing says of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    pub bytes: u64,
    pub etag: String,
}

/// A running server.
pub struct S3 {
    /// That of the relay, which holds each body in memory.
    pub address: SocketAddr,
    /// That of the server itself, on loopback.
    pub behind: SocketAddr,
    /// The bucket's folder, in which each object and each prefix has an entry. Garage has none.
    pub objects: PathBuf,
    pub credentials: Credentials,
    state: Arc<Mutex<State>>,
    server: Process,
    _relay: Task,
}

/// A free port for the relay, the address of the server, and its folder. The two ports after the server's are free too.
fn reserve() -> (u16, SocketAddr, PathBuf) {
    static NEXT: AtomicU16 = AtomicU16::new(19_000);
    let port = NEXT.fetch_add(4, Ordering::Relaxed);
    (port, SocketAddr::from(([127, 0, 0, 1], port + 1)), PathBuf::from(format!("{ROOM}/s3-{port}")))
}

impl S3 {
    /// Starts one on an address of the sandbox.
    pub async fn start(tools: &Tools, ip: &str) -> Result<Self> {
        let (port, behind, root) = reserve();
        let server = servers::minio(tools, &root, behind).await?;
        Self::before(server, (ip, port), behind, root, CREDENTIALS).await
    }

    /// The same with Garage, which takes a write with `If-None-Match` as one without.
    pub async fn garage(tools: &Tools, ip: &str) -> Result<Self> {
        let (port, behind, root) = reserve();
        let server = servers::garage(tools, &root, behind).await?;
        Self::before(server, (ip, port), behind, root, servers::GARAGE_KEY).await
    }

    async fn before(
        server: Process,
        at: (&str, u16),
        behind: SocketAddr,
        root: PathBuf,
        credentials: Credentials,
    ) -> Result<Self> {
        let (listener, state) = (TcpListener::bind(at).await?, Arc::<Mutex<State>>::default());
        let (address, shared) = (listener.local_addr()?, state.clone());
        let task = Task::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let state = shared.clone();
                let service = service_fn(move |request| relay(request, behind, state.clone()));
                tokio::spawn(http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service));
            }
        });
        Ok(Self { address, behind, objects: root.join(BUCKET), credentials, state, server, _relay: task })
    }

    /// The URL of the relay.
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Changes how the next requests are treated.
    pub fn set(&self, mode: Mode) {
        self.state.lock().unwrap().mode = mode;
    }

    /// How many requests [`Mode::Down`], [`Mode::Full`] and [`Mode::Cut`] have spoiled.
    pub fn faults(&self) -> usize {
        self.state.lock().unwrap().faults
    }

    /// Stops the next request of this method that has `text` in its path or query. A trap goes with its receiver.
    pub fn trap(&self, method: &str, text: &str, moment: Moment) -> oneshot::Receiver<Held> {
        let (sprung, held) = oneshot::channel();
        self.state.lock().unwrap().traps.push(Trap { method: method.into(), text: text.into(), moment, sprung });
        held
    }

    /// Every lifecycle configuration that was written.
    pub fn rules(&self) -> Vec<String> {
        self.state.lock().unwrap().rules.clone()
    }

    /// Copies the files of a folder into the bucket, below `prefix`.
    pub async fn upload(&self, tools: &Tools, folder: &std::path::Path, prefix: &str) -> Result<()> {
        let [(_, id), (_, secret)] = self.credentials;
        let mut rclone = std::process::Command::new(tools.file("rclone"));
        rclone.env_clear().args(["--config=/dev/null", "copy"]).arg(folder).arg(format!(":s3:{BUCKET}/{prefix}"));
        rclone.args(["--s3-provider=Other", "--s3-no-check-bucket", "--s3-endpoint", &self.endpoint()]);
        rclone.args(["--s3-access-key-id", id, "--s3-secret-access-key", secret]);
        crate::process::output(rclone).await.map(drop)
    }

    /// The objects whose keys begin so, whatever the mode.
    pub async fn list(&self, prefix: &str) -> Result<BTreeMap<String, Object>> {
        let ([(_, key), (_, secret)], mut found) = (self.credentials, BTreeMap::<String, Object>::new());
        loop {
            // curl signs the query as it is given, so its parts are sorted and encoded.
            let after = found.keys().next_back().map(|last| format!("&start-after={}", encoded(last)));
            let query = format!("list-type=2&prefix={}{}", encoded(prefix), after.unwrap_or_default());
            let mut curl = Command::new("curl");
            curl.args(["--silent", "--show-error", "--fail-with-body", "--noproxy", "*"]);
            curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
            curl.args(["--user", &format!("{key}:{secret}"), &format!("http://{}/{BUCKET}?{query}", self.behind)]);
            let page = output(curl).await?;
            for entry in page.split("<Contents>").skip(1) {
                let (bytes, etag) = (element(entry, "Size")?.parse()?, element(entry, "ETag")?.to_owned());
                found.insert(element(entry, "Key")?.to_owned(), Object { bytes, etag });
            }
            if element(&page, "IsTruncated")? != "true" {
                return Ok(found);
            }
        }
    }
}

fn encoded(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    text.bytes()
        .map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

fn element<'a>(xml: &'a str, name: &str) -> Result<&'a str> {
    let rest = xml.split_once(&format!("<{name}>")).with_context(|| format!("no {name} in {xml}"))?.1;
    Ok(rest.split_once('<').map_or(rest, |(text, _)| text))
}

impl Drop for S3 {
    fn drop(&mut self) {
        let _ = self.server.kill();
    }
}
