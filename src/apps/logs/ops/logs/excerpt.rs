//! Picks the matches from the live lines of instances, with the lines of the same instance around them. Pure.

use std::collections::{BTreeMap, VecDeque};

use bko_apps_drains::store::wire::Around;
use k8s_openapi::jiff::Timestamp;

use super::Entry;

/// The most pods whose last lines are kept. A log that is followed for days meets ever new ones.
const MAX_PODS: usize = 64;

pub(crate) struct Excerpt {
    around: Around,
    pods: BTreeMap<String, Recent>,
}

#[derive(Default)]
struct Recent {
    /// The pod's last lines that were not shown.
    held: VecDeque<Entry>,
    /// How many more of its lines follow its last match.
    owed: u32,
    latest: Timestamp,
}

impl Excerpt {
    pub(crate) fn new(around: Around) -> Self {
        Self { around, pods: BTreeMap::new() }
    }

    /// What to show now, each line with whether it is only context. No line is shown twice.
    pub(crate) fn take(&mut self, entry: Entry, is_match: bool) -> Vec<(Entry, bool)> {
        if self.around.is_empty() {
            return Vec::from_iter(is_match.then_some((entry, false)));
        }
        if self.pods.len() >= MAX_PODS
            && !self.pods.contains_key(&entry.pod)
            && let Some(silent) = self.pods.iter().min_by_key(|(_, recent)| recent.latest).map(|(pod, _)| pod.clone())
        {
            self.pods.remove(&silent);
        }
        let recent = self.pods.entry(entry.pod.clone()).or_default();
        recent.latest = entry.time;
        if is_match {
            recent.owed = self.around.after;
            return recent.held.drain(..).map(|held| (held, true)).chain([(entry, false)]).collect();
        }
        if recent.owed > 0 {
            recent.owed -= 1;
            return vec![(entry, true)];
        }
        recent.held.push_back(entry);
        recent.held.drain(..recent.held.len().saturating_sub(self.around.before as usize));
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a line of the pod that its first letter names, and `!` makes it a match. Context is in brackets.
    fn shown(before: u32, after: u32, lines: &str) -> String {
        let (mut excerpt, mut shown) = (Excerpt::new(Around { before, after }), Vec::new());
        for word in lines.split(' ') {
            let (time, pod) = (Timestamp::UNIX_EPOCH, word[..1].to_owned());
            let entry = Entry { time, instance: "web.1".into(), pod, message: word.into() };
            for (Entry { message, .. }, is_context) in excerpt.take(entry, word.ends_with('!')) {
                shown.push(if is_context { format!("({message})") } else { message });
            }
        }
        shown.join(" ")
    }

    #[test]
    fn context_is_of_the_same_instance_and_merges_where_it_overlaps() {
        assert_eq!(shown(0, 0, "a1 a2! a3"), "a2!");
        assert_eq!(shown(1, 1, "a1 a2 b1 a3! b2 a4 a5"), "(a2) a3! (a4)");
        assert_eq!(shown(2, 1, "a1! a2 a3 a4! a5! a6 a7"), "a1! (a2) (a3) a4! a5! (a6)");
        assert_eq!(shown(0, 2, "a1 a2! b1! a3 b2 a4 a5"), "a2! b1! (a3) (b2) (a4)");
    }
}
