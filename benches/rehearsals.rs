//! A whole `app rehearse` on a real node, beside `pg_restore` and the same migration by hand. Then the time of a lock in
//! the report, beside what a client of the copy waits.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "speaks to a person")]

use std::process::ExitCode;

use anyhow::{Context as _, Result};
use bko_testkit::bench::rehearsal;
use bko_testkit::bench::report;
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node};
use serde_json::Value;

use bko_testkit::apps::world::{World, items, text};
use bko_testkit::bench::rehearsal::{APP, MIGRATION, psql, release};
use bko_testkit::bench::report::Table;

const MEGABYTES: u64 = 100;
/// The kubelet looks at its containers once a second, so the times jump by that much.
const ROUNDS: usize = 5;
/// Reads until the migration is over, and says its longest wait.
const READER: &str = "DO 'DECLARE asked timestamptz; most float := 0; BEGIN LOOP
    asked := clock_timestamp(); PERFORM FROM orders LIMIT 1;
    most := greatest(most, extract(epoch FROM clock_timestamp() - asked)); COMMIT;
    EXIT WHEN atttypid = ''bigint''::regtype FROM pg_attribute WHERE attrelid = ''orders''::regclass AND attnum = 3;
    PERFORM pg_sleep(0.005);
    END LOOP; RAISE NOTICE ''waited % ms'', round(most * 1000); END'";

async fn newest(world: &World) -> Result<Value> {
    let number = world.app(APP).await?["status"]["latestRehearsal"].take();
    Ok(world.object(APP, &format!("rehearsals/{APP}-r{number}")).await?["status"].take())
}

/// The milliseconds of the lock in the report, and those of the reader.
async fn lock(world: &World) -> Result<(f64, f64)> {
    // Only a command that fails has its last lines in the status.
    release(world, 1, "rehearse", &format!("{} & sleep 1; {}; wait; exit 1", psql(READER), psql(MIGRATION))).await?;
    let status = newest(world).await?;
    let reported = items(&status["report"]["databases"][0]["findings"]["tables"]).first();
    let waited = text(&status["logTail"]).split("waited ").nth(1).and_then(|rest| rest.split(' ').next()?.parse().ok());
    reported.and_then(|table| table["readsBlockedMillis"].as_f64()).zip(waited).with_context(|| status.to_string())
}

async fn measure(world: &World) -> Result<()> {
    let (_enforcer, s3) =
        (bko_testkit::policies::enforce(&world.node).await?, S3::start(world.node.tools(), ADDRESS).await?);
    rehearsal::install(world, &s3, "3Gi").await?;
    let mut table = Table::new("rehearsals");
    rehearsal::compare(world, &mut table, MEGABYTES, ROUNDS).await?;
    let (reported, waited) = world.stage("a reader of the copy", lock(world)).await?;
    table.row("the lock in its report", "ms", &[reported], "the longest wait of a reader", &[waited])?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Node>(|node, runtime| {
        report::exit(runtime.block_on(World::tell(node, async |world| Box::pin(measure(world)).await)))
    })
}
