//! Takes a base with `pg_basebackup`, and stores it whatever has come of its proof.

use std::io::{self, BufReader, Read as _};
use std::time::Instant;

use anyhow::{Context as _, ensure};
use bko_apps_data_core::dump::job::Report;
use bko_apps_data_core::dump::log::{BASE, BASES, Base, Chain, FORMAT, Stored, position};
use bko_backup::{Digest, Place};
use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::json;

use super::notes::{Earlier, LOGGED, Taken};
use super::server::Session;
use super::settings::{self, Settings};
use super::survey::survey;
use crate::counts::{COUNT, Counts};
use crate::database::Database;
use crate::job::{CHUNK, Job};
use crate::program::Program;
use crate::promise;
use crate::retention::{self, Retention};
use crate::take::{LOCK, explain, write_encrypted};
use crate::trim;
use crate::upload::{note_expired, prune, store};
use crate::verdict::Verdict;

/// Of zstd.
const LEVEL: i32 = 3;
/// The first file of the tar is `backup_label`, which lies within so many bytes.
const HEAD: u64 = 4096;
/// Pieces that are deleted at once.
const AT_ONCE: usize = 8;

/// The step `take-base`.
pub(crate) fn take(job: &Job<'_>) -> anyhow::Result<()> {
    let (settings, streamer) = (Settings::of(job)?, job.streamer()?);
    let name = job.order.name.clone().context("the Job's instructions specify no backup")?;
    Session::way(&streamer).wait(|| false).context("cannot connect to the database")?;
    let mut session = Session::open(&streamer)?;
    let chain = streamed(&mut session, settings)?;
    let (digest, start, bytes) = copy(job, &streamer)?;

    let script = format!("{LOGGED}{LOCK}{}{COUNT}", include_str!("../sql/point.sql"));
    let printed = job.database()?.ask(&script).map_err(explain)?;
    let (point, counts) = printed.split_once('\n').context("psql returned no log position")?;
    let (point, counts) = (serde_json::from_str(point)?, Counts::parse(counts)?);
    // A replay stops only before a record. After the pause, the whole second that the server names lies after the copy.
    session.ask("SELECT pg_logical_emit_message(true, 'bko', 'base'::text);")?;
    session.ask("SELECT pg_sleep(1);")?;
    let server = session.look()?;
    ensure!(
        server.chain().is_some_and(|(now, _)| now == chain),
        "the write-ahead log had a gap during the base backup"
    );
    let base = Base {
        format: FORMAT,
        name,
        version: server.version,
        chain,
        start,
        end: server.flushed,
        at: server.time()?,
        bytes,
        is_proved: false,
        fails_since: None,
        key: job.key_id()?,
        recipients: job.recipients()?.iter().map(ToString::to_string).collect(),
    };
    job.write_note(&Taken { base, digest, point, counts })
}

/// The chain that is being streamed. A base is of no use without the log from its start on.
fn streamed(session: &mut Session, settings: Settings) -> anyhow::Result<Chain> {
    let begun = Instant::now();
    loop {
        if let Some((chain, _)) = session.look()?.chain() {
            return Ok(chain);
        }
        ensure!(
            begun.elapsed() < settings.heartbeat * 2,
            "the write-ahead log is not being streamed, so the database has no replication slot"
        );
        std::thread::sleep(settings.poll);
    }
}

/// Makes the Job's file. Returns its digest, the first position that it needs, and the size of the tar.
fn copy(job: &Job<'_>, streamer: &Database) -> anyhow::Result<(Digest, u64, u64)> {
    let mut command = streamer.command("pg_basebackup");
    command.args(["--pgdata=-", "--format=tar", "--wal-method=none", "--checkpoint=fast", "--no-estimate-size"]);
    let mut program = Program::start(&mut command)?;
    let mut tar = BufReader::with_capacity(CHUNK, program.child.stdout.take().context("no pipe")?);
    let (mut head, mut bytes) = (Vec::new(), 0);
    tar.by_ref().take(HEAD).read_to_end(&mut head)?;
    let digest = write_encrypted(job, &job.all_recipients()?, |cipher| {
        let mut compressed = zstd::stream::write::Encoder::new(cipher, LEVEL)?;
        bytes = io::copy(&mut head.as_slice().chain(tar), &mut compressed)?;
        compressed.finish().map(drop)
    });
    let digest = digest.context("cannot write the base backup to the Job's disk")?;
    program.finish()?;
    let label = String::from_utf8_lossy(&head);
    let start = label.split_once("START WAL LOCATION: ").and_then(|(_, rest)| position(rest.split(' ').next()?));
    Ok((digest, start.context("the base backup does not begin with its label")?, bytes))
}

/// The step `upload-base`. Expired bases are deleted with the log that only they need.
pub(crate) async fn upload(job: &Job<'_>) -> anyhow::Result<Report> {
    let (Taken { base, digest, counts, .. }, place) = (job.note()?, settings::place(job)?);
    let Verdict { unproved, warning, has_replayed_earlier, .. } = Verdict::read(job, &digest);
    let earlier = Earlier::read(job)?.filter(|_| unproved.is_none() && !has_replayed_earlier);
    let base = Base { is_proved: unproved.is_none(), fails_since: earlier.map(|earlier| earlier.base.at), ..base };
    let about = retention::mark(json!(base), base.is_proved);
    trim::make_space(job, digest.size, async || trim::oldest_base(&place).await).await?;
    store(job, &place.below(BASES)?, &format!("{}{BASE}", base.name), (base.at, &digest), about).await?;
    let proof = counts.proof(base.version);
    let mut report = Report { name: base.name, bytes: digest.size, proof, warning, unproved, ..Report::default() };
    if let Some(hours) = job.order.retention_hours {
        note_expired(&mut report, retire(&place, hours, &base.chain, base.is_proved).await);
    }
    Ok(report)
}

/// Bases go before their log, so a kill leaves none that lacks it.
async fn retire(place: &Place, hours: u32, current: &Chain, is_proved: bool) -> anyhow::Result<Vec<String>> {
    let hours = promise::in_force_at(&place.below(BASES)?, hours).await?;
    let bases = survey(place).await?.bases;
    let verified = Vec::from_iter(bases.iter().filter(|base| base.is_proved).map(|base| base.at));
    let window = is_proved.then(|| retention::base_window(&verified, hours));
    let retention = Retention { hours, window, is_verified: |about| Base::parse(about).map(|base| base.is_proved) };
    let expired = prune(&place.below(BASES)?, &retention, BASE).await?;
    if !is_proved && expired.is_empty() {
        return Ok(expired);
    }
    delete_unneeded_log(place, &survey(place).await?, current).await?;
    Ok(expired)
}

/// Deletes the log that no base needs. `current` is the chain of the newest verified base.
pub(crate) async fn delete_unneeded_log(place: &Place, stored: &Stored, current: &Chain) -> anyhow::Result<()> {
    let deletions = futures::stream::iter(stored.expired(current))
        .map(|(chain, piece)| async move { place.below(&chain.name())?.delete(&piece.name(chain.timeline)).await });
    deletions.buffer_unordered(AT_ONCE).try_collect::<()>().await
}
