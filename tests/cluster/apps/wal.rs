//! The program that stores a database's log and its bases, proves them and replays them, against real servers.

mod faults;
mod world;

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_data_core::dump::job::NO_BACKUP;
use bko_apps_data_core::dump::log::{BASES, Piece, segment_start};
use bko_testkit::{Cluster, Part, Test, repository, test};
use jiff::Timestamp;

use self::world::{World, fails};
use crate::apps::wal;
use bko_testkit::apps::wal_job::{BASE_STEPS, RESTORE_STEPS, Server};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(wal::a_database_returns_to_the_moment_before_a_delete),
        test!(wal::so_does_one_of_postgresql_18).only_in(Part::Soak),
        test!(wal::stock_programs_replay_the_log_as_the_manual_says).variant(),
        test!(wal::a_restore_takes_what_comes_closest_and_says_when_that_falls_short).variant(),
        test!(wal::old_bases_go_with_their_log_and_a_miscounted_one_takes_none_along).variant(),
        test!(wal::faults::an_outage_fills_no_disk_and_a_new_base_closes_its_gap).variant(),
        test!(wal::faults::kills_lose_nothing).only_in(Part::Soak),
        test!(wal::faults::a_disk_that_was_set_back_begins_a_new_chain).variant(),
        test!(wal::faults::a_damaged_log_is_never_taken_for_its_end).variant(),
    ]
}

async fn a_database_returns_to_the_moment_before_a_delete(cluster: Arc<Cluster>) -> Result<()> {
    before_a_delete(&World::start(&cluster, 15).await?).await
}

async fn so_does_one_of_postgresql_18(cluster: Arc<Cluster>) -> Result<()> {
    let world = World::start(&cluster, 18).await?;
    before_a_delete(&world).await?;
    by_the_manual(&world).await?;

    // The log of 15 is replayed by 15, and fills a database of 18.
    let old = World::start(&cluster, 15).await?;
    old.base().await?;
    old.insert(7).await?;
    old.caught_up().await?;
    world.restore_job(None).await?;
    let new = world.server.job(&old.s3, "copy")?;
    fails(new.run(&RESTORE_STEPS).await, &["replay: ", "it is from PostgreSQL 15", "has 18"])?;
    let mut replay = old.server.job(&old.s3, "copy")?;
    replay.folder.clone_from(&new.folder);
    replay.run(&["replay"]).await?;
    new.report(&["restore"]).await?;
    ensure!(world.ids("copy").await? == [7]);
    Ok(())
}

async fn before_a_delete(world: &World) -> Result<()> {
    let odd = "CREATE UNLOGGED TABLE fleeting AS SELECT 1; ALTER DATABASE app SET work_mem = '7MB'";
    world.server.sql("app", odd).await?;
    ensure!(world.stored().await?.wants_base());
    // When each row was sent, and when it was acknowledged.
    let (mut rows, has_ended) = (Vec::new(), Cell::new(false));
    let write = async {
        while !has_ended.get() {
            let sent = Timestamp::now();
            world.insert(u32::try_from(rows.len())?).await?;
            rows.push((sent, Timestamp::now()));
            // The pace of the writes, which leaves time between two rows.
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        anyhow::Ok(())
    };
    let delete = async {
        world.base().await?;
        world.server.admin("SELECT pg_switch_wal()").await?;
        let moment = Timestamp::now();
        world.server.sql("app", "DELETE FROM t").await?;
        has_ended.set(true);
        anyhow::Ok(moment)
    };
    let ((), moment) = tokio::try_join!(write, delete)?;

    let (report, found) = world.restore(Some(moment)).await?;
    let emptied =
        Some("the unlogged tables public.fleeting are empty, because their rows are not in the write-ahead log");
    ensure!(report.instant == Some(moment) && report.warning.as_deref() == emptied, "{report:?}");
    let acknowledged = rows.iter().filter(|(_, acknowledged)| *acknowledged <= moment).count();
    let sent = rows.iter().filter(|(sent, _)| *sent <= moment).count();
    ensure!(acknowledged > 0 && (acknowledged..=sent).contains(&found.len()), "{acknowledged} to {sent}: {found:?}");
    ensure!(found.iter().copied().eq(0..u32::try_from(found.len())?), "{found:?}");
    ensure!(world.server.sql("copy", "SELECT current_setting('work_mem'), count(*) FROM fleeting").await? == "7MB|0");

    // No commit follows this time.
    world.insert(1_000_000).await?;
    let idle = Timestamp::now();
    let (report, found) = world.restore(Some(idle)).await?;
    ensure!(report.instant == Some(idle) && report.warning.as_deref() == emptied, "{report:?}");
    ensure!(found == world.ids("app").await?, "{found:?}");
    let stored = world.stored().await?;
    ensure!(!stored.wants_base() && matches!(stored.spans()[..], [span] if span.to >= idle), "{stored:?}");
    Ok(())
}

async fn stock_programs_replay_the_log_as_the_manual_says(cluster: Arc<Cluster>) -> Result<()> {
    by_the_manual(&World::start(&cluster, 15).await?).await
}

async fn by_the_manual(world: &World) -> Result<()> {
    let base = world.base().await?.name;
    world.fill_segment(2_000_001).await?;
    world.insert(2_000_002).await?;
    let (wanted, moment) = (world.ids("app").await?, Timestamp::now());
    world.server.sql("app", "DELETE FROM t").await?;
    world.caught_up().await?;
    world.stream.ship.kill()?;

    let Server { folder, .. } = &world.server;
    for part in world.place.places().await? {
        let (place, folder) = (world.place.below(&part)?, folder.join("db").join(&part));
        std::fs::create_dir_all(&folder)?;
        for object in place.list().await? {
            std::fs::write(folder.join(&object.name), place.read(&object.name).await?.bytes(64 << 20).await?)?;
        }
    }
    let page = std::fs::read_to_string(repository().join("docs/apps/write-ahead-log.md"))?;
    let script = page.split("```bash\n").nth(1).and_then(|rest| rest.split("```").next()).context("no script")?;
    let script = script.replace("20260301-020000", &base);
    let script = script.replace("2026-03-01 12:00:00", &moment.strftime("%Y-%m-%d %H:%M:%S%.6f").to_string());
    world.server.sh(&format!("cp key.txt db; cd db\n{script}")).await?;
    world.restore_job(None).await?;
    let load = format!("pg_restore --no-owner -h $PWD -p {} -U app -d copy db/app.dump", world.server.port);
    world.server.sh(&load).await?;
    ensure!(world.ids("copy").await? == wanted);
    Ok(())
}

async fn a_restore_takes_what_comes_closest_and_says_when_that_falls_short(cluster: Arc<Cluster>) -> Result<()> {
    let world = World::start(&cluster, 15).await?;
    fails(world.restore(None).await, &["no base backup leads there, and there is no dump"])?;
    let mut other = world.restore_job(None).await?;
    other.order.log.as_mut().context("no log")?.folder = "logs/other/".into();
    fails(other.run(&RESTORE_STEPS).await, &[NO_BACKUP])?;
    let early = Timestamp::now();
    world.insert(1).await?;
    world.base().await?;
    fails(world.restore(Some(early)).await, &["the write-ahead log does not reach", "there is no dump"])?;

    world.insert(2).await?;
    world.caught_up().await?;
    world.stream.ship.kill()?;
    world.insert(3).await?;
    let late = Timestamp::now();
    let (report, found) = world.restore(Some(late)).await?;
    let warning = report.warning.clone().unwrap_or_default();
    ensure!(found == [1, 2] && report.instant < Some(late) && warning.contains("reaches only"), "{report:?}");

    let dump = world.server.job(&world.s3, "app")?.named().report(&["take", "prove", "upload"]).await?;
    let (report, found) = world.restore(None).await?;
    ensure!(found == [1, 2, 3] && report == dump, "{report:?}");
    let (report, _) = world.restore(Some(Timestamp::now())).await?;
    ensure!(report.warning.as_ref().is_some_and(|said| said.contains("the rows of that dump")), "{report:?}");

    // What a later release has written may be the newest.
    world.place.below("v2-later")?.put("piece", b"?").await?;
    fails(world.restore(None).await, &["has format 2", "upgrade the platform"])
}

async fn old_bases_go_with_their_log_and_a_miscounted_one_takes_none_along(cluster: Arc<Cluster>) -> Result<()> {
    let world = World::start(&cluster, 15).await?;
    let mut names = Vec::new();
    for id in 0..3 {
        world.insert(id).await?;
        let mut job = world.base_job()?;
        job.order.retention_hours = Some(0);
        let report = job.report(&BASE_STEPS).await?;
        ensure!(
            report.unproved.is_none() && report.warning.is_none() && report.proof.rows == u64::from(id) + 1,
            "{report:?}"
        );
        names.push(report.name);
    }
    let first = |pieces: &[Piece]| pieces.first().map(|piece| piece.from);

    let mut job = world.base_job()?;
    job.order.retention_hours = Some(0);
    job.run(&BASE_STEPS[..2]).await?;
    let note = job.folder.join("work/note.json");
    std::fs::write(&note, std::fs::read_to_string(&note)?.replace("\"t\",3]", "\"t\",4]"))?;
    let report = job.report(&BASE_STEPS[2..]).await?;
    let why = report.unproved.unwrap_or_default();
    ensure!(
        why.contains("has 4 rows in the database, and has 3 rows once restored") && report.expired.is_empty(),
        "{why}"
    );

    let mut job = world.base_job()?;
    job.order.retention_hours = Some(0);
    let report = job.report(&BASE_STEPS).await?;
    ensure!(report.expired == names[..1] && report.warning.is_none(), "{report:?}");
    let stored = world.stored().await?;
    let oldest = stored.bases.iter().find(|base| base.name == names[1]).context("a base is gone")?;
    ensure!(first(&stored.chains[&oldest.chain]) == Some(segment_start(oldest.start)), "{stored:?}");
    ensure!(world.place.below(BASES)?.list().await?.len() == 8 && stored.spans()[0].from == oldest.at, "{stored:?}");
    ensure!(world.restore(Some(oldest.at)).await?.1 == [0, 1]);

    // A shorter retention waits for a base that was taken under a longer one.
    world.base().await?;
    let mut job = world.base_job()?;
    job.order.retention_hours = Some(0);
    let report = job.report(&BASE_STEPS).await?;
    ensure!(report.unproved.is_none() && report.expired.is_empty(), "{report:?}");
    Ok(())
}
