//! What must hold while caches are reset and expire.
//!
//! The checks do not follow the controller's steps. They follow layers: from a build into its volume and its cold
//! cache, and from there into snapshots and the volumes that are made from those.

use std::collections::BTreeMap;

use bko_simulation::{Id, Kind, items, ms, reach, text, violate};
use serde_json::Value;

use super::is_canonical;
use crate::farm::builds::SLACK_MS;
use crate::farm::context::{CLUSTER, State};
use crate::farm::replica::UNUSED_FOR;
use crate::farm::storage::{claim_of, is_deleted, key_of};

/// Annotation of a project that never expires.
pub(crate) const KEEP_CACHE: &str = "buildkit-operator.socialgouv.github.io/keep-cache";

/// Where the layers of builds have gone. Moments are versions of the model.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// Whether this world discards caches. Other worlds are not checked.
    is_on: bool,
    expires: bool,
    /// How far the clocks of servers can be apart.
    slack_ms: u64,
    /// When the oldest layer was built, by the uid of a claim or a snapshot, or by a name in the bucket.
    oldest: BTreeMap<String, u64>,
    /// When the last reset of a project was requested.
    requested: BTreeMap<String, u64>,
    /// The same for the last reset that has finished, and when it finished, in milliseconds.
    finished: BTreeMap<String, (u64, u64)>,
    /// When the last build on a project's own daemon was asked for, in milliseconds.
    used: BTreeMap<String, u64>,
}

impl Ledger {
    pub(crate) fn new(is_on: bool, expires: bool, jumps: bool) -> Self {
        Self { is_on, expires, slack_ms: if jumps { SLACK_MS } else { 2_000 }, ..Self::default() }
    }

    /// The layers of one object are copied into another.
    pub(crate) fn copy(&mut self, from: &str, to: &str) {
        if let Some(built) = self.oldest.get(from).copied() {
            self.add(to, built);
        }
    }

    fn add(&mut self, to: &str, built: u64) {
        let oldest = self.oldest.entry(to.to_owned()).or_insert(built);
        *oldest = built.min(*oldest);
    }

    /// Whether an object of this project, fork or clone has a layer that a finished reset promised to discard.
    fn is_poisoned(&self, key: &str, object: &str) -> bool {
        self.oldest.get(object).zip(self.finished.get(parent(key))).is_some_and(|(built, (reset, _))| built < reset)
    }
}

/// The key of the project that a fork or a clone belongs to.
fn parent(key: &str) -> &str {
    &key[key.find('p').unwrap_or(0)..]
}

pub(crate) fn uid(object: &Value) -> &str {
    text(object, "/metadata/uid")
}

fn is_exempt(project: &Value) -> bool {
    project["spec"]["tier"] == "hot" || !project["metadata"]["annotations"][KEEP_CACHE].is_null()
}

/// Whether the discard of a project has passed its point of no return.
pub(crate) fn is_committed(state: &State, key: &str) -> bool {
    state.status(key)["discard"]["committed"] == true
}

/// Whether any discard is under way.
pub(crate) fn is_under_way(state: &State) -> bool {
    state.model.list(Kind::Project).any(|(_, project)| project.value["status"]["discard"].is_object())
}

/// An administrator has requested a reset.
pub(crate) fn requested(state: &mut State, key: &str) {
    state.ledger.requested.insert(key.to_owned(), state.model.version());
    if state.builds.live(ms()).any(|build| parent(&build.key) == key) {
        reach("reset requested under a build");
    }
}

/// A build has its daemon, and perhaps a cold cache.
pub(crate) fn served(state: &mut State, who: &str, key: &str, asked: u64, cold: &Value) {
    if !state.ledger.is_on {
        return;
    }
    let claim = state.object(Kind::Claim, &claim_of(key));
    if is_deleted(claim) {
        return violate(format_args!("{who} was sent to {key}, whose claim is deleted"));
    }
    let (volume, now) = (uid(claim).to_owned(), state.model.version());
    let ledger = &mut state.ledger;
    // A reset does not wait for the builds of a fork, so one that was asked for earlier may begin after it.
    let is_fork = key.starts_with("fork");
    let is_earlier = is_fork && ledger.finished.get(parent(key)).is_some_and(|(_, finished)| asked <= *finished);
    if !is_earlier && ledger.is_poisoned(key, &volume) {
        violate(format_args!("{who} was served from a volume of {key} with layers from before a reset"));
    }
    // A reset does not promise to discard what untrusted builds left in their fork.
    if !is_fork {
        ledger.add(&volume, now);
    }
    ledger.used.insert(key.to_owned(), asked);
    let Some(name) = cold["name"].as_str() else { return };
    if ledger.is_poisoned(key, name) {
        violate(format_args!("{who} was given the cold cache {name}, which has layers from before a reset"));
    }
    if ledger.finished.contains_key(key) {
        reach("build with a cold cache after a reset");
    }
    ledger.copy(name, &volume);
    if cold["skipExport"] != true {
        ledger.copy(&volume, name);
    }
}

/// An object was written or deleted.
pub(super) fn written(state: &mut State, who: &str, (kind, name): &Id, old: &Value) {
    if !state.ledger.is_on {
        return;
    }
    let new = state.object(*kind, name);
    let deleted = !is_deleted(old) && is_deleted(new);
    match kind {
        Kind::Claim if deleted => require_no_build(state, key_of(name), "its volume"),
        Kind::StatefulSet if deleted => require_no_build(state, name.trim_start_matches("buildkitd-"), "its daemon"),
        Kind::Project if is_canonical(name) && who != CLUSTER => {
            let new = new.clone();
            match text(old, "/status/discard/reason") {
                "" => {}
                "Requested" => reset_written(state, name, &new),
                _ => expiry_written(state, name, old, &new),
            }
        }
        _ => {}
    }
}

fn require_no_build(state: &State, key: &str, what: &str) {
    if let Some(build) = state.builds.live(ms()).find(|build| build.key == key) {
        violate(format_args!("build {} on {key} lost {what}", build.number));
    }
}

/// A server wrote or deleted a project whose reset was under way.
fn reset_written(state: &mut State, key: &str, new: &Value) {
    if new["status"]["discard"].is_object() {
        return;
    }
    reach(if new.is_null() { "project removed" } else { "reset finished" });
    let requested = state.ledger.requested.get(key).copied().unwrap_or(0);
    state.ledger.finished.insert(key.to_owned(), (requested, ms()));
    if let Some(left) = leftover(state, |of| of == key) {
        violate(format_args!("the reset of {key} finished, but {left} still has its layers"));
    }
}

/// A server wrote a project whose expiry was under way.
fn expiry_written(state: &State, key: &str, old: &Value, new: &Value) {
    let (before, after) = (&old["status"]["discard"], &new["status"]["discard"]);
    let known = items(&old["status"]["inflight"]);
    let routed = items(&new["status"]["inflight"]).iter().any(|entry| known.iter().all(|it| it["id"] != entry["id"]));
    if before["committed"] == true {
        if after.is_null() {
            reach(if before["reason"] == "Unused" { "unused cache expired" } else { "cache over the limit expired" });
        }
    } else if routed && after.is_null() {
        reach("expiry withdrawn by a route");
    } else if routed {
        violate(format_args!("the expiry of {key} goes on, though a build was routed"));
    } else if after["committed"] == true {
        let idle_ms = state.ledger.used.get(key).map(|used| ms() - used + state.ledger.slack_ms);
        if is_exempt(new) {
            violate(format_args!("the cache of {key} expires, though it is exempt"));
        } else if after["reason"] == "Unused" && idle_ms.is_some_and(|idle| u128::from(idle) < UNUSED_FOR.as_millis()) {
            violate(format_args!("the cache of {key} expires, though it was used lately"));
        }
    }
}

/// A claim or a snapshot of the chosen keys that has survived a reset.
fn leftover(state: &State, chosen: impl Fn(&str) -> bool) -> Option<&str> {
    let mut all = state.model.list(Kind::Claim).chain(state.model.list(Kind::Snapshot));
    let found = all.find(|(name, stored)| {
        let key = key_of(stored.value["spec"]["source"]["persistentVolumeClaimName"].as_str().unwrap_or(name));
        chosen(key) && !is_deleted(&stored.value) && state.ledger.is_poisoned(key, uid(&stored.value))
    });
    found.map(|(name, _)| name)
}

/// What is wrong with a project's discards when everything is at rest.
pub(super) fn at_rest(state: &State, key: &str, project: &Value) -> Option<String> {
    if project["status"]["discard"].is_object() {
        return Some(format!("never finishes its discard {}", project["status"]["discard"]));
    }
    if state.ledger.expires && !is_exempt(project) && !is_deleted(state.object(Kind::Claim, &claim_of(key))) {
        return Some("has an unused cache that never expires".to_owned());
    }
    leftover(state, |of| parent(of) == key).map(|left| format!("keeps layers from before its reset in {left}"))
}
