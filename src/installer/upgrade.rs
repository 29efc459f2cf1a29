//! `cluster upgrade` installs a signed release, and returns to the old version if anything stops working.
//!
//! In: a kubeconfig, and the values `upgrades.*`. Out: one result. IO: the API server, the list of releases, files beside
//! the executable, and child processes.
//!
//! The installed executable drives and judges, and runs the new one through its documented verbs. No signal is handled,
//! since the journal lets a run be killed anywhere.
//!
//! | | |
//! |---|---|
//! | `begin` | chooses, downloads and plans, and changes nothing |
//! | `summary` | shortens the release's plan |
//! | `drive` | runs the journal's steps, which `bko_core::upgrade` decides |
//! | `working`, `apps` | what works before, and whether it works afterwards |
//! | `release` | the signed list, and its archives |
//! | `store`, `folder` | the state in the cluster and on this machine, each with its lock |
//! | `child` | runs a verb of the old or the new executable |

mod apps;
mod begin;
mod child;
mod drive;
mod folder;
mod outcome;
mod release;
mod store;
mod summary;
mod working;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use bko_backup_cluster::{Installation, InstallationArgs};
use bko_base::error::{Reason, because};
use bko_base::names::OPERATOR_NAMESPACE;
use bko_core::upgrade::{Installed, Kind};
use bko_engine::cli::exit::{self, Code, Failure};
use bko_engine::cli::{Global, OutputArgs, block_on, linux, report, session};
use bko_engine::cluster::{Cluster, Limits, record};
use bko_engine::k3s;
use bko_runtime::duration;
use jiff::Timestamp;
use kube::Client;
use semver::Version;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use self::folder::Folder;
use self::outcome::{Idle, Outcome};
use self::store::Store;

/// How long Kubernetes may take to answer after a reboot.
const BOOT_TIMEOUT: Duration = Duration::from_secs(600);
/// How long one reading of the record, or taking the Lease, may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(3);

#[derive(clap::Args)]
pub(crate) struct UpgradeArgs {
    /// The release to install, even if it has failed before [default: the newest]
    #[arg(id = "release", value_name = "VERSION", conflicts_with_all = ["from", "bundle"], value_parser = version)]
    release: Option<Version>,
    /// Take the release from this archive; releases.json and releases.json.sig must be beside it
    #[arg(long, value_name = "ARCHIVE")]
    from: Option<PathBuf>,
    /// Take all images from this file of `bundle create`; without --from, the release's files must be beside it
    #[arg(long, value_name = "FILE")]
    bundle: Option<PathBuf>,
    /// Print the notes and the plan, and change nothing; exit code 3 when there is a release
    #[arg(long)]
    check: bool,
    /// Upgrade without asking
    #[arg(long, short, conflicts_with = "check")]
    yes: bool,
    /// Do what upgrades.automatic, upgrades.window and upgrades.minAge allow; for a timer
    #[arg(long, conflicts_with_all = ["release", "from", "bundle", "check", "init_flags"])]
    unattended: bool,
    /// Do not run `cluster verify` before and after; apps and sign-in are still checked
    #[arg(long)]
    skip_verify: bool,
    /// Do not back up first; needed if the installation has no backup location
    #[arg(long)]
    skip_backup: bool,
    /// How long the new version may take to get ready; at most 1h
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = duration::at_most_an_hour)]
    timeout: Duration,
    /// How long apps may then take to answer again; at most 1h
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = duration::at_most_an_hour)]
    check_timeout: Duration,
    /// Namespace of the installation's record [default: detected automatically]
    #[arg(long, value_name = "NAME", value_parser = bko_base::names::dns_label)]
    namespace: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    /// Flags for the new version's `cluster init`, such as --confirm-prune or --set
    #[arg(last = true, value_name = "INIT_FLAGS")]
    init_flags: Vec<String>,
}

fn version(text: &str) -> Result<Version, &'static str> {
    text.parse().map_err(|_| "expected a version such as 0.3.5")
}

/// What all parts of one run share.
struct Run<'a> {
    args: &'a UpgradeArgs,
    global: &'a Global,
    client: Client,
    /// The namespace of the installation's record.
    namespace: String,
    store: Store,
    /// The running executable, which a successful upgrade replaces.
    executable: PathBuf,
}

pub(crate) fn run(args: &UpgradeArgs, global: &Global) -> ExitCode {
    let outcome = block_on(Box::pin(upgrade(args, global)));
    exit::finish(outcome.and_then(|outcome| outcome.print(args.output.output, global)))
}

async fn upgrade(args: &UpgradeArgs, global: &Global) -> Result<Outcome, Failure> {
    linux::require("`cluster upgrade`", "run `bko-install cluster init` with the new executable")?;
    let executable = std::env::current_exe()?.canonicalize()?;
    let has_leftovers = Folder::exists(&executable);
    let client = connect(global, args.unattended || has_leftovers).await?;
    let Some(namespace) = locate(&client, args, global).await? else {
        if args.unattended {
            return Ok(Outcome::idle(Idle::Off, "nothing is installed in this cluster"));
        }
        return Err(nothing_installed());
    };
    let store = Store::new(&client, &namespace);
    let run = Run { args, global, client, namespace, store, executable };
    let Some(journal) = run.store.load().await?.running else {
        if has_leftovers {
            run.remove_leftovers().await;
        }
        return begin::begin(&run).await;
    };
    if args.check {
        if run.store.is_lease_renewed().await? {
            let message = format!("the upgrade to {} is running, and is {}", journal.to, journal.step);
            return Err(because(Reason::TooMany, message).hint("`bko-install cluster status` shows its step"));
        }
        let message = format!(
            "the upgrade to {} has not finished; it was last {}, and `bko-install cluster upgrade` ends it",
            journal.to, journal.step
        );
        let unfinished = Outcome::from(outcome::event(Kind::Interrupted, &journal.to, &message, None));
        return Ok(Outcome { code: Some(Code::ChangesPending), ..unfinished });
    }
    run.exclusively(async |folder| drive::resume(&run, folder).await).await
}

/// A run that may follow a reboot waits for the API server.
async fn connect(global: &Global, may_follow_reboot: bool) -> Result<Client, Failure> {
    let start = clock();
    while may_follow_reboot && start.elapsed() < BOOT_TIMEOUT && k3s::server::reach(global).await.is_none() {
        if start.elapsed() < POLL_INTERVAL {
            report::message(global, "waiting for Kubernetes");
        }
        sleep(POLL_INTERVAL).await;
    }
    bko_engine::cli::connect::connect_as(bko_base::names::INSTALLER_MANAGER, global).await
}

/// Reads no record, since a half-installed release may have written one that this executable cannot read.
async fn locate(client: &Client, args: &UpgradeArgs, global: &Global) -> Result<Option<String>, Failure> {
    let asked = args.namespace.as_deref().unwrap_or(OPERATOR_NAMESPACE);
    match record::locate(&cluster(client, global), asked).await.map_err(session::record)? {
        Some(namespace) => Ok(Some(namespace)),
        None => {
            let place = InstallationArgs::in_namespace(args.namespace.clone());
            Ok(Installation::installed(client, global, &place).await?.map(|(_, namespace)| namespace))
        }
    }
}

fn nothing_installed() -> Failure {
    because(Reason::NotFound, "nothing is installed in this cluster")
        .hint("run `bko-install cluster init`, or choose another cluster with --context")
}

/// The engine's view of the cluster, for a few requests or for a return, which sets its own time limit.
fn cluster(client: &Client, global: &Global) -> Cluster {
    let limits = Limits { concurrency: 16, deadline: clock() + REQUEST_TIMEOUT };
    let cluster = Cluster::new(client.clone(), limits, CancellationToken::new(), report::warnings(global));
    session::with_platform(cluster, global)
}

impl Run<'_> {
    fn cluster(&self) -> Cluster {
        cluster(&self.client, self.global)
    }

    fn say(&self, text: &str) {
        report::message(self.global, text);
    }

    /// The last revision; `None` if the record is gone, or this executable cannot read it.
    async fn installed(&self) -> Result<Option<Installed>, Failure> {
        match record::load(&self.cluster(), &self.namespace).await {
            Ok(record) => Ok(record.as_ref().map(Installed::of)),
            Err(error @ record::RecordError::Request { .. }) => Err(session::record(error)),
            Err(_) => Ok(None),
        }
    }

    /// Does the work while no other run does any, on this machine or another.
    async fn exclusively(
        &self,
        work: impl AsyncFnOnce(&Folder) -> Result<Outcome, Failure>,
    ) -> Result<Outcome, Failure> {
        let mut result = None;
        if let Some(folder) = Folder::lock(&self.executable)? {
            let done = store::with_lease(self, Box::pin(work(&folder))).await;
            self.tidy(folder).await;
            result = done?;
        }
        match result {
            Some(outcome) => Ok(outcome),
            None if self.args.unattended => Ok(Outcome::idle(Idle::Waiting, "another upgrade is running")),
            None => Err(because(Reason::TooMany, "another upgrade is running")
                .hint("`bko-install cluster status` shows its step")),
        }
    }

    /// Removes what a run has left that was killed before it wrote its journal, or after it ended it.
    async fn remove_leftovers(&self) {
        if let Ok(Some(folder)) = Folder::lock(&self.executable) {
            self.tidy(folder).await;
        }
    }

    /// An unfinished upgrade still needs its files.
    async fn tidy(&self, folder: Folder) {
        if self.store.load().await.is_ok_and(|state| state.running.is_none()) {
            folder.remove();
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
fn clock() -> Instant {
    Instant::now()
}

#[expect(clippy::disallowed_methods, reason = "events carry their time, and the window depends on it")]
fn now() -> Timestamp {
    Timestamp::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_version_is_answered_with_an_example() {
        assert_eq!(version("0.3.5"), Ok(Version::new(0, 3, 5)));
        assert_eq!(version("banana"), Err("expected a version such as 0.3.5"));
    }
}
