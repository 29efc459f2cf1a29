//! The one writer of the records: a thread that takes the queued changes, applies each change by
//! the same pure functions as in a cluster, makes the outcome persistent in one write, publishes it
//! and answers.
//!
//! In: changes. Out: their outcomes, and an updated index. IO: the store.
#![expect(clippy::disallowed_methods, reason = "shell: operations are dated when they are applied")]

mod fanout;

use std::collections::HashMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use bko_farm_core::api::{BuildProjectSpec, CacheRoom};
use bko_farm_core::key::{ProjectKey, Repo, RepositoryIds};
use bko_farm_core::settings::Settings;
use bko_farm_core::status_ops::{self, Operation, Outcome};
use bko_farm_core::tenancy::{self, TenancyRefusal};
use bko_farm_core::{clones, lifecycle};
use bko_runtime::lock;
use jiff::Timestamp;
use tokio::sync::oneshot;

use super::index::Index;
use super::record::{ProcessId, StoredProject};
use super::store::{self, Store, StoreError};
use super::{address, chain};
use bko_farm_companion::reserve::Reserve;

/// What is asked of the writer.
#[derive(Debug)]
pub enum Change {
    /// An operation on the project's status.
    Apply(Operation),
    /// A project that may not exist yet. It counts as just made.
    Create(Box<BuildProjectSpec>),
    /// Pins the project to the repository with these ids.
    Pin(RepositoryIds),
    /// Unpins the project: the next repository that asks for it gets it.
    Unpin,
    /// Its daemon is this process, or none.
    Process(Option<ProcessId>),
    /// It counts as not used lately, unless builds are in flight; these are forgotten when they are cut.
    Rest {
        /// Whether builds in flight are cut.
        cut: bool,
    },
    /// What its cache holds.
    Room(CacheRoom),
    /// Its cache may have so many GiB.
    Resize(i32),
    /// Resets the project's future timestamps to now.
    Rewind,
    /// Its cache was reset: the next build exports to the cold cache, and a clone retires.
    Reset,
    /// Removes the project if it is a fork or a retiring clone that nothing wants.
    Reap,
    /// Removes the project.
    Remove,
}

/// Why a change did not take effect.
#[derive(Clone, Debug, thiserror::Error)]
pub enum WriteError {
    /// There is no such project.
    #[error("no such project")]
    Gone,
    /// The store cannot be written.
    #[error("{0}")]
    Store(String),
    /// No address is left.
    #[error("no loopback address is free for another project")]
    NoAddress,
    /// An ownership or quota rule refuses it.
    #[error(transparent)]
    Denied(TenancyRefusal),
    /// The farm is ending.
    #[error("the farm is shutting down")]
    Ended,
}

type StoreWriteResult = Result<Outcome, WriteError>;

struct Request {
    key: String,
    change: Change,
    answer: oneshot::Sender<StoreWriteResult>,
}

/// Requests that go out in one write.
const BATCH: usize = 1024;

/// A handle to the writer's thread.
#[derive(Debug)]
pub struct Writer {
    requests: Mutex<Option<Sender<Request>>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Writer {
    /// Starts the thread.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub fn start(
        store: Store,
        index: Arc<Index>,
        settings: Arc<Settings>,
        reserve: Reserve,
    ) -> std::io::Result<Arc<Self>> {
        let (requests, received) = channel();
        let thread = std::thread::Builder::new().name("writer".to_owned());
        let desk = Desk { store, index, settings, reserve };
        let thread = thread.spawn(move || desk.work(&received))?;
        Ok(Arc::new(Self { requests: Mutex::new(Some(requests)), thread: Mutex::new(Some(thread)) }))
    }

    /// Makes a change, and returns when it is persistent. Dropping the future
    /// does not take it back.
    ///
    /// # Errors
    /// See [`WriteError`]; nothing has changed then.
    pub async fn submit(&self, key: &str, change: Change) -> StoreWriteResult {
        let (answer, received) = oneshot::channel();
        {
            let requests = lock(&self.requests);
            let Some(requests) = &*requests else { return Err(WriteError::Ended) };
            let _ = requests.send(Request { key: key.to_owned(), change, answer });
        }
        received.await.unwrap_or(Err(WriteError::Ended))
    }

    /// Ends the thread when everything that was submitted is on disk.
    pub fn end(&self) {
        drop(lock(&self.requests).take());
        let thread = lock(&self.thread).take();
        if thread.is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the writer ended early");
        }
    }
}

/// What the thread works with.
struct Desk {
    store: Store,
    index: Arc<Index>,
    settings: Arc<Settings>,
    /// Room that is given back when the disk is full: a build that cannot be released would count for ever.
    reserve: Reserve,
}

/// Records as they will be once the batch is written.
type Draft = HashMap<String, Option<Arc<StoredProject>>>;

impl Desk {
    fn work(mut self, requests: &Receiver<Request>) {
        loop {
            let first = match self.store.due() {
                Some(due) => requests.recv_timeout(due),
                None => requests.recv().map_err(|_| RecvTimeoutError::Disconnected),
            };
            match first {
                Ok(first) => {
                    let more = requests.try_iter().take(BATCH - 1);
                    self.serve(std::iter::once(first).chain(more).collect());
                }
                Err(RecvTimeoutError::Timeout) => self.fold(),
                Err(RecvTimeoutError::Disconnected) => return self.fold(),
            }
            if self.store.due().is_some_and(|due| due.is_zero()) {
                self.fold();
            }
        }
    }

    /// Folds the journal into the base. If that fails, the journal still has everything.
    fn fold(&mut self) {
        if let Err(error) = self.store.fold() {
            tracing::error!(error = %chain(&error), "the state could not be written to its file, trying again");
        }
    }

    fn serve(&mut self, batch: Vec<Request>) {
        let now = Timestamp::now();
        let mut draft = Draft::new();
        let mut lasting = false;
        let mut answers = Vec::with_capacity(batch.len());
        let mut removed = Vec::new();
        for Request { key, change, answer } in batch {
            let removes = matches!(change, Change::Reap | Change::Remove).then(|| key.clone());
            lasting |= removes.is_some() || matches!(change, Change::Create(_));
            let outcome = self.apply(&mut draft, key.clone(), change, now);
            self.fan_out(&mut draft, &key, now);
            removed.extend(removes.filter(|_| matches!(outcome, Ok(Outcome::Done))));
            answers.push((answer, outcome));
        }
        // Unchanged records are not written.
        draft.retain(|key, record| self.index.get(key).as_deref() != record.as_deref());
        let changes: Vec<_> = draft.into_iter().collect();
        if !changes.is_empty() {
            if let Err(error) = self.write(&changes) {
                let error = WriteError::Store(chain(&error));
                tracing::error!(%error, "nothing can be changed");
                return answers.into_iter().for_each(|(answer, _)| drop(answer.send(Err(error.clone()))));
            }
            if lasting {
                self.fold();
            }
            self.index.publish(changes, removed);
        }
        for (answer, outcome) in answers {
            // The caller may be gone.
            let _ = answer.send(outcome);
        }
    }

    /// Writes changes, if need be into the room that was kept for that.
    fn write(&mut self, changes: &[store::Change]) -> Result<(), StoreError> {
        match self.store.write(changes) {
            Err(error) if error.lacks_room() && self.reserve.give().unwrap_or(false) => {
                tracing::warn!("the disk is full: the state is written to the space that was reserved for it");
                self.store.write(changes)
            }
            written => written,
        }
    }

    fn apply(&self, draft: &mut Draft, key: String, change: Change, now: Timestamp) -> StoreWriteResult {
        let known = draft.get(&key).cloned().unwrap_or_else(|| self.index.get(&key)).map(Arc::unwrap_or_clone);
        let (next, outcome) = match (change, known) {
            (Change::Create(_), Some(_)) => return Ok(Outcome::Nothing),
            (Change::Create(spec), None) => {
                self.room(draft, &spec).map_err(WriteError::Denied)?;
                let drafted = |a| draft.values().flatten().any(|record| record.address == a);
                let address = address::choose(&key, |a| drafted(a) || self.index.takes(a));
                let record = StoredProject::new(&key, *spec, address.ok_or(WriteError::NoAddress)?, now);
                (Some(record), Outcome::Done)
            }
            (_, None) => return Err(WriteError::Gone),
            (Change::Apply(operation), Some(mut record)) => {
                let outcome = status_ops::apply(&mut record.project, &operation, &self.settings, now);
                (Some(record), outcome)
            }
            (Change::Pin(ids), Some(mut record)) => {
                let metadata = &mut record.project.metadata;
                let Some(all) = tenancy::merged(Some(&ids), metadata, &key).map_err(WriteError::Denied)? else {
                    return Ok(Outcome::Nothing);
                };
                metadata.annotations.get_or_insert_default().extend(tenancy::annotations(&all));
                (Some(record), Outcome::Done)
            }
            (Change::Unpin, Some(mut record)) => {
                let had = tenancy::unpin(&mut record.project.metadata);
                (Some(record), if had { Outcome::Done } else { Outcome::Nothing })
            }
            (Change::Process(process), Some(known)) => (Some(StoredProject { process, ..known }), Outcome::Done),
            (Change::Reap, Some(known)) if !lifecycle::reap(&known.project, &self.settings, now) => {
                return Ok(Outcome::StillWanted);
            }
            (Change::Rewind, Some(known)) => match known.until(now) {
                Some(record) => (Some(record), Outcome::Done),
                None => return Ok(Outcome::Nothing),
            },
            (Change::Resize(gib), Some(mut record)) => {
                record.project.spec.cache_volume_gi = gib;
                (Some(record), Outcome::Done)
            }
            (Change::Room(room), Some(mut record)) => {
                record.project.status.get_or_insert_default().cache = Some(room);
                (Some(record), Outcome::Done)
            }
            (Change::Rest { cut }, Some(mut record)) => {
                let status = record.project.status.get_or_insert_default();
                if !cut && lifecycle::live_entries(status, self.settings.max_build, now).next().is_some() {
                    return Ok(Outcome::StillWanted);
                }
                (status.last_build_time, status.wake_until, status.inflight_builds) = (None, None, 0);
                status.inflight.clear();
                // A clone is hot: it stops only by retiring.
                clones::retire(&mut record.project);
                (Some(record), Outcome::Done)
            }
            (Change::Reset, Some(mut record)) => {
                record.project.status.get_or_insert_default().last_cache_export_grant = None;
                clones::retire(&mut record.project);
                (Some(record), Outcome::Done)
            }
            (Change::Reap | Change::Remove, Some(_)) => (None, Outcome::Done),
        };
        draft.insert(key, next.map(Arc::new));
        Ok(outcome)
    }
}

impl Desk {
    /// Whether its repository may have one project more.
    fn room(&self, draft: &Draft, spec: &BuildProjectSpec) -> Result<(), TenancyRefusal> {
        let (Ok(key), Ok(repo)) = (spec.key.parse::<ProjectKey>(), Repo::normalize(&spec.repo)) else { return Ok(()) };
        let known = self.index.all();
        let drafted = draft.values().flatten();
        let all = known.iter().chain(drafted).map(|record| &record.project.spec);
        let all = all.map(|spec| (spec.key.as_str(), spec.repo.as_str()));
        tenancy::room(all, &key, &repo, self.settings.max_projects_per_repository)
    }
}

#[cfg(test)]
mod tests;
