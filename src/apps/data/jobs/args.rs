//! The command line of a step, and its termination message.

use std::path::PathBuf;

use anyhow::Context as _;
use bko_apps_data_core::dump::job::{ORDER, Report, SCRATCH, SECRETS, WORK};
use bko_apps_data_core::job_failure::Failure;

use crate::job::Job;
use crate::log::{base, gather, proof, receive, replay, segment, ship};
use crate::{fetch, mariadb, prove, restore, scrub, take, upload};

/// Carry out one step of a database's backup or restore
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The step
    step: Step,
    /// What to do, as JSON
    #[arg(long, env = ORDER, value_name = "JSON", hide_env_values = true)]
    order: String,
    /// Folder that the steps share
    #[arg(long, hide = true, default_value = WORK)]
    work_dir: PathBuf,
    /// Folder for the scratch server
    #[arg(long, hide = true, default_value = SCRATCH)]
    scratch_dir: PathBuf,
    /// Folder with the database's URL and the project's key
    #[arg(long, hide = true, default_value = SECRETS)]
    secrets_dir: PathBuf,
    /// Where the report goes
    #[arg(long, hide = true, default_value = "/dev/termination-log")]
    report_file: PathBuf,
    /// The segment that the scratch server asks for
    #[arg(long, hide = true, default_value = "")]
    segment: String,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Step {
    /// Dump the database, and count its rows
    Take,
    /// Restore that dump into a scratch server
    Prove,
    /// Store it, read it back, and apply the retention
    Upload,
    /// Download a dump, or a base with its log
    Fetch,
    /// Replay that log in a scratch server, and dump it
    Replay,
    /// Scrub that dump in a scratch server, and dump it again for a preview
    Scrub,
    /// Restore it into an empty database
    Restore,
    /// Stream the database's log into the spool
    Receive,
    /// Store what the spool holds
    Ship,
    /// Copy the server's files, and count the rows at a point of its log
    TakeBase,
    /// Download the log up to that point
    FetchLog,
    /// Replay it in a scratch server
    ProveBase,
    /// Store the base, read it back, and apply the retention
    UploadBase,
    /// Print a segment of the downloaded log
    Segment,
}

impl Args {
    /// Runs the step, and leaves its report or its error as the termination message.
    pub fn run(self) -> anyhow::Result<()> {
        let outcome = self.step();
        let message = match &outcome {
            Ok(None) => return Ok(()),
            Ok(Some(report)) => crate::collations::with_findings(report, &self.work_dir)?,
            Err(error) => Failure::from_error(error.as_ref()).encode(),
        };
        let written = std::fs::write(&self.report_file, message).context("cannot write the report");
        outcome.and(written)
    }

    fn step(&self) -> anyhow::Result<Option<Report>> {
        let order = serde_json::from_str(&self.order).context("cannot parse the Job's instructions")?;
        let job = Job { order, work: &self.work_dir, scratch: &self.scratch_dir, secrets: &self.secrets_dir };
        let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build();
        match self.step {
            Step::Take if job.order.is_mariadb => mariadb::take(&job).map(|()| None),
            Step::Prove if job.order.is_mariadb => mariadb::prove(&job).map(|()| None),
            Step::Restore if job.order.is_mariadb => mariadb::restore(&job).map(Some),
            Step::Take => take::run(&job).map(|()| None),
            Step::Prove => prove::run(&job).map(|()| None),
            Step::Upload => runtime()?.block_on(upload::run(&job)).map(Some),
            Step::Fetch => runtime()?.block_on(fetch::run(&job)).map(|()| None),
            Step::Replay => replay::run(&job).map(|()| None),
            Step::Scrub => scrub::run(&job).map(|()| None),
            Step::Restore if job.order.scrub.is_some() => {
                let folder = scrub::folder(&job);
                restore::run(&Job { work: &folder, ..job }).map(Some)
            }
            Step::Restore => restore::run(&replay::moved(&job, &replay::folder(&job))).map(Some),
            Step::Receive => receive::run(&job).map(|()| None),
            Step::Ship => runtime()?.block_on(ship::run(&job)).map(|()| None),
            Step::TakeBase => base::take(&job).map(|()| None),
            Step::FetchLog => runtime()?.block_on(gather::for_proof(&job)).map(|()| None),
            Step::ProveBase => proof::run(&job).map(|()| None),
            Step::UploadBase => runtime()?.block_on(base::upload(&job)).map(Some),
            Step::Segment => segment::print(&job, &self.segment).map(|()| None),
        }
    }
}
