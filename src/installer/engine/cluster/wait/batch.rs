//! Many objects of one kind, followed by one watch: most of them are ready at once, or together.
//! The rest are then followed individually, with their pods.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bko_base::object::{Live, ObjectId};
use bko_base::readiness::{self, Declared, State};
use bko_runtime::watches::watch_all;
use futures::{StreamExt as _, stream};
use kube::runtime::{watcher, watcher::Event};

use super::follow::{api, to_value};
use crate::cluster::applied::Applied;
use crate::cluster::{Cluster, list};

/// Fewer are followed one by one.
const FEW: usize = 4;

/// If no object becomes ready for this long, each is followed individually, which reveals the
/// cause.
const STALLED_AFTER: Duration = Duration::from_secs(2);

/// An object, and what its component declares of its readiness.
pub(super) type Waiting<'a> = (&'a Applied, Option<&'a Declared>);

/// Waits a moment for many objects, and returns those that are not ready, or that one watch cannot
/// judge.
pub(super) async fn together<'a>(cluster: &Cluster, all: impl Iterator<Item = Waiting<'a>>) -> Vec<Waiting<'a>> {
    let mut groups: BTreeMap<_, BTreeMap<&str, Waiting<'a>>> = BTreeMap::new();
    for waiting in all {
        let ObjectId { group, version, kind, namespace, name } = &waiting.0.id;
        groups.entry((group, version, kind, namespace)).or_default().insert(name, waiting);
    }
    let groups = stream::iter(groups.into_values()).map(|mut group| async move {
        if group.len() >= FEW {
            tokio::select! {
                () = follow(cluster, &mut group) => {}
                () = cluster.interrupt.cancelled() => {}
            }
        }
        group.into_values()
    });
    groups.buffer_unordered(cluster.limits.concurrency).flat_map(stream::iter).collect().await
}

/// Removes objects from the group as they become ready, while waiting together still helps.
async fn follow(cluster: &Cluster, group: &mut BTreeMap<&str, Waiting<'_>>) {
    let Some(id) = group.values().next().map(|(applied, _)| applied.id.clone()) else { return };
    let Ok(resource) = cluster.resource(&id).await else { return };
    let config = watcher::Config::default().labels(&list::selector());
    let mut events = watch_all(api(cluster.client.clone(), &id, &resource), config);
    // Those that have to be followed by themselves.
    let mut hopeless = BTreeSet::new();
    let mut listed = BTreeSet::new();
    let mut until = super::super::request::now() + STALLED_AFTER;
    // Without permission to list and watch the kind, each object is followed individually.
    while let Ok(Some(Ok(event))) = tokio::time::timeout_at(until.min(cluster.limits.deadline), events.next()).await {
        match event {
            Event::InitApply(object) | Event::Apply(object) => {
                let object = to_value(object, &resource);
                let name = Live(&object).name().unwrap_or_default();
                let Some((&name, (applied, declared))) = group.get_key_value(name) else { continue };
                listed.insert(name);
                match readiness::assess(Some(&object), &applied.pin, *declared, readiness::Around::default()) {
                    State::Ready => {
                        group.remove(name);
                        until = super::super::request::now() + STALLED_AFTER;
                    }
                    State::Failed(_) => drop(hopeless.insert(name)),
                    State::Pending(_) => {}
                }
            }
            Event::InitDone => hopeless.extend(group.keys().filter(|name| !listed.contains(*name))),
            Event::Delete(_) | Event::Init => {}
        }
        if group.keys().all(|name| hopeless.contains(name)) {
            return;
        }
    }
}
