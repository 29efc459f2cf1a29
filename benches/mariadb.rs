//! The backup of a MariaDB beside `mariadb-dump | age`. Memory is the peak of the largest process of a step.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a benchmark")]

use std::process::ExitCode;
use std::time::Instant;

use anyhow::Result;
use bko_apps_data_core::mariadb::DUMP_ARGUMENTS;
use bko_testkit::apps::dump_job::{Job, Servers, sh};
use bko_testkit::apps::mariadb_server::MariaDb;
use bko_testkit::bench::report;
use bko_testkit::bench::report::{Table, each};
use bko_testkit::process;

/// A row takes about 160 bytes of SQL.
const ROWS_PER_MB: u64 = 6250;
/// Two sizes show whether the memory grows with the database. Each fills the buffers of an upload in parts.
const MEGABYTES: [u64; 2] = [200, 800];

/// What one side takes.
#[derive(Debug)]
struct Run {
    /// Seconds until the encrypted dump is on the disk.
    dumped: f64,
    /// Seconds until it is stored. Only our side uploads it, and reads it back.
    stored: f64,
    mebibytes: f64,
}

fn main() -> ExitCode {
    bko_testkit::enter::<Servers>(|servers, runtime| report::exit(runtime.block_on(compare(&servers))))
}

async fn compare(servers: &Servers) -> Result<()> {
    let server = MariaDb::start("measured").await?;
    let (mut table, plain, mut runs) = (Table::new("mariadb"), "`mariadb-dump \\| age`", 0);
    for megabytes in MEGABYTES {
        let rows = megabytes * ROWS_PER_MB / report::divisor();
        let columns = "seq AS id, NOW() - INTERVAL seq SECOND AS at, MD5(seq) AS token, \
            REPEAT(CONCAT('word ', seq % 997), 11) AS words";
        server
            .sql(&format!("CREATE OR REPLACE TABLE t (PRIMARY KEY (id)) SELECT {columns} FROM seq_1_to_{rows}"))
            .await?;
        let side = async |side: usize| {
            runs += 1;
            let mut job = server.job(servers, &format!("run{runs}")).await?;
            let folder = job.folder.display().to_string();
            let recipient = sh(&format!("age-keygen -o {folder}/identity; age-keygen -y {folder}/identity")).await?;
            let recipient = recipient.trim().to_owned();
            (job.order.place.recipients, job.order.name) = (vec![recipient.clone()], Some("20260301-020000".into()));
            let run = if side == 0 { backup(&job).await? } else { by_hand(&server, &job, &recipient).await? };
            std::fs::remove_dir_all(folder)?;
            anyhow::Ok(run)
        };
        let work = format!("a MariaDB with {} MB of rows is dumped and encrypted", rows / ROWS_PER_MB);
        table
            .compare(3, side, |table, [ours, theirs]| {
                let mut row = |work: &str, unit, figure: fn(&Run) -> f64| {
                    table.row(work, unit, &each(ours, figure), plain, &each(theirs, figure))
                };
                row(&work, "s", |run| run.dumped)?;
                row("the same, uploaded and read back", "s", |run| run.stored)?;
                row("its memory", "MiB", |run| run.mebibytes)
            })
            .await?;
    }
    table.print();
    server.stop()
}

async fn backup(job: &Job) -> Result<Run> {
    let (take, upload) = (step(job, "take").await?, step(job, "upload").await?);
    Ok(Run { dumped: take.0, stored: take.0 + upload.0, mebibytes: take.1.max(upload.1) })
}

async fn by_hand(server: &MariaDb, job: &Job, recipient: &str) -> Result<Run> {
    let (folder, arguments, begun) = (job.folder.display(), DUMP_ARGUMENTS.join(" "), Instant::now());
    let pipe = format!("mariadb-dump $LOGIN {arguments} | age -r {recipient} >{folder}/plain.age");
    server.shell(&format!("/usr/bin/time -f %M -o {folder}/theirs bash -o pipefail -c '{pipe}'")).await?;
    let dumped = begun.elapsed().as_secs_f64();
    Ok(Run { dumped, stored: dumped, mebibytes: peak(job, "theirs")? })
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
