//! The farm's verbs and roles.

pub mod access;
pub mod bake;
pub mod build;
pub mod certs;
#[cfg(target_os = "linux")]
pub mod companion;
pub mod credentials;
pub mod dashboard;
pub mod erase_log;
pub mod exec;
pub mod expiry;
pub mod host;
pub mod key;
pub mod pause;
mod print;
pub mod ps;
pub mod s3_lifecycle;
#[cfg(target_os = "linux")]
pub mod server;
#[cfg(target_os = "linux")]
pub mod step;
pub mod token;
#[cfg(target_os = "linux")]
pub mod up;
pub mod usage;
#[cfg(not(target_os = "linux"))]
mod without_linux;

use std::process::ExitCode;

use bko_engine::cli::platform::{Extension, Run, Verbs};
use bko_engine::cli::{Global, exit};
use bko_farm_core::install::FAMILY;
use clap::Subcommand;

use crate::probe;
#[cfg(not(target_os = "linux"))]
pub use without_linux::{companion, step, up};

/// The build farm, as a part of an executable.
pub const FARM: Extension = Extension {
    verbs: Some(Verbs::of::<Command>().on_refusal(build::outcome::report_refusal)),
    #[cfg(target_os = "linux")]
    roles: Some(server::ROLES),
    preflight: Some(|cluster, rendered| Box::pin(crate::ops::bucket_check::findings(cluster, rendered))),
    health: |cluster, rendered| Box::pin(probe::health(cluster, rendered)),
    next_steps: |cluster, rendered, values| Box::pin(probe::next_steps(cluster, rendered, values)),
    ..Extension::new(FAMILY)
};

/// The verbs. Their flags are defined on demand, because the defaults of some are read from the bundle.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub enum Command {
    /// Run the farm on this host; needs no cluster
    Up(Box<up::UpCommand>),
    /// Open the dashboard of the farm on this host with a one-time link
    Dashboard(Box<dashboard::DashboardArgs>),
    /// Print the log of a project's daemon
    Logs(Box<host::LogsArgs>),
    /// Erase a build's log from the history, for example if it contains a secret
    EraseLog(Box<erase_log::EraseLogArgs>),
    /// Stop a project's daemon before its idle timeout, and keep its cache
    Stop(Box<host::StopArgs>),
    /// Remove a project with its cache and snapshots
    Rm(Box<host::RmArgs>),
    /// Empty the caches of the named projects, or of all that have not been used for a long time
    Prune(Box<host::PruneArgs>),
    /// Let a repository use a project's cache, although the repository's ids have changed
    Accept(Box<host::AcceptArgs>),
    /// Build an image on the farm: route, build with docker buildx or buildctl, release
    Build(Box<build::BuildArgs>),
    /// Build the targets of a bake or Compose file on the farm: route, build with docker buildx, release
    Bake(Box<bake::BakeArgs>),
    /// Run a command whose Docker builds go to the farm: route, run, release
    Exec(Box<exec::ExecArgs>),
    /// Print what a CI system needs: address, token, certificate
    Credentials(credentials::CredentialsArgs),
    /// Replace the token of the routing API
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// List, export, issue and rotate certificates
    #[command(subcommand)]
    Certs(certs::CertsCommand),
    /// Configure the cold cache's bucket to expire unused caches
    S3Lifecycle(Box<s3_lifecycle::LifecycleArgs>),
    /// Run the sidecar of a daemon
    Companion(Box<companion::CompanionCommand>),
    /// List daemons, their builds, and when they scale to zero
    Ps(Box<ps::PsArgs>),
    /// Show build minutes, cache size and time saved for each repository and month
    Usage(Box<usage::UsageArgs>),
    /// Preview which caches of a cluster expire; deletes nothing
    Expiry(Box<expiry::ExpiryArgs>),
    /// Print the project key of a repository; needs no cluster
    Key(key::KeyArgs),
    /// Sleep until a signal is received
    #[command(hide = true)]
    Pause,
    /// Internal helpers for daemons and their build steps on this host
    #[cfg_attr(target_os = "linux", command(subcommand))]
    #[command(hide = true)]
    Step(step::StepCommand),
}

impl Run for Command {
    fn run(self, global: &Global) -> ExitCode {
        exit::finish(match self {
            Self::Up(command) => up::run(*command, global),
            Self::Dashboard(args) => dashboard::run(&args, global),
            Self::Logs(args) => host::logs_of_any_farm(&args, global),
            Self::EraseLog(args) => erase_log::run(&args, global),
            Self::Stop(args) => host::stop(&args, global),
            Self::Rm(args) => host::rm(&args, global),
            Self::Prune(args) => host::prune(&args, global),
            Self::Accept(args) => host::accept(&args, global),
            // Their exit codes are the builder's.
            Self::Build(args) => return build::run(*args, global),
            Self::Bake(args) => return bake::run(*args, global),
            Self::Exec(args) => return exec::run(*args, global),
            Self::Credentials(args) => credentials::run(args, global),
            Self::Token(command) => token::run(command, global),
            Self::Certs(command) => certs::run(command, global),
            Self::S3Lifecycle(args) => s3_lifecycle::run(&args),
            Self::Companion(command) => companion::run(*command, global),
            Self::Ps(args) => ps::run(*args, global),
            Self::Usage(args) => usage::run(&args, global),
            Self::Expiry(args) => expiry::run(&args, global),
            Self::Key(args) => key::run(args, global),
            Self::Pause => pause::run(),
            Self::Step(command) => step::run(command),
        })
    }
}
