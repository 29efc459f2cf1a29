//! Lists the nodes, and the objects and Events of the platform's namespaces. IO: reads the API server.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use bko_base::names::{COMPONENT_LABEL, OPERATOR_NAMESPACE};
use bko_base::object::{Live, ObjectId};
use bko_core::bundle::Bundle;
use bko_core::manifest::Rendered;
use futures::{StreamExt as _, stream};
use jiff::Timestamp;
use serde_json::Value;

use super::collection::{Collection, Step, in_time};
use super::fields::{CLUSTER_KINDS, Kind, NAMESPACED_KINDS};
use super::secrets::KnownSecrets;
use super::workloads::Workloads;
use crate::cluster::RequestError;

/// The number of newest objects that are kept of each kind in each namespace.
const MAX_OBJECTS: usize = 500;

/// The namespaces of the built-in components. Those of projects and of own components are not among them.
pub(super) async fn namespaces(
    step: &Step,
    bundle: &Bundle,
    rendered: Option<&Rendered>,
    named: Option<&str>,
    collection: &mut Collection,
) -> BTreeSet<String> {
    const OTHERS: &str = "the platform's other namespaces";
    if let Some(rendered) = rendered {
        let built_in = rendered.objects.iter().filter(|object| bundle.components.contains_key(&object.component));
        let names = built_in.filter_map(|object| match object.id.kind.as_str() {
            "Namespace" => Some(object.id.name.clone()),
            "Deployment" | "StatefulSet" | "DaemonSet" | "CronJob" => object.id.namespace.clone(),
            _ => None,
        });
        return names.chain([rendered.operator_namespace.clone()]).collect();
    }
    if let Some(named) = named {
        collection.gap(OTHERS, "no readable record names them; without --namespace, they are found by their labels");
        return BTreeSet::from([named.to_owned()]);
    }
    let mut names = BTreeSet::from([OPERATOR_NAMESPACE.to_owned()]);
    let see = |live: Value| {
        if Live(&live).label(COMPONENT_LABEL).is_some_and(|component| bundle.components.contains_key(component)) {
            names.extend(Live(&live).name().map(str::to_owned));
        }
    };
    if let Err(cause) = each(step, &ObjectId::core("Namespace", None, ""), true, see).await {
        collection.gap(OTHERS, cause);
    }
    names
}

/// What later steps need from the live objects, beyond their allowed fields.
#[derive(Default)]
struct Learned {
    secrets: KnownSecrets,
    workloads: Workloads,
}

/// The objects of one kind in one namespace.
struct List {
    path: String,
    /// The allowed fields of each object, with the time of its last change.
    objects: Vec<(Option<Timestamp>, Value)>,
    count: usize,
    error: Option<String>,
}

/// Adds a file for each kind and namespace that has objects. Events before `oldest` are left out.
pub(super) async fn collect(
    step: &Step,
    namespaces: &BTreeSet<String>,
    oldest: Timestamp,
    collection: &mut Collection,
) -> (KnownSecrets, Workloads) {
    let (cluster_kinds, namespaced_kinds) = (CLUSTER_KINDS, NAMESPACED_KINDS);
    let mut requests = Vec::from_iter(cluster_kinds.iter().map(|kind| (kind, None)));
    for kind in &namespaced_kinds {
        requests.extend(namespaces.iter().map(|namespace| (kind, Some(namespace.as_str()))));
    }
    let learned = RefCell::new(Learned::default());
    let lists = stream::iter(requests).map(|(kind, namespace)| list(step, kind, namespace, oldest, &learned));
    let mut lists: Vec<List> = lists.buffer_unordered(step.cluster.concurrency()).collect().await;
    lists.sort_by(|a, b| a.path.cmp(&b.path));
    for List { path, objects, count, error } in lists {
        if let Some(cause) = error {
            collection.gap(&path, cause);
        } else if count > objects.len() {
            collection.gap(&path, format!("only the newest {MAX_OBJECTS} of {count} objects are included"));
        }
        if !objects.is_empty() {
            collection.add_json(path, objects.into_iter().map(|(_, object)| object).collect());
        }
    }
    let Learned { secrets, workloads } = learned.into_inner();
    (secrets, workloads)
}

async fn list(
    step: &Step,
    kind: &Kind,
    namespace: Option<&str>,
    oldest: Timestamp,
    learned: &RefCell<Learned>,
) -> List {
    let (mut objects, mut count) = (Vec::new(), 0);
    let see = |live: Value| {
        match kind.name {
            "Secret" => learned.borrow_mut().secrets.add(&live),
            "Event" if time(&live).is_some_and(|time| time < oldest) => return,
            _ => learned.borrow_mut().workloads.add(&live),
        }
        objects.push((time(&live), kind.allowed(&live)));
        count += 1;
        if objects.len() >= 2 * MAX_OBJECTS {
            keep_newest(&mut objects);
        }
    };
    // The definitions of other products are large, and say nothing about ours.
    let only_ours = kind.name == "CustomResourceDefinition";
    let error = each(step, &ObjectId::new(kind.group, "v1", kind.name, namespace, ""), only_ours, see).await.err();
    if kind.name == "Secret" && error.is_some() {
        learned.borrow_mut().secrets.mark_incomplete(namespace.unwrap_or_default());
    }
    keep_newest(&mut objects);
    let folder = namespace.map_or_else(|| "cluster".to_owned(), |namespace| format!("namespaces/{namespace}"));
    List { path: format!("{folder}/{}.json", kind.name), objects, count, error }
}

/// Calls `see` with each object of a kind, within the time for one request.
async fn each(step: &Step, kind: &ObjectId, only_ours: bool, see: impl FnMut(Value)) -> Result<(), String> {
    let cluster = step.for_request();
    let requests = async {
        match cluster.find_resource(kind).await? {
            Some(resource) => cluster.each(kind, &resource, only_ours, see).await,
            None => Err(RequestError::NotServed { object: Box::new(kind.clone()) }),
        }
    };
    in_time(&cluster, &format!("list the kind {}", kind.kind), requests).await
}

/// When an Event last occurred, or another object was created.
fn time(live: &Value) -> Option<Timestamp> {
    let fields = ["/series/lastObservedTime", "/lastTimestamp", "/eventTime", "/metadata/creationTimestamp"];
    fields.iter().find_map(|field| live.pointer(field)?.as_str()?.parse().ok())
}

fn keep_newest(objects: &mut Vec<(Option<Timestamp>, Value)>) {
    objects.sort_by_key(|(time, _)| Reverse(*time));
    objects.truncate(MAX_OBJECTS);
}
