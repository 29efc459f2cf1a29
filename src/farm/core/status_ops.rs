//! Operations on a project's status: pure functions of the object and the
//! time. Every write of a status, by whichever role, is a batch of these, so
//! that no writer can undo another's work.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::api::{BuildProject, BuildProjectStatus, CacheRoom, EndedBuild, Gate, InflightEntry, LAST_BUILDS, Pause};
use crate::callers::{self, Caller};
use crate::clones;
use crate::cold_cache;
use crate::discard;
use crate::future_times;
use crate::lifecycle::{self, Want};
use crate::roll::{self, Cause, Roll, RollFacts};
use crate::settings::Settings;
use crate::status::Report;
use crate::volume::{self, VolumeReport};

/// One operation.
#[derive(Clone, Debug)]
pub enum Operation {
    /// A build was routed here. `id` is the digest of its identifier.
    Begin {
        /// Digest of the build's identifier.
        id: String,
    },
    /// The same, unless the daemon is saturated: a clone could take the build.
    BeginUnsaturated {
        /// Digest of the build's identifier.
        id: String,
    },
    /// A client replaces a route that it holds. The outcome is `Nothing` unless that route can be renewed here.
    Renew {
        /// Digest of the new identifier.
        id: String,
        /// Digest of the identifier that the client holds. It stays in flight until it is released.
        previous: String,
    },
    /// An operation that begins a build, and who asked for it.
    By(Box<Operation>, Caller),
    /// A build was released; without a digest, the oldest one.
    End {
        /// Digest of the build's identifier.
        id: Option<String>,
    },
    /// Nobody has used these builds: neither a build nor a stream is there.
    Expire {
        /// Digests of their identifiers.
        ids: Vec<String>,
    },
    /// Somebody asked for the daemon without a build.
    Touch,
    /// A build asks for this interval's export to the cold cache. It has it if the outcome is `Done`.
    GrantExport,
    /// A client dialled the daemon through the gateway.
    Wake,
    /// The daemon is wanted for [`lifecycle::WAKE`], whatever its idle time. This counts as no use.
    Hold,
    /// What the reconcile observed.
    Report(Box<Report>),
    /// What the daemon's history says of builds that ended.
    Ended(Box<Ended>),
    /// The bytes in the cache as BuildKit counts them; `None` if they cannot be counted.
    CacheMeasured(Option<i64>),
    /// What the reconcile observed of the volume or its snapshots.
    Volume(Box<VolumeReport>),
    /// The daemon went down for the sake of its volume.
    Paused {
        /// The epoch of its closed gate.
        epoch: i64,
    },
    /// The cache is to be deleted, or its deletion has advanced.
    Discard(discard::Change),
    /// The daemon is about to be taken down.
    CloseGate(Closing),
    /// The daemon may be used again, if this closing of its gate is the last.
    OpenGate {
        /// The epoch under which it was closed.
        epoch: i64,
    },
}

impl Operation {
    /// Adds the caller, if it is known.
    #[must_use]
    pub fn by(self, caller: Option<&Caller>) -> Self {
        match caller {
            Some(caller) => Self::By(Box::new(self), caller.clone()),
            None => self,
        }
    }
}

/// Builds that ended, and the room on the cache volume then.
#[derive(Clone, Debug, PartialEq)]
pub struct Ended {
    /// In any order.
    pub builds: Vec<EndedBuild>,
    /// The room on the cache volume, if known.
    pub cache: Option<CacheRoom>,
}

/// Why a gate is closed, hence what must hold for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Closing {
    /// Nothing wants the daemon any more.
    Idle,
    /// The daemon is recreated because of this observation, and no build is in flight.
    Roll(RollFacts),
    /// It is made anew whatever runs there: it is broken, or long overdue.
    Force(RollFacts),
    /// Its volume needs a restart, and no build is in flight.
    Pause,
}

impl Closing {
    /// Whether the reason still holds.
    pub fn holds(self, project: &BuildProject, settings: &Settings, now: Timestamp) -> bool {
        match self {
            Self::Idle => lifecycle::want(project, settings, now) == Want::Zero,
            Self::Roll(seen) => {
                matches!(roll::decide(project, seen, settings, now), Roll::Now(cause) if !cause.is_forced())
            }
            Self::Pause => volume::is_idle(project, settings, now),
            Self::Force(seen) => {
                matches!(roll::decide(project, seen, settings, now), Roll::Now(Cause::Overdue | Cause::Broken))
            }
        }
    }
}

/// What an operation did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The operation took effect.
    Done,
    /// Nothing matched, or nothing had to change.
    Nothing,
    /// Refused: this many builds are in flight.
    Saturated(usize),
    /// Refused: the daemon is wanted.
    StillWanted,
    /// Refused: no authorised caller has routed to the daemon lately.
    Forgotten,
    /// Refused: the cache is being deleted, and the build has to wait for that.
    Discarding,
}

/// Routes kept in `recentBuildTimes`.
const RECENT_ROUTES: usize = 30;

/// Applies one operation to the project's status.
pub fn apply(project: &mut BuildProject, operation: &Operation, settings: &Settings, now: Timestamp) -> Outcome {
    adopt(project, now);
    let outcome = match operation {
        Operation::Begin { id } => begin(project, id, settings, now),
        Operation::BeginUnsaturated { id } => {
            saturated(project, id, settings, now).unwrap_or_else(|| begin(project, id, settings, now))
        }
        Operation::Renew { id, previous } => renew(project, id, previous, settings, now),
        Operation::By(begin, caller) => {
            let before = status(project).inflight.last().map(|entry| entry.id.clone());
            let outcome = apply(project, begin, settings, now);
            let added = status(project).inflight.last().filter(|entry| Some(&entry.id) != before.as_ref());
            if let Some(since) = added.map(|entry| entry.since.0) {
                callers::note(status(project), caller, since);
            }
            outcome
        }
        Operation::End { id: Some(id) } => end(status(project), |entries| entries.iter().position(|e| &e.id == id)),
        Operation::End { id: None } => end(status(project), oldest),
        Operation::Expire { ids } => {
            let entries = &mut status(project).inflight;
            let before = entries.len();
            entries.retain(|entry| !ids.contains(&entry.id));
            if entries.len() < before { Outcome::Done } else { Outcome::Nothing }
        }
        Operation::Touch => {
            note_use(status(project), now);
            Outcome::Done
        }
        Operation::GrantExport => {
            if cold_cache::grant(project, settings, now) {
                Outcome::Done
            } else {
                Outcome::Nothing
            }
        }
        Operation::Wake => wake(project, settings, now),
        Operation::Hold => hold(status(project), now),
        Operation::Report(report) => {
            let max_build = settings.max_build;
            let status = status(project);
            future_times::reset(status, future_times::TOLERANCE, now);
            status.wake_until = status.wake_until.take().filter(|until| now < until.0);
            status.inflight.retain(|entry| lifecycle::age(entry.since.0, now) <= max_build);
            report.apply(status, now);
            Outcome::Done
        }
        Operation::Ended(ended) => remember_builds(status(project), ended),
        Operation::CacheMeasured(bytes) => remember_cache_size(status(project), *bytes),
        Operation::Volume(report) => {
            report.apply(status(project), now);
            Outcome::Done
        }
        Operation::Paused { epoch } => {
            status(project).last_pause = Some(Pause { epoch: *epoch, since: Time(whole_second(now)) });
            Outcome::Done
        }
        Operation::Discard(change) => discard::apply(project, change, settings, now),
        Operation::CloseGate(closing) => close(project, *closing, settings, now),
        Operation::OpenGate { epoch } => match &mut status(project).gate {
            // A delayed writer may find the gate closed again, under a later epoch.
            gate if gate.epoch == *epoch => set_gate(gate, false),
            _ => Outcome::Nothing,
        },
    };
    let status = status(project);
    callers::settle(status, now);
    status.inflight_builds = i32::try_from(status.inflight.len()).unwrap_or(i32::MAX);
    outcome
}

fn status(project: &mut BuildProject) -> &mut BuildProjectStatus {
    project.status.get_or_insert_default()
}

fn begin(project: &mut BuildProject, id: &str, settings: &Settings, now: Timestamp) -> Outcome {
    let (fork, is_blocked) = (lifecycle::is_fork(project), discard::blocks_builds(project));
    let status = status(project);
    // A write whose answer was lost is applied again: it must not count twice.
    if status.inflight.iter().any(|entry| entry.id == id) {
        return Outcome::Done;
    }
    if is_blocked {
        return Outcome::Discarding;
    }
    let live = lifecycle::live_entries(status, settings.max_build, now).count();
    if live >= settings.max_inflight {
        return Outcome::Saturated(live);
    }
    status.inflight.retain(|entry| lifecycle::age(entry.since.0, now) <= settings.max_build);
    status.inflight.push(InflightEntry { id: id.to_owned(), since: Time(now) });
    note_use(status, now);
    if !fork {
        remember(&mut status.recent_build_times, now);
    }
    Outcome::Done
}

fn note_use(status: &mut BuildProjectStatus, now: Timestamp) {
    (status.last_build_time, status.stopped_after) = (Some(Time(whole_second(now))), None);
    discard::note_use(status);
}

/// Registers the successor of a live entry. It adds nothing to the cadence, and a reset that still waits admits it.
fn renew(project: &mut BuildProject, id: &str, previous: &str, settings: &Settings, now: Timestamp) -> Outcome {
    let reset = discard::pending(project).filter(|_| discard::blocks_builds(project)).cloned();
    let is_retiring = lifecycle::is_retiring(project);
    let status = status(project);
    let is_repeated = status.inflight.iter().any(|entry| entry.id == id);
    if is_repeated {
        return Outcome::Done;
    }
    let live: Vec<_> = lifecycle::live_entries(status, settings.max_build, now).collect();
    let Some(held) = live.iter().find(|entry| entry.id == previous) else { return Outcome::Nothing };
    let since = match reset {
        Some(reset) if reset.committed => return Outcome::Nothing,
        // The entry is dated at the request, so that renewals delay a reset for `max_build` at most.
        Some(reset) => held.since.0.max(reset.since.0).min(now),
        None if is_retiring => return Outcome::Nothing,
        None => now,
    };
    if live.len() >= settings.max_inflight {
        return Outcome::Saturated(live.len());
    }
    let successor = InflightEntry { id: id.to_owned(), since: Time(since) };
    status.inflight = live.into_iter().cloned().chain([successor]).collect();
    note_use(status, now);
    Outcome::Done
}

/// The refusal of a build beyond the mark. A build that is registered already stays where it is.
fn saturated(project: &BuildProject, id: &str, settings: &Settings, now: Timestamp) -> Option<Outcome> {
    let known = project.status.iter().flat_map(|status| &status.inflight).any(|entry| entry.id == id);
    let builds = clones::inflight(project, settings, now);
    let is_saturated = !known && !discard::blocks_builds(project) && builds >= clones::mark(settings);
    is_saturated.then_some(Outcome::Saturated(builds))
}

/// Keeps the newest builds. Nothing changes unless one is new, so that a steady farm causes no
/// write however often its history is reported.
fn remember_builds(status: &mut BuildProjectStatus, ended: &Ended) -> Outcome {
    let known = |builds: &[EndedBuild], build: &EndedBuild| builds.iter().any(|b| b.reference == build.reference);
    let mut builds = status.last_builds.clone();
    let new = ended.builds.iter().filter(|build| !known(&status.last_builds, build));
    let all = Vec::from_iter(status.last_builds.iter().chain(&ended.builds).cloned());
    builds.extend(new.map(|build| callers::attribute(&status.callers, &all, build.clone())));
    builds.sort_by_key(|build| std::cmp::Reverse(build.completed.0));
    builds.truncate(LAST_BUILDS);
    if builds.iter().all(|build| known(&status.last_builds, build)) {
        return Outcome::Nothing;
    }
    status.last_builds = builds;
    status.cache = ended.cache.or(status.cache);
    Outcome::Done
}

/// Ignores a change of less than both 1% and 1 MiB, so that a fully cached build causes no further write.
fn remember_cache_size(status: &mut BuildProjectStatus, bytes: Option<i64>) -> Outcome {
    let is_close = |(old, new): (i64, i64)| old.abs_diff(new) < (old.unsigned_abs() / 100).min(1 << 20);
    if status.cache_bytes.zip(bytes).is_some_and(is_close) || status.cache_bytes == bytes {
        return Outcome::Nothing;
    }
    status.cache_bytes = bytes;
    Outcome::Done
}

/// A daemon that is wanted for long enough anyway needs no wake, so that dials
/// of a warm project write nothing. A wake renews no window: it is no route.
fn wake(project: &mut BuildProject, settings: &Settings, now: Timestamp) -> Outcome {
    if lifecycle::want(project, settings, now + lifecycle::WAKE_LEFT) != Want::Zero {
        return Outcome::Nothing;
    }
    if !lifecycle::wakeable(project, settings, now) {
        return Outcome::Forgotten;
    }
    discard::note_use(status(project));
    hold(status(project), now)
}

fn hold(status: &mut BuildProjectStatus, now: Timestamp) -> Outcome {
    status.wake_until = Some(Time(now + lifecycle::WAKE));
    Outcome::Done
}

/// Adds a route to the cadence. When the list is full, routes that share a quarter-hour with
/// another are dropped first: a burst must not erase the day before it.
fn remember(recent: &mut Vec<Time>, now: Timestamp) {
    recent.push(Time(whole_second(now)));
    recent.retain(|t| lifecycle::age(t.0, now) < lifecycle::CADENCE_WINDOW);
    while recent.len() > RECENT_ROUTES {
        let same = |pair: &[Time]| lifecycle::quarter_hour(pair[0].0) == lifecycle::quarter_hour(pair[1].0);
        let spare = recent.windows(2).position(same).unwrap_or(0);
        recent.remove(spare);
    }
}

/// Statuses of older controllers may count builds without listing them. Each
/// gets an entry as old as the last build, so that it holds the daemon and
/// expires like any other.
fn adopt(project: &mut BuildProject, now: Timestamp) {
    let Some(status) = &mut project.status else { return };
    if !status.inflight.is_empty() {
        return;
    }
    let since = status.last_build_time.clone().unwrap_or(Time(now));
    let count = usize::try_from(status.inflight_builds).unwrap_or(0).min(super::api::MAX_INFLIGHT);
    status.inflight = (0..count).map(|i| InflightEntry { id: format!("adopted-{i}"), since: since.clone() }).collect();
}

fn end(status: &mut BuildProjectStatus, find: impl Fn(&[InflightEntry]) -> Option<usize>) -> Outcome {
    match find(&status.inflight) {
        Some(index) => {
            status.inflight.remove(index);
            Outcome::Done
        }
        None => Outcome::Nothing,
    }
}

/// The oldest entry is also the first to have expired, if any has.
fn oldest(entries: &[InflightEntry]) -> Option<usize> {
    entries.iter().enumerate().min_by_key(|(_, entry)| entry.since.0).map(|(index, _)| index)
}

fn close(project: &mut BuildProject, closing: Closing, settings: &Settings, now: Timestamp) -> Outcome {
    if closing.holds(project, settings, now) { set_gate(&mut status(project).gate, true) } else { Outcome::StillWanted }
}

fn set_gate(gate: &mut Gate, closed: bool) -> Outcome {
    if gate.closed == closed {
        return Outcome::Nothing;
    }
    *gate = Gate { closed, epoch: gate.epoch + 1 };
    Outcome::Done
}

/// Times that people read carry whole seconds, as the reference writes them.
fn whole_second(now: Timestamp) -> Timestamp {
    Timestamp::from_second(now.as_second()).unwrap_or(now)
}

#[cfg(test)]
mod tests;
