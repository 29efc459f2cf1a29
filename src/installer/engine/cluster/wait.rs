//! Waits until objects are ready. Many objects of a kind first share one watch. Then each gets its
//! own, and a workload also gets one on its pods, so that the cause of a failure is known at once.
//!
//! In: applied objects. Out: success, or an object that is not ready and why. IO: watches on the
//! API server.

mod batch;
mod down;
mod ending;
mod follow;
mod recovery;
mod webhook;

use std::time::Duration;

use bko_base::object::ObjectId;
use bko_base::readiness::{self, Declared, FailingPod, State, Why};
use bko_core::first_use;
use bko_core::plan::Change;
use futures::TryStreamExt as _;
use futures::stream::FuturesUnordered;

pub(crate) use self::recovery::{recovery, replace_stuck_pods};
use super::applied::Applied;
use super::observe::Policies;
use super::{Cluster, Event, RequestError, retry};

/// How long to wait for an optional object by default: a load balancer may never get an address.
pub(crate) const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(15);

/// An optional object that this run did not write has already had its time. This counts from the first answer about it.
const UNCHANGED_TIMEOUT: Duration = Duration::from_millis(200);

/// Why waiting ended without success.
#[derive(Debug, thiserror::Error)]
pub enum WaitError {
    /// An object is not ready.
    #[error("{0}")]
    NotReady(Box<NotReady>),
    /// A request failed.
    #[error("cannot wait for {object}")]
    Watch {
        /// The object.
        object: Box<ObjectId>,
        /// The cause.
        source: Box<kube::runtime::watcher::Error>,
    },
    /// The kind cannot be looked up.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The run was interrupted.
    #[error("interrupted")]
    Interrupted,
}

/// An object that is not ready, down to the root cause.
#[derive(Debug)]
pub struct NotReady {
    /// The object.
    pub object: ObjectId,
    /// What its rule says.
    pub why: String,
    /// The pod that explains it.
    pub culprit: Option<FailingPod>,
    /// The last lines that the pod wrote.
    pub lines: Vec<String>,
    /// The last warnings about it.
    pub events: Vec<String>,
    /// Whether the deadline passed; otherwise waiting is of no use.
    pub timed_out: bool,
}

impl NotReady {
    /// The image that cannot be pulled, if that is the cause.
    pub(crate) fn missing_image(&self) -> Option<&str> {
        match &self.culprit.as_ref()?.trouble.why {
            Why::Image(image) | Why::ImagePending(image) => Some(image),
            _ => None,
        }
    }

    /// The command that shows more about the cause.
    pub(crate) fn next_command(&self) -> String {
        let ObjectId { kind, group, namespace, name, .. } = &self.object;
        let kind = kind.to_lowercase();
        match (&self.culprit, namespace) {
            (Some(FailingPod { namespace, pod, .. }), _) => format!("kubectl -n {namespace} describe pod {pod}"),
            (None, Some(namespace)) if group.is_empty() => format!("kubectl -n {namespace} describe {kind} {name}"),
            (None, Some(namespace)) => format!("kubectl -n {namespace} describe {kind}.{group} {name}"),
            (None, None) if group.is_empty() => format!("kubectl describe {kind} {name}"),
            (None, None) => format!("kubectl describe {kind}.{group} {name}"),
        }
    }
}

/// Object → pod → container → last events → last lines.
impl std::fmt::Display for NotReady {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let how = if self.timed_out { "is not ready in time" } else { "will not become ready" };
        write!(f, "{} {how}: {}", self.object, self.why)?;
        if let Some(culprit) = &self.culprit {
            write!(f, "\n  pod \"{}\": {}", culprit.pod, culprit.trouble.describe())?;
            culprit.others.iter().try_for_each(|pod| write!(f, "\n  pod \"{pod}\" is not ready either"))?;
        }
        self.events.iter().try_for_each(|event| write!(f, "\n  event: {event}"))?;
        self.lines.iter().try_for_each(|line| write!(f, "\n  log: {line}"))
    }
}

/// Waits until every object of a level is ready.
///
/// # Errors
/// The first object that will not become ready, or any that is not when the
/// deadline passes.
pub async fn level(cluster: &Cluster, applied: &[Applied], policies: &Policies) -> Result<(), WaitError> {
    let waiting = applied.iter().map(|object| (object, declared(policies, &object.component, &object.id))).filter(
        |(object, declared)| {
            readiness::has_rule(&object.id.group, &object.id.kind)
                || declared.is_some_and(|declared| !declared.ready.is_empty() || !declared.failed.is_empty())
        },
    );
    let left = batch::together(cluster, waiting).await;
    let waiting: FuturesUnordered<_> =
        left.into_iter().map(|(object, declared)| one_or_warning(cluster, object, declared, policies)).collect();
    waiting.try_collect::<()>().await?;
    ending::level(cluster, applied).await;
    webhook::level(cluster, applied, policies).await
}

async fn one_or_warning(
    cluster: &Cluster,
    applied: &Applied,
    declared: Option<&Declared>,
    policies: &Policies,
) -> Result<(), WaitError> {
    let Err(error) = one(cluster, applied, declared).await else { return Ok(()) };
    let message = excuse(policies, &applied.component, &error).ok_or(error)?;
    cluster.report(Event::Warning { message });
    Ok(())
}

/// The warning that stands for this error, if the component is dispensable.
fn excuse(policies: &Policies, component: &str, error: &WaitError) -> Option<String> {
    let WaitError::NotReady(failure) = error else { return None };
    let why = failure.culprit.as_ref().map_or(failure.why.clone(), |culprit| culprit.trouble.describe());
    let warning = format!("{} failed, but the rest of the platform works without it: {why}", failure.object);
    policies.get(component)?.dispensable.then_some(warning)
}

/// What a component declares of a kind's readiness.
pub fn declared<'a>(policies: &'a Policies, component: &str, id: &ObjectId) -> Option<&'a Declared> {
    policies.get(component)?.readiness.iter().find(|declared| declared.is_of(&id.group, &id.kind))
}

/// Whether the installation can do without an object.
pub fn is_optional(declared: Option<&Declared>, id: &ObjectId) -> bool {
    let by_kind = || readiness::is_optional(&id.group, &id.kind);
    declared.and_then(|declared| declared.optional).unwrap_or_else(by_kind)
}

/// Explains, without waiting, why an object is not ready; `None` if it is ready after all.
pub async fn explain(cluster: &Cluster, object: Applied, policies: &Policies) -> Option<NotReady> {
    let cluster = cluster.until(super::request::now() + Duration::from_secs(1));
    match one(&cluster, &object, declared(policies, &object.component, &object.id)).await {
        Err(WaitError::NotReady(why)) => Some(*why),
        _ => None,
    }
}

/// Waits until these definitions are established and discovery serves them
/// twice in a row: behind a load balancer, one API server learns it before another.
pub(super) async fn until_served(
    cluster: &Cluster,
    definitions: &[Change],
    applied: &[Applied],
) -> Result<(), RequestError> {
    let fresh = |change: &&Change| applied.iter().any(|a| a.id == change.id && a.written);
    for change in definitions.iter().filter(fresh) {
        let body = change.body.expose();
        let text = |pointer: &str| body.pointer(pointer).and_then(|v| v.as_str()).unwrap_or_default().to_owned();
        let versions = body.pointer("/spec/versions").and_then(|v| v.as_array()).into_iter().flatten();
        for version in versions.filter(|v| v["served"] == true) {
            let kind = ObjectId::new(
                &text("/spec/group"),
                version["name"].as_str().unwrap_or_default(),
                &text("/spec/names/kind"),
                None,
                &change.id.name,
            );
            serve(cluster, &kind).await?;
        }
    }
    Ok(())
}

async fn serve(cluster: &Cluster, kind: &ObjectId) -> Result<(), RequestError> {
    let (mut in_a_row, mut attempt) = (0, 0);
    while in_a_row < 2 {
        cluster.kinds.forget(kind);
        if cluster.find_resource(kind).await?.is_some() {
            in_a_row += 1;
            continue;
        }
        (in_a_row, attempt) = (0, attempt + 1);
        let request = format!("find kind {} in {}", kind.kind, kind.api_version());
        if !cluster.pause(&request, "not served yet".into(), retry::pause(attempt, None)).await? {
            return Err(RequestError::NotServed { object: Box::new(kind.clone()) });
        }
    }
    Ok(())
}

async fn one(cluster: &Cluster, applied: &Applied, declared: Option<&Declared>) -> Result<(), WaitError> {
    let mut follow = follow::Follow::new(cluster, applied, declared.cloned()).await?;
    let optional = is_optional(declared, &applied.id);
    if is_deferred(cluster, &applied.id).await? {
        return Ok(());
    }
    let within = |time: Duration| (super::request::now() + time).min(cluster.limits.deadline);
    let mut deadline = if optional { within(cluster.optional_timeout) } else { cluster.limits.deadline };
    let (mut said, mut down) = (None, Box::pin(down::only_lacks(cluster, &applied.id)));
    loop {
        let step = tokio::select! {
            nodes = &mut down => {
                let nodes = nodes.join(", ");
                let message = format!("{} is not waited for on nodes that are not ready: {nodes}", applied.id);
                cluster.report(Event::Warning { message });
                return Ok(());
            }
            step = tokio::time::timeout_at(deadline, follow.next()) => step,
            () = cluster.interrupt.cancelled() => return Err(WaitError::Interrupted),
        };
        let known = match step {
            Ok(known) => known?,
            Err(_) if optional => {
                let why = said.unwrap_or_else(|| "no answer".into());
                let message = format!("{} is not ready yet, and is not waited for: {why}", applied.id);
                cluster.report(Event::Warning { message });
                return Ok(());
            }
            Err(_) => return Err(not_ready(cluster, applied, follow.last(), true).await),
        };
        let Some(why) = pending(&known) else {
            if known.0 != State::Ready {
                return Err(not_ready(cluster, applied, known, false).await);
            }
            if said.is_some() {
                cluster.report(Event::Ready { object: applied.id.clone() });
            }
            return Ok(());
        };
        if optional && !applied.written {
            deadline = deadline.min(within(UNCHANGED_TIMEOUT));
        }
        if said.as_ref() != Some(&why) {
            cluster.report(Event::Waiting { object: applied.id.clone(), why: why.clone() });
            said = Some(why);
        }
    }
}

/// Whether a claim is not bound now, and need not be: its class waits for a pod, or its workload for its first use.
async fn is_deferred(cluster: &Cluster, id: &ObjectId) -> Result<bool, RequestError> {
    if !id.group.is_empty() || id.kind != "PersistentVolumeClaim" {
        return Ok(false);
    }
    let Some(claim) = cluster.get(id).await? else { return Ok(false) };
    if first_use::is_unused_claim(&claim) {
        return Ok(true);
    }
    let bound = claim.pointer("/status/phase").and_then(|phase| phase.as_str()) == Some("Bound");
    let Some(name) = claim.pointer("/spec/storageClassName").and_then(|name| name.as_str()).filter(|_| !bound) else {
        return Ok(false);
    };
    let class = ObjectId::new("storage.k8s.io", "v1", "StorageClass", None, name);
    // Who may not look at classes waits as for any other.
    let class = cluster.get(&class).await.ok().flatten();
    let waits = class.is_some_and(|class| class["volumeBindingMode"] == "WaitForFirstConsumer");
    if waits {
        let message = format!("{id}: is bound when a pod uses it (StorageClass \"{name}\"), and is not waited for");
        cluster.report(Event::Warning { message });
    }
    Ok(waits)
}

/// What is waited for; nothing when it is ready, and when waiting is of no use.
fn pending((state, culprit): &(State, Option<FailingPod>)) -> Option<String> {
    match (state, culprit) {
        (State::Ready | State::Failed(_), _) => None,
        (State::Pending(_), Some(culprit)) if culprit.trouble.is_fatal() => None,
        (State::Pending(why), Some(culprit)) => {
            Some(format!("{why}; pod \"{}\": {}", culprit.pod, culprit.trouble.describe()))
        }
        (State::Pending(why), None) => Some(why.clone()),
    }
}

async fn not_ready(
    cluster: &Cluster,
    applied: &Applied,
    (state, culprit): (State, Option<FailingPod>),
    timed_out: bool,
) -> WaitError {
    let (State::Pending(why) | State::Failed(why)) = state else {
        return WaitError::Interrupted;
    };
    let (mut lines, mut events) = (Vec::new(), Vec::new());
    match (&culprit, &applied.id.namespace) {
        (Some(culprit), _) => {
            lines = cluster.last_lines(culprit).await;
            if timed_out {
                events = cluster.last_events(&culprit.namespace, &culprit.pod, &culprit.uid).await;
            }
        }
        (None, Some(namespace)) => {
            let uid = applied.pin.uid.as_deref().unwrap_or_default();
            events = cluster.last_events(namespace, &applied.id.name, uid).await;
        }
        (None, None) => {}
    }
    WaitError::NotReady(Box::new(NotReady { object: applied.id.clone(), why, culprit, lines, events, timed_out }))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::{Arc, Mutex};

    use bko_base::readiness::Pin;
    use bko_core::bundle::policy::Policy;
    use bko_runtime::lock;
    use kube::client::Body;
    use serde_json::{Value, json};
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::cluster::Limits;
    use crate::cluster::request::now;

    /// What is reported of an unchanged Service whose every read takes three seconds, and after how many seconds.
    async fn of_slow_service(status: Value) -> (Vec<String>, u64) {
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": "gateway", "namespace": "farm"},
            "spec": {"type": "LoadBalancer"}, "status": status,
        });
        let server = tower::service_fn(move |request: http::Request<Body>| {
            let (uri, service) = (request.uri().to_string(), service.clone());
            async move {
                let answer: Value = if uri.contains("watch=true") {
                    std::future::pending().await
                } else if uri.contains("/services") {
                    tokio::time::sleep(Duration::from_secs(3)).await;
                    json!({"metadata": {"resourceVersion": "1"}, "items": [service]})
                } else {
                    let kind = json!({
                        "name": "services", "singularName": "service", "kind": "Service", "namespaced": true, "verbs": [],
                    });
                    json!({"groupVersion": "v1", "resources": [kind]})
                };
                Ok::<_, Infallible>(http::Response::new(Body::from(answer.to_string().into_bytes())))
            }
        });
        let (events, start) = (Arc::new(Mutex::new(Vec::new())), now());
        let (said, limits) = (events.clone(), Limits { concurrency: 1, deadline: start + Duration::from_secs(100) });
        let report = Arc::new(move |event: Event| lock(&said).push(event.to_string()));
        let cluster = Cluster::new(kube::Client::new(server, "farm"), limits, CancellationToken::new(), report);
        let id = ObjectId::new("", "v1", "Service", Some("farm"), "gateway");
        let applied = Applied { id, component: "gateway".into(), pin: Pin::default(), written: false };
        Box::pin(one(&cluster, &applied, None)).await.unwrap();
        let reported = lock(&events).clone();
        (reported, (now() - start).as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn calm_runs_wait_for_the_answer_about_an_unchanged_service_and_no_longer() {
        let ready = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}});
        assert_eq!(of_slow_service(ready).await, (Vec::new(), 3));
        let (reported, seconds) = of_slow_service(json!({})).await;
        assert!(
            reported.last().unwrap().contains("not waited for: waiting for a load balancer address"),
            "{reported:?}"
        );
        assert_eq!(seconds, 3);
    }

    #[test]
    fn only_a_dispensable_component_may_fail_and_an_optional_object_may_just_be_late() {
        let optional = Declared {
            group: "apps".into(),
            kind: "Deployment".into(),
            ready: vec![],
            failed: vec![],
            optional: Some(true),
        };
        let policy = |dispensable| Policy { readiness: vec![optional.clone()], dispensable, ..Policy::default() };
        let policies = Policies::from([("pool".into(), policy(false)), ("extra".into(), policy(true))]);
        let failed = WaitError::NotReady(Box::new(NotReady {
            object: ObjectId::new("apps", "v1", "Deployment", Some("farm"), "one"),
            why: "it crashes".into(),
            culprit: None,
            lines: vec![],
            events: vec![],
            timed_out: false,
        }));
        let warning = "Deployment farm/one failed, but the rest of the platform works without it: it crashes";
        assert_eq!(excuse(&policies, "extra", &failed).as_deref(), Some(warning));
        assert_eq!(excuse(&policies, "pool", &failed), None);
        assert_eq!(excuse(&policies, "other", &failed), None);
        assert_eq!(excuse(&policies, "extra", &WaitError::Interrupted), None);
    }
}
