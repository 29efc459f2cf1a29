//! Our containers in the pods of a rehearsal. [`scratch`](bko_apps_addons_core::scratch) has their orders.
//!
//! | | |
//! |---|---|
//! | `serve`, `server` | the course of a scratch server; its process |
//! | `survey`, `locks`, `errors` | its tables before and after; what blocks them meanwhile; what its log says |
//! | `findings` | what follows from those three |
//! | `pod` | the proof of isolation, and the sidecar of the release command |

mod errors;
mod findings;
mod locks;
mod pod;
mod serve;
mod server;
mod survey;

use std::path::PathBuf;

use anyhow::Context as _;
use bko_apps_addons_core::scratch::{FOLDER, ORDER, PASSWORD};
use bko_base::printable;
use serde::de::DeserializeOwned;
use tokio::signal::unix::{SignalKind, signal};

/// In characters.
const LONGEST_MESSAGE: usize = 700;

/// Carry out one step of a rehearsal
#[derive(Debug, clap::Args)]
pub struct RehearseArgs {
    /// The step
    step: Step,
    /// What to do, as JSON
    #[arg(long, env = ORDER, value_name = "JSON", hide_env_values = true)]
    order: String,
    /// The password of the scratch server
    #[arg(long, env = PASSWORD, hide = true, hide_env_values = true)]
    password: Option<String>,
    /// Folder for the scratch server
    #[arg(long, hide = true, default_value = FOLDER)]
    scratch_dir: PathBuf,
    /// Where an error goes
    #[arg(long, hide = true, default_value = "/dev/termination-log")]
    report_file: PathBuf,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Step {
    /// Run a scratch server, and print what a release command does to it
    Serve,
    /// Tell scratch servers when this pod ends
    Hold,
    /// Prove that this pod reaches only its scratch servers
    Prove,
}

impl RehearseArgs {
    /// Runs the step, and leaves its error as the termination message.
    pub fn run(self) -> anyhow::Result<()> {
        let outcome = tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(self.step());
        if let Err(error) = &outcome {
            let _ = std::fs::write(&self.report_file, printable::line(&format!("{error:#}"), LONGEST_MESSAGE));
        }
        outcome
    }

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
                pod::hold(&self.order()?, stopped).await;
                Ok(())
            }
            Step::Prove => {
                let order = self.order()?;
                tokio::select! {
                    outcome = pod::prove(&order) => outcome,
                    () = stopped => Err(anyhow::anyhow!("its pod was stopped before the app's code began")),
                }
            }
        }
    }

    fn order<T: DeserializeOwned>(&self) -> anyhow::Result<T> {
        serde_json::from_str(&self.order).context("the order cannot be read")
    }
}
