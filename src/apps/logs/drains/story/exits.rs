//! Sends the lines about one pod's crashes, eviction or result. IO: one list of Events for each crash.

use std::sync::Arc;

use bko_apps_core::log_lines::exits::{self, Note};
use bko_runtime::requests::{self, Requests};
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::ResourceExt as _;

use super::counted;
use crate::position::{Origin, Positions};
use crate::reader::Drain;

/// The start of a position's key. The pod's UID follows.
const KEY: &str = "exits/";

/// The step of the last line that was sent about a pod.
pub(super) fn stored_step(stored: &Positions, uid: &str) -> u64 {
    stored.get(format!("{KEY}{uid}").as_str()).and_then(|position| position.mark).map_or(0, |mark| mark.count)
}

/// Removes the positions of pods that were deleted while no forwarder ran.
pub(super) fn forget_deleted_pods(drain: &Drain, stored: &Positions) {
    for (key, position) in stored {
        if key.strip_prefix(KEY).is_some_and(|uid| drain.pod(&position.origin.pod, uid).is_none()) {
            drain.buffer.add(|batch| batch.positions.insert(key.clone(), None));
        }
    }
}

/// Sends each line after `step`, until the pod is gone.
pub(super) async fn follow(drain: &Drain, requests: &Requests, mut pod: Arc<Pod>, origin: &Arc<Origin>, mut step: u64) {
    let (uid, encoder) = (pod.uid().unwrap_or_default(), drain.encoder(origin, false));
    let key = Arc::<str>::from(format!("{KEY}{uid}"));
    let mut changes = drain.changes.subscribe();
    loop {
        let live = drain.pod(&origin.pod, &uid);
        let is_gone = live.is_none();
        pod = live.unwrap_or(pod);
        let mut notes = exits::notes(&pod, &[]);
        if notes.iter().any(|note| note.is_crash && is_new(drain, note, step)) {
            notes = exits::notes(&pod, &events(requests, &pod).await);
        }
        notes.extend(exits::never_started(&pod, drain.clock.now()).filter(|_| is_gone));
        for note in notes {
            if is_new(drain, &note, step) {
                step = note.step;
                drain.buffer.add(|batch| {
                    batch.push(&encoder, note.time, note.text.as_bytes());
                    batch.positions.insert(key.clone(), counted(origin, note.time, note.step));
                });
            }
        }
        if is_gone || changes.changed().await.is_err() {
            break;
        }
    }
    if step > 0 {
        drain.buffer.add(|batch| batch.positions.insert(key, None));
    }
}

fn is_new(drain: &Drain, note: &Note, step: u64) -> bool {
    note.step > step && note.time.as_second() >= drain.since.as_second()
}

/// The pod's Events. Without them, the line of a crash has the exit code and does not name a health check.
async fn events(requests: &Requests, pod: &Pod) -> Vec<Event> {
    let query = format!("events?fieldSelector=involvedObject.uid%3D{}", pod.uid().unwrap_or_default());
    let answer = requests.get(&requests::path("v1", &pod.namespace().unwrap_or_default(), &query)).await;
    answer.and_then(|answer| answer.items()).unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot read the events of a pod that has crashed");
        Vec::new()
    })
}
