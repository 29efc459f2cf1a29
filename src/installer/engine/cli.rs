//! The kit that the verbs of the engine and of all families are made with.
//!
//! In: global flags. Out: connections, output, exit codes. IO: the terminal, files, the API server.

pub mod bundle;
pub mod connect;
pub(crate) use bko_runtime::duration;
mod examples;
pub mod executables;
pub mod exit;
pub mod files;
pub mod linux;
pub mod log;
mod output;
pub mod platform;
pub mod push;
pub mod report;
pub mod screen;
pub mod server;
pub mod session;

use clap::Args;

pub use examples::Examples;
use exit::Failure;
pub use output::{Output, OutputArgs};
pub(crate) use output::{asks_for_json, mentions_json};
use platform::Platform;

/// Options that every command takes.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Global options")]
pub struct Global {
    /// Path to the kubeconfig file [default: $KUBECONFIG, then ~/.kube/config, then the pod's service account, then the
    /// kubeconfig of k3s or a similar distribution on this machine]
    #[arg(long, global = true, value_name = "FILE")]
    pub kubeconfig: Option<std::path::PathBuf>,
    /// Context of the kubeconfig to use; for `build`, the build context
    #[arg(long, global = true, value_name = "NAME")]
    pub context: Option<String>,
    /// Never use colour
    #[arg(long, global = true)]
    pub no_color: bool,
    /// Print errors only
    #[arg(long, short, global = true, conflicts_with = "verbose")]
    pub quiet: bool,
    /// Print more; twice prints everything
    #[arg(long, short, global = true, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// The families of this executable.
    #[arg(skip = &platform::EMPTY)]
    pub platform: &'static Platform,
}

/// Runs an asynchronous command to its end.
///
/// # Errors
/// The command's own, or that the runtime cannot start.
pub fn block_on<T>(future: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    tokio::runtime::Runtime::new()?.block_on(future)
}
