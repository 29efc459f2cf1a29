//! The requests that `cluster verify` sends to the API server. Each has a timeout.
//!
//! In: paths and objects, or a command for a pod. Out: replies, which the caller decodes, or the command's output.

use std::time::Duration;

use bko_base::error::failed;
use bko_base::json;
use bko_base::names::INSTALLER_MANAGER;
use bko_engine::cluster::client::plain;
use bko_runtime::requests::{Answer, Requests};
use http::Method;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{AttachParams, ObjectMeta};
use kube::{Api, Client};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::Outcome;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const EXEC_TIMEOUT: Duration = Duration::from_secs(60);
/// The most bytes that are read from each output of a command.
const LONGEST_OUTPUT: u64 = 64 << 10;

/// The API server's reply to a request, which is empty if there is nothing at the path.
pub(super) struct Reply(Option<Answer>);

impl Reply {
    /// Whether there is something at the path.
    pub(super) fn exists(&self) -> bool {
        self.0.is_some()
    }

    /// Decodes the object at the path, if there is one.
    pub(super) fn object<T: DeserializeOwned>(self) -> Outcome<Option<T>> {
        Ok(self.0.map(|answer| answer.decode::<T>()).transpose()?)
    }

    /// Decodes the objects of a list. A kind that is not served has none.
    pub(super) fn items<T: DeserializeOwned>(self) -> Outcome<Vec<T>> {
        Ok(self.0.map(|answer| answer.items::<T>()).transpose()?.unwrap_or_default())
    }
}

/// Sends one request. A body is a content type and its JSON.
async fn send(client: &Client, method: Method, path: &str, body: Option<(&str, &Value)>) -> Outcome<Reply> {
    let requests = Requests::new(client.clone(), INSTALLER_MANAGER).unbounded();
    let what = format!("{method} {}", path.split('?').next().unwrap_or_default());
    match tokio::time::timeout(REQUEST_TIMEOUT, requests.call(method.clone(), path, body)).await {
        Ok(Ok(answer)) => Ok(Reply(Some(answer))),
        Ok(Err(kube::Error::Api(status))) if status.code == 404 && method != Method::POST => Ok(Reply(None)),
        Ok(Err(error)) => Err(failed(format!("{what}: {:#}", plain(&error)))),
        Err(_) => Err(failed(format!("{what}: the API server is not responding"))),
    }
}

/// Reads an object or a list.
pub(super) async fn get(client: &Client, path: &str) -> Outcome<Reply> {
    send(client, Method::GET, path, None).await
}

/// Creates an object, and fails if its name is taken.
pub(super) async fn create(client: &Client, collection: &str, object: &Value) -> Outcome {
    send(client, Method::POST, collection, Some(("application/json", object))).await.map(drop)
}

/// Merges labels or annotations into an object, if it exists.
pub(super) async fn patch_metadata(client: &Client, path: &str, metadata: ObjectMeta) -> Outcome {
    #[derive(Serialize)]
    struct Patch {
        metadata: ObjectMeta,
    }
    let patch = json::to_value(&Patch { metadata });
    send(client, Method::PATCH, path, Some(("application/merge-patch+json", &patch))).await.map(drop)
}

/// Deletes an object, if it exists. Options go into the path's query.
pub(super) async fn delete(client: &Client, path: &str) -> Outcome {
    send(client, Method::DELETE, path, None).await.map(drop)
}

/// Runs a command in the first container of a pod, and returns its output. A failure has the command's error output.
pub(super) async fn exec(client: &Client, namespace: &str, pod: &str, command: Vec<String>) -> Outcome<String> {
    let pods = Api::<Pod>::namespaced(client.clone(), namespace);
    let unreached = |error: kube::Error| {
        failed(format!("cannot run a command in pod {namespace}/{pod}: {:#}", plain(&error)))
            .hint("you need permission for pods/exec, and the API server must be able to reach the kubelets")
    };
    let run = async {
        let spec = pods.get(pod).await.map_err(unreached)?.spec;
        let container = spec.and_then(|spec| spec.containers.into_iter().next()).map(|first| first.name);
        let params = AttachParams { container, ..AttachParams::default() };
        let mut process = pods.exec(pod, command, &params).await.map_err(unreached)?;
        let (stdout, stderr, status) = (process.stdout(), process.stderr(), process.take_status());
        let (printed, complaint) = tokio::join!(read(stdout), read(stderr));
        let status = match status {
            Some(status) => status.await.unwrap_or_default(),
            None => Default::default(),
        };
        if status.status.as_deref() == Some("Success") {
            return Ok(printed);
        }
        let why = Some(complaint).filter(|text| !text.is_empty()).or(status.message);
        Err(failed(format!("in pod {pod}: {}", why.as_deref().unwrap_or("the connection was lost"))))
    };
    let ran: Result<Outcome<String>, _> = tokio::time::timeout(EXEC_TIMEOUT, run).await;
    ran.map_err(|_| failed(format!("a command in pod {namespace}/{pod} timed out")))?
}

async fn read(from: Option<impl AsyncRead + Unpin>) -> String {
    let mut bytes = Vec::new();
    if let Some(from) = from {
        // The command's status tells of a broken connection.
        drop(from.take(LONGEST_OUTPUT).read_to_end(&mut bytes).await);
    }
    String::from_utf8_lossy(&bytes).trim().to_owned()
}
