//! Waits for one object, and finds out why it is not ready. IO: its watches, and the events and the log of its pods.

use std::time::Duration;

use bko_base::object::ObjectId;
use bko_base::readiness::{Declared, FailingPod, State};
use bko_core::first_use;

use super::{NotReady, WaitError, down, follow, is_optional};
use crate::cluster::applied::Applied;
use crate::cluster::request::now;
use crate::cluster::{Cluster, Event, RequestError};

/// An optional object that this run did not write has already had its time. This counts from the first answer about it.
const UNCHANGED_TIMEOUT: Duration = Duration::from_millis(200);

pub(super) async fn one(cluster: &Cluster, applied: &Applied, declared: Option<&Declared>) -> Result<(), WaitError> {
    let mut follow = follow::Follow::new(cluster, applied, declared.cloned()).await?;
    let optional = is_optional(declared, &applied.id);
    if is_deferred(cluster, &applied.id).await? {
        return Ok(());
    }
    let within = |time: Duration| (now() + time).min(cluster.limits.deadline);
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
    use bko_runtime::lock;
    use kube::client::Body;
    use serde_json::{Value, json};
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::cluster::Limits;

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
}
