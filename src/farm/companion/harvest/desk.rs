//! The builds that are being read, and the spool. One thread at a time works on them, outside the runtime. So neither
//! a large log nor a volume that hangs takes more than that thread.
#![expect(clippy::disallowed_methods, reason = "shell: running builds are dated here")]

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bko_farm_core::insight::{Appraisal, Insight, Timings};
use bko_farm_core::observation::Build;
use bko_farm_history_core::harvest::{Draft, Ending, Options};
use bko_farm_history_core::report::Report;
use bollard_buildkit_proto::moby::buildkit::v1::StatusResponse;
use jiff::Timestamp;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};

use super::Place;
use super::spool::Spool;
use crate::daemon::{timestamp, vertex};

/// How long one piece of work may wait and take.
const DEADLINE: Duration = Duration::from_secs(60);

/// Output is taken in such pieces, and lines of this weight are stored at once.
const PIECE: usize = 4096;
const FRAME: usize = 256 << 10;

/// The age at which a checkpoint is replaced: if a step has changed, and else.
const CHANGED: Duration = Duration::from_secs(2);
const UNCHANGED: Duration = Duration::from_secs(30);

/// BuildKit's number for a step's standard error.
const STDERR: i64 = 2;

#[derive(Clone, Default)]
pub(super) struct SharedDesk(Arc<Mutex<Option<Desk>>>);

impl SharedDesk {
    pub(super) async fn open(&self, place: Place, now: Timestamp) -> io::Result<()> {
        self.locked(move |desk| {
            *desk = Some(Desk { spool: Spool::open(place, now)?, open: HashMap::new() });
            Ok(())
        })
        .await
    }

    pub(super) async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Desk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        self.locked(|desk| work(desk.as_mut().ok_or_else(|| io::Error::other("the spool is not open"))?)).await
    }

    async fn locked<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Option<Desk>) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let done = async {
            let mut desk = self.0.clone().lock_owned().await;
            spawn_blocking(move || work(&mut desk)).await
        };
        timeout(DEADLINE, done).await??
    }
}

pub(super) struct Desk {
    pub(super) spool: Spool,
    open: HashMap<String, Open>,
}

/// A build that is being read.
struct Open {
    draft: Draft,
    /// When its checkpoint was made, and how many vertices that has.
    checkpoint: Option<(Instant, usize)>,
    has_changed: bool,
}

impl Open {
    /// Stored lines name their steps by number, so the checkpoint with those numbers comes first.
    fn store(&mut self, spool: &mut Spool, reference: &str, timings: &Timings) {
        let is_due = self.checkpoint.is_none_or(|(at, vertices)| {
            at.elapsed() >= if self.has_changed { CHANGED } else { UNCHANGED }
                || (self.draft.waiting() > 0 && vertices < self.draft.vertices())
        });
        if is_due {
            spool.checkpoint(reference, &self.draft.checkpoint(timings, Timestamp::now()));
            (self.checkpoint, self.has_changed) = (Some((Instant::now(), self.draft.vertices())), false);
        }
        self.draft.store(|lines| spool.append(reference, lines));
    }

    fn end_log(&mut self, spool: &mut Spool, reference: &str) {
        self.draft.end_log();
        self.draft.store(|lines| spool.append(reference, lines));
    }
}

impl Desk {
    /// Prepares for a build's stream from its start. False if the build is final already.
    pub(super) fn begin(&mut self, build: Build, options: &Options) -> bool {
        let (reference, started) = (build.reference.clone(), build.started.unwrap_or_default());
        if self.spool.is_final(&reference) {
            return false;
        }
        let mut draft = Draft::begin(build, options, self.spool.fingerprints());
        self.spool.add(&reference, started);
        let (checkpoint, stored) = self.spool.recover(&reference);
        // The earlier checkpoint knows more than this draft, until the stream was repeated.
        let earlier = checkpoint.as_ref().map(|checkpoint| (Instant::now(), checkpoint.digests.len()));
        draft.resume(checkpoint, stored);
        self.open.insert(reference, Open { draft, checkpoint: earlier, has_changed: false });
        true
    }

    /// Takes a message of a build's stream.
    pub(super) fn take(&mut self, reference: &str, message: StatusResponse, timings: &Timings) {
        let Some(open) = self.open.get_mut(reference) else { return };
        let ended = message.vertexes.iter().filter(|vertex| vertex.completed.is_some());
        let ended: Vec<_> = ended.map(|vertex| vertex.digest.clone()).collect();
        open.has_changed |= !message.vertexes.is_empty();
        message.vertexes.into_iter().for_each(|told| open.draft.update(vertex(told)));
        for log in message.logs {
            let at = log.timestamp.and_then(timestamp);
            for piece in log.msg.chunks(PIECE) {
                open.draft.print(&log.vertex, log.stream == STDERR, at, piece);
                if open.draft.waiting() >= FRAME {
                    open.store(&mut self.spool, reference, timings);
                }
            }
        }
        ended.iter().for_each(|digest| open.draft.end_output(digest));
        for warning in message.warnings {
            let line = warning.ranges.first().and_then(|range| u32::try_from(range.start.as_ref()?.line).ok());
            open.draft.warn(&String::from_utf8_lossy(&warning.short), line.filter(|line| *line > 0));
        }
    }

    /// Stores what has come of a build.
    pub(super) fn store(&mut self, reference: &str, timings: &Timings) {
        if let Some(open) = self.open.get_mut(reference) {
            open.store(&mut self.spool, reference, timings);
        }
    }

    /// Makes a build final. Its steps are judged here only if the appraiser's verdicts are gone, and even then it gets
    /// the appraiser's figures if there are any.
    pub(super) fn end(&mut self, reference: &str, ending: Ending, judged: Judged, timings: &Timings) {
        let Some(mut open) = self.open.remove(reference) else { return };
        open.end_log(&mut self.spool, reference);
        let appraisal = judged.appraisal.or_else(|| open.draft.review(timings));
        let mut appraisal = appraisal.map(|own| Appraisal { insight: judged.insight.unwrap_or(own.insight), ..own });
        if let Some(appraisal) = &mut appraisal {
            open.draft.explain(appraisal, &ending.provenance, self.spool.fingerprints());
        }
        self.spool.finish(open.draft.end(ending, appraisal));
    }

    /// Makes a build final whose daemon has died under it, with what was seen of it.
    pub(super) fn lose(&mut self, reference: &str, timings: &Timings) {
        if let Some(mut open) = self.open.remove(reference) {
            open.end_log(&mut self.spool, reference);
            self.spool.finish(open.draft.checkpoint(timings, Timestamp::now()).lost(open.draft.stored()));
        } else if !self.spool.is_final(reference) {
            match self.spool.recover(reference) {
                (Some(checkpoint), stored) if checkpoint.report.summary.reference == reference => {
                    self.spool.finish(checkpoint.lost(&stored));
                }
                _ => self.spool.remove(reference),
            }
        }
    }

    /// Stops reading a build, and keeps what a later reader needs.
    pub(super) fn put_aside(&mut self, reference: &str, timings: &Timings) {
        if let Some(mut open) = self.open.remove(reference) {
            open.store(&mut self.spool, reference, timings);
        }
    }

    /// A build as it is now.
    pub(super) fn report(&mut self, reference: &str, timings: &Timings) -> io::Result<Option<Report>> {
        match self.open.get_mut(reference) {
            Some(open) => Ok(Some(open.draft.report(timings, Timestamp::now()))),
            None => self.spool.report(reference),
        }
    }
}

/// What the appraiser has made of a build.
#[derive(Default)]
pub(super) struct Judged {
    pub(super) insight: Option<Insight>,
    pub(super) appraisal: Option<Appraisal>,
}
