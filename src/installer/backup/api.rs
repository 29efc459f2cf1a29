//! The requests that backups and restores send to the API server.
//!
//! In: paths and objects. Out: objects as JSON, because an archive must keep the fields that our types do not know.

use anyhow::{Context as _, Result, anyhow};
use bko_base::error::{Code, Failure};
use bko_base::json;
pub(crate) use bko_base::names::BACKUP_MANAGER as MANAGER;
use bko_runtime::requests::{Answer, Requests};
use http::Method;
use k8s_openapi::api::core::v1::Namespace;
use kube::Client;
use kube::api::ObjectMeta;
use kube::core::{ListMeta, TypeMeta};
use serde::Deserialize;
use serde_json::Value;

/// Objects in one answer.
const PAGE: usize = 200;

/// One answer to a list request.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Page {
    api_version: String,
    kind: String,
    metadata: ListMeta,
    items: Option<Vec<Value>>,
}

/// The object at a path such as `/api/v1/namespaces/shop`, if it is there.
///
/// # Errors
/// When the API server refuses, or does not answer.
pub async fn get(client: &Client, path: &str) -> Result<Option<Value>> {
    Ok(find(client, path).await?.map(|answer| answer.decode::<Value>()).transpose()?)
}

/// Reads the object at a path, if there is one, and leaves decoding to the caller.
pub(crate) async fn find(client: &Client, path: &str) -> Result<Option<Answer>> {
    let answer = send(client, Method::GET, path, None).await;
    absent(answer).with_context(|| format!("cannot read {path}"))
}

/// All objects of a collection such as `/api/v1/namespaces?labelSelector=a%3Db`, each with `apiVersion` and `kind`.
///
/// # Errors
/// As [`get`]. A kind that is not served is an error too, and never an empty list.
pub async fn list(client: &Client, path: &str) -> Result<Vec<Value>> {
    let (mut all, mut next) = (Vec::new(), String::new());
    let mark = if path.contains('?') { '&' } else { '?' };
    loop {
        let asked = format!("{path}{mark}limit={PAGE}&continue={next}");
        let answer = send(client, Method::GET, &asked, None).await.with_context(|| format!("cannot list {path}"))?;
        let page: Page = answer.decode()?;
        let kind = page.kind.strip_suffix("List").with_context(|| format!("{path} is not a collection"))?;
        let item_type = json::to_value(&TypeMeta { api_version: page.api_version, kind: kind.into() });
        for mut item in page.items.unwrap_or_default() {
            json::merge(&mut item, item_type.clone());
            all.push(item);
        }
        // The token is base64 for URLs.
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => next = token,
            None => return Ok(all),
        }
    }
}

/// Server-side apply, which takes the fields from other managers.
pub(crate) async fn apply(client: &Client, path: &str, manager: &str, object: &Value) -> Result<()> {
    let asked = format!("{path}?force=true&fieldManager={manager}");
    let answer = send(client, Method::PATCH, &asked, Some(("application/apply-patch+yaml", object))).await;
    answer.map(drop).with_context(|| format!("cannot write {path}"))
}

/// The manifest of a namespace that has only a name.
pub(crate) fn bare_namespace(name: &str) -> Value {
    let metadata = ObjectMeta { name: Some(name.into()), ..ObjectMeta::default() };
    json::to_value(&Namespace { metadata, ..Namespace::default() })
}

/// Deletes an object, if it is there.
pub(crate) async fn delete(client: &Client, path: &str) -> Result<()> {
    absent(send(client, Method::DELETE, path, None).await).map(drop).with_context(|| format!("cannot delete {path}"))
}

/// One request. A body is a type of content and its JSON.
pub(crate) async fn send(
    client: &Client,
    method: Method,
    path: &str,
    body: Option<(&str, &Value)>,
) -> kube::Result<Answer> {
    // A page of Secrets can be larger than the answers that a controller accepts.
    Requests::new(client.clone(), MANAGER).unbounded().call(method, path, body).await
}

/// Whether a request failed for lack of a permission.
pub(crate) fn is_forbidden(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref::<kube::Error>(), Some(kube::Error::Api(status)) if status.code == 403)
}

/// Turns "not found" into `None`.
pub(crate) fn absent(answer: kube::Result<Answer>) -> kube::Result<Option<Answer>> {
    match answer {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
        answer => answer.map(Some),
    }
}

/// A failure whose cause is an API server that is slow or out of reach, in plain words and with a hint. Any other stays.
pub(crate) fn explained(failure: Failure) -> Failure {
    let Some(error) = &failure.error else { return failure };
    // A timeout of etcd comes as a plain 500.
    let is_late = |message: &str| message.contains("timed out") || message.contains("deadline exceeded");
    let why = |cause: &kube::Error| match cause {
        kube::Error::Api(status) if matches!(status.code, 408 | 429 | 502..=504) || is_late(&status.message) => {
            Some(format!("the API server is too slow or too busy: {}", status.message))
        }
        kube::Error::HyperError(_) | kube::Error::Service(_) | kube::Error::ReadEvents(_) => {
            Some(format!("the API server is not responding: {}", error.root_cause()))
        }
        _ => None,
    };
    let found = error.chain().enumerate().find_map(|(at, cause)| Some((at, why(cause.downcast_ref()?)?)));
    let Some((at, why)) = found else { return failure };
    let steps = error.chain().take(at).map(|step| step.to_string());
    let error = anyhow!(Vec::from_iter(steps.chain([why])).join(": "));
    let again = "run the same command again once `bko-install cluster check` can reach the cluster";
    Failure { code: Code::NotReady, error: Some(error), hint: failure.hint.or_else(|| Some(again.into())) }
}

#[cfg(test)]
mod tests {
    use std::io;

    use serde_json::json;

    use super::*;

    #[test]
    fn a_timeout_says_what_was_read_and_what_to_do() {
        let told = |cause: kube::Error| {
            let error = anyhow!(cause).context("cannot list /api/v1/secrets").context("cannot save it");
            explained(error.into()).into_problem().line()
        };
        let answer = |code: u16| {
            kube::Error::Api(json::from_value(&json!({"code": code, "message": "Timeout: too long"})).unwrap())
        };
        let plain = |why: &str| {
            format!(
                "cannot save it: cannot list /api/v1/secrets: the API server {why}; \
                 hint: run the same command again once `bko-install cluster check` can reach the cluster"
            )
        };
        assert_eq!(told(answer(504)), plain("is too slow or too busy: Timeout: too long"));
        let silence = kube::Error::Service(io::Error::from(io::ErrorKind::TimedOut).into());
        assert_eq!(told(silence), plain("is not responding: timed out"));
        assert!(!told(answer(403)).contains("run the same command again"));
    }
}
