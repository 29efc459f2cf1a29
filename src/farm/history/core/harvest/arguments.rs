//! Whether the value of a build argument has changed, or the recipe of a step. Pure.

use std::collections::BTreeMap;

use jiff::Timestamp;
use ring::hmac;
use serde::{Deserialize, Serialize};

use super::recipes::{Change, Recipe, Recipes};

/// The names whose last value is remembered.
const NAMES: usize = 1000;

/// Keyed hashes of the last value of each argument, and of the recipes of steps.
#[derive(Default, Serialize, Deserialize)]
pub struct Fingerprints {
    key: [u8; 32],
    /// By name: the hash, and the begin of the first build that had this value.
    last: BTreeMap<String, (String, Timestamp)>,
    #[serde(default)]
    recipes: Recipes,
}

impl Fingerprints {
    /// None yet. The key must be random.
    pub fn new(key: [u8; 32]) -> Self {
        Self { key, ..Self::default() }
    }

    /// Notes what a step is made of, and says what has changed in it.
    pub(super) fn note_step(&mut self, step: &str, slot: &str, recipe: &Recipe) -> Change {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.key);
        self.recipes.note(step, slot, recipe, |text| {
            hmac::sign(&key, text.as_bytes()).as_ref().first_chunk().copied().map_or(0, u32::from_le_bytes)
        })
    }

    /// Notes a value, and says whether it has changed. That is unknown for a build that is harvested out of turn.
    pub(super) fn note(&mut self, name: &str, value: &str, began: Timestamp) -> Option<bool> {
        let hash = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.key), [name, value].join("\0").as_bytes());
        let hash = hex::encode(&hash.as_ref()[..16]);
        match self.last.get(name) {
            Some((_, since)) if *since >= began => return None,
            Some((last, _)) if *last == hash => return Some(false),
            _ => {}
        }
        let was_known = self.last.insert(name.to_owned(), (hash, began)).is_some();
        if self.last.len() > NAMES
            && let Some(oldest) = self.last.iter().min_by_key(|(_, (_, since))| *since).map(|(name, _)| name.clone())
        {
            self.last.remove(&oldest);
        }
        was_known.then_some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_known_without_the_value() {
        let mut known = Fingerprints::new([1; 32]);
        let builds = [("first", 1), ("first", 2), ("second", 4), ("first", 3), ("second", 5)];
        let changes = builds.map(|(value, at)| known.note("A", value, Timestamp::from_second(at).unwrap()));
        assert_eq!(changes, [None, Some(false), Some(true), None, Some(false)]);
        let mut other = Fingerprints::new([2; 32]);
        other.note("A", "second", Timestamp::UNIX_EPOCH);
        assert_ne!(known.last["A"].0, other.last["A"].0);
    }
}
