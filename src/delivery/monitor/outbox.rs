//! The stored lineage records that have events to send, and which of those events are done. IO: none.

use std::collections::{BTreeMap, BTreeSet};

use bko_delivery_core::lineage::Event;
use bko_delivery_core::lineage::record::{EventId, Record};
use bko_runtime::queue::Key;
use jiff::Timestamp;

/// The records of deleted PackageDeployments exist only here, so their total size is limited.
const MAX_DELETED_BYTES: usize = 8 << 20;

/// The records by the UID of their PackageDeployment.
#[derive(Default)]
pub(super) struct Outbox {
    entries: BTreeMap<String, Entry>,
    /// The UID whose turn it was last. Turns rotate, so that one tenant's events hold up no other's.
    last: String,
}

struct Entry {
    source: Source,
    record: Record,
    /// Events that were sent or given up, and that the stored record still lists.
    done: BTreeSet<EventId>,
}

/// Where a record comes from.
pub(super) enum Source {
    /// The status of this object.
    Stored(Key),
    /// The last status of a deleted object, with its size in bytes.
    Deleted(usize),
}

/// The next event to send.
pub(super) struct Due {
    uid: String,
    id: EventId,
    /// The event and its time, unless the record is damaged.
    pub(super) event: Option<(Event, Timestamp)>,
}

impl Entry {
    fn unsent(&self) -> impl Iterator<Item = EventId> {
        self.record.pending().filter(|id| !self.done.contains(id))
    }

    fn deleted_bytes(&self) -> usize {
        if let Source::Deleted(bytes) = self.source { bytes } else { 0 }
    }
}

impl Outbox {
    /// Replaces the record of an object. Returns the number of events that did not fit.
    pub(super) fn put(&mut self, uid: &str, source: Source, record: Record) -> usize {
        let earlier = self.entries.remove(uid).map(|entry| entry.done).unwrap_or_default();
        let done = record.pending().filter(|id| earlier.contains(id)).collect();
        let entry = Entry { source, record, done };
        let unsent = entry.unsent().count();
        let is_kept = match entry.source {
            Source::Stored(_) => unsent > 0 || !entry.done.is_empty(),
            Source::Deleted(bytes) => {
                unsent > 0
                    && bytes + self.entries.values().map(Entry::deleted_bytes).sum::<usize>() <= MAX_DELETED_BYTES
            }
        };
        if !is_kept {
            return unsent;
        }
        self.entries.insert(uid.to_owned(), entry);
        0
    }

    /// Forgets the records that are stored, since the next leader sends their events.
    pub(super) fn forget_stored(&mut self) {
        self.entries.retain(|_, entry| matches!(entry.source, Source::Deleted(_)));
    }

    /// The events that a pass can remove from an object's status.
    pub(super) fn done(&self, uid: &str) -> BTreeSet<EventId> {
        self.entries.get(uid).map(|entry| entry.done.clone()).unwrap_or_default()
    }

    pub(super) fn has_unsent(&self) -> bool {
        self.entries.values().any(|entry| entry.unsent().next().is_some())
    }

    /// The oldest unsent event of the object whose turn it is.
    pub(super) fn next_due(&mut self) -> Option<Due> {
        let later = self.entries.iter().filter(|(uid, _)| **uid > self.last);
        let due = later.chain(&self.entries).find_map(|(uid, entry)| {
            let id = entry.unsent().next()?;
            Some(Due { uid: uid.clone(), event: entry.record.event(&id), id })
        })?;
        self.last.clone_from(&due.uid);
        Some(due)
    }

    /// Notes that an event needs no further attempt. Returns the object whose status is due for a write, which is
    /// only after its last event, so that a backlog costs one write.
    pub(super) fn finish(&mut self, due: Due) -> Option<Key> {
        let entry = self.entries.get_mut(&due.uid)?;
        entry.done.insert(due.id);
        if entry.unsent().next().is_some() {
            return None;
        }
        if let Source::Stored(key) = &entry.source {
            return Some(key.clone());
        }
        self.entries.remove(&due.uid);
        None
    }
}

#[cfg(test)]
pub(super) mod tests {
    use bko_delivery_core::api::{PackageDeployment, Run, RunStatus};
    use bko_delivery_core::lineage::Subject;
    use bko_delivery_core::package::Package;

    use super::*;

    /// A record with both events of one run.
    pub(crate) fn failed_run(uid: &str, time: Timestamp) -> Record {
        let mut record = Record::default();
        record.follow_jobs(&[], &[Run { uid: uid.into(), status: RunStatus::Failed, ..Run::default() }], time);
        record.describe(&|_| Subject::new(&PackageDeployment::default(), &Package::default(), &[]));
        record
    }

    #[test]
    fn objects_take_turns_and_an_event_that_is_done_is_not_sent_again() {
        let (mut outbox, key) = (Outbox::default(), Key::new("dev", "a"));
        let record = || failed_run("run", Timestamp::UNIX_EPOCH);
        assert_eq!(outbox.put("b", Source::Deleted(1), record()), 0);
        assert_eq!(outbox.put("c", Source::Deleted(MAX_DELETED_BYTES), record()), 2);
        for (uid, woken) in [("a", None), ("b", None), ("a", Some(key.clone())), ("b", None)] {
            outbox.put("a", Source::Stored(key.clone()), record());
            let due = outbox.next_due().unwrap();
            assert_eq!(due.uid, uid);
            assert_eq!(outbox.finish(due), woken);
        }
        assert!(!outbox.has_unsent() && outbox.done("a").len() == 2);
        outbox.put("a", Source::Stored(key), Record::default());
        assert!(outbox.entries.is_empty());
    }
}
