//! The backup of a volume beside plain restic, at 100 MB in 5,000 files and at ten times that. As root, with 6 GB of
//! memory to spare:
//!
//! ```text
//! BKO_EXECUTABLE=dist/bko-install cargo bench --bench volumes -- ROUNDS
//! ```
//!
//! Both write to the same MinIO, in turn. Before the second run, one file in a hundred changes. Plain restic keeps its
//! cache between the runs, and a Job has none. `BKO_BENCH_DIVISOR` shortens the run.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, clippy::print_stdout, reason = "a benchmark")]

#[path = "../tests/apps/cluster/restic/job.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod job;
#[path = "support/peaks.rs"]
mod peaks;

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Result, ensure};
use bko_apps_addons_core::restic::Kind;
use bko_testkit::host::ROOM;
use bko_testkit::s3::{BUCKET, S3};
use bko_testkit::tools::Tools;
use bko_testkit::{ADDRESS, Tier};
use job::{Job, TRUSTED, shell};
use peaks::{Peaks, median};

const FILES: u64 = 50_000;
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

/// One run of each side.
struct Run {
    /// `restic backup`, after `restic init` in a first run.
    plain: Peaks,
    /// `restic restore --verify`.
    restore: Peaks,
    /// Seconds until the project's pod has sent all.
    sent: f64,
    /// The whole of our backup.
    ours: Peaks,
}

fn main() -> ExitCode {
    bko_testkit::enter::<Location>(|location, runtime| {
        runtime.block_on(compare(&location)).unwrap();
        ExitCode::SUCCESS
    })
}

async fn compare(location: &Location) -> Result<()> {
    let rounds = std::env::args().find_map(|word| word.parse().ok()).unwrap_or(3);
    let divisor = std::env::var("BKO_BENCH_DIVISOR").map_or(Ok(1), |it| it.parse())?;
    let (mut times, mut memory) = (String::new(), String::new());
    for files in [FILES / 10 / divisor, FILES / divisor] {
        let mut runs = Vec::new();
        for number in 0..rounds {
            runs.push(round(location, &format!("of{files}-{number}"), files).await?);
        }
        for (index, which) in ["first", "second"].into_iter().enumerate() {
            let of = |figure: fn(&Run) -> f64| median(runs.iter().map(|runs| figure(&runs[index])));
            let (plain, sent) = (of(|run| run.plain.seconds), of(|run| run.sent));
            let (both, ours) = (of(|run| run.plain.seconds + run.restore.seconds), of(|run| run.ours.seconds));
            let ratios = (sent / plain, ours / both);
            times += &format!(
                "| {files}, {which} | {plain:.1} | {sent:.1} | {:.2} | {both:.1} | {ours:.1} | {:.2} |\n",
                ratios.0, ratios.1
            );
            let peaks = [
                of(|run| run.plain.of("restic", |_| true)),
                of(|run| run.ours.of("restic", |user| user != TRUSTED)),
                of(|run| run.restore.of("restic", |_| true)),
                of(|run| run.ours.of("restic", |user| user == TRUSTED)),
                of(|run| run.ours.of("rclone", |_| true)),
                of(|run| run.ours.of("bko-install", |_| true)),
            ];
            memory += &format!("| {files}, {which} | {} |\n", peaks.map(|peak| format!("{peak:.0}")).join(" | "));
        }
    }
    println!("| Files, run | restic backup, s | Sent | Ratio | With restore --verify | Proved | Ratio |");
    println!("|---|---|---|---|---|---|---|\n{times}");
    println!(
        "| Files, run | restic backup, MiB | In the project | restic restore | In the proof | rclone | Our agent |"
    );
    println!("|---|---|---|---|---|---|---|\n{memory}");
    Ok(())
}

async fn round(Location { tools, s3 }: &Location, name: &str, files: u64) -> Result<[Run; 2]> {
    let mut job = Job::new(tools, s3, &Path::new(ROOM).join("volumes"), Kind::Volume, name).await?;
    job.order.place.endpoint = format!("http://{}", s3.behind);
    job.order.retention_hours = Some(14 * 24);
    let keys = s3.credentials.map(|(name, value)| format!("{name}={value}")).join(" ");
    let restic =
        format!("export {keys} RESTIC_PASSWORD=plain RESTIC_REPOSITORY=s3:http://{}/{BUCKET}/{name}", s3.behind);
    fill(&job.root.join("data"), 0..files, 1)?;
    let first = run(&mut job, &restic, "restic init --quiet", "20260301-020000", files).await?;
    fill(&job.root.join("data"), (0..files).step_by(100), 2)?;
    let second = run(&mut job, &restic, "true", "20260302-020000", files).await?;
    shell(Path::new("/"), &format!("rm -rf {:?} {:?}/*", job.root, s3.objects)).await?;
    Ok([first, second])
}

async fn run(job: &mut Job, variables: &str, prepare: &str, name: &str, files: u64) -> Result<Run> {
    let plain = Peaks::during(shell(&job.root, &format!("{variables}; {prepare}; restic backup --quiet data"))).await?;
    let restore = format!("{variables}; restic restore --quiet --verify latest --target back");
    let restore = Peaks::during(shell(&job.root, &restore)).await?;
    shell(&job.root, "rm -r back").await?;

    job.order.name = Some(name.into());
    let (begun, mut sent) = (Instant::now(), 0.0);
    let ours = Peaks::during(async {
        let (trusted, project) = (job.trusted("back-up").await?, job.project(&["save"])?);
        let save = async { project.end().await.map(|_| sent = begun.elapsed().as_secs_f64()) };
        let (report, ()) = tokio::try_join!(trusted.report(), save)?;
        ensure!(report.unproved.is_none() && report.contents.count == files, "{report:?}");
        Ok(())
    })
    .await?;
    Ok(Run { plain, restore, sent, ours })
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
