//! What else lives in a cluster: the StatefulSet controller, the kubelet and
//! the garbage collector, each with a view that lags.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bko_simulation::{Change, Cluster as _, Id, Kind, NOT_FOUND, Preconditions, ms, pause, percent, reach, text};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::farm::context::{CLUSTER, World};
use crate::farm::theme::Theme;
use crate::farm::{check, storage};

/// Runs all of them.
pub(crate) async fn run(world: Arc<World>) {
    let mut seen = 0;
    loop {
        let mut changed = pin!(world.cluster.notified());
        changed.as_mut().enable();
        let events: Vec<(Id, Change)> = {
            let state = world.state();
            let new = state.model.log[seen..].iter().map(|event| (event.id.clone(), event.change)).collect();
            seen = state.model.log.len();
            new
        };
        for ((kind, name), change) in events {
            let set = match kind {
                Kind::StatefulSet | Kind::Service | Kind::Budget => name,
                Kind::Pod => name.trim_end_matches("-0").to_owned(),
                Kind::Project => format!("buildkitd-{name}"),
                Kind::Claim => format!("buildkitd-{}", storage::key_of(&name)),
                Kind::Snapshot if change == Change::Added => {
                    tokio::spawn(storage::snapshot(Arc::clone(&world), name));
                    continue;
                }
                _ => continue,
            };
            tokio::spawn(look(Arc::clone(&world), set));
        }
        changed.await;
    }
}

/// Looks at one StatefulSet, some time later.
async fn look(world: Arc<World>, set: String) {
    let slow = world.state().stormy && percent(5);
    pause(1..if slow { 8_000 } else { 80 }).await;
    while step(&world, &set) {
        pause(1..20).await;
    }
}

/// One step towards what the StatefulSet asks for; false when there is none.
fn step(world: &Arc<World>, name: &str) -> bool {
    let key = name.trim_start_matches("buildkitd-");
    if collect_clone(world, key) || collect(world, name) || storage::step(world, key) {
        return true;
    }
    let pod_name = format!("{name}-0");
    let (set, pod) = {
        let state = world.state();
        let value = |kind, name: &str| state.model.get(kind, name).map(|stored| stored.value.clone());
        (value(Kind::StatefulSet, name), value(Kind::Pod, &pod_name))
    };
    let Some(set) = set else {
        // Pods go with their StatefulSet.
        return pod.is_some_and(|pod| take(world, &pod_name, &pod));
    };
    let revision = world.state().revision(&set);
    let wanted = set["spec"]["replicas"].as_i64().unwrap_or(1) > 0;
    let outdated = |pod: &Value| {
        pod["metadata"]["labels"]["controller-revision-hash"] != revision || owner(pod) != text(&set, "/metadata/uid")
    };
    match pod {
        None if wanted && storage::mount(world, key, &set) => bring(world, &pod_name, &set, &revision),
        Some(pod) if (!wanted || outdated(&pod)) && take(world, &pod_name, &pod) => return true,
        _ => {}
    }
    report(world, name, &set, &revision) || connect(world, name)
}

/// Garbage: what belongs to nobody who is there, by the uid and not by the name.
fn collect(world: &Arc<World>, name: &str) -> bool {
    let garbage: Vec<Kind> = {
        let state = world.state();
        let project = state.model.get(Kind::Project, name.trim_start_matches("buildkitd-"));
        let project = project.map(|project| text(&project.value, "/metadata/uid"));
        let stray = |kind| state.model.get(kind, name).is_some_and(|stored| Some(owner(&stored.value)) != project);
        let mut garbage: Vec<_> =
            [Kind::Budget, Kind::Service, Kind::StatefulSet].into_iter().filter(|kind| stray(*kind)).collect();
        let there = |kind| state.model.get(kind, name).is_some();
        garbage.extend((there(Kind::Slice) && !there(Kind::Service)).then_some(Kind::Slice));
        garbage
    };
    garbage.iter().for_each(|kind| world.delete(CLUSTER, *kind, name));
    !garbage.is_empty()
}

/// A clone goes with its project.
fn collect_clone(world: &World, key: &str) -> bool {
    let Some(clone) = world.get(Kind::Project, key).filter(|_| key.starts_with('c')) else { return false };
    let project = world.get(Kind::Project, text(&clone, "/metadata/ownerReferences/0/name")).unwrap_or_default();
    let stray = owner(&clone) != text(&project, "/metadata/uid");
    if stray {
        world.delete(CLUSTER, Kind::Project, key);
    }
    stray
}

/// How an object names the StatefulSet that owns it.
pub(crate) fn reference(set: &Value) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": set["metadata"]["name"],
        "uid": set["metadata"]["uid"], "controller": true})
}

pub(crate) fn owner(object: &Value) -> &str {
    text(object, "/metadata/ownerReferences/0/uid")
}

/// The Service's endpoint: its daemon's pod, once that is ready, unless the
/// Service selects nothing.
fn connect(world: &World, name: &str) -> bool {
    let (addresses, known) = {
        let state = world.state();
        let Some(service) = state.model.get(Kind::Service, name) else { return false };
        let open = !is_shut(&service.value);
        let pod = state.serving(name.trim_start_matches("buildkitd-"));
        let addresses: Value = pod.filter(|_| open).into_iter().collect();
        let known = state.model.get(Kind::Slice, name);
        if known.is_some_and(|slice| slice.value["endpoints"][0]["addresses"] == addresses) {
            return false;
        }
        (addresses, known.is_some())
    };
    let slice = json!({"metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}}, "addressType": "IPv4",
        "endpoints": [{"addresses": addresses}]});
    let _ = world.change(CLUSTER, "connect", &(Kind::Slice, name.to_owned()), |model| {
        if known { model.replace(Kind::Slice, name, slice) } else { model.create(Kind::Slice, slice) }
    });
    true
}

/// Whether a Service selects nothing because its gate was closed.
pub(crate) fn is_shut(service: &Value) -> bool {
    service["spec"]["selector"]["buildkit-operator.socialgouv.github.io/gate"] == "closed"
}

fn report(world: &World, name: &str, set: &Value, revision: &str) -> bool {
    let mut status = set["status"].clone();
    status["observedGeneration"] = set["metadata"]["generation"].clone();
    status["updateRevision"] = revision.into();
    let ready = world.state().serving(name.trim_start_matches("buildkitd-")).is_some();
    status["readyReplicas"] = u8::from(ready).into();
    status["replicas"] = u8::from(world.get(Kind::Pod, &format!("{name}-0")).is_some()).into();
    if status == set["status"] {
        return false;
    }
    let next = json!({"metadata": {"resourceVersion": text(set, "/metadata/resourceVersion")}, "status": status});
    let id = (Kind::StatefulSet, name.to_owned());
    let _ = world.change(CLUSTER, "observe", &id, |model| model.replace_status(id.0, name, &next));
    true
}

/// The revision of a pod template.
pub(crate) fn revision(template: &Value) -> String {
    format!("{:x}", BuildHasherDefault::<DefaultHasher>::default().hash_one(template.to_string()))
}

/// Deletes a pod that is not going away yet. It goes when its grace is over.
fn take(world: &Arc<World>, name: &str, pod: &Value) -> bool {
    if !pod["metadata"]["deletionTimestamp"].is_null() {
        return false;
    }
    check::pod_taken(&mut world.state(), pod);
    end(world, name, pod);
    true
}

/// Somebody else kills a daemon: an eviction, a drained node.
pub(crate) fn kill(world: &Arc<World>, key: &str) {
    let name = format!("buildkitd-{key}-0");
    let pod = world.state().model.get(Kind::Pod, &name).map(|stored| stored.value.clone());
    let Some(pod) = pod.filter(|pod| pod["metadata"]["deletionTimestamp"].is_null()) else { return };
    {
        let mut state = world.state();
        state.disturb(key);
        reach("pod killed by others");
        state.builds.lost(text(&pod, "/metadata/uid"));
    }
    end(world, &name, &pod);
}

fn end(world: &Arc<World>, name: &str, pod: &Value) {
    let id = (Kind::Pod, name.to_owned());
    let exactly = Preconditions { uid: Some(text(pod, "/metadata/uid").to_owned()), version: None };
    let _ = world.change(CLUSTER, "end", &id, |model| model.delete(id.0, &id.1, &exactly));
    let world = Arc::clone(world);
    let uid = text(pod, "/metadata/uid").to_owned();
    tokio::spawn(async move {
        // Its hook waits for builds that nobody registered; nothing cuts those.
        let direct = world.state().builds.direct(&uid);
        if direct > ms() {
            reach("pod that waits for a build it was not told of");
            sleep(Duration::from_millis(direct - ms())).await;
        }
        pause(50..4_000).await;
        let _ = world.change(CLUSTER, "forget", &id, |model| model.delete(id.0, &id.1, &exactly));
    });
}

fn bring(world: &Arc<World>, name: &str, set: &Value, revision: &str) {
    let mut labels = set["spec"]["template"]["metadata"]["labels"].clone();
    labels["controller-revision-hash"] = revision.into();
    let metadata = json!({"name": name, "labels": labels, "ownerReferences": [reference(set)]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata,
        "spec": {"containers": []}});
    let id = (Kind::Pod, name.to_owned());
    let created = world.change(CLUSTER, "start", &id, |model| model.create(id.0, pod));
    let Ok(created) = created else { return };
    let (world, uid) = (Arc::clone(world), text(&created.value, "/metadata/uid").to_owned());
    tokio::spawn(async move {
        // A plot counts on a start that is shorter than the idle time.
        let slow = !matches!(world.theme, Theme::Plot(..)) && percent(5);
        let ms = 100 + fastrand::u64(..if slow { 20_000 } else { 2_000 });
        let ms = world.state().start_ms.unwrap_or(ms);
        sleep(Duration::from_millis(ms)).await;
        let ready = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
        let _ = world.change(CLUSTER, "ready", &id, |model| {
            let pod = model.get(id.0, &id.1).filter(|pod| text(&pod.value, "/metadata/uid") == uid);
            let mut next = (*pod.ok_or(NOT_FOUND)?.value).clone();
            next["status"] = ready["status"].clone();
            model.replace_status(id.0, &id.1, &next)
        });
    });
}
