//! Makes the writes of plans, and sorts those that fail. IO: one request for each.

use bko_base::write::Write;
use kube::core::{ApiResource, ObjectMeta};

use crate::requests::{Answer, Error, Requests, path};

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

    /// One that only asks whether the API server would take a write, and so deletes nothing.
    #[must_use]
    pub fn dry_run(self) -> Self {
        Self { is_dry_run: true, ..self }
    }

    /// Sends a write once. The answer to a deletion is empty. No error quotes a Secret.
    pub async fn send(self, write: &Write) -> Result<Answer, Error> {
        let (object, name) = (write.object(), write.name());
        let is_its = |known: &&ApiResource| known.kind == write.kind() && object["apiVersion"] == known.api_version;
        let unknown = || Error::Failed(format!("{} is not among the kinds that this controller writes", write.kind()));
        let kind = self.kinds.iter().find(is_its).ok_or_else(unknown)?;
        let objects = self.requests.at(path(&kind.api_version, write.namespace(), &kind.plural));
        let objects = if self.is_dry_run { objects.dry_run() } else { objects };
        let answer = match write {
            Write::Create(_) | Write::Event(_) => objects.create(object).await,
            Write::Update(_) => objects.update(name, object).await,
            Write::Status(_) => objects.update_status(name, object).await,
            Write::Delete(_) if self.is_dry_run => Ok(Answer::default()),
            Write::Delete(_) => match bko_base::json::from_value::<ObjectMeta>(&object["metadata"]) {
                Ok(metadata) => objects.delete(&metadata).await.map(|()| Answer::default()),
                Err(error) => Err(Error::Failed(error.to_string())),
            },
        };
        match answer {
            Err(Error::Refused { request, code, message }) if kind.kind == "Secret" => {
                Err(Error::Refused { request, code, message: without_content(code, name, message) })
            }
            other => other,
        }
    }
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
    use k8s_openapi::api::core::v1::{Pod, Secret};
    use k8s_openapi::api::networking::v1::NetworkPolicy;
    use serde_json::json;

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

    #[tokio::test]
    async fn a_refusal_never_quotes_a_secret() {
        let write = Write::create(&Secret { metadata: metadata(), ..Secret::default() });
        let quota = r#"secrets "a" is forbidden: exceeded quota: bko, requested: secrets=1"#;
        assert_eq!(Failure::from(&refused(write.clone(), 403, quota).await), Failure::Denied(quota));
        let webhook = r#"admission webhook "x" denied the request: it is forbidden: User "hunter2" is weak"#;
        assert!(!refused(write, 403, webhook).await.to_string().contains("hunter2"));
    }
}
