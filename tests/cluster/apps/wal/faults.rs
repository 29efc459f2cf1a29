//! The log under outages, kills and damage.

use std::io::{Read as _, Write as _};
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bko_apps_data_core::dump::log::{SEGMENT, position};
use bko_backup::Identity;
use bko_testkit::s3::Mode;
use bko_testkit::tcp_proxy::Moment;
use bko_testkit::{Cluster, eventually, in_time};
use jiff::Timestamp;

use super::world::{World, fails};
use bko_testkit::apps::wal_job::{BASE_STEPS, Job, RESTORE_STEPS};

async fn segments(world: &World, folder: &str) -> Result<usize> {
    Ok(world.server.sh(&format!("find {folder} -type f -size +1M")).await?.lines().count())
}

pub(super) async fn an_outage_fills_no_disk_and_a_new_base_closes_its_gap(cluster: Arc<Cluster>) -> Result<()> {
    let world = World::start(&cluster, 15).await?;
    world.base().await?;
    for (id, mode) in (0..).zip([Mode::Full, Mode::Cut, Mode::Truncated, Mode::Down]) {
        world.s3.set(mode);
        world.fill_segment(2 * id).await?;
        world.fill_segment(2 * id + 1).await?;
        world.is_ready(false).await?;
        let held = position(&world.server.admin("SELECT restart_lsn FROM pg_replication_slots").await?);
        let stored = world.stored().await?;
        let end = stored.chains.values().flatten().map(|piece| piece.to).max();
        ensure!(held.is_some() && held <= end, "{mode:?}: the slot is at {held:?}, past {stored:?}");
        world.s3.set(Mode::Plain);
        world.is_ready(true).await?;
        world.caught_up().await?;
    }
    world.restores_all().await?;
    let (before, rows) = (world.stored().await?, world.ids("app").await?);
    ensure!(before.chains.len() == 1 && before.spans().len() == 1, "{before:?}");

    world.s3.set(Mode::Down);
    let spool = world.pod.folder.join("work/spool").display().to_string();
    for id in 100..124 {
        world.fill_segment(id).await?;
        world.server.admin("CHECKPOINT").await?;
        let waiting = segments(&world, &spool).await.unwrap_or_default();
        let kept = segments(&world, "data/pg_wal").await?;
        ensure!(waiting <= 5 && kept <= 12, "the spool has {waiting} segments, and the server {kept}");
    }
    world.is_ready(false).await?;
    world.s3.set(Mode::Plain);
    let stored = world.caught_up().await?;
    ensure!(stored.wants_base() && stored.spans().len() == 1, "{stored:?}");
    let (report, found) = world.restore(None).await?;
    // The request that met the outage is repeated for a while, so its segment may still arrive.
    ensure!(matches!(found.strip_prefix(&rows[..]), Some([] | [100])), "want {rows:?}, found {found:?}");
    ensure!(report.warning.as_ref().is_some_and(|said| said.contains("after a gap")), "{report:?}");

    world.base().await?;
    let stored = world.stored().await?;
    ensure!(!stored.wants_base() && stored.spans().len() == 2, "{stored:?}");
    ensure!(world.server.admin("SELECT count(*) FROM pg_replication_slots").await? == "1");
    world.restores_all().await
}

/// Kills the steps of a Job at a request to the place.
async fn kill(world: &World, job: &Job, steps: &[&str], (method, text, moment): (&str, &str, Moment)) -> Result<()> {
    let trap = world.s3.trap(method, text, moment);
    tokio::select! {
        held = trap => Ok(held.map(drop)?),
        ended = job.run(steps) => bail!("no {method} of {text} has come: {ended:?}"),
    }
}

pub(super) async fn kills_lose_nothing(cluster: Arc<Cluster>) -> Result<()> {
    let mut world = World::start(&cluster, 15).await?;
    world.base().await?;
    let points = [
        ("PUT", Moment::BeforeSend),
        ("PUT", Moment::Midway),
        ("PUT", Moment::BeforeReply),
        ("GET", Moment::BeforeSend),
        ("DELETE", Moment::BeforeSend),
    ];
    for (id, (method, moment)) in (0..).zip(points) {
        let trap = world.s3.trap(method, ".zst.age", moment);
        world.insert(id).await?;
        let held = in_time("a piece is on its way", trap).await??;
        world.stream.ship.kill()?;
        drop(held);
        world.stream.ship.start_again()?;
        world.caught_up().await?;
    }
    world.stream.receive.kill()?;
    world.fill_segment(10).await?;
    world.stream.receive.start_again()?;
    world.insert(11).await?;
    world.server.crash("true").await?;
    world.insert(12).await?;
    world.caught_up().await?;
    // The pod goes with its spool.
    world.stream.ship.kill()?;
    world.fill_segment(13).await?;
    world.stream.receive.kill()?;
    std::fs::remove_dir_all(world.pod.folder.join("work/spool"))?;
    world.stream = world.pod.stream()?;

    let job = world.base_job()?;
    job.run(&BASE_STEPS[..3]).await?;
    for point in [("PUT", ".tar.zst.age?", Moment::Midway), ("PUT", ".tar.zst.age.json", Moment::BeforeSend)] {
        kill(&world, &job, &BASE_STEPS[3..], point).await?;
        ensure!(world.stored().await?.bases.len() == 1, "an unfinished base counts");
    }
    let job = world.restore_job(None).await?;
    kill(&world, &job, &RESTORE_STEPS, ("GET", ".tar.zst.age?", Moment::BeforeReply)).await?;
    world.restores_all().await?;

    world.base().await?;
    let stored = world.stored().await?;
    ensure!(stored.chains.len() == 1 && stored.spans().len() == 1, "{stored:?}");
    Ok(())
}

pub(super) async fn a_disk_that_was_set_back_begins_a_new_chain(cluster: Arc<Cluster>) -> Result<()> {
    let world = World::start(&cluster, 15).await?;
    // The server is behind the stored log when it is reached again, or has written past it.
    for (round, is_past) in [(1, false), (2, true)] {
        world.base().await?;
        world.server.admin("CHECKPOINT").await?;
        world.server.crash("cp -a data snapshot").await?;
        world.server.sql("app", &format!("INSERT INTO t SELECT generate_series({round}000, {round}500)")).await?;
        let (moment, rows) = (Timestamp::now(), world.ids("app").await?);
        world.caught_up().await?;

        world.stream.receive.kill()?;
        world.server.crash("rm -r data; mv snapshot data").await?;
        if is_past {
            world.fill_segment(round).await?;
        }
        world.stream.receive.start_again()?;
        eventually("a new chain has begun", async || {
            let stored = world.stored().await?;
            ensure!(stored.chains.len() == round as usize + 1 && stored.wants_base(), "{stored:?}");
            Ok(())
        })
        .await?;
        ensure!(world.restore(Some(moment)).await?.1 == rows, "the earlier history is spoiled");
    }
    world.base().await?;
    world.restores_all().await
}

pub(super) async fn a_damaged_log_is_never_taken_for_its_end(cluster: Arc<Cluster>) -> Result<()> {
    let world = World::start(&cluster, 15).await?;
    world.base().await?;
    world.fill_segment(1).await?;
    let damaged = position(&world.server.admin("SELECT pg_current_wal_insert_lsn()").await?).context("no position")?;
    world.fill_segment(2).await?;
    world.insert(3).await?;
    let stored = world.caught_up().await?;
    let (chain, pieces) = stored.chains.first_key_value().context("no chain")?;
    let piece = pieces.iter().find(|piece| piece.bytes() == SEGMENT && (piece.from..piece.to).contains(&damaged));
    let (place, name) = (world.place.below(&chain.name())?, piece.context("no piece")?.name(chain.timeline));
    let sealed = place.read(&name).await?.bytes(32 << 20).await?;

    place.delete(&name).await?;
    place.put(&name, &sealed[..sealed.len() - 1]).await?;
    fails(world.restore(None).await, &["replay: ", &name, "truncated or damaged", "hint: restore to an earlier"])?;

    // The server has written it so: only the checksum of one record is wrong.
    let (key, mut packed) = (Identity::from_hex(&"ab".repeat(32))?, Vec::new());
    bko_backup::decrypt(std::slice::from_ref(&key), sealed.as_slice())?.read_to_end(&mut packed)?;
    let file = world.server.folder.join("piece.zst");
    std::fs::write(&file, packed)?;
    let at = damaged % SEGMENT + 20;
    let spoil = format!("printf XXXX | dd of=piece bs=1 seek={at} conv=notrunc status=none");
    world.server.sh(&format!("zstd -qd piece.zst; {spoil}; zstd -qf piece")).await?;
    let mut cipher = bko_backup::encrypt(&[key.recipient()], Vec::new())?;
    cipher.write_all(&std::fs::read(file)?)?;
    place.delete(&name).await?;
    place.put(&name, &cipher.finish()?).await?;
    fails(world.restore(None).await, &["replay: ", "the write-ahead log is damaged at"])?;
    fails(world.restore(Some(Timestamp::now())).await, &["replay: ", "the write-ahead log is damaged at"])?;

    let report = world.base_job()?.report(&BASE_STEPS).await?;
    let warning = report.warning.clone().unwrap_or_default();
    ensure!(report.unproved.is_none() && warning.contains("the write-ahead log since the base backup"), "{report:?}");
    let spans = world.stored().await?.spans();
    ensure!(spans.len() == 2 && spans[0].from == spans[0].to, "{spans:?}");
    world.restores_all().await
}
