//! Saved objects as they were before their family adapted them, so that like is compared with like. Pure.

use std::collections::BTreeMap;

use bko_base::object::Live;
use serde_json::Value;

use super::shape::{self, Classes};

type Adapt = fn(&mut Value);

/// By UID, the objects whose content an adaptation has changed.
#[derive(Default)]
pub(super) struct Originals(BTreeMap<String, (Value, Adapt)>);

impl Originals {
    /// Adapts an object, and remembers what it was.
    pub(super) fn adapt(&mut self, object: &mut Value, adapt: Adapt) {
        let original = object.clone();
        adapt(object);
        if let Some(uid) = Live(&original).uid().filter(|_| !is_same(object, &original)).map(str::to_owned) {
            self.0.insert(uid, (original, adapt));
        }
    }

    /// Whether `live` differs from the adapted object only by what a restore does to every such object.
    pub(super) fn is_unchanged(&self, adapted: &Value, live: &Value) -> bool {
        let uid = Live(adapted).uid();
        let is_itself = uid.is_some() && uid == Live(live).uid();
        // Without the map of storage classes, which the live object has not gone through either.
        let Some((original, adapt)) = uid.and_then(|uid| self.0.get(uid)) else {
            return is_itself && is_same(adapted, live);
        };
        let mut live_adapted = live.clone();
        adapt(&mut live_adapted);
        (is_itself && is_same(original, live)) || is_same(adapted, &live_adapted)
    }
}

fn is_same(saved: &Value, live: &Value) -> bool {
    shape::is_same(&shape::anew(saved, &Classes::new()), live)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(uid: &str, size: u32, phase: &str) -> Value {
        json!({"kind": "Thing", "metadata": {"uid": uid}, "spec": {"size": size}, "status": {"phase": phase}})
    }

    fn is_unchanged(adapt: Adapt, live: &Value) -> bool {
        let (mut originals, mut saved) = (Originals::default(), object("a", 1, "Ready"));
        originals.adapt(&mut saved, adapt);
        originals.is_unchanged(&saved, live)
    }

    #[test]
    fn what_an_adaptation_adds_is_no_conflict_and_what_a_user_has_changed_is_one() {
        let recovers: Adapt = |it| it["spec"]["recovers"] = (it["status"]["phase"] == "Ready").into();
        assert!(is_unchanged(recovers, &object("a", 1, "Ready")));
        assert!(is_unchanged(recovers, &object("a", 1, "Failed")));
        assert!(is_unchanged(recovers, &object("made again", 1, "Ready")));
        assert!(!is_unchanged(recovers, &object("a", 2, "Ready")));
        assert!(is_unchanged(|_| {}, &object("a", 1, "Ready")) && !is_unchanged(|_| {}, &object("a", 2, "Ready")));
    }

    #[test]
    fn another_object_of_the_name_conflicts_where_its_identity_counts() {
        let pins_id: Adapt = |it| it["spec"]["id"] = it["metadata"]["uid"].clone();
        assert!(is_unchanged(pins_id, &object("a", 1, "Ready")));
        assert!(!is_unchanged(pins_id, &object("made again", 1, "Ready")));
    }
}
