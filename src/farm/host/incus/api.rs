//! The REST API of Incus, on its socket. Everything is in its project `default`.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::BoxError;
use axum::body::Body;
use bko_base::printable::line;
use bko_runtime::http_client::exchange;
use http::{Method, Request, header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::net::UnixStream;
use tokio::time::timeout;
use tokio_util::io::ReaderStream;

/// How long an answer may take, and how long an operation: the first instance of an image unpacks it.
const ANSWER: Duration = Duration::from_secs(60);
const OPERATION: Duration = Duration::from_secs(600);

/// Most bytes of an answer.
const LIMIT: usize = 64 << 20;

/// The keys of an object's configuration.
pub type Config = BTreeMap<String, String>;

/// Why Incus did not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// Its socket cannot be opened.
    #[error("cannot reach Incus on \"{}\"", .0.display())]
    Socket(PathBuf, #[source] io::Error),
    /// The answer to this request is missing, or is none of Incus.
    #[error("Incus did not respond to \"{0}\"")]
    Broken(String, #[source] BoxError),
    /// It refused, or its operation failed.
    #[error("Incus refused \"{request}\": {said}")]
    Refused {
        /// Method and path.
        request: String,
        /// The status, as of HTTP.
        status: u16,
        /// Its reason.
        said: String,
    },
}

impl ApiError {
    /// Whether no Incus listens.
    pub fn is_absent(&self) -> bool {
        use io::ErrorKind::{ConnectionRefused, NotFound};
        matches!(self, Self::Socket(_, error) if matches!(error.kind(), NotFound | ConnectionRefused))
    }

    /// Whether it refused with these words.
    pub(super) fn says(&self, words: &str) -> bool {
        matches!(self, Self::Refused { said, .. } if said.contains(words))
    }
}

/// A container or a virtual machine.
#[derive(Clone, Debug, Deserialize)]
pub struct Instance {
    /// Its name.
    pub name: String,
    /// Such as `Running` or `Stopped`.
    pub status: String,
    /// `container` or `virtual-machine`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Its own keys, without those of profiles.
    pub config: Config,
    /// Its own devices, by name.
    pub devices: BTreeMap<String, Config>,
}

/// What every answer is wrapped in.
#[derive(Deserialize)]
struct Envelope {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    error: String,
    #[serde(default)]
    error_code: u16,
    #[serde(default)]
    operation: String,
    #[serde(default)]
    metadata: Value,
}

/// A client. Each call has a connection of its own, so a restart of Incus fails only the calls that it meets.
#[derive(Clone, Debug)]
pub struct Api {
    socket: PathBuf,
}

impl Api {
    /// A client of the Incus on this socket.
    pub fn new(socket: PathBuf) -> Self {
        Self { socket }
    }

    pub(super) fn socket(&self) -> &Path {
        &self.socket
    }

    /// All instances, whoever made them.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn instances(&self) -> Result<Vec<Instance>, ApiError> {
        self.get("/instances?recursion=1").await
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ApiError> {
        let value = self.call(Method::GET, path, "application/json", Body::empty()).await?;
        bko_base::json::from_value(&value).map_err(|error| ApiError::Broken(format!("GET /1.0{path}"), error.into()))
    }

    /// An object that may be absent.
    pub(super) async fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, ApiError> {
        match self.get(path).await {
            Err(ApiError::Refused { status: 404, .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Returns when the change is made.
    pub(super) async fn send(&self, method: Method, path: &str, body: &Value) -> Result<(), ApiError> {
        self.call(method, path, "application/json", body.to_string().into()).await.map(drop)
    }

    pub(super) async fn delete(&self, path: &str) -> Result<(), ApiError> {
        self.call(Method::DELETE, path, "application/json", Body::empty()).await.map(drop)
    }

    /// Imports an image from its archive.
    pub(super) async fn import(&self, archive: tokio::fs::File) -> Result<(), ApiError> {
        let body = Body::from_stream(ReaderStream::with_capacity(archive, 1 << 20));
        self.call(Method::POST, "/images", "application/octet-stream", body).await.map(drop)
    }

    /// Sends a request, and waits for the operation that it starts.
    async fn call(&self, method: Method, path: &str, media: &str, body: Body) -> Result<Value, ApiError> {
        let path = format!("/1.0{path}");
        let name = format!("{method} {path}");
        let request = |method, uri: &str| {
            Request::builder().method(method).uri(uri).header(header::HOST, "incus").header(header::CONTENT_TYPE, media)
        };
        let mut answer = self.ask(&name, request(method, &path).body(body), ANSWER).await?;
        if answer.kind == "async" {
            let wait = request(Method::GET, &format!("{}/wait", answer.operation));
            answer = self.ask(&name, wait.body(Body::empty()), OPERATION).await?;
            if answer.kind != "error" && answer.metadata["status_code"] != 200 {
                let said = answer.metadata["err"].as_str().unwrap_or_default();
                return Err(ApiError::Refused { request: name, status: 500, said: line(said, 500) });
            }
        }
        match answer.kind.as_str() {
            "error" => {
                Err(ApiError::Refused { request: name, status: answer.error_code, said: line(&answer.error, 500) })
            }
            _ => Ok(answer.metadata),
        }
    }

    async fn ask(
        &self,
        name: &str,
        request: http::Result<Request<Body>>,
        within: Duration,
    ) -> Result<Envelope, ApiError> {
        let stream = UnixStream::connect(&self.socket).await;
        let stream = stream.map_err(|error| ApiError::Socket(self.socket.clone(), error))?;
        let answered = async {
            let body = exchange(stream, request?).await?.body(LIMIT).await?;
            Ok::<_, BoxError>(bko_base::json::from_slice(&body)?)
        };
        let answered = timeout(within, answered).await;
        let answered = answered.unwrap_or_else(|_| Err(format!("no response for {} s", within.as_secs()).into()));
        answered.map_err(|error| ApiError::Broken(name.to_owned(), error))
    }
}
