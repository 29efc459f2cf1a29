//! When a daemon takes builds, and which copy of a project decides that.

use bko_farm_core::build;
use futures::{StreamExt as _, stream};
use kube::core::DynamicObject;
use serde_json::{Value, json};

use super::*;
use crate::fixture::project;

const KEY: &str = "forkp41bd34a2227aca39";
pub(crate) const NAMESPACE: &str = "builds";

/// An object of [`NAMESPACE`], in a version that no other has.
pub(crate) fn versioned(mut object: Value) -> DynamicObject {
    static VERSION: AtomicU64 = AtomicU64::new(1);
    object["metadata"]["resourceVersion"] = VERSION.fetch_add(1, Ordering::Relaxed).to_string().into();
    object["metadata"]["namespace"] = NAMESPACE.into();
    bko_base::json::from_value(&object).unwrap()
}

/// Passes events to a cache, as a watch would.
pub(crate) fn feed<K: Send + Sync + 'static>(cache: &Cache<K>, events: Vec<Event<DynamicObject>>) {
    let events = stream::iter(events).map(Ok).boxed();
    cache.watch_events(events, Some(NAMESPACE)).count().now_or_never().unwrap();
}

/// A view whose caches are filled by hand.
struct Filled {
    view: Caches,
}

fn object(name: &str, owner: &str, mut value: Value) -> DynamicObject {
    let owner = json!([{"apiVersion": "v1", "kind": "Owner", "name": KEY, "uid": owner, "controller": true}]);
    value["metadata"] = json!({"name": name, "uid": format!("{name} of {owner}"),
        "labels": {"controller-revision-hash": "r"}, "generation": 1, "ownerReferences": owner});
    versioned(value)
}

impl Filled {
    fn new(uid: &str) -> Self {
        let view = Caches::new(&Settings { namespace: NAMESPACE.to_owned(), ..Settings::default() });
        let mut owner = project(KEY, &[], None);
        owner.metadata.namespace = Some(NAMESPACE.to_owned());
        owner.metadata.uid = Some(uid.to_owned());
        view.take_project(Event::Apply(owner), &mut follow::Listing::default());
        Self { view }
    }

    fn set(&mut self, owner: &str) -> String {
        let value = json!({"spec": {"replicas": 1, "selector": {}, "serviceName": "s", "template": {}},
            "status": {"replicas": 1, "observedGeneration": 1, "updateRevision": "r"}});
        let set = object(&daemon().daemon(), owner, value);
        let uid = set.metadata.uid.clone().unwrap();
        feed(&self.view.sets, vec![Event::Apply(set)]);
        uid
    }

    fn service(&mut self, owner: &str, selector: Value) {
        let service = object(&daemon().daemon(), owner, json!({"spec": {"selector": selector}}));
        feed(&self.view.services, vec![Event::Apply(service)]);
    }

    fn pod(&mut self, owner: &str) {
        let ready = json!({"conditions": [{"type": "Ready", "status": "True"}]});
        let pod = object(&format!("{}-0", daemon().daemon()), owner, json!({"status": ready}));
        feed(&self.view.pods, vec![Event::Apply(pod)]);
    }

    fn waits_for(&self, what: &str) -> bool {
        self.view.daemon(&daemon()) == DaemonState::Starting(format!("waiting for the {what}"))
    }
}

fn daemon() -> ProjectKey {
    KEY.parse().unwrap()
}

#[test]
fn nothing_that_a_reaped_fork_has_left_is_taken_for_that_of_its_successor() {
    let mut filled = Filled::new("second");
    let first = filled.set("first");
    filled.service("first", json!({}));
    filled.pod(&first);
    assert!(filled.waits_for("StatefulSet"));
    let second = filled.set("second");
    assert!(filled.waits_for("pod"));
    filled.pod(&second);
    assert!(filled.waits_for("Service"), "nobody has made the second one's yet");
    let (key, owner) = (daemon(), filled.view.project(KEY).unwrap());
    assert!(filled.view.service(&key, &owner.metadata).is_none(), "so that the controller makes it");
    filled.service("second", json!({}));
    assert_eq!(filled.view.daemon(&key), DaemonState::Ready);
}

#[test]
fn a_daemon_whose_service_leads_nowhere_takes_no_builds() {
    let mut filled = Filled::new("p");
    let set = filled.set("p");
    filled.pod(&set);
    assert!(filled.waits_for("Service"));
    filled.service("p", json!({build::GATE: "closed"}));
    assert!(filled.waits_for("Service"));
    filled.service("p", json!({"app.kubernetes.io/component": "buildkitd"}));
    assert_eq!(filled.view.daemon(&daemon()), DaemonState::Ready);
}

fn at(name: &str, version: u64) -> BuildProject {
    let mut copy = project(name, &[], None);
    (copy.metadata.namespace, copy.metadata.resource_version) = (Some(NAMESPACE.into()), Some(version.to_string()));
    copy
}

#[test]
fn a_list_takes_back_no_write_that_overtook_it() {
    let (view, mut listing) = (Filled::new("p").view, follow::Listing::default());
    let mut list = |version, written: Option<u64>| {
        view.take_project(Event::Init, &mut listing);
        view.take_project(Event::InitApply(at(KEY, version)), &mut listing);
        written.into_iter().for_each(|written| view.publish(at(KEY, written), 0));
        view.take_project(Event::InitDone, &mut listing);
        view.project(KEY).unwrap().version()
    };
    assert_eq!(list(10, Some(12)), 12);
    assert_eq!(list(20, Some(15)), 20, "the reply is older than the list");
    assert_eq!(list(5, None), 5, "a restored cluster");
}

#[tokio::test]
async fn a_reply_that_a_list_overtook_brings_back_no_deleted_project() {
    let (view, mut listing) = (Filled::new("p").view, follow::Listing::default());
    let late = async {
        for event in [Event::Init, Event::InitApply(at(KEY, 5)), Event::InitDone] {
            view.take_project(event, &mut listing);
        }
        Ok(at("deleted", 9))
    };
    view.learn(late).await.unwrap();
    view.learn(async { Ok(at("created", 11)) }).await.unwrap();
    assert_eq!(view.keys(), ["created", KEY]);
}
