//! Stores what the spool holds, piece by piece, and reads each back before the slot may pass it.
//!
//! It keeps nothing that a kill could lose: after each failure, it learns from the place where to go on.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use bko_apps_data_core::dump::log::{Piece, SEGMENT, segment_start};
use bko_apps_data_core::job_failure::Failure;
use bko_backup::owner::NotOwner;
use bko_backup::{Hasher, Identity, Object, Place, Recipient};
use jiff::Timestamp;
use tokio::time::sleep;

use super::failures::Failures;
use super::ready::Ready;
use super::settings::{self, Settings};
use super::spool::{Answer, Progress, Spool};
use super::{segment, survey};
use crate::job::Job;
use crate::location;

struct Shipper<'a> {
    job: &'a Job<'a>,
    settings: Settings,
    spool: Spool,
    key: Identity,
    recipients: Vec<Recipient>,
    ready: Ready,
}

/// It ends only with a failure that has lasted.
pub(crate) async fn run(job: &Job<'_>) -> anyhow::Result<()> {
    let (settings, key, recipients) = (Settings::of(job)?, job.identity()?, job.all_recipients()?);
    let shipper = Shipper { job, settings, spool: Spool::of(job), key, recipients, ready: Ready::new(settings) };
    tokio::select! {
        ended = shipper.persist() => ended,
        ended = shipper.ready.serve() => ended,
    }
}

impl Shipper<'_> {
    async fn persist(&self) -> anyhow::Result<()> {
        let mut failures = Failures::new(self.settings, self.job.work, "ship");
        loop {
            let pause = match self.follow(&mut failures).await {
                Ok(()) => self.settings.poll,
                // Only a new container sees a folder that is mounted later.
                Err(error) if bko_backup::is_unmounted(&error) => return Err(error),
                Err(error) if error.is::<NotOwner>() => return Err(error),
                Err(error) => {
                    self.ready.set(false);
                    failures.add(error)?
                }
            };
            sleep(pause).await;
        }
    }

    /// How far the session of `earlier` is now, unless another has begun.
    fn progress(&self, earlier: &Progress) -> Option<Progress> {
        self.spool.progress().filter(|progress| progress.session == earlier.session)
    }

    /// Stores the log of one session.
    async fn follow(&self, failures: &mut Failures) -> anyhow::Result<()> {
        let Some(mut seen) = self.spool.progress() else { return Ok(()) };
        let place = settings::place(self.job)?.with_patience(Duration::ZERO).below(&seen.chain.name())?;
        let root = location::open(&self.job.order.place)?.with_patience(Duration::ZERO);
        let objects = place.list().await?;
        let mut open = survey::pieces(&objects, &seen.chain);
        if self.has_diverged(&place, &objects, &open, &seen).await? {
            self.ready.set(false);
            self.spool.reply(&seen, Answer::Diverged)?;
            while self.progress(&seen).is_some() {
                sleep(self.settings.poll).await;
            }
        }
        if open.last().is_none_or(|last| last.to < seen.start) {
            self.ready.set(false);
        }
        let mut stored_at = None::<Instant>;
        while let Some(progress) = self.progress(&seen) {
            let is_due = |piece: &Piece| {
                let is_idle = open.last().is_some_and(|last| last.to == piece.to);
                let pause = if is_idle { self.settings.heartbeat } else { self.settings.interval };
                piece.bytes() == SEGMENT || stored_at.is_none_or(|at| at.elapsed() >= pause)
            };
            if let Some(piece) = next(&open, &progress).filter(is_due) {
                location::require_ownership(&root).await?;
                self.store(&place, &progress, &piece).await?;
                self.spool.reply(&progress, Answer::Stored(piece.to))?;
                replace(&place, &progress, &mut open, piece).await;
                stored_at = Some(Instant::now());
                failures.end();
                self.ready.set(true);
            } else {
                if stored_at.is_some() && progress != seen {
                    self.ready.set(true);
                }
                sleep(self.settings.poll).await;
            }
            seen = progress;
        }
        Ok(())
    }

    /// Whether the last stored bytes are not the server's. Its disk may have been set back to a snapshot, with the slot
    /// on it. A piece that a killed run has not read back is checked by this too.
    async fn has_diverged(
        &self,
        place: &Place,
        objects: &[Object],
        pieces: &[Piece],
        session: &Progress,
    ) -> anyhow::Result<bool> {
        let Some(last) = pieces.iter().rfind(|piece| piece.bytes() > 0) else { return Ok(false) };
        let name = last.name(session.chain.timeline);
        while let Some(progress) = self.progress(session).filter(|progress| progress.start <= last.from) {
            if progress.flushed < last.to {
                return Ok(true);
            } else if progress.received < last.to {
                self.spool.reply(&progress, Answer::Stored(last.to))?;
                sleep(self.settings.poll).await;
                continue;
            }
            let sealed = place.read(&name).await?.bytes(segment::LONGEST_PIECE).await?;
            let is_whole = objects.iter().any(|object| object.name == name && object.size == sealed.len() as u64);
            let truncated = Failure::other(format!("{} was truncated when read back", place.locate(&name)));
            ensure!(is_whole, truncated.hint("check the storage"));
            let received = self.spool.bytes(&progress, last)?;
            return Ok(!segment::open(&self.key, &sealed, last).is_ok_and(|stored| stored == received));
        }
        Ok(false)
    }

    async fn store(&self, place: &Place, progress: &Progress, piece: &Piece) -> anyhow::Result<()> {
        let sealed = segment::seal(&self.recipients, &self.spool.bytes(progress, piece)?)?;
        let (name, mut hasher) = (piece.name(progress.chain.timeline), Hasher::default());
        hasher.update(&sealed);
        place.put(&name, &sealed).await?;
        let found = async { place.read(&name).await?.expecting(hasher.digest()).copy_to(&mut tokio::io::sink()).await };
        let found = found.await;
        if found.is_err() {
            let _ = place.delete(&name).await;
        }
        found.map(drop).with_context(|| format!("cannot read {} back", place.locate(&name)))
    }
}

/// Deletes the pieces that lie within a new one, and forgets those of earlier segments.
async fn replace(place: &Place, progress: &Progress, open: &mut Vec<Piece>, new: Piece) {
    for old in open.iter().filter(|old| old.from >= new.from) {
        // With a key that may not delete, they only take room.
        let _ = place.delete(&old.name(progress.chain.timeline)).await;
    }
    open.retain(|old| (segment_start(new.from)..new.from).contains(&old.from));
    open.push(new);
}

/// The piece that follows the `stored` ones, if it says more than they do. It takes in those before it that are no
/// larger, so a segment has few pieces, no byte is sent often, and a whole segment is one piece.
fn next(stored: &[Piece], progress: &Progress) -> Option<Piece> {
    let (end, known) = stored.last().map_or((0, Timestamp::UNIX_EPOCH), |last| (last.to, last.until));
    let mut from = end.max(progress.start);
    let start = segment_start(from);
    let to = progress.received.min(start + SEGMENT);
    let until = progress.until(to).map_or(known, |time| time.max(known));
    if to < from || (to == from && until == known) {
        return None;
    }
    for piece in stored.iter().rev().take_while(|piece| piece.from >= start) {
        if piece.bytes() > to - from {
            break;
        }
        from = from.min(piece.from);
    }
    Some(Piece { from: if to == start + SEGMENT { start } else { from }, to, until })
}

#[cfg(test)]
mod tests {
    use bko_apps_data_core::dump::log::Chain;

    use super::*;

    fn time(second: u64) -> Timestamp {
        Timestamp::from_second(second.cast_signed()).unwrap()
    }

    fn progress(start: u64, received: u64, second: u64) -> Progress {
        let (chain, marks) = (Chain { begun: time(0), system: 1, timeline: 1 }, vec![(received, time(second))]);
        Progress { session: String::new(), chain, start, received, flushed: received, marks }
    }

    #[test]
    fn a_slow_log_has_few_pieces_and_sends_little_twice() {
        let (mut stored, mut sent, mut most) = (Vec::<Piece>::new(), 0, 0);
        for step in 1..=4096 {
            let piece = next(&stored, &progress(0, step * 4096, step)).unwrap();
            stored.retain(|old| old.from < piece.from);
            assert_eq!(stored.last().map_or(0, |last| last.to), piece.from);
            stored.push(piece);
            (sent, most) = (sent + piece.bytes(), most.max(stored.len()));
        }
        assert_eq!((most, sent / SEGMENT), (12, 7));
        assert_eq!(stored, [Piece { from: 0, to: SEGMENT, until: time(4096) }]);
    }

    #[test]
    fn an_idle_log_gives_signs_of_life_and_a_backlog_claims_no_later_time() {
        let stored = [Piece { from: 0, to: 500, until: time(5) }];
        assert_eq!(next(&stored, &progress(0, 500, 5)), None);
        assert_eq!(next(&stored, &progress(0, 400, 9)), None);
        assert_eq!(next(&stored, &progress(0, 500, 9)), Some(Piece { from: 500, to: 500, until: time(9) }));
        assert_eq!(next(&stored, &progress(0, 3 * SEGMENT, 9)), Some(Piece { from: 0, to: SEGMENT, until: time(5) }));
        let after_a_gap = next(&stored, &progress(2 * SEGMENT, 2 * SEGMENT + 7, 9));
        assert_eq!(after_a_gap, Some(Piece { from: 2 * SEGMENT, to: 2 * SEGMENT + 7, until: time(9) }));
    }
}
