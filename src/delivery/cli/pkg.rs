//! `bko-install pkg`.

pub mod build;
pub mod copy;
mod deployed;
pub mod export;
pub mod init;
pub mod init_tree;
pub mod inspect;
pub mod lint;
pub mod logs;
pub mod promote;
pub mod pull;
pub mod push;
pub mod run;
pub mod sign;
pub mod status;
pub mod verify;

use bko_engine::cli::Examples as _;
use bko_engine::cli::Global;
use bko_runtime::os::Stops;
use clap::Subcommand;

use crate::ops::{Code, Failure};

/// Build, publish, promote and run data packages
#[derive(Debug, Subcommand)]
pub enum PkgCommand {
    /// Create the files of a new package
    Init(Box<init::InitArgs>),
    /// Create a GitOps tree, with its environments and their stores
    InitTree(Box<init_tree::InitTreeArgs>),
    /// Check a package's source and report all errors
    Lint(Box<lint::LintArgs>),
    /// Build a package into an OCI layout, without a network
    Build(Box<build::BuildArgs>),
    /// Build a package, pin its image and publish it under its version
    #[command(examples = [
        "pkg push order-totals --registry registry.example.org/data  # Publish the folder order-totals",
    ])]
    Push(Box<push::PushArgs>),
    /// Show a package, or list the versions in a repository
    Inspect(Box<inspect::InspectArgs>),
    /// Unpack a package into a folder
    Pull(Box<pull::PullArgs>),
    /// Copy a package with its signatures to another repository; the digest stays the same
    Copy(Box<copy::CopyArgs>),
    /// Sign a package with a key, in a form that cosign verifies
    Sign(Box<sign::SignArgs>),
    /// Verify that a trusted key or identity has signed a package; exit 5 if none has
    Verify(Box<verify::VerifyArgs>),
    /// Pin a package's digest in an environment, if its gates allow it
    #[command(examples = [
        "pkg promote sales/order-totals 1.0.0 --to dev  # Pin a version in the tree",
        "pkg promote order-totals --from dev --to prod --git  # Pin in prod what dev has, and commit",
    ])]
    Promote(Box<promote::PromoteArgs>),
    /// Roll back to an earlier digest; by default the last one that completed
    Rollback(Box<promote::StepArgs>),
    /// Print the manifests that deploy an environment of the GitOps tree to its cluster
    Export(Box<export::ExportArgs>),
    /// Show the desired and the running version in each cell, and why they differ
    #[command(examples = [
        "pkg status  # All packages of the cluster",
        "pkg status order-totals --cell c0 --watch  # Follow one in one cell",
    ])]
    Status(Box<status::StatusArgs>),
    /// Start one run of a deployed batch package
    Run(Box<run::RunArgs>),
    /// Print the log of a run, or of a streaming package
    Logs(Box<logs::LogsArgs>),
}

/// Runs the command.
pub fn run(command: PkgCommand, global: &Global) -> Result<(), Failure> {
    match command {
        PkgCommand::Init(args) => init::run(*args, global),
        PkgCommand::InitTree(args) => init_tree::run(&args, global),
        PkgCommand::Lint(args) => lint::run(*args, global),
        PkgCommand::Build(args) => build::run(*args, global),
        PkgCommand::Push(args) => push::run(*args, global),
        PkgCommand::Inspect(args) => inspect::run(*args, global),
        PkgCommand::Pull(args) => pull::run(*args, global),
        PkgCommand::Copy(args) => copy::run(*args, global),
        PkgCommand::Sign(args) => sign::run(*args, global),
        PkgCommand::Verify(args) => verify::run(*args, global),
        PkgCommand::Promote(args) => promote::promote(&args, global),
        PkgCommand::Rollback(args) => promote::rollback(&args, global),
        PkgCommand::Export(args) => export::run(&args, global),
        PkgCommand::Status(args) => status::run(*args, global),
        PkgCommand::Run(args) => run::run(*args, global),
        PkgCommand::Logs(args) => logs::run(*args, global),
    }
}

/// Turns a signal into a failure, so that the work is dropped and cleans up.
async fn until_stopped<T>(stops: &mut Stops, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    tokio::select! {
        biased;
        _ = stops.next() => Err(Failure::silent(Code::Interrupted)),
        result = work => result,
    }
}
