//! The backup of a volume beside plain restic.
//!
//! Both write to the same MinIO, in turn. Before the second run, one file in a hundred changes. Plain restic keeps its
//! cache between the runs, and a Job has none.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a benchmark")]

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Result, ensure};
use bko_apps_data_core::restic::Kind;
use bko_testkit::apps::restic_job::{Job, TRUSTED, shell};
use bko_testkit::bench::peaks::Peaks;
use bko_testkit::bench::report;
use bko_testkit::bench::report::{Table, each};
use bko_testkit::host::ROOM;
use bko_testkit::s3::{BUCKET, S3};
use bko_testkit::tools::Tools;
use bko_testkit::{ADDRESS, Tier};

const FILES: u64 = 10_000;
/// The mean size of a file.
const BYTES: usize = 20_000;

struct Location {
    tools: Arc<Tools>,
    s3: S3,
}

impl Tier for Location {
    const NAME: &str = "volumes";
    const PROGRAMS: &[&str] = &["restic", "rclone"];

    async fn start(tools: Arc<Tools>) -> Result<Self> {
        Ok(Self { s3: S3::start(&tools, ADDRESS).await?, tools })
    }
}

/// One backup.
#[derive(Debug)]
struct Run {
    /// Seconds until all is sent.
    sent: f64,
    /// Seconds until it has been restored too.
    proved: f64,
    /// The peak of the restic that reads the volume.
    mebibytes: f64,
}

fn main() -> ExitCode {
    bko_testkit::enter::<Location>(|location, runtime| report::exit(runtime.block_on(compare(&location))))
}

async fn compare(location: &Location) -> Result<()> {
    let (files, mut turns) = (FILES / report::divisor(), 0);
    let side = async |side: usize| {
        turns += 1;
        twice(location, &format!("turn{turns}"), files, side == 0).await
    };
    let (mut table, both) = (Table::new("volumes"), "that, and `restic restore --verify`");
    let first = format!("a volume of {} MB is sent", files * u64::try_from(BYTES)? / 1_000_000);
    table
        .compare(3, side, |table, [ours, theirs]| {
            let mut row = |work: &str, unit, peer, figure: fn(&[Run; 2]) -> f64| {
                table.row(work, unit, &each(ours, figure), peer, &each(theirs, figure))
            };
            row(&first, "s", "`restic backup`", |runs| runs[0].sent)?;
            row("the same with the proof", "s", both, |runs| runs[0].proved)?;
            row("it is sent again", "s", "`restic backup`", |runs| runs[1].sent)?;
            row("the same with the proof", "s", both, |runs| runs[1].proved)?;
            row("memory in the project", "MiB", "`restic backup`", |runs| runs[0].mebibytes)
        })
        .await?;
    table.print();
    Ok(())
}

async fn twice(Location { tools, s3 }: &Location, name: &str, files: u64, is_ours: bool) -> Result<[Run; 2]> {
    let mut job = Job::new(tools, s3, &Path::new(ROOM).join("volumes"), Kind::Volume, name).await?;
    job.order.place.endpoint = format!("http://{}", s3.behind);
    job.order.retention_hours = Some(14 * 24);
    let keys = s3.credentials.map(|(name, value)| format!("{name}={value}")).join(" ");
    let variables =
        format!("export {keys} RESTIC_PASSWORD=plain RESTIC_REPOSITORY=s3:http://{}/{BUCKET}/{name}", s3.behind);
    let mut run = async |day: u64, step, prepare: &str| {
        fill(&job.root.join("data"), (0..files).step_by(step), day)?;
        job.order.name = Some(format!("2026030{day}-020000"));
        if is_ours { backup(&mut job, files).await } else { plain(&job.root, &variables, prepare).await }
    };
    let runs = [run(1, 1, "restic init --quiet").await?, run(2, 100, "true").await?];
    shell(Path::new("/"), &format!("rm -rf {:?} {:?}/*", job.root, s3.objects)).await?;
    Ok(runs)
}

async fn plain(root: &Path, variables: &str, prepare: &str) -> Result<Run> {
    let sent = Peaks::during(shell(root, &format!("{variables}; {prepare}; restic backup --quiet data"))).await?;
    let restore = format!("{variables}; restic restore --quiet --verify latest --target back");
    let restore = Peaks::during(shell(root, &restore)).await?;
    shell(root, "rm -r back").await?;
    Ok(Run { sent: sent.seconds, proved: sent.seconds + restore.seconds, mebibytes: sent.of("restic", |_| true) })
}

async fn backup(job: &mut Job, files: u64) -> Result<Run> {
    let (begun, mut sent) = (Instant::now(), 0.0);
    let whole = Peaks::during(async {
        let (trusted, project) = (job.trusted("back-up").await?, job.project(&["save"])?);
        let save = async { project.end().await.map(|_| sent = begun.elapsed().as_secs_f64()) };
        let (report, ()) = tokio::try_join!(trusted.report(), save)?;
        ensure!(report.unproved.is_none() && report.contents.count == files, "{report:?}");
        Ok(())
    })
    .await?;
    Ok(Run { sent, proved: whole.seconds, mebibytes: whole.of("restic", |user| user != TRUSTED) })
}

/// Writes these files, a hundred to a folder. Half of each is random, and half is text.
fn fill(folder: &Path, files: impl Iterator<Item = u64>, version: u64) -> Result<()> {
    for number in files {
        let mut random = fastrand::Rng::with_seed(number << 8 | version);
        let mut bytes = vec![0; random.usize(..BYTES)];
        random.fill(&mut bytes);
        let line = format!("line of the file {number}\n");
        bytes.extend(line.repeat(bytes.len() / line.len()).as_bytes());
        let folder = folder.join((number / 100).to_string());
        std::fs::create_dir_all(&folder)?;
        std::fs::write(folder.join(number.to_string()), bytes)?;
    }
    Ok(())
}
