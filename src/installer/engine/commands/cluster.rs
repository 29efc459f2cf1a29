//! `bko-install cluster`.
//!
//! In: the command's options. Out: events, reports and an exit code. IO: the API server, local
//! files and the terminal.

pub(super) mod bundle;
mod check;
pub(crate) mod consents;
mod current;
mod derived;
mod dns;
pub(super) mod for_export;
mod history;
mod image;
mod init;
mod options;
mod plan;
mod prepare;
mod pull_secret;
mod rollback;
mod status;
mod support_bundle;
mod unadopt;
mod uninstall;
mod view;

use std::time::Duration;

use bko_base::error::{Reason, because};
use clap::{Args, Subcommand};

use crate::cli::bundle::{BundleArgs, Recorded};
use crate::cli::duration::{at_most_an_hour, whole_seconds};
use crate::cli::exit::Failure;
use crate::cli::screen::TerminalArgs;
use crate::cli::{Examples as _, Global, OutputArgs, block_on, report, session};
use crate::cluster::{Cluster, Reporter, lock};
pub use current::{Current, current, return_to};
pub use image::bundled::{AirGap, show_flags};
pub use init::{InitArgs, Installed};
use view::Live;

/// Install, plan, check and inspect the platform in a cluster.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Install or upgrade the platform; safe to run again, even after a crash
    #[command(examples = [
        "cluster init --profile apps  # Install the platform for apps",
        "cluster init -f values.yaml --set server.replicas=2  # Change values; the others stay",
    ])]
    #[command(mut_args(image::bundled::show_flags))]
    Init(Box<init::InitArgs>),
    /// Print what `init` would do, and write nothing; exit code 3 when there are changes
    #[command(examples = ["cluster plan -f values.yaml  # See what these values would change"])]
    #[command(mut_args(image::bundled::show_flags))]
    Plan(Box<plan::PlanArgs>),
    /// Check whether the cluster can run the platform, and check what is installed; exit code 1 when a check fails
    Check(Box<check::CheckArgs>),
    /// Give k3s and this machine the settings that a server needs; safe to run again
    Prepare(prepare::PrepareArgs),
    /// Print components, levels, readiness and drift; exit code 4 when not ready
    #[command(examples = [
        "cluster status --context prod  # Ask another cluster of the kubeconfig",
        "cluster status --json  # For a program",
    ])]
    Status(status::StatusArgs),
    /// Print the runs that changed the installation, oldest first
    History(history::HistoryArgs),
    /// Write checks, values, events and the platform's logs into one file for a bug report, without secrets
    #[command(examples = [
        "cluster support-bundle  # Write bko-support-DATE-TIME.tar.gz into this folder",
        "cluster support-bundle --dry-run  # List what it would contain",
        "cluster support-bundle --since 2h --file report.tar.gz  # Only the last two hours of logs and events",
    ])]
    SupportBundle(support_bundle::SupportBundleArgs),
    /// Roll back to what an earlier run installed
    Rollback(rollback::RollbackArgs),
    /// Remove the platform, in reverse order; caches are kept unless you pass --delete-caches
    Uninstall(uninstall::UninstallArgs),
    /// Restore the Helm release that `init --adopt` made Helm forget
    Unadopt(unadopt::UnadoptArgs),
}

/// How much of the API server's time a command may take.
#[derive(Clone, Copy, Debug, Args)]
pub struct LimitArgs {
    /// Maximum number of concurrent requests
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub concurrency: u16,
}

/// Output and limits of a run that writes.
#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// How to print events.
    #[command(flatten)]
    pub output: OutputArgs,
    /// Limits.
    #[command(flatten)]
    pub limits: LimitArgs,
    /// What it is shown on.
    #[command(flatten)]
    pub terminal: TerminalArgs,
    /// How long the whole run may take
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = humantime::parse_duration)]
    pub timeout: Duration,
    /// How long the lock is held after a run crashes; whole seconds, at most 1m
    #[arg(long, value_name = "DURATION", default_value = "10s",
          value_parser = whole_seconds::<{ lock::LONGEST_SECONDS }>)]
    pub lock_duration: Duration,
}

impl RunArgs {
    /// Connects for a run within these limits.
    async fn open(&self, global: &Global, reporter: Reporter) -> Result<Cluster, Failure> {
        let cluster = session::open(global, self.limits.concurrency, self.timeout, reporter).await?;
        Ok(cluster.with_lock_duration(self.lock_duration))
    }
}

/// How a run waits for what it has applied.
#[derive(Clone, Copy, Debug, Args)]
pub struct WaitArgs {
    /// How long to wait for an optional object, such as a load balancer's address, before warning; at most 1h
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = at_most_an_hour)]
    pub optional_timeout: Duration,
}

/// Bundle, output and limits of a run that only reads.
#[derive(Clone, Debug, Args)]
pub struct LookArgs {
    /// Which bundle.
    #[command(flatten)]
    pub bundle: BundleArgs,
    /// How to print it.
    #[command(flatten)]
    pub output: OutputArgs,
    /// Limits.
    #[command(flatten)]
    pub limits: LimitArgs,
    /// How long the API server may take
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = humantime::parse_duration)]
    pub timeout: Duration,
}

/// Help text that describes the output of a run that writes.
const LIVE: &str = "On a terminal, the last lines show progress, and what each component is waiting for. Elsewhere, or when TERM \
     is dumb, each event is printed on its own line. With --output json, each event is a line of JSON, including a \
     failure. Ctrl-C stops after the current requests, and a second Ctrl-C stops immediately. Run the same command \
     again to continue.";

/// Carries out a run, with a live view on a terminal. In JSON, a failure is the last event.
async fn told<T>(
    args: &RunArgs,
    global: &Global,
    run: impl AsyncFnOnce(Reporter) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let output = args.output.output;
    let live = Live::start(&args.terminal, global, output);
    let result = run(live.as_ref().map_or_else(|| report::reporter(global, output), Live::reporter)).await;
    if let Some(live) = live {
        live.end(result.is_ok()).await;
    }
    result
}

/// Which installation.
#[derive(Clone, Debug, Default, Args)]
pub struct WhereArgs {
    /// Namespace of the installation's record [default: wherever it is found]
    #[arg(long, value_name = "NAME")]
    pub namespace: Option<String>,
}

impl WhereArgs {
    /// Converts these options to bundle options.
    fn bundle(&self) -> BundleArgs {
        let set = self.namespace.iter().map(|name| format!("namespaces.operator={name}")).collect();
        BundleArgs { set, ..BundleArgs::default() }
    }
}

/// Runs the command.
pub fn run(command: ClusterCommand, global: &Global) -> Result<(), Failure> {
    match command {
        ClusterCommand::Init(args) => block_on(init::run(*args, global)),
        ClusterCommand::Plan(args) => block_on(plan::run(*args, global)),
        ClusterCommand::Check(args) => block_on(check::run(*args, global)),
        ClusterCommand::Prepare(args) => block_on(prepare::run(&args, global)),
        ClusterCommand::Status(args) => block_on(status::run(args, global)),
        ClusterCommand::History(args) => block_on(history::run(args, global)),
        ClusterCommand::SupportBundle(args) => block_on(support_bundle::run(args, global)),
        ClusterCommand::Rollback(args) => block_on(rollback::run(args, global)),
        ClusterCommand::Uninstall(args) => block_on(uninstall::run(args, global)),
        ClusterCommand::Unadopt(args) => block_on(unadopt::run(args, global)),
    }
}

/// Connects for a few requests, where no flag sets the limits.
async fn open_briefly(global: &Global) -> Result<Cluster, Failure> {
    session::open(global, 16, Duration::from_secs(60), report::warnings(global)).await
}

/// What the installation in the cluster remembers.
pub(super) fn recorded(args: &BundleArgs, global: &Global) -> Result<Recorded, Failure> {
    let found = block_on(async {
        let cluster = open_briefly(global).await?;
        bundle::Source::new(&cluster, global, args)?.current().await
    })?;
    let Some(record) = found else {
        return Err(because(Reason::NotFound, "nothing is installed in this cluster").hint("omit --installed"));
    };
    args.recorded(global, &record)
}
