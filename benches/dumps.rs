//! The backup of a database beside `pg_dump | age`. Memory is the peak of the largest process of a step.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a benchmark")]

use std::process::ExitCode;
use std::time::Instant;

use anyhow::Result;
use bko_testkit::apps::dump_job::{Job, Servers, sh};
use bko_testkit::bench::report;
use bko_testkit::bench::report::{Table, each};
use bko_testkit::process;

/// With its index, a row takes about 205 bytes.
const ROWS_PER_MB: u64 = 4900;
const MEGABYTES: u64 = 100;
const DATABASE: &str = "measured";

/// What one side takes.
#[derive(Debug)]
struct Run {
    /// Seconds until the dump is stored.
    stored: f64,
    /// Seconds until it has been restored too.
    proved: f64,
    mebibytes: f64,
}

fn main() -> ExitCode {
    bko_testkit::enter::<Servers>(|servers, runtime| report::exit(runtime.block_on(compare(&servers))))
}

async fn compare(servers: &Servers) -> Result<()> {
    let rows = MEGABYTES * ROWS_PER_MB / report::divisor();
    let columns = "n AS id, now() - n * interval '1 s' AS at, md5(n::text) AS token, repeat('word ' || n % 997, 11)";
    let create = format!("CREATE UNLOGGED TABLE t AS SELECT {columns} FROM generate_series(1, {rows}) n");
    servers.database(DATABASE, &format!("{create}; ALTER TABLE t ADD PRIMARY KEY (id)")).await?;
    // Otherwise the first reader would write the hints of every page.
    servers.postgres.sql(DATABASE, "VACUUM FREEZE").await?;
    let size = servers.postgres.sql(DATABASE, "SELECT pg_database_size(current_database()) / 1000000").await?;
    let mut runs = 0;
    let side = async |side: usize| {
        runs += 1;
        let mut job = servers.job(DATABASE, &format!("run{runs}")).await?;
        let folder = job.folder.display().to_string();
        let recipient =
            sh(&format!("age-keygen -o {folder}/identity; age-keygen -y {folder}/identity")).await?.trim().to_owned();
        (job.order.place.recipients, job.order.name) = (vec![recipient.clone()], Some("20260301-020000".into()));
        let run = if side == 0 { backup(&job).await? } else { by_hand(servers, &job, &recipient).await? };
        std::fs::remove_dir_all(folder)?;
        anyhow::Ok(run)
    };
    let (mut table, plain) = (Table::new("dumps"), "`pg_dump \\| age`");
    table
        .compare(3, side, |table, [ours, theirs]| {
            let mut row = |work: &str, unit, peer, figure: fn(&Run) -> f64| {
                table.row(work, unit, &each(ours, figure), peer, &each(theirs, figure))
            };
            row(&format!("a database of {size} MB is dumped, uploaded and read back"), "s", plain, |run| run.stored)?;
            row("the same with the proof", "s", "that, and `pg_restore`", |run| run.proved)?;
            row("its memory", "MiB", plain, |run| run.mebibytes)
        })
        .await?;
    table.print();
    Ok(())
}

async fn backup(job: &Job) -> Result<Run> {
    let (take, prove, upload) = (step(job, "take").await?, step(job, "prove").await?, step(job, "upload").await?);
    let stored = take.0 + upload.0;
    Ok(Run { stored, proved: stored + prove.0, mebibytes: take.1.max(upload.1) })
}

async fn by_hand(servers: &Servers, job: &Job, recipient: &str) -> Result<Run> {
    let (folder, url) = (job.folder.display(), &job.url);
    servers.database("copy", "SELECT").await?;
    let (pipe, begun) = (format!("pg_dump -Fc '{url}' | age -r {recipient} >{folder}/plain.age"), Instant::now());
    sh(&format!("/usr/bin/time -f %M -o {folder}/theirs sh -c \"{pipe}\"")).await?;
    let (stored, copy) = (begun.elapsed().as_secs_f64(), url.replace(DATABASE, "copy"));
    sh(&format!("age -d -i {folder}/identity {folder}/plain.age | pg_restore --exit-on-error -O -d '{copy}'")).await?;
    let proved = begun.elapsed().as_secs_f64();
    servers.postgres.sql("postgres", "DROP DATABASE copy").await?;
    Ok(Run { stored, proved, mebibytes: peak(job, "theirs")? })
}

/// Its seconds and its memory.
async fn step(job: &Job, step: &str) -> Result<(f64, f64)> {
    let (command, begun) = (job.command(&["/usr/bin/time", "-f", "%M", "-o", step], step)?, Instant::now());
    process::output(command).await?;
    Ok((begun.elapsed().as_secs_f64(), peak(job, step)?))
}

fn peak(job: &Job, file: &str) -> Result<f64> {
    Ok(std::fs::read_to_string(job.folder.join(file))?.trim().parse::<f64>()? / 1024.0)
}
