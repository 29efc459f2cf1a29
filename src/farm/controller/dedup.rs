//! What the controller remembers between passes: nothing that a daemon's life
//! depends on. A new leader begins without it. Pure.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use bko_farm_core::health::End;
use bko_farm_core::lifecycle::age;
use jiff::Timestamp;

/// Per project key.
#[derive(Debug, Default)]
pub(super) struct Dedup {
    /// Since when no build is in flight.
    quiet: HashMap<String, Timestamp>,
    /// The last reported exit of each container.
    told: HashMap<String, HashMap<String, String>>,
    /// The last reported loss of a cache.
    lost: HashMap<String, Timestamp>,
    /// The uid of the last pod whose start was waited for.
    started: HashMap<String, String>,
    /// Projects whose changed template waits for builds.
    held: HashSet<String>,
    /// What our own last write made of a disruption budget (there or not), and when.
    budgets: HashMap<String, (bool, Timestamp)>,
    /// What we have created and no pass has seen yet, and when.
    created: HashMap<String, Vec<(Object, Timestamp)>>,
}

/// An object of a daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Object {
    Service,
    StatefulSet,
}

/// How long passes wait for a watch to show what we have created. Somebody may have deleted it since.
const OWN_CREATION: Duration = Duration::from_secs(1);

/// How long our own write of a budget overrides the watch. If a watch lags longer, one extra
/// request hardly matters.
pub(super) const OWN_WRITE: Duration = Duration::from_secs(30);

impl Dedup {
    /// How long no build has been in flight.
    pub(super) fn quiet(&mut self, key: &str, builds: bool, now: Timestamp) -> Duration {
        if builds {
            self.quiet.remove(key);
            return Duration::ZERO;
        }
        let since = *self.quiet.entry(key.to_owned()).or_insert(now);
        age(since, now)
    }

    /// Container exits that are not reported yet and are newer than `begun`, when this process
    /// began to watch.
    pub(super) fn news(&mut self, key: &str, ends: Vec<End>, begun: Timestamp) -> Vec<End> {
        let mut is_news = |end: &End| {
            let told = self.told.entry(key.to_owned()).or_default();
            told.insert(end.container.clone(), end.id.clone()).as_ref() != Some(&end.id) && end.at >= begun
        };
        ends.into_iter().filter(|end| is_news(end)).collect()
    }

    /// Whether the loss of a cache still has to be reported, by the same rule as container exits.
    pub(super) fn is_new_loss(&mut self, key: &str, at: Timestamp, begun: Timestamp) -> bool {
        self.lost.insert(key.to_owned(), at) != Some(at) && at >= begun
    }

    /// Whether no pass has waited for this pod to start yet.
    pub(super) fn is_new_pod(&mut self, key: &str, uid: &str) -> bool {
        self.started.insert(key.to_owned(), uid.to_owned()).as_deref() != Some(uid)
    }

    /// Notes whether a roll is held; returns how many are in all.
    pub(super) fn hold(&mut self, key: &str, held: bool) -> usize {
        if held {
            self.held.insert(key.to_owned());
        } else {
            self.held.remove(key);
        }
        self.held.len()
    }

    /// Whether a roll is held.
    pub(super) fn holds(&self, key: &str) -> bool {
        self.held.contains(key)
    }

    /// Notes what our own write has made of the budget, which the watch shows later.
    pub(super) fn wrote_budget(&mut self, key: &str, there: bool, now: Timestamp) {
        self.budgets.insert(key.to_owned(), (there, now));
    }

    /// Whether the budget is there: as the watch shows it (`seen`), unless our own
    /// last write is newer than what it shows. Without this, a pass that comes
    /// before the watch repeats the write.
    pub(super) fn budget(&mut self, key: &str, seen: bool, now: Timestamp) -> bool {
        match self.budgets.get(key) {
            Some((there, at)) if *there != seen && age(*at, now) < OWN_WRITE => *there,
            _ => {
                self.budgets.remove(key);
                seen
            }
        }
    }

    /// Notes that our own request has created an object, which the watch shows later.
    pub(super) fn created(&mut self, key: &str, object: Object, now: Timestamp) {
        self.created.entry(key.to_owned()).or_default().push((object, now));
    }

    /// How much longer to wait for the watches to show what we have created.
    pub(super) fn unseen_for(
        &mut self,
        key: &str,
        is_seen: impl Fn(Object) -> bool,
        now: Timestamp,
    ) -> Option<Duration> {
        let created = self.created.get_mut(key)?;
        created.retain(|(object, at)| !is_seen(*object) && age(*at, now) < OWN_CREATION);
        let left = created.last().map(|(_, at)| OWN_CREATION.saturating_sub(age(*at, now)));
        if left.is_none() {
            self.created.remove(key);
        }
        left
    }

    /// Forgets a project; returns how many rolls are still held.
    pub(super) fn forget(&mut self, key: &str) -> usize {
        self.quiet.remove(key);
        self.told.remove(key);
        self.lost.remove(key);
        self.started.remove(key);
        self.budgets.remove(key);
        self.created.remove(key);
        self.hold(key, false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_end_is_news_once() {
        let at = |s| Timestamp::from_second(s).unwrap();
        let end = |id: &str, s| End {
            container: "buildkitd".into(),
            id: id.into(),
            at: at(s),
            code: 137,
            out_of_memory: true,
            said: None,
        };
        let mut memory = Dedup::default();
        assert_eq!(memory.news("p1", vec![end("a", 5)], at(10)), [], "it was before our time");
        assert_eq!(memory.news("p1", vec![end("b", 15)], at(10)).len(), 1);
        assert_eq!(memory.news("p1", vec![end("b", 15)], at(10)), []);
        assert_eq!(memory.news("p1", vec![end("c", 20)], at(10)).len(), 1);
        assert_eq!(memory.news("p2", vec![end("c", 20)], at(10)).len(), 1);
    }

    #[test]
    fn a_loss_is_news_once() {
        let at = |s| Timestamp::from_second(s).unwrap();
        let mut memory = Dedup::default();
        assert!(!memory.is_new_loss("p1", at(5), at(10)), "it was before our time");
        assert!(memory.is_new_loss("p1", at(15), at(10)));
        assert!(!memory.is_new_loss("p1", at(15), at(10)));
        memory.forget("p1");
        assert!(memory.is_new_loss("p1", at(15), at(10)));
    }

    #[test]
    fn the_start_of_each_pod_is_waited_for_once() {
        let mut memory = Dedup::default();
        assert_eq!(["a", "a", "b"].map(|uid| memory.is_new_pod("p1", uid)), [true, false, true]);
    }

    #[test]
    fn quiet_begins_when_the_last_build_ends() {
        let at = |s| Timestamp::from_second(s).unwrap();
        let mut memory = Dedup::default();
        assert_eq!(memory.quiet("p1", false, at(5)), Duration::ZERO);
        assert_eq!(memory.quiet("p1", false, at(8)), Duration::from_secs(3));
        assert_eq!(memory.quiet("p1", true, at(9)), Duration::ZERO);
        assert_eq!(memory.quiet("p1", false, at(20)), Duration::ZERO);
    }
    #[test]
    fn a_budget_is_written_once_while_the_watch_lags() {
        let at = |s| Timestamp::from_second(s).unwrap();
        let mut memory = Dedup::default();
        assert!(!memory.budget("p1", false, at(1)));
        memory.wrote_budget("p1", true, at(1));
        assert!(memory.budget("p1", false, at(2)), "created, and not shown yet");
        assert!(!memory.budget("p2", false, at(2)), "another project's");
        assert!(memory.budget("p1", true, at(3)), "shown");
        assert!(!memory.budget("p1", false, at(4)), "somebody else deleted it since");
        memory.wrote_budget("p1", false, at(5));
        assert!(!memory.budget("p1", true, at(6)), "deleted, and still shown");
        assert!(memory.budget("p1", true, at(36)), "a watch is believed in the end");
    }

    #[test]
    fn a_created_object_is_awaited_until_it_was_seen_and_for_a_second_at_most() {
        let at = |ms| Timestamp::from_millisecond(ms).unwrap();
        let mut memory = Dedup::default();
        memory.created("p1", Object::Service, at(0));
        memory.created("p1", Object::StatefulSet, at(100));
        assert_eq!(memory.unseen_for("p2", |_| false, at(200)), None, "another project's");
        let left = memory.unseen_for("p1", |object| object == Object::Service, at(200));
        assert_eq!(left, Some(Duration::from_millis(900)));
        assert_eq!(memory.unseen_for("p1", |_| true, at(300)), None);
        assert_eq!(memory.unseen_for("p1", |_| false, at(400)), None, "somebody has deleted them since");
        memory.created("p1", Object::Service, at(400));
        assert_eq!(memory.unseen_for("p1", |_| false, at(1400)), None, "a watch is believed in the end");
        assert!(memory.created.is_empty());
    }
}
