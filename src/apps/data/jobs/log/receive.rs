//! Runs `pg_receivewal` into the spool, and keeps the server's slot.
//!
//! `pg_receivewal` would move a slot past all that it has written. So it streams without one, and the slot is moved from
//! here, once `ship` has read the log back from the place.

use std::convert::Infallible;
use std::time::Instant;

use anyhow::{Context as _, bail};
use bko_apps_data_core::dump::log::{SEGMENT, lsn, segment_start};
use jiff::Timestamp;

use super::failures::{Failures, say};
use super::server::Session;
use super::settings::Settings;
use super::spool::{Answer, Progress, Spool};
use crate::database::Database;
use crate::job::Job;
use crate::program::Program;

const LOST: &str =
    "the server discarded write-ahead log that was not archived yet, to save disk space; starting a new chain";
const DIVERGED: &str = "the server's write-ahead log does not continue the archived one; starting a new chain";

/// It ends only with a failure that has lasted.
pub(crate) fn run(job: &Job<'_>) -> anyhow::Result<()> {
    let settings = Settings::of(job)?;
    let mut failures = Failures::new(settings, job.work, "receive");
    loop {
        let Err(error) = stream(job, settings, &mut failures);
        std::thread::sleep(failures.add(error)?);
    }
}

/// One session, for as long as its connection and its slot last.
fn stream(job: &Job<'_>, settings: Settings, failures: &mut Failures) -> anyhow::Result<Infallible> {
    let (streamer, spool) = (job.streamer()?, Spool::of(job));
    let mut session = Session::open(&streamer)?;
    let mut progress = begin(&mut session)?;
    spool.begin(&progress)?;
    let (mut receiver, mut limit, mut stored) = (None::<Program>, 0, progress.start);
    let mut started = None::<Instant>;
    loop {
        match spool.answer(&progress) {
            Some(Answer::Stored(position)) => stored = stored.max(position),
            Some(Answer::Diverged) => return session.drop_slots(None).and_then(|()| bail!(DIVERGED)),
            None => {}
        }
        // The segment of the last stored byte stays, so that `ship` can compare it after a restart.
        progress.start = progress.start.max(segment_start(stored.saturating_sub(1)));
        let whole = spool.sweep(&progress)?;
        let server = session.look()?;
        let (_, held) = server.chain().filter(|(chain, _)| *chain == progress.chain).context(LOST)?;
        if held < progress.start {
            session.advance(&progress.chain, progress.start)?;
        }
        let written = server.written_by(&progress.session);
        progress.flushed = server.flushed;
        progress.received = progress.received.max(written.unwrap_or(0).max(whole).min(server.flushed));
        progress.mark(server.time()?, stored);
        spool.tell(&progress)?;

        if let Some(mut ended) = receiver.take_if(|program| !matches!(program.child.try_wait(), Ok(None))) {
            ended.finish()?;
        }
        let is_slow = started.is_none_or(|at| at.elapsed() >= settings.busy);
        let next = next_limit(limit, (progress.start, progress.flushed), settings.spool_bytes, is_slow);
        if let Some(next) = next.filter(|_| receiver.is_none()) {
            (limit, started) = (next, Some(Instant::now()));
            receiver = Some(start(&streamer, &spool, &progress, limit)?);
        } else if written.is_some() || receiver.is_none() {
            failures.end();
        }
        std::thread::sleep(settings.poll);
    }
}

/// Where the next `pg_receivewal` is to end, if one is to follow that which has ended at `last`.
///
/// Following the segment that is being written wakes two processes for each commit. So a fast log is fetched in whole
/// segments, which is as often as they can be stored.
fn next_limit(last: u64, (start, flushed): (u64, u64), spool_bytes: u64, is_slow: bool) -> Option<u64> {
    let whole = segment_start(flushed);
    let wanted = if whole > last.max(start) { Some(whole) } else { is_slow.then_some(whole + SEGMENT) };
    wanted.map(|limit| limit.min(start + spool_bytes)).filter(|limit| *limit > last)
}

/// Finds the server's chain, or begins one.
fn begin(session: &mut Session) -> anyhow::Result<Progress> {
    let server = session.look()?;
    session.drop_slots(server.chain().map(|(chain, _)| chain))?;
    if server.chain().is_none() {
        session.begin_chain(&server)?;
    }
    let (chain, held) = session.look()?.chain().context(LOST)?;
    let (session, start) = (format!("bko-log-{}", Timestamp::now().as_nanosecond()), segment_start(held));
    say(&format!("receiving the chain {} from {}", chain.name(), lsn(start)));
    Ok(Progress { session, chain, start, received: start, flushed: start, marks: Vec::new() })
}

/// It ends by itself once it is past `limit`, which bounds the spool.
fn start(streamer: &Database, spool: &Spool, progress: &Progress, limit: u64) -> anyhow::Result<Program> {
    spool.seed(progress)?;
    let mut command = streamer.command("pg_receivewal");
    command.args(["--no-loop", "--no-sync", "--status-interval=1", "--endpos", &lsn(limit)]);
    Program::start(command.arg("--directory").arg(spool.folder(progress)).env("PGAPPNAME", &progress.session))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_log_is_fetched_in_whole_segments_and_a_slow_one_is_followed() {
        let next = |last: u64, start: u64, whole: u64, is_slow| {
            let limit = next_limit(last * SEGMENT, (start * SEGMENT, whole * SEGMENT + 7), 4 * SEGMENT, is_slow);
            limit.map(|limit| limit / SEGMENT)
        };
        assert_eq!(next(0, 5, 5, true), Some(6), "a session begins");
        assert_eq!([next(6, 5, 8, false), next(6, 5, 8, true)], [Some(8); 2]);
        assert_eq!([next(8, 7, 8, false), next(8, 7, 8, true)], [None, Some(9)]);
        assert_eq!([next(6, 5, 20, true), next(9, 5, 20, true), next(9, 5, 9, true)], [Some(9), None, None]);
    }
}
