//! A controller's requests to the API server. They are untyped, so they are compiled once for all kinds.
//!
//! In: paths and objects. Out: answers. IO: those requests, each sent once: a pass that fails is repeated as a whole.

use std::time::Duration;

use bko_base::printable;
use futures::future::BoxFuture;
use http_body_util::{BodyExt as _, Limited};
use kube::api::{DeleteParams, GetParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::{ListMeta, ObjectMeta, Request, Status, request};
use kube::{Client, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::watches::Metadata;

/// Longer than the 30 seconds that an admission webhook may take.
const TIMEOUT: Duration = Duration::from_secs(35);
/// A tenant can make a list as long as it likes, and must not exhaust the memory of all.
const LONGEST_ANSWER: usize = 16 << 20;
const LONGEST_MESSAGE: usize = 1000;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Somebody has written since the pass looked.
    #[error("an object was changed concurrently")]
    Overtaken,
    /// An object of that name exists.
    #[error("the name is taken by an object that the platform does not manage")]
    Exists,
    /// The API server has said no.
    #[error("{request}: {message}")]
    Refused {
        /// Method and path.
        request: String,
        /// The HTTP status.
        code: u16,
        /// The API server's words, on one line. They may quote what was sent.
        message: String,
    },
    /// No usable answer has come.
    #[error("{0}")]
    Failed(String),
}

impl Error {
    /// The HTTP status of a refusal.
    pub fn code(&self) -> Option<u16> {
        if let Self::Refused { code, .. } = self { Some(*code) } else { None }
    }

    /// Sorts the errors of the typed client.
    pub fn of(request: String, error: kube::Error) -> Self {
        match error {
            kube::Error::Api(status) if status.reason == "AlreadyExists" => Self::Exists,
            kube::Error::Api(status) if status.code == 409 => Self::Overtaken,
            kube::Error::Api(status) => {
                Self::Refused { request, code: status.code, message: printable::line(&status.message, LONGEST_MESSAGE) }
            }
            other => Self::Failed(format!("{request}: {other}")),
        }
    }
}

/// What the API server has answered to a request that it took.
#[derive(Default)]
pub struct Answer {
    request: String,
    /// As it came.
    pub body: Vec<u8>,
}

impl Answer {
    /// The body as JSON. The error leaves the parser's message out, since that may quote a Secret.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, Error> {
        bko_base::json::from_slice(&self.body).map_err(|error| {
            Error::Failed(format!("{}: the answer is not valid at byte {}", self.request, error.column()))
        })
    }

    /// The metadata of the object in it.
    pub fn metadata(&self) -> Result<ObjectMeta, Error> {
        self.decode::<Metadata>().map(|object| object.metadata)
    }

    /// The objects of the list in it.
    pub fn items<T: DeserializeOwned>(&self) -> Result<Vec<T>, Error> {
        self.page().map(|(_, items)| items)
    }

    /// The same, with the list's version and the way to its next page.
    pub fn page<T: DeserializeOwned>(&self) -> Result<(ListMeta, Vec<T>), Error> {
        #[derive(Deserialize)]
        struct List<T> {
            #[serde(default)]
            metadata: ListMeta,
            items: Option<Vec<T>>,
        }
        self.decode::<List<T>>().map(|list| (list.metadata, list.items.unwrap_or_default()))
    }
}

type Built = Result<http::Request<Vec<u8>>, request::Error>;

/// A client that writes as one field manager.
#[derive(Clone)]
pub struct Requests {
    client: Client,
    pub(crate) manager: &'static str,
    longest_answer: usize,
}

impl Requests {
    /// Requests over this client.
    pub fn new(client: Client, manager: &'static str) -> Self {
        Self { client, manager, longest_answer: LONGEST_ANSWER }
    }

    /// The same without a limit on answers, for a controller whose caches hold all that it lists anyway.
    #[must_use]
    pub fn unbounded(self) -> Self {
        Self { longest_answer: usize::MAX, ..self }
    }

    /// The objects of a kind in a namespace, or in the whole cluster.
    pub fn of<K: Resource<DynamicType = ()>>(&self, namespace: Option<&str>) -> Collection {
        self.at(K::url_path(&(), namespace))
    }

    /// The objects below a path.
    pub fn at(&self, path: String) -> Collection {
        Collection { requests: self.clone(), path: Request::new(path), dry_run: false }
    }

    /// Reads any path, with its query.
    pub async fn get(&self, path: &str) -> Result<Answer, Error> {
        self.send(http::Request::get(path).body(Vec::new()).map_err(request::Error::BuildRequest)).await
    }

    /// Sends any request, for a command that sets its own timeout and explains the client's errors itself. A body is a
    /// content type and its JSON. The path's query must name the field manager, if the request needs one.
    pub async fn call(&self, method: http::Method, path: &str, body: Option<(&str, &Value)>) -> kube::Result<Answer> {
        let request = http::Request::builder().method(method).uri(path);
        let request = match body {
            Some((kind, body)) => request.header(http::header::CONTENT_TYPE, kind).body(body.to_string().into_bytes()),
            None => request.body(Vec::new()),
        };
        let request = request.map_err(kube::Error::HttpError)?;
        let line = format!("{} {}", request.method(), request.uri().path());
        Ok(Answer { request: line, body: self.exchange(request).await? })
    }

    /// Replaces an object's status, unless the object has changed since it was read.
    pub async fn update_status<K>(&self, object: &K) -> Result<Answer, Error>
    where
        K: Resource<DynamicType = ()> + Serialize,
    {
        self.of::<K>(object.meta().namespace.as_deref()).update_status(&object.name_any(), object).await
    }

    fn send(&self, request: Built) -> BoxFuture<'_, Result<Answer, Error>> {
        Box::pin(async move {
            let request = request.map_err(|error| Error::Failed(error.to_string()))?;
            let line = format!("{} {}", request.method(), request.uri().path());
            match tokio::time::timeout(TIMEOUT, self.exchange(request)).await {
                Ok(Ok(body)) => Ok(Answer { request: line, body }),
                Ok(Err(error)) => Err(Error::of(line, error)),
                Err(_) => Err(Error::Failed(format!("{line}: no answer in {} s", TIMEOUT.as_secs()))),
            }
        })
    }

    async fn exchange(&self, request: http::Request<Vec<u8>>) -> kube::Result<Vec<u8>> {
        let (head, body) = self.client.send(request.map(Into::into)).await?.into_parts();
        let body = Limited::new(body, self.longest_answer).collect().await.map_err(kube::Error::Service)?.to_bytes();
        if head.status.is_success() {
            return Ok(body.into());
        }
        // A proxy answers without a Status.
        let plain = |_| Status::failure(String::from_utf8_lossy(&body).trim(), "");
        let status = bko_base::json::from_slice(&body).unwrap_or_else(plain);
        Err(kube::Error::Api(status.with_code(head.status.as_u16()).boxed()))
    }
}

/// The objects of one kind in one namespace.
#[derive(Clone)]
pub struct Collection {
    requests: Requests,
    path: Request,
    dry_run: bool,
}

impl Collection {
    /// The same objects, of which [`create`](Self::create) and [`update`](Self::update) store nothing.
    pub fn dry_run(&self) -> Self {
        Self { dry_run: true, ..self.clone() }
    }

    /// An object, if it exists.
    pub async fn get<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Error> {
        let answer = self.find(self.path.get(name, &GetParams::default())).await?;
        answer.map(|answer| answer.decode()).transpose()
    }

    /// Its metadata.
    pub async fn get_metadata(&self, name: &str) -> Result<Option<ObjectMeta>, Error> {
        let answer = self.find(self.path.get_metadata(name, &GetParams::default())).await?;
        answer.map(|answer| answer.metadata()).transpose()
    }

    /// The objects that a label selector finds.
    pub async fn list<T: DeserializeOwned>(&self, labels: &str) -> Result<Vec<T>, Error> {
        self.requests.send(self.path.list(&ListParams::default().labels(labels))).await?.items()
    }

    /// Their metadata.
    pub async fn list_metadata(&self, labels: &str) -> Result<Vec<ObjectMeta>, Error> {
        let answer = self.requests.send(self.path.list_metadata(&ListParams::default().labels(labels))).await?;
        Ok(answer.items::<Metadata>()?.into_iter().map(|object| object.metadata).collect())
    }

    /// Makes an object.
    pub async fn create(&self, object: &impl Serialize) -> Result<Answer, Error> {
        self.requests.send(body(object).and_then(|body| self.path.create(&self.params(), body))).await
    }

    /// Replaces the version that the object names.
    pub async fn update(&self, name: &str, object: &impl Serialize) -> Result<Answer, Error> {
        self.requests.send(body(object).and_then(|body| self.path.replace(name, &self.params(), body))).await
    }

    /// Replaces the status of the version that the object names.
    pub async fn update_status(&self, name: &str, object: &impl Serialize) -> Result<Answer, Error> {
        let request = body(object).and_then(|body| self.path.replace_subresource("status", name, &self.params(), body));
        self.find(request).await?.ok_or(Error::Overtaken)
    }

    /// Merges fields into this version of an object, or of its subresource.
    pub async fn patch(
        &self,
        object: &ObjectMeta,
        subresource: Option<&str>,
        mut fields: Value,
    ) -> Result<Answer, Error> {
        fields["metadata"]["resourceVersion"] = object.resource_version.clone().into();
        let params = PatchParams { field_manager: Some(self.requests.manager.into()), ..PatchParams::default() };
        let request = match subresource {
            Some(subresource) => self.path.patch_subresource(subresource, name(object), &params, &Patch::Merge(fields)),
            None => self.path.patch(name(object), &params, &Patch::Merge(fields)),
        };
        self.find(request).await?.ok_or(Error::Overtaken)
    }

    /// Deletes this version of an object, if it exists. Without `Background`, a Job would leave its pods running.
    pub async fn delete(&self, object: &ObjectMeta) -> Result<(), Error> {
        let same = Preconditions { uid: object.uid.clone(), resource_version: object.resource_version.clone() };
        self.find(self.path.delete(name(object), &DeleteParams::background().preconditions(same))).await.map(drop)
    }

    /// `None` if the object does not exist.
    async fn find(&self, request: Built) -> Result<Option<Answer>, Error> {
        match self.requests.send(request).await {
            Err(error) if error.code() == Some(404) => Ok(None),
            answer => answer.map(Some),
        }
    }

    fn params(&self) -> PostParams {
        PostParams { dry_run: self.dry_run, field_manager: Some(self.requests.manager.into()) }
    }
}

/// The path of something in a namespace.
pub fn path(api_version: &str, namespace: &str, rest: &str) -> String {
    let root = if api_version.contains('/') { "apis" } else { "api" };
    format!("/{root}/{api_version}/namespaces/{namespace}/{rest}")
}

fn name(object: &ObjectMeta) -> &str {
    object.name.as_deref().unwrap_or_default()
}

fn body(object: &impl Serialize) -> Result<Vec<u8>, request::Error> {
    serde_json::to_vec(object).map_err(request::Error::SerializeBody)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Objects of a server that always answers the same.
    fn answering(code: u16, body: &'static str) -> Collection {
        let answer = move |_| std::future::ready(http::Response::builder().status(code).body(body.to_owned()));
        Requests::new(Client::new(tower::service_fn(answer), "n"), "test").at("/things".into())
    }

    #[tokio::test]
    async fn failures_are_sorted_by_what_a_pass_does_about_them() {
        for (code, body, said) in [
            (404, "{}", "an object was changed concurrently"),
            (409, r#"{"reason": "Conflict"}"#, "an object was changed concurrently"),
            (409, r#"{"reason": "AlreadyExists"}"#, "the name is taken by an object that the platform does not manage"),
            (403, r#"{"message": "no\nrights"}"#, "PUT /things/a/status: no rights"),
            (502, "a proxy\n", "PUT /things/a/status: a proxy"),
            (200, r#"{"metadata": "hunter2"}"#, "PUT /things/a/status: the answer is not valid at byte 22"),
        ] {
            let answer = answering(code, body).update_status("a", &Value::Null).await;
            assert_eq!(answer.and_then(|answer| answer.metadata()).unwrap_err().to_string(), said);
        }
    }
}
