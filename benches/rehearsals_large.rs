//! A whole `app rehearse` on 2 GB, beside `pg_restore` and the same migration by hand. Both servers are on one disk.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "speaks to a person")]

use std::process::ExitCode;

use anyhow::Result;
use bko_testkit::bench::rehearsal;
use bko_testkit::bench::report;
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node};

use bko_testkit::apps::world::World;
use bko_testkit::bench::report::Table;

const MEGABYTES: u64 = 2000;
const ROUNDS: usize = 3;
/// For the database, a copy while its table is written anew, and the logs of three servers. A sixth must stay free.
const DISK_GIBIBYTES: u32 = 20;

async fn measure(world: &World) -> Result<()> {
    let (_enforcer, s3) =
        (bko_testkit::policies::enforce(&world.node).await?, S3::start(world.node.tools(), ADDRESS).await?);
    rehearsal::install(world, &s3, "8Gi").await?;
    let mut table = Table::new("rehearsals-large");
    rehearsal::compare(world, &mut table, MEGABYTES, ROUNDS).await?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter_on_disk::<Node>(DISK_GIBIBYTES, |node, runtime| {
        report::exit(runtime.block_on(World::tell(node, async |world| Box::pin(measure(world)).await)))
    })
}
