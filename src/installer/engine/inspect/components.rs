//! The objects of an installation, and how its components stand. IO: reads those objects and their pods.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::json::from_value;
use bko_base::object::{Live, Object};
use bko_base::printable;
use bko_core::plan::is_secret;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::core::v1::Pod;
use serde::Deserialize;
use serde_json::Value;

use super::view::{Component, Pending, STATUS, Unchecked, Workload};
use crate::cluster::observe::Policies;
use crate::cluster::{Cluster, RequestError};
use crate::install::{self, ObjectStatus};

const LONGEST_REASON: usize = 1000;

/// What is known of one object.
pub(super) struct Seen<'a> {
    pub(super) object: &'a Object,
    pub(super) live: Option<Value>,
    /// False for a Secret, and for what may not be read.
    is_read: bool,
    pending: Option<ObjectStatus>,
    skew: Vec<String>,
}

pub(super) async fn look<'a>(
    cluster: &Cluster,
    objects: &'a [Object],
    policies: &Policies,
) -> Result<Vec<Seen<'a>>, RequestError> {
    let looks = stream::iter(objects).map(|object| look_at(cluster, object, policies));
    looks.buffered(cluster.concurrency()).try_collect().await
}

async fn look_at<'a>(cluster: &Cluster, object: &'a Object, policies: &Policies) -> Result<Seen<'a>, RequestError> {
    let mut seen = Seen { object, live: None, is_read: false, pending: None, skew: Vec::new() };
    if is_secret(&object.body) {
        return Ok(seen);
    }
    seen.live = match cluster.get(&object.id).await {
        Err(RequestError::Forbidden { .. }) => return Ok(seen),
        Err(RequestError::NotServed { .. }) => None,
        live => live?,
    };
    seen.is_read = true;
    // Such a Job goes when it has ended.
    if seen.live.is_some() || !object.body["spec"]["ttlSecondsAfterFinished"].is_number() {
        seen.pending = install::pending(cluster, object, seen.live.as_ref(), policies).await;
    }
    if let Some(path) = pods(object)
        && let Some(pods) = cluster.ask(&path).await?.items::<Pod>()
    {
        seen.skew = skew(&object.body, &pods);
    }
    Ok(seen)
}

/// A container of a rendered workload. Its other fields may hold values that only the API server normalises.
#[derive(Deserialize)]
struct InstalledContainer {
    name: String,
    image: String,
}

fn installed_containers(workload: &Value) -> Vec<InstalledContainer> {
    from_value(&workload["spec"]["template"]["spec"]["containers"]).unwrap_or_default()
}

/// The path of a workload's first pods.
fn pods(object: &Object) -> Option<String> {
    let labels = object.body["spec"]["selector"]["matchLabels"].as_object().filter(|_| object.id.group == "apps")?;
    let labels = Vec::from_iter(labels.iter().filter_map(|(key, value)| Some(format!("{key}%3D{}", value.as_str()?))));
    Some(format!(
        "/api/v1/namespaces/{}/pods?limit=500&labelSelector={}",
        object.id.namespace.as_ref()?,
        labels.join(",")
    ))
}

/// The images that pods run in place of the installed ones. Admission may put another registry before an image.
fn skew(workload: &Value, pods: &[Pod]) -> Vec<String> {
    let installed = installed_containers(workload);
    let differ = |left: &str, right: &str| left.rsplit('/').next() != right.rsplit('/').next();
    let has_ended =
        |pod: &Pod| pod.status.iter().any(|status| matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")));
    let specs = pods.iter().filter(|pod| !has_ended(pod)).filter_map(|pod| pod.spec.as_ref());
    let others = specs.flat_map(|spec| &spec.containers).filter_map(|container| {
        let own = installed.iter().find(|own| own.name == container.name)?;
        container.image.clone().filter(|image| differ(image, &own.image))
    });
    distinct(others)
}

fn distinct(images: impl Iterator<Item = String>) -> Vec<String> {
    BTreeSet::from_iter(images).into_iter().collect()
}

pub(super) fn of(all: &[Seen<'_>]) -> Vec<Component> {
    let mut groups = BTreeMap::<&str, Vec<&Seen<'_>>>::new();
    for seen in all {
        groups.entry(&seen.object.component).or_default().push(seen);
    }
    let mut components = Vec::from_iter(groups.into_iter().map(|(name, seen)| component(name, &seen)));
    components.sort_by(|a, b| a.runlevel.cmp(&b.runlevel));
    components
}

fn component(name: &str, all: &[&Seen<'_>]) -> Component {
    let told = |status: &ObjectStatus| Pending {
        object: status.object.to_string(),
        why: printable::line(&status.why, LONGEST_REASON),
        optional: status.optional,
    };
    let pending = Vec::from_iter(all.iter().filter_map(|seen| seen.pending.as_ref()).map(told));
    let versions = all.iter().filter_map(|seen| Live(seen.live.as_ref()?).label("app.kubernetes.io/version"));
    let unread = all.iter().filter(|seen| !seen.is_read).count();
    Component {
        name: name.into(),
        runlevel: all.iter().map(|seen| seen.object.runlevel).min().map(|it| it.to_string()).unwrap_or_default(),
        ready: (unread < all.len()).then(|| pending.iter().all(|object| object.optional)),
        objects: all.len(),
        unread,
        versions: BTreeSet::from_iter(versions).into_iter().map(Into::into).collect(),
        pending,
        workloads: all.iter().filter_map(|seen| workload(seen)).collect(),
    }
}

fn workload(seen: &Seen<'_>) -> Option<Workload> {
    let live = seen.live.as_ref().filter(|_| seen.object.id.group == "apps")?;
    let (ready, wanted) = replicas(&seen.object.id.kind, live).unwrap_or_default();
    Some(Workload {
        object: seen.object.id.to_string(),
        ready: ready.try_into().unwrap_or(0),
        wanted: wanted.try_into().unwrap_or(0),
        images: distinct(installed_containers(&seen.object.body).into_iter().map(|container| container.image)),
        skew: seen.skew.clone(),
    })
}

/// How many pods of a live workload are ready, and how many it should have.
fn replicas(kind: &str, live: &Value) -> Option<(i32, i32)> {
    match kind {
        "Deployment" => {
            let Deployment { spec, status, .. } = from_value(live).ok()?;
            Some((status.and_then(|status| status.ready_replicas).unwrap_or(0), spec?.replicas?))
        }
        "StatefulSet" => {
            let StatefulSet { spec, status, .. } = from_value(live).ok()?;
            Some((status.and_then(|status| status.ready_replicas).unwrap_or(0), spec?.replicas?))
        }
        "DaemonSet" => {
            let status = from_value::<DaemonSet>(live).ok()?.status?;
            Some((status.number_ready, status.desired_number_scheduled))
        }
        _ => None,
    }
}

/// The objects that may not be read, apart from Secrets.
pub(super) fn unchecked(all: &[Seen<'_>]) -> Option<Unchecked> {
    let mut refused = all.iter().filter(|seen| !seen.is_read && !is_secret(&seen.object.body));
    let first = &refused.next()?.object.id;
    let what = match refused.count() {
        0 => first.to_string(),
        more => format!("{first}, and {more} more objects"),
    };
    Some(Unchecked::new(&what, "this account may not read that", STATUS))
}

#[cfg(test)]
mod tests {
    use bko_base::object::{ObjectId, Runlevel};
    use serde_json::json;

    use super::*;

    #[test]
    fn skew_is_another_image_in_a_container_of_ours() {
        let workload = json!({"spec": {"template": {"spec": {"containers": [{"name": "a", "image": "r/i:2"}]}}}});
        let pod = |name, image, phase| json!({"spec": {"containers": [{"name": name, "image": image}]}, "status": {"phase": phase}});
        let pods = [
            pod("a", "mirror/r/i:2", "Running"),
            pod("a", "r/i:1", "Running"),
            pod("a", "r/i:0", "Failed"),
            pod("injected", "r/mesh:1", "Running"),
        ];
        assert_eq!(skew(&workload, &pods.map(|pod| from_value::<Pod>(&pod).unwrap())), ["r/i:1"]);
    }

    #[test]
    fn a_component_of_which_nothing_was_read_is_not_ready() {
        let object = |kind: &str, component: &str| Object {
            id: ObjectId::core(kind, Some("n"), "a"),
            component: component.into(),
            runlevel: Runlevel::Rc1,
            body: json!({"apiVersion": "v1", "kind": kind}).into(),
            source: String::new(),
        };
        let objects = [object("Secret", "a"), object("Service", "b"), object("Service", "c"), object("Service", "d")];
        let mut seen =
            objects.each_ref().map(|object| Seen { object, live: None, is_read: false, pending: None, skew: vec![] });
        for (at, optional) in [(2, true), (3, false)] {
            let status = ObjectStatus { object: objects[at].id.clone(), why: "waits".into(), optional };
            (seen[at].is_read, seen[at].pending) = (true, Some(status));
        }
        assert_eq!(Vec::from_iter(of(&seen).iter().map(|it| it.ready)), [None, None, Some(true), Some(false)]);
        assert_eq!(unchecked(&seen).unwrap().what, "Service n/a");
    }
}
