//! Makes the writes of plans, and sorts those that fail. IO: their requests.

use bko_base::json::{from_value, merge};
use bko_base::write::{Editor, Write};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::core::{ApiResource, ObjectMeta};
use serde_json::{Value, json};

use crate::requests::{Answer, Collection, Error, Requests, path};

/// Writes objects of the kinds that it was given. No rule gives a plural: that of `Postgres` is `postgres`.
#[derive(Clone, Copy)]
pub struct Writer<'a> {
    requests: &'a Requests,
    kinds: &'a [ApiResource],
    is_dry_run: bool,
}

impl<'a> Writer<'a> {
    /// `ApiResource::erase` describes a kind by its type.
    pub fn new(requests: &'a Requests, kinds: &'a [ApiResource]) -> Self {
        Self { requests, kinds, is_dry_run: false }
    }

    /// A writer that only asks whether the API server would accept a creation or an update. It skips all other writes.
    #[must_use]
    pub fn dry_run(self) -> Self {
        Self { is_dry_run: true, ..self }
    }

    /// The objects of a write's kind in its namespace.
    pub fn collection(self, write: &Write) -> Result<Collection, Error> {
        let api_version = &write.object()["apiVersion"];
        let is_its = |known: &&ApiResource| known.kind == write.kind() && *api_version == known.api_version;
        let unknown = || Error::Failed(format!("{} is not among the kinds that this controller writes", write.kind()));
        let kind = self.kinds.iter().find(is_its).ok_or_else(unknown)?;
        let objects = self.requests.at(path(&kind.api_version, write.namespace(), &kind.plural));
        Ok(if self.is_dry_run { objects.dry_run() } else { objects })
    }

    /// Sends a write once. The answer to a deletion is empty. No error quotes a Secret.
    pub async fn send(self, write: &Write) -> Result<Answer, Error> {
        let (objects, object, name) = (self.collection(write)?, write.object(), write.name());
        let answer = match write {
            Write::Create(_) | Write::Event(_) => objects.create(object).await,
            Write::Validate(_) => objects.dry_run().create(object).await,
            Write::Update(_) | Write::Attempt(_) => objects.update(name, object).await,
            Write::Status(_) => objects.update_status(name, object).await,
            _ if self.is_dry_run => Ok(Answer::default()),
            Write::Patch(_) => objects.patch(&metadata(object)?, None, patched_fields(object)).await,
            Write::Edit(_, editor) => edit(&objects, write, editor).await,
            Write::Reschedule(_, from) => reschedule(&objects, write, *from).await,
            Write::Delete(_) => objects.delete(&metadata(object)?).await.map(|()| Answer::default()),
        };
        match answer {
            Err(Error::Refused { request, code, message }) if write.kind() == "Secret" => {
                Err(Error::Refused { request, code, message: without_content(code, name, message) })
            }
            other => other,
        }
    }
}

fn metadata(object: &Value) -> Result<ObjectMeta, Error> {
    from_value(&object["metadata"]).map_err(|error| Error::Failed(error.to_string()))
}

/// A patch without the fields that only name its object.
fn patched_fields(patch: &Value) -> Value {
    let mut fields = patch.clone();
    let metadata = json!({"name": null, "namespace": null, "uid": null});
    merge(&mut fields, json!({"apiVersion": null, "kind": null, "metadata": metadata}));
    fields
}

async fn edit(objects: &Collection, write: &Write, Editor(edit): &Editor) -> Result<Answer, Error> {
    let mut live: Value = objects.get(write.name()).await?.ok_or(Error::Overtaken)?;
    live["metadata"]["resourceVersion"] = write.object()["metadata"]["resourceVersion"].clone();
    edit(&mut live);
    objects.update(write.name(), &live).await
}

/// The dry run comes first: a schedule that is refused must not cost the old one a start.
async fn reschedule(objects: &Collection, write: &Write, from: Timestamp) -> Result<Answer, Error> {
    let mut cron_job = write.object().clone();
    objects.dry_run().update(write.name(), &cron_job).await?;
    let status = json!({"status": {"lastScheduleTime": Time(from)}});
    let stored = objects.patch(&metadata(&cron_job)?, Some("status"), status).await?.metadata()?;
    cron_job["metadata"]["resourceVersion"] = stored.resource_version.into();
    objects.update(write.name(), &cron_job).await
}

/// What a failed write means for its pass. Each message is the API server's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure<'a> {
    /// The object, or its namespace, has changed or gone since the pass looked. The next pass sees that.
    Conflict,
    /// An object of that name exists.
    NameTaken,
    /// The object is wrong, and will be refused again.
    Invalid(&'a str),
    /// A role, a quota, a policy or a limit forbids it, until somebody changes that.
    Denied(&'a str),
    /// The API server or a webhook is out of order. That may pass.
    Broken(&'a str),
    /// No answer has come, or the API server is busy.
    Unanswered,
}

impl<'a> From<&'a Error> for Failure<'a> {
    fn from(error: &'a Error) -> Self {
        match error {
            Error::Overtaken | Error::Refused { code: 404, .. } => Self::Conflict,
            Error::Exists => Self::NameTaken,
            Error::Refused { code: 400 | 422, message, .. } => Self::Invalid(message),
            Error::Refused { code: 403 | 413, message, .. } => Self::Denied(message),
            Error::Refused { code: 429, .. } | Error::Failed(_) => Self::Unanswered,
            Error::Refused { message, .. } => Self::Broken(message),
        }
    }
}

/// Validation, policies and webhooks may quote a Secret. Authorization, quotas and a namespace that ends never do.
fn without_content(code: u16, name: &str, message: String) -> String {
    let cause = message.strip_prefix(&format!("secrets \"{name}\" is forbidden: "));
    let cause = cause.or_else(|| message.strip_prefix("secrets is forbidden: ")).unwrap_or_default();
    let harmless = ["exceeded quota: ", "User \"", "unable to create new content in namespace "];
    if harmless.iter().any(|start| cause.starts_with(start)) {
        return message;
    }
    format!("the API server answered {code}; its message is omitted, since it may quote the Secret")
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use k8s_openapi::api::batch::v1::CronJob;
    use k8s_openapi::api::core::v1::{Pod, Secret};
    use k8s_openapi::api::networking::v1::NetworkPolicy;

    use super::*;

    fn metadata() -> ObjectMeta {
        ObjectMeta { name: Some("a".into()), namespace: Some("n".into()), ..ObjectMeta::default() }
    }

    async fn refused(write: Write, code: u16, message: &str) -> Error {
        let body = json!({"message": message}).to_string();
        let answer = move |_| std::future::ready(http::Response::builder().status(code).body(body.clone()));
        let requests = Requests::new(kube::Client::new(tower::service_fn(answer), "n"), "test");
        let kinds = [ApiResource::erase::<Secret>(&()), ApiResource::erase::<NetworkPolicy>(&())];
        Writer::new(&requests, &kinds).send(&write).await.map(drop).unwrap_err()
    }

    #[tokio::test]
    async fn a_path_comes_from_the_kind_and_a_failure_from_the_code() {
        let write = Write::update(&NetworkPolicy { metadata: metadata(), spec: None });
        let said = refused(write.clone(), 403, "no").await.to_string();
        assert_eq!(said, "PUT /apis/networking.k8s.io/v1/namespaces/n/networkpolicies/a: no");
        for (code, failure) in [
            (404, Failure::Conflict),
            (409, Failure::Conflict),
            (422, Failure::Invalid("no")),
            (403, Failure::Denied("no")),
            (500, Failure::Broken("no")),
            (429, Failure::Unanswered),
        ] {
            assert_eq!(Failure::from(&refused(write.clone(), code, "no").await), failure);
        }
        let unknown = refused(Write::create(&Pod::default()), 403, "no").await;
        assert_eq!(unknown.to_string(), "Pod is not among the kinds that this controller writes");
    }

    /// The method, subresource, dry run and body of each request. The server's object has the version 8.
    async fn requests_of(write: Write) -> Vec<Value> {
        let sent = Arc::new(Mutex::new(Vec::new()));
        let noted = sent.clone();
        let server = tower::service_fn(move |request: http::Request<kube::client::Body>| {
            let noted = noted.clone();
            async move {
                let (head, body) = request.into_parts();
                let body: Value = serde_json::from_slice(&body.collect_bytes().await.unwrap()).unwrap_or_default();
                let (path, query) = (head.uri.path().rsplit('/').next(), head.uri.query().unwrap_or_default());
                crate::lock(&noted).push(json!([head.method.as_str(), path, query.contains("dryRun"), body]));
                let live = json!({"metadata": {"resourceVersion": "8"}, "unknown": 1});
                http::Response::builder().body(live.to_string())
            }
        });
        let requests = Requests::new(kube::Client::new(server, "n"), "test");
        Writer::new(&requests, &[ApiResource::erase::<CronJob>(&())]).send(&write).await.unwrap();
        crate::lock(&sent).clone()
    }

    #[tokio::test]
    async fn patches_edits_and_new_schedules_are_conditional_on_the_observed_version() {
        let metadata = ObjectMeta { resource_version: Some("7".into()), ..metadata() };
        let (cron_job, observed) = (CronJob { metadata, ..CronJob::default() }, json!({"resourceVersion": "7"}));
        let patched = requests_of(Write::patch(&cron_job, json!({"spec": {"suspend": true}}))).await;
        assert_eq!(patched, [json!(["PATCH", "a", false, {"metadata": observed, "spec": {"suspend": true}}])]);

        let edited = requests_of(Write::edit(&cron_job, |live| live["new"] = 2.into())).await;
        let put = json!(["PUT", "a", false, {"metadata": observed, "unknown": 1, "new": 2}]);
        assert_eq!(edited, [json!(["GET", "a", false, null]), put]);

        let mut last = json!(cron_job);
        last["metadata"]["resourceVersion"] = "8".into();
        let status = json!({"metadata": observed, "status": {"lastScheduleTime": "1970-01-01T00:00:00Z"}});
        let expected =
            json!([["PUT", "a", true, cron_job], ["PATCH", "status", false, status], ["PUT", "a", false, last]]);
        assert_eq!(json!(requests_of(Write::Reschedule(json!(cron_job), Timestamp::UNIX_EPOCH)).await), expected);
    }

    #[tokio::test]
    async fn a_refusal_never_quotes_a_secret() {
        let write = Write::create(&Secret { metadata: metadata(), ..Secret::default() });
        let quota = r#"secrets "a" is forbidden: exceeded quota: bko, requested: secrets=1"#;
        assert_eq!(Failure::from(&refused(write.clone(), 403, quota).await), Failure::Denied(quota));
        let webhook = r#"admission webhook "x" denied the request: it is forbidden: User "hunter2" is weak"#;
        assert!(!refused(write, 403, webhook).await.to_string().contains("hunter2"));
    }
}
