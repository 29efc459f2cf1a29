//! `bko-install app-agent rehearse STEP`: the program of our own containers in the pods of a rehearsal.
//!
//! In: a step, and its arguments as [`bko_apps_data_core::rehearsal_agent`] defines them. Out: an exit code, and any
//! error as the container's termination message. IO: signals, files, TCP and a PostgreSQL process.
//!
//! | Module | Purpose |
//! |---|---|
//! | `serve` | the step that hosts the copy of a database, and watches the release command |
//! | `postgres`, `server_log` | the copy's PostgreSQL process, and the errors in its log |
//! | `survey`, `locks` | the tables before and after the release command, and their locks meanwhile |
//! | `groups`, `values`, `digests` | a table with its partitions, and which of its values were lost or overwritten |
//! | `findings`, `types`, `ranking` | the comparison of those measurements, cut down to a size that fits a status |
//! | `app_pod` | the steps beside the app's code: the isolation check and the sidecar |
//! | `names`, `census` | the steps for an update: its name server, and the count of a volume's files |

mod app_pod;
mod census;
mod digests;
mod findings;
mod groups;
mod locks;
mod names;
mod postgres;
mod ranking;
pub(crate) mod serve;
mod server_log;
mod survey;
mod types;
mod values;

use std::path::PathBuf;

use anyhow::Context as _;
use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::rehearsal_agent::{FOLDER, ORDER, PASSWORD};
use serde::de::DeserializeOwned;
use tokio::signal::unix::{SignalKind, signal};

/// Carry out one step of a rehearsal
#[derive(Debug, clap::Args)]
pub struct RehearseArgs {
    /// The step to run
    step: Step,
    /// The step's arguments, as JSON
    #[arg(long, env = ORDER, value_name = "JSON", hide_env_values = true)]
    order: String,
    /// The password of the temporary server
    #[arg(long, env = PASSWORD, hide = true, hide_env_values = true)]
    password: Option<String>,
    /// Folder for the temporary server, or with the files to count
    #[arg(long, hide = true, default_value = FOLDER)]
    scratch_dir: PathBuf,
    /// File to which an error is written
    #[arg(long, hide = true, default_value = "/dev/termination-log")]
    report_file: PathBuf,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Step {
    /// Run a temporary server, and print what a release command does to it
    Serve,
    /// Notify the temporary servers when this pod stops
    Hold,
    /// Verify that this pod can reach only its temporary servers
    Prove,
    /// Answer DNS queries for the processes of the rehearsal
    Names,
    /// Count the files in the copy of a volume
    Count,
}

impl RehearseArgs {
    /// Runs the step, and leaves its error as the termination message.
    pub fn run(self) -> anyhow::Result<()> {
        let outcome = tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(self.step());
        if let Err(error) = &outcome {
            let _ = std::fs::write(&self.report_file, Failure::from_error(error.as_ref()).encode());
        }
        outcome
    }

    /// Runs the step until it finishes or the container gets SIGTERM.
    async fn step(&self) -> anyhow::Result<()> {
        // Process 1 gets no signal that it does not handle.
        let mut terminate = signal(SignalKind::terminate())?;
        let stopped = async move {
            terminate.recv().await;
        };
        match self.step {
            Step::Serve => {
                let (order, password) = (self.order()?, self.password.as_deref().filter(|it| !it.is_empty()));
                let password = password.with_context(|| format!("the variable {PASSWORD} is not set"))?;
                tokio::select! {
                    outcome = Box::pin(serve::run(&order, password, &self.scratch_dir)) => outcome,
                    () = stopped => Ok(()),
                }
            }
            Step::Hold => {
                app_pod::hold(&self.order()?, stopped).await;
                Ok(())
            }
            Step::Names => {
                let order = self.order()?;
                tokio::select! {
                    outcome = names::serve(&order) => outcome,
                    () = stopped => Ok(()),
                }
            }
            Step::Count => {
                let census =
                    census::take(&self.scratch_dir, &self.order()?).context("cannot read the volume's copy")?;
                std::fs::write(&self.report_file, serde_json::to_string(&census)?).context("cannot write the report")
            }
            Step::Prove => {
                let order = self.order()?;
                tokio::select! {
                    outcome = app_pod::verify_isolation(&order) => outcome,
                    () = stopped => Err(anyhow::anyhow!("the pod was stopped before the app's code started")),
                }
            }
        }
    }

    /// Decodes the step's arguments.
    fn order<T: DeserializeOwned>(&self) -> anyhow::Result<T> {
        serde_json::from_str(&self.order).context("cannot parse the step's arguments")
    }
}
