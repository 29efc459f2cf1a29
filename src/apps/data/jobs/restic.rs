//! The steps that back up and restore volumes, buckets and key-value stores with stock restic.
//!
//! In: an [`Order`](bko_apps_data_core::restic::job::Order). Out: a termination message. IO: restic, rclone, HTTP,
//! files and the place.
//!
//! | | |
//! |---|---|
//! | `backup`, `staging`, `proof`, `retention` | `back-up`: what is let into a repository, whether it comes back, what may go |
//! | `restore` | `serve` and `load`, and which backup they take |
//! | `repository` | which repository a backup goes to, and its password |
//! | `project`, `sqlite` | the steps in a pod of the project; consistent copies of its SQLite databases |
//! | `bucket`, `objects`, `store`, `replica` | an app's bucket; its objects as a tar; `take` |
//! | `job`, `program`, `rclone` | what steps share; restic and rclone as child processes |

mod backup;
mod bucket;
mod databases;
mod job;
mod objects;
mod program;
mod project;
mod proof;
mod rclone;
mod replica;
mod repository;
mod restore;
mod retention;
mod sqlite;
mod staging;
mod store;

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::Context as _;
use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::restic::job::{ORDER, Report, SCRATCH, SECRETS};

use self::job::Job;

/// Carry out one step of the backup or restore of a volume, a bucket or a key-value store
#[derive(Debug, clap::Args)]
pub struct ResticArgs {
    /// The step
    step: Step,
    /// What to do, as JSON
    #[arg(long, env = ORDER, value_name = "JSON", hide_env_values = true)]
    order: String,
    /// For cat: the file in the volume, or the key of the object
    #[arg(long, required_if_eq("step", "cat"))]
    path: Option<String>,
    /// Folder in which `data` is the claim
    #[arg(long, hide = true, default_value = "/")]
    root_dir: PathBuf,
    /// Folder for temporary files
    #[arg(long, hide = true, default_value = SCRATCH)]
    scratch_dir: PathBuf,
    /// Folder with the files of the Job's Secret
    #[arg(long, hide = true, default_value = SECRETS)]
    secrets_dir: PathBuf,
    /// Where the pod of the project is awaited, in place of every address
    #[arg(long, hide = true)]
    listen: Option<SocketAddr>,
    /// Where the report goes
    #[arg(long, hide = true, default_value = "/dev/termination-log")]
    report_file: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
enum Step {
    /// Copy the keys of a store into a file, and check it
    Take,
    /// Copy restic beside this program, for the steps in the image of rclone
    Bring,
    /// Store a snapshot, verify it, and apply the retention
    BackUp,
    /// Let a pod of the project read a backup
    Serve,
    /// Restore a backup into an empty bucket
    Load,
    /// In the project: send a volume to back-up
    Save,
    /// In the project: restore what serve has into an empty claim
    Fill,
    /// In the project: keep a pod for cat
    Wait,
    /// In the project: print one file or object of what serve has
    Cat,
}

impl ResticArgs {
    /// Runs the step, and leaves its report or its error as the termination message.
    pub fn run(self) -> anyhow::Result<()> {
        let outcome = self.step();
        let message = match &outcome {
            Ok(Some(report)) => serde_json::to_string(report)?,
            Err(error) if self.step != Step::Cat => Failure::from_error(error.as_ref()).encode(),
            _ => return outcome.map(drop),
        };
        let written = std::fs::write(&self.report_file, message).context("cannot write the report");
        outcome.and(written)
    }

    fn step(&self) -> anyhow::Result<Option<Report>> {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let job = Job {
            order: serde_json::from_str(&self.order).context("cannot parse the Job's instructions")?,
            root: &self.root_dir,
            scratch: &self.scratch_dir,
            secrets: &self.secrets_dir,
            listen: self.listen,
            runtime: runtime.handle().clone(),
        };
        let outcome = match self.step {
            Step::Take => store::take(&job).map(|()| None),
            Step::Bring => program::bring().map(|()| None),
            Step::BackUp => backup::run(&job).map(Some),
            Step::Serve => restore::serve(&job).map(Some),
            Step::Load => restore::load(&job).map(Some),
            Step::Save => project::save(&job).map(|()| None),
            Step::Fill => project::fill(&job).map(|()| None),
            Step::Wait => job.wait(std::future::pending()),
            Step::Cat => project::cat(&job, self.path.as_deref().unwrap_or_default()).map(|()| None),
        };
        runtime.shutdown_background();
        outcome
    }
}
