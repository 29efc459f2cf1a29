//! What all operations share: the app, its cluster, requests that cannot hang, and failures. Shell.

#![expect(clippy::disallowed_methods, reason = "the shell reads the clock and draws tokens")]

use std::fmt::{Debug, Display};
use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::api::{App, Build, READY, Release};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::{CONFIG_KEY, CONFIG_MAP, Config, NAMESPACE};
use bko_apps_core::limited::Rights;
use bko_apps_core::{project, quota_refusal, validate};
use bko_base::error::Code;
pub(crate) use bko_base::error::{Failure, Reason, because, failed, refused, usage};
use bko_base::printable;
use bko_engine::cluster::client::plain;
use futures::future::BoxFuture;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SelfSubjectAccessReview};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::{ListParams, PostParams};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;

use super::event::Event;

/// Between two looks at something that is waited for.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The first pauses of [`until`] are shorter, since the controller answers most requests within that time.
const SHORT_PAUSES: usize = 20;
const SHORT_PAUSE: Duration = Duration::from_millis(25);
/// How long the controller, or the API server, may stay silent.
pub(crate) const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// A value, or a failure with its code and its hint.
pub type Outcome<T = ()> = Result<T, Failure>;

/// One app in one cluster, and who acts on it.
#[derive(Clone)]
pub struct Context {
    pub(crate) client: Client,
    pub(crate) name: String,
    pub(crate) namespace: String,
    /// Whom a release names as its author.
    pub(crate) actor: Option<String>,
    /// What its writes may change. With a kubeconfig, only the API server judges that.
    pub(crate) rights: Rights,
    /// The version that its writes are based on.
    pub(crate) version: Option<String>,
    events: Arc<dyn Fn(Event) + Send + Sync>,
    /// Waits until the reader of the events takes more.
    room: Option<Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>>,
}

pub(crate) trait Kind:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned
{
}
impl<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned> Kind for K {}

impl Context {
    /// For the app of this name, which need not exist. `events` gets the progress, and must not wait long.
    pub fn new(client: Client, name: &str, events: impl Fn(Event) + Send + Sync + 'static) -> Outcome<Self> {
        validate::name(name).map_err(usage)?;
        let (namespace, events) = (project::namespace(name), Arc::new(events));
        let rights = Rights::Admin;
        Ok(Self { client, name: name.into(), namespace, actor: None, rights, version: None, events, room: None })
    }

    /// Whether the caller has only the role `deployer`.
    pub(crate) fn is_limited(&self) -> bool {
        self.rights == Rights::Deployer
    }

    /// The same, on behalf of this actor.
    pub fn acting_as(&self, actor: Option<String>) -> Self {
        Self { actor, ..self.clone() }
    }

    /// The same, but a write is refused unless what it changes still has this [`version`](super::version::of).
    pub(crate) fn based_on(&self, version: Option<String>) -> Self {
        Self { version, ..self.clone() }
    }

    /// The same for another reader of events, which may be slow: `room` is awaited after each line of a log.
    pub(crate) fn paced(
        self,
        events: impl Fn(Event) + Send + Sync + 'static,
        room: impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static,
    ) -> Self {
        Self { events: Arc::new(events), room: Some(Arc::new(room)), ..self }
    }

    pub(crate) async fn room(&self) -> Outcome {
        if let Some(room) = &self.room {
            room().await;
        }
        Ok(())
    }

    /// The same, on behalf of the user that the API server takes the client for, unless it has an actor.
    pub(crate) async fn acting_as_caller(&self) -> Self {
        if self.actor.is_some() {
            return self.clone();
        }
        let reviews = Api::<SelfSubjectReview>::all(self.client.clone());
        let review =
            ask("identify the current user", reviews.create(&PostParams::default(), &SelfSubjectReview::default()))
                .await;
        self.acting_as(review.ok().and_then(|review| review.status?.user_info?.username))
    }

    pub(crate) fn emit(&self, event: Event) {
        (self.events)(event);
    }

    /// Emits an [`Event::Warning`].
    pub(crate) fn warn(&self, text: String) {
        self.emit(Event::Warning(text));
    }

    /// Reports a step of a destruction that has failed, and what is `left` by that. The destruction goes on.
    pub(crate) fn warn_of_rest(&self, outcome: Outcome, left: &str) {
        if let Some(why) = outcome.err().and_then(|failure| failure.error) {
            self.emit(Event::CacheWarning(format!("{left}: {why}")));
        }
    }

    pub(crate) fn api<K: Kind>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub(crate) async fn get<K: Kind>(&self, name: &str) -> Outcome<Option<K>> {
        let what = format!("read {} {}/{name}", K::kind(&()), self.namespace);
        ask(what, self.api::<K>().get_opt(name)).await
    }

    pub(crate) async fn list<K: Kind>(&self, labels: &str) -> Outcome<Vec<K>> {
        let params = if labels.is_empty() { ListParams::default() } else { ListParams::default().labels(labels) };
        let what = format!("list {} in {}", K::plural(&()), self.namespace);
        Ok(ask(what, self.api::<K>().list(&params)).await?.items)
    }

    /// The App, which must exist.
    pub async fn app(&self) -> Outcome<App> {
        let (apps, name) = (self.api::<App>(), &self.name);
        if let Some(app) = ask(format!("read App {}/{name}", self.namespace), unless(404, apps.get(name))).await? {
            return Ok(app);
        }
        // Only a kind that does not exist has no list.
        if let Ok(None) = ask("list apps", unless(404, apps.list(&ListParams::default().limit(1)))).await {
            return Err(not_installed());
        }
        Err(no_app(name))
    }

    /// Fails if the caller may not use `exec`, `attach` or `portforward` of the project's pods.
    pub(crate) async fn may_stream(&self, subresource: &str) -> Outcome {
        let reviews = Api::<SelfSubjectAccessReview>::all(self.client.clone());
        // A WebSocket begins with a GET, and newer API servers want `create` as well.
        for verb in ["get", "create"] {
            let mut review = SelfSubjectAccessReview::default();
            review.spec.resource_attributes = Some(ResourceAttributes {
                namespace: Some(self.namespace.clone()),
                verb: Some(verb.into()),
                resource: Some("pods".into()),
                subresource: Some(subresource.into()),
                ..ResourceAttributes::default()
            });
            let answer = ask("check permissions", reviews.create(&PostParams::default(), &review)).await;
            if answer.ok().and_then(|review| review.status).is_some_and(|status| !status.allowed) {
                let hint = format!(
                    "the Role bko-developer allows this after an administrator runs `bko-install app create {}` again",
                    self.name
                );
                return Err(failed(format!(
                    "you do not have permission to {verb} pods/{subresource} in {}",
                    self.namespace
                ))
                .hint(hint));
            }
        }
        Ok(())
    }

    pub(crate) async fn release(&self, number: Option<u32>) -> Outcome<Option<Release>> {
        let Some(number) = number else { return Ok(None) };
        self.get(&project::release(&self.name, number)).await
    }

    pub(crate) async fn build(&self, number: u32) -> Outcome<Option<Build>> {
        self.get(&project::build(&self.name, number)).await
    }

    /// The installation's settings.
    pub async fn config(&self) -> Outcome<Config> {
        settings(self.client.clone()).await
    }
}

/// The installation's settings.
pub(crate) async fn settings(client: Client) -> Outcome<Config> {
    let maps = Api::<ConfigMap>::namespaced(client, NAMESPACE);
    let map = ask(format!("read ConfigMap {NAMESPACE}/{CONFIG_MAP}"), maps.get_opt(CONFIG_MAP)).await?;
    let text =
        map.and_then(|map| [CONFIG_KEY, "config.json"].iter().find_map(|key| map.data.as_ref()?.get(*key).cloned()));
    let text = text.ok_or_else(not_installed)?;
    text.parse().map_err(|fault| failed(format!("ConfigMap {NAMESPACE}/{CONFIG_MAP}: {fault}")))
}

/// The API server's words for a right that is missing, and for a write that another has overtaken.
const LACKS_RIGHT: &str = "forbidden: User ";
const WAS_OVERTAKEN: &str = "the object has been modified";

/// One request, which cannot hang.
pub(crate) async fn ask<T>(what: impl Display, request: impl Future<Output = kube::Result<T>>) -> Outcome<T> {
    let late = |_| because(Reason::Unavailable, format!("cannot {what}: the API server is not responding"));
    tokio::time::timeout(SILENCE_TIMEOUT / 2, request).await.map_err(late)?.map_err(|error| {
        let why = mistake(&error).unwrap_or_else(|| plain(&error).to_string());
        let mut failure = because(reason(&error), format!("cannot {what}: {why}"));
        // The code is not sent over HTTP. So only the user of a kubeconfig gets it, whose own credential is refused.
        match &error {
            kube::Error::Api(status) if status.code == 401 => failure.code = Code::Unauthenticated,
            kube::Error::Api(status) if status.message.contains(LACKS_RIGHT) => failure.code = Code::Forbidden,
            _ => {}
        }
        let is_over_quota = matches!(&error, kube::Error::Api(status) if status.message.contains("exceeded quota: "));
        if is_over_quota { failure.hint("see the project's limits with `bko-install app quota`") } else { failure }
    })
}

/// Describes a taken name, a concurrent change, a full quota or an invalid field without the API server's terms.
fn mistake(error: &kube::Error) -> Option<String> {
    let kube::Error::Api(status) = error else { return None };
    match (status.code, status.reason.as_str()) {
        (403, _) => quota_refusal::describe(&status.message),
        (409, "AlreadyExists") => Some("the name is already taken".into()),
        (409, _) if status.message.contains(WAS_OVERTAKEN) => Some("another client changed it at the same time".into()),
        (422, _) => {
            let cause = status.details.as_ref()?.causes.first()?;
            let rule = printable::line(broken_rule(&cause.message), 300);
            Some(match cause.field.trim_start_matches("spec.") {
                "" | "spec" | "<nil>" => rule,
                field => format!("{field}: {rule}"),
            })
        }
        _ => None,
    }
}

/// The rule in a message such as `Invalid value: "string": RULE` or `Invalid value: 0: spec.a in body RULE`.
fn broken_rule(message: &str) -> &str {
    let Some(rest) = message.strip_prefix("Invalid value: ") else { return message };
    let after_value = match rest.strip_prefix('"') {
        Some(quoted) => quoted.split_once("\": "),
        // The value of a whole object is left out, and a rule may itself contain a colon.
        None => rest.split_once(": ").filter(|(value, _)| !value.contains(' ')),
    };
    let rule = after_value.map_or(rest, |(_, rule)| rule);
    rule.split_once(" in body ").map_or(rule, |(_, rule)| rule)
}

/// What a failed request means to a caller of the API.
fn reason(error: &kube::Error) -> Reason {
    let kube::Error::Api(status) = error else { return Reason::Unavailable };
    match status.code {
        400 | 422 => Reason::Invalid,
        404 => Reason::NotFound,
        413 => Reason::TooLarge,
        // It is the console that lacks the right, and not its caller.
        403 if status.message.contains(LACKS_RIGHT) => Reason::Unavailable,
        409 if status.message.contains(WAS_OVERTAKEN) => Reason::Unavailable,
        403 | 409 => Reason::Refused,
        _ => Reason::Unavailable,
    }
}

/// Turns one status code into `None`.
pub(crate) async fn unless<T>(code: u16, request: impl Future<Output = kube::Result<T>>) -> kube::Result<Option<T>> {
    match request.await {
        Err(kube::Error::Api(status)) if status.code == code => Ok(None),
        other => other.map(Some),
    }
}

/// The answer to a list request, or `None` where MariaDB is not known yet: an earlier version of the platform does not
/// serve it, and the Roles of its projects do not name it. Creating a MariaDB renews those Roles.
pub(crate) async fn unless_unknown<T>(
    plural: &str,
    list: impl Future<Output = kube::Result<T>>,
) -> kube::Result<Option<T>> {
    match list.await {
        Err(kube::Error::Api(status)) if plural == AddonKind::MariaDb.plural() && matches!(status.code, 403 | 404) => {
            Ok(None)
        }
        other => other.map(Some),
    }
}

/// Looks until there is something, through errors, as long as the controller may take.
pub(crate) async fn until<T, F: Future<Output = Outcome<Option<T>>>>(look: impl Fn() -> F) -> Outcome<T> {
    let (start, mut short_pauses) = (instant(), std::iter::repeat_n(SHORT_PAUSE, SHORT_PAUSES));
    loop {
        match look().await {
            Ok(Some(found)) => return Ok(found),
            last if start.elapsed() > SILENCE_TIMEOUT => return Err(last.err().unwrap_or_else(unanswered)),
            _ => tokio::time::sleep(short_pauses.next().unwrap_or(POLL_INTERVAL)).await,
        }
    }
}

pub(crate) fn outdated(message: impl Display) -> Failure {
    because(Reason::Outdated, message)
}

pub(crate) fn no_app(name: &str) -> Failure {
    let hint = match name.rsplit_once("-pr-").filter(|(_, number)| number.parse::<u32>().is_ok()) {
        Some(_) => {
            "a preview is removed when its pull request is closed; list the previews with `bko-install app previews \
             -a PARENT`"
                .into()
        }
        None => format!("create it with `bko-install app create {name}`"),
    };
    because(Reason::NotFound, format!("app \"{name}\" does not exist")).hint(hint)
}

pub(crate) fn not_installed() -> Failure {
    because(Reason::Refused, "the app platform is not installed in this cluster")
        .hint("install it with `bko-install cluster init --profile apps`, or with `--profile server` on one server")
}

pub(crate) fn unanswered() -> Failure {
    let message = format!("the controller did not respond within {} s", SILENCE_TIMEOUT.as_secs());
    because(Reason::Unavailable, message).hint(format!(
        "the request is handled once the controller is running; see `bko-install cluster check` and `kubectl -n \
             {NAMESPACE} logs deployment/bko-apps`"
    ))
}

/// The reason and the message of `Ready`.
pub(crate) fn ready(conditions: &[Condition]) -> (&str, &str) {
    bko_base::condition::find(conditions, READY).map_or(("", ""), |one| (&one.reason, &one.message))
}

/// A `Ready` condition in JSON.
#[cfg(test)]
pub(crate) fn not_ready_for(reason: &str, message: &str) -> serde_json::Value {
    serde_json::json!(bko_base::condition::new(READY, false, reason, message, None, jiff::Timestamp::UNIX_EPOCH))
}

pub(crate) fn instant() -> std::time::Instant {
    std::time::Instant::now()
}

/// The time of day on this machine.
pub(crate) fn timestamp() -> jiff::Timestamp {
    jiff::Timestamp::now()
}

/// A random UUID.
pub(crate) fn uuid() -> Outcome<String> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)?;
    Ok(uuid::Builder::from_random_bytes(bytes).into_uuid().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_refusal_of_the_api_server_has_a_reason_and_an_exit_code() {
        for (code, message, want, exit_code) in [
            (422, "spec.size: Invalid value", Reason::Invalid, Code::Usage),
            (409, "volumes \"data\" already exists", Reason::Refused, Code::Refused),
            (403, "secrets \"a\" is forbidden: exceeded quota", Reason::Refused, Code::Refused),
            (403, "secrets \"a\" is forbidden: User \"console\" cannot get", Reason::Unavailable, Code::Forbidden),
            (500, "etcd is away", Reason::Unavailable, Code::NotReady),
        ] {
            let status = bko_base::json::from_value(&serde_json::json!({"code": code, "message": message})).unwrap();
            let failure = ask::<()>("write", async { Err(kube::Error::Api(status)) }).await.unwrap_err();
            assert_eq!(failure.code, exit_code);
            let said = format!("cannot write: the API server responded with {code}: {message}");
            let problem = failure.into_problem();
            assert_eq!((problem.reason, problem.error), (want, said));
        }
    }

    #[tokio::test]
    async fn an_ordinary_mistake_is_reported_without_the_words_of_the_api_server() {
        use serde_json::json;
        let invalid = |field: &str, message: &str| json!({"code": 422, "reason": "Invalid", "details": {"causes": [{"field": field, "message": message}]}});
        for (status, want) in [
            (json!({"code": 409, "reason": "AlreadyExists"}), "the name is already taken"),
            (
                json!({"code": 403, "message": "exceeded quota: bko, requested: a=1, used: a=2, limited: a=2"}),
                "the quota \"bko\" is exceeded: it needs 1 of a in addition to the 2 in use, and the limit is 2",
            ),
            (invalid("spec.size", "Invalid value: \"string\": expected 1Mi"), "size: expected 1Mi"),
            (invalid("spec", "Invalid value: engine cannot change: create one"), "engine cannot change: create one"),
            (invalid("<nil>", "Invalid value: \"object\": a volume cannot shrink"), "a volume cannot shrink"),
            (invalid("spec.days", "Invalid value: 0: spec.days in body should be 1"), "days: should be 1"),
        ] {
            let status = bko_base::json::from_value(&status).unwrap();
            let failure = ask::<()>("write", async { Err(kube::Error::Api(status)) }).await.unwrap_err();
            assert_eq!(failure.into_problem().error, format!("cannot write: {want}"));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_looks_often_at_first_and_then_at_the_usual_interval() {
        for (needed, millis) in [(1, 0), (3, 50), (21, 500), (25, 1500)] {
            let (start, looks) = (tokio::time::Instant::now(), std::cell::Cell::new(0));
            let look = || {
                looks.set(looks.get() + 1);
                std::future::ready(Ok((looks.get() == needed).then_some(())))
            };
            until(look).await.unwrap();
            assert_eq!(start.elapsed(), Duration::from_millis(millis), "{needed} looks");
        }
    }

    #[test]
    fn the_hint_to_install_names_the_profile_for_one_server() {
        assert!(not_installed().hint.unwrap().contains("`--profile server`"));
    }
}
