//! Reads one build to its end. One that runs and one that has ended are read alike, because BuildKit repeats the
//! stream from its start.

use std::io;
use std::time::Duration;

use bko_farm_core::insight::Timings;
use jiff::Timestamp;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use super::desk::{Desk, Judged, SharedDesk};
use super::source::{Record, Source};
use crate::appraiser::Ledger;
use crate::daemon::AskDaemon;

/// How often lines are stored, and so offered.
const STORE_EVERY: Duration = Duration::from_millis(200);

/// The first and the longest pause until the record is asked for again. It follows the end of the stream.
const PAUSE: (Duration, Duration) = (Duration::from_millis(25), Duration::from_secs(1));

/// How long the appraiser is waited for.
const APPRAISAL: Duration = Duration::from_secs(15);

/// Why a build was not read to its end. It is tried again.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadBuild {
    #[error(transparent)]
    Ask(#[from] AskDaemon),
    #[error("the build's progress stream was interrupted")]
    Broken,
    #[error("the reader of the build's progress panicked")]
    Panicked,
    #[error("cannot use the spool: {0}")]
    Spool(#[from] io::Error),
}

#[derive(Clone)]
pub(super) struct Reader {
    pub(super) source: Source,
    pub(super) desk: SharedDesk,
    pub(super) ledger: watch::Sender<Ledger>,
}

impl Reader {
    pub(super) async fn read(&self, reference: &str) -> Result<(), ReadBuild> {
        let read = self.read_to_end(reference).await;
        if read.is_err() {
            self.on_desk(reference, Desk::put_aside).await?;
        }
        read
    }

    async fn read_to_end(&self, reference: &str) -> Result<(), ReadBuild> {
        let Some(record) = self.source.record(reference).await? else {
            return Ok(self.on_desk(reference, Desk::lose).await?);
        };
        let (is_live, (build, options)) = (!record.has_ended, record.begin());
        if !self.desk.with(move |desk| Ok(desk.begin(build, &options))).await? {
            return Ok(());
        }
        let is_whole = self.follow(reference).await?;
        match self.last_record(reference, is_whole).await {
            // A stream that the history cannot repeat will not get better.
            Ok(Some(record)) if record.has_ended && (is_whole || !is_live) => self.end(reference, record).await,
            Ok(Some(_)) => Err(ReadBuild::Broken),
            Ok(None) => Ok(self.on_desk(reference, Desk::lose).await?),
            Err(AskDaemon::Gone(_)) if is_live && !is_whole => Ok(self.on_desk(reference, Desk::lose).await?),
            Err(error) => Err(error.into()),
        }
    }

    /// Hands the stream to the desk, and says whether it has ended in order.
    async fn follow(&self, reference: &str) -> io::Result<bool> {
        let Ok(mut stream) = self.source.status(reference).await else { return Ok(false) };
        let mut tick = interval(STORE_EVERY);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let message = tokio::select! {
                biased;
                _ = tick.tick() => None,
                message = stream.message() => Some(message),
            };
            match message {
                None => {
                    self.on_desk(reference, Desk::store).await?;
                    // On a slow volume the stream must still get its turn.
                    tick.reset();
                }
                Some(Ok(Some(message))) => {
                    self.on_desk(reference, |desk, reference, timings| desk.take(reference, message, timings)).await?;
                }
                Some(ended) => return Ok(ended.is_ok()),
            }
        }
    }

    /// The record after the stream. If that is whole, the build is about to end.
    async fn last_record(&self, reference: &str, is_whole: bool) -> Result<Option<Record>, AskDaemon> {
        let mut pause = PAUSE.0;
        loop {
            match self.source.record(reference).await {
                Ok(Some(record)) if is_whole && !record.has_ended => {}
                // The connection to a daemon that has just died fails in other ways first.
                Err(AskDaemon::Refused(..)) if pause < PAUSE.1 => {}
                answer => return answer,
            }
            sleep(pause).await;
            pause = (2 * pause).min(PAUSE.1);
        }
    }

    async fn end(&self, reference: &str, record: Record) -> Result<(), ReadBuild> {
        self.on_desk(reference, Desk::store).await?;
        let ending = self.source.ending(record).await;
        let judged = self.judged(reference, ending.at).await;
        Ok(self.on_desk(reference, |desk, reference, timings| desk.end(reference, ending, judged, timings)).await?)
    }

    async fn judged(&self, reference: &str, ended: Timestamp) -> Judged {
        let mut ledger = self.ledger.subscribe();
        drop(timeout(APPRAISAL, ledger.wait_for(|ledger| ledger.is_done_with(reference, ended))).await);
        let mut judged = Judged::default();
        self.ledger.send_modify(|ledger| (judged.insight, judged.appraisal) = ledger.take(reference));
        judged
    }

    async fn on_desk(
        &self,
        reference: &str,
        work: impl FnOnce(&mut Desk, &str, &Timings) + Send + 'static,
    ) -> io::Result<()> {
        let (reference, timings) = (reference.to_owned(), self.ledger.borrow().timings());
        let work = move |desk: &mut Desk| {
            work(desk, &reference, &timings);
            Ok(())
        };
        self.desk.with(work).await
    }
}
