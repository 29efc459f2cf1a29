//! Downloads bases and the log that follows them, still encrypted, for a proof or a restore. IO: the place.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use bko_apps_data_core::dump::log::{BASE, BASES, Base, Piece, Stored, segment_name};
use bko_apps_data_core::job_failure::Failure;
use bko_backup::Place;
use bko_base::error::one_line;
use futures::{StreamExt as _, TryStreamExt as _};
use jiff::{SignedDuration, Timestamp};
use tokio::time::sleep;

use super::notes::{Earlier, Fetched, Taken};
use super::segment::{self, LONGEST_PIECE};
use super::settings::{self, Settings};
use super::survey::survey;
use crate::fetch::Others;
use crate::job::Job;
use crate::scratch::{lacks_room, size};
use crate::space::{self, Priority};

/// Pieces that are downloaded at once.
const AT_ONCE: usize = 4;
/// Small pieces are replaced by larger ones, so a listing may be out of date.
const ATTEMPTS: u32 = 4;
/// How far the clock of whoever has named a time may be ahead.
const SKEW: SignedDuration = SignedDuration::from_secs(10);
const MORE_SPACE: &str = "raise spec.backups.diskSpace";

/// What a restore is made from.
pub(crate) enum Source {
    /// It was downloaded.
    Log,
    /// The remark says why the log that is there is of no use.
    Dump { remark: Option<String> },
}

/// The step `fetch-log`: the log of the base that was taken, and the base before it with all the log since.
pub(crate) async fn for_proof(job: &Job<'_>) -> anyhow::Result<()> {
    let (Taken { base, .. }, place) = (job.note()?, settings::place(job)?);
    let stored = arrival(job, &place, &base).await?;
    let enough = |piece: &Piece| piece.to >= base.end;
    pieces(job, &place, &base, &enough).await?;
    let reaches = |other: &&Base| stored.follow(other, enough).is_some_and(|replay| replay.end >= base.end);
    let own = stored.bases.iter().filter(|other| other.chain == base.chain && other.key == base.key);
    let earlier = own.filter(|other| other.is_proved && other.at < base.at);
    let Some(earlier) = earlier.filter(reaches).max_by_key(|other| other.at) else { return Ok(()) };
    let downloaded = async {
        pieces(job, &place, earlier, &enough).await?;
        copy(job, &place, earlier, &job.work.join(Earlier::FILE)).await
    };
    Earlier { base: earlier.clone(), failure: downloaded.await.err().map(|error| one_line(&error)) }.write(job)
}

/// Waits until the place has the log that this base needs, for as long as it gets closer.
async fn arrival(job: &Job<'_>, place: &Place, base: &Base) -> anyhow::Result<Stored> {
    let (settings, mut moved, mut reached) = (Settings::of(job)?, Instant::now(), 0);
    loop {
        let stored = survey(place).await?;
        if stored.follow(base, |_| true).is_some() {
            return Ok(stored);
        }
        let last = stored.chains.get(&base.chain).and_then(|pieces| pieces.last());
        let end = last.map_or(0, |last| last.to.min(base.end));
        if end > reached {
            (moved, reached) = (Instant::now(), end);
        }
        // A listing may miss pieces that are being joined, so a hole counts only once it stays.
        let patience = if end == base.end { settings.heartbeat } else { settings.patience };
        let is_left = stored.chains.keys().any(|chain| chain.system == base.chain.system && *chain > base.chain);
        ensure!(!is_left, "the write-ahead log has had a gap since the base backup");
        let stalled = Failure::other("the write-ahead log after this base backup is not being archived");
        ensure!(moved.elapsed() < patience, stalled.hint("see the condition Log"));
        sleep(settings.poll).await;
    }
}

/// For the step `fetch`: takes the log if the order allows that, and if it comes as close to the wanted time as the dump
/// of the time `dumped`.
pub(crate) async fn for_restore(job: &Job<'_>, dumped: Option<Timestamp>, others: Others) -> anyhow::Result<Source> {
    if job.order.log.is_none() || job.order.name.is_some() {
        return Ok(Source::Dump { remark: None });
    }
    let (place, wanted) = (settings::place(job)?, job.order.not_after);
    let stored = caught_up(job, &place).await?;
    let Some(replay) = stored.choose(wanted).filter(|replay| Some(replay.until) >= dumped) else {
        let remark = match (wanted, stored.until().filter(|until| Some(*until) > dumped)) {
            _ if stored.bases.is_empty() && stored.until().is_none() => None,
            (Some(time), _) => Some(format!("the write-ahead log does not reach {time}")),
            (None, Some(until)) => {
                Some(format!("the write-ahead log continues to {until}, but no base backup leads there"))
            }
            (None, None) => dumped.is_none().then(|| "no base backup has the write-ahead log that it needs".into()),
        };
        return Ok(Source::Dump { remark });
    };
    let (base, latest) = (replay.base.clone(), wanted.unwrap_or(Timestamp::MAX));
    let (end, until) = pieces(job, &place, &base, &|piece| piece.until >= latest).await?;
    copy(job, &place, &base, &job.file()).await?;
    let unproved = (!base.is_proved).then(|| format!("the base backup {} was not verified", base.name));
    let later = stored.until().filter(|later| wanted.is_none() && *later > until);
    let later = later.map(|later| {
        format!("the write-ahead log continues to {later}, but only after a gap that no base backup covers")
    });
    let predecessor = stored.predecessor_until(&base).filter(|_| wanted.is_none()).map(|until| {
        format!("the log of an earlier server of this name reaches {until:.0}, and `--to {until:.0}` restores it")
    });
    let lacks_later_data = later.is_some();
    let warnings = unproved.into_iter().chain(later).chain(predecessor).collect();
    Fetched { base, end, until, warnings, lacks_later_data, others }.write(job)?;
    Ok(Source::Log)
}

/// What the place holds, once the log of a time that has only just passed has had its chance to arrive.
async fn caught_up(job: &Job<'_>, place: &Place) -> anyhow::Result<Stored> {
    let settings = Settings::of(job)?;
    let chance = SignedDuration::try_from(settings.heartbeat * 2)?;
    loop {
        let stored = survey(place).await?;
        let is_fresh = |time: &Timestamp| (-SKEW..chance).contains(&Timestamp::now().duration_since(*time));
        let is_short = |time: Timestamp| stored.choose(Some(time)).is_some_and(|replay| replay.until < time);
        if !job.order.not_after.filter(is_fresh).is_some_and(is_short) {
            return Ok(stored);
        }
        sleep(settings.poll).await;
    }
}

/// Downloads the log after a base, up to the first piece that is `enough`. Returns the position and the time that it
/// reaches.
async fn pieces(
    job: &Job<'_>,
    place: &Place,
    base: &Base,
    enough: &dyn Fn(&Piece) -> bool,
) -> anyhow::Result<(u64, Timestamp)> {
    let (folder, timeline, mut attempt) = (&place.below(&base.chain.name())?, base.chain.timeline, 0);
    let file =
        |piece: &Piece| segment::downloads(job).join(segment_name(timeline, piece.from)).join(piece.name(timeline));
    loop {
        attempt += 1;
        let download = async {
            let stored = survey(place).await?;
            let replay = stored
                .follow(base, enough)
                .with_context(|| format!("the write-ahead log of the base backup {} is missing", base.name))?;
            // The newest are replaced soonest.
            let missing = replay.pieces.iter().rev().filter(|piece| !file(piece).exists());
            let read = futures::stream::iter(missing).map(|piece| async move {
                anyhow::Ok((piece, folder.read(&piece.name(timeline)).await?.bytes(LONGEST_PIECE).await?))
            });
            let mut read = std::pin::pin!(read.buffered(AT_ONCE));
            let mut used = size(job.work);
            while let Some((piece, bytes)) = read.try_next().await? {
                space::check(job.work, Priority::Essential, used, bytes.len() as u64)?;
                used += bytes.len() as u64;
                make_room(job, used)?;
                write(&file(piece), &bytes).context("cannot write to the Job's disk")?;
            }
            anyhow::Ok((replay.end, replay.until))
        };
        match download.await {
            Err(_) if attempt < ATTEMPTS => {}
            ended => return ended,
        }
    }
}

/// A file that is there is whole.
fn write(file: &Path, bytes: &[u8]) -> std::io::Result<()> {
    file.parent().map(std::fs::create_dir_all).transpose()?;
    std::fs::write(file, bytes).inspect_err(|_| drop(std::fs::remove_file(file)))
}

fn make_room(job: &Job<'_>, bytes: u64) -> anyhow::Result<()> {
    lacks_room(job, "the base backup with its write-ahead log", bytes)
        .map_or(Ok(()), |lack| Err(lack.hint(MORE_SPACE).into()))
}

async fn copy(job: &Job<'_>, place: &Place, base: &Base, file: &Path) -> anyhow::Result<()> {
    let (bases, name) = (place.below(BASES)?, format!("{}{BASE}", base.name));
    let bytes = bases.list().await?.iter().find(|object| object.name == name).map_or(0, |object| object.size);
    make_room(job, size(job.work) + bytes)?;
    space::check(job.work, Priority::Essential, 0, bytes)?;
    let mut file = tokio::fs::File::create(file).await.context("cannot write to the Job's disk")?;
    let copied = bases.open(&name).await?.copy_to(&mut file).await;
    copied.map(drop).with_context(|| format!("cannot download the base backup {}", base.name))
}
