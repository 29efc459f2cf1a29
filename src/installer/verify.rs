//! `cluster verify` tries each installed family in a scratch project. It belongs to none, so it is joined here.
//!
//! In: a kubeconfig. Out: a report. IO: what the verbs of the families do, DNS, and requests from this machine.

mod api;
mod app;
mod database;
mod delivery;
mod farm;
mod installation;
mod isolation;
mod obstacles;
mod policies;
mod rehearsal;
mod report;
mod sandbox;
mod scratch;
pub(crate) mod sign_in;
mod sources;
mod trial;
mod unavailable;
mod volume;
mod web;

use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;

use bko_backup_cluster::InstallationArgs;
use bko_base::error::{failed, usage};
use bko_engine::cli::exit::{self, Code, Failure};
use bko_engine::cli::platform::{Run, Verbs};
use bko_engine::cli::report::{complain, print, print_json};
use bko_engine::cli::{Examples as _, Global, Output, OutputArgs, block_on};
use bko_runtime::duration;
use bko_runtime::os::Stops;

use self::scratch::Scratch;
use self::trial::Trial;

/// This verb and `upgrade`, which also needs every family, below `cluster`.
pub(crate) const VERBS: Verbs = Verbs::of::<Verb>();

type Outcome<T = ()> = Result<T, Failure>;

const FAMILIES: [&str; 4] = ["farm", "delivery", "apps", "console"];

#[derive(clap::Subcommand)]
enum Verb {
    /// Test the installation in a temporary project, remove that project, and print a report
    #[command(examples = [
        "cluster verify  # Build, deploy, send an HTTPS request, back up and restore a database",
        "cluster verify --only apps --builder  # Also build apps in five languages",
        "cluster verify --clean  # Only remove the leftovers of a killed run",
    ])]
    Verify(Box<VerifyArgs>),
    /// Install a signed release, and roll it back if anything stops working; safe to run again, even after a crash
    #[command(examples = [
        "cluster upgrade  # Show the newest release's notes and plan, and ask",
        "cluster upgrade --check  # Only show them",
        "cluster upgrade 0.4.1 --yes -- --confirm-prune  # Install this release, and allow the deletions of its plan",
    ])]
    Upgrade(Box<super::upgrade::UpgradeArgs>),
}

#[derive(clap::Args)]
struct VerifyArgs {
    /// Test only these families [default: all that are installed]
    #[arg(long, value_name = "FAMILY", value_delimiter = ',', value_parser = FAMILIES)]
    only: Vec<String>,
    /// Also build and run small apps in five languages with the default builder, which needs the internet
    #[arg(long)]
    builder: bool,
    /// Only remove the leftovers of killed runs
    #[arg(long, conflicts_with_all = ["only", "builder"])]
    clean: bool,
    /// The base image of the test app; it needs perl and psql [default: the installation's PostgreSQL image]
    #[arg(long, value_name = "IMAGE", value_parser = sources::image)]
    base_image: Option<String>,
    /// Query this DNS server instead of this machine's; may be repeated
    #[arg(long, value_name = "ADDRESS", value_parser = bko_dns::server)]
    dns_server: Vec<SocketAddr>,
    /// The timeout for each step
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = duration::at_most_an_hour)]
    timeout: Duration,
    #[command(flatten)]
    installation: InstallationArgs,
    #[command(flatten)]
    output: OutputArgs,
}

impl Run for Verb {
    fn run(self, global: &Global) -> ExitCode {
        let args = match self {
            Self::Verify(args) => args,
            Self::Upgrade(args) => return super::upgrade::run(&args, global),
        };
        exit::finish(block_on(Box::pin(run(&args, global))))
    }
}

async fn run(args: &VerifyArgs, global: &Global) -> Outcome {
    let trial = &Trial::begin(args, global).await?;
    if let Some(absent) = args.only.iter().find(|family| !trial.has(family)) {
        return Err(usage(format!("--only: {absent} is not installed")));
    }
    if args.builder && !trial.tries("apps") {
        return Err(usage("--builder needs apps, which is not installed or is excluded by --only"));
    }
    let about = installation::about(trial).await;
    let mut is_stopped = false;
    // A server that is down would only make each later step wait.
    if args.clean || installation::check(trial).await {
        scratch::sweep(trial).await;
        is_stopped = !args.clean && in_scratch(trial).await?;
    }
    let report = trial.report(about, is_stopped);
    let printed = match args.output.output {
        Output::Json => print_json(&report),
        Output::Text => print(&report.text()),
    };
    match (is_stopped, report.ok) {
        (true, _) => Err(Failure::silent(Code::Interrupted)),
        (false, false) => Err(Failure::silent(Code::Failed)),
        (false, true) => printed,
    }
}

/// Tries the families, and removes what that has made. Returns whether a signal has cut it short.
async fn in_scratch(trial: &Trial<'_>) -> Outcome<bool> {
    let (mut stops, scratch) = (Stops::listen()?, &Scratch::new()?);
    if !trial.step("scratch", &[], scratch.make(trial)).await {
        return Ok(false);
    }
    let work = async {
        let is_stopped = tokio::select! {
            () = Box::pin(families(trial, scratch)) => false,
            _ = stops.next() => true,
        };
        if is_stopped {
            complain("interrupted; removing the temporary project, unless you interrupt again");
            // A write that was cut off may still arrive.
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        tokio::select! {
            () = scratch.remove(trial, "removal") => Ok(is_stopped),
            _ = stops.next() => {
                let failure = failed(format!("interrupted; {} was not removed", scratch.namespace()));
                Err(Failure { code: Code::Interrupted, ..failure.hint(scratch::CLEAN) })
            }
        }
    };
    tokio::select! {
        outcome = work => outcome,
        never = scratch.beat(trial) => match never {},
    }
}

async fn families(trial: &Trial<'_>, scratch: &Scratch) {
    tokio::join!(
        Box::pin(async {
            farm::verify(trial, scratch).await;
            sandbox::verify(trial, scratch).await;
        }),
        Box::pin(delivery::verify(trial, scratch)),
        Box::pin(app::verify(trial, scratch)),
        Box::pin(async {
            web::console(trial).await;
            sign_in::verify(trial).await;
        }),
    );
}
