//! The verbs below `cluster`.

use std::process::ExitCode;

use bko_engine::cli::exit::{self, Code, Failure};
use bko_engine::cli::{Examples as _, Global, block_on, report};
use tokio::signal::unix::{SignalKind, signal};

use crate::contract::Contributor;
use crate::{api, backup, backups, key, location, recovery, restore, setup};

#[expect(missing_docs, reason = "a comment here would become the help of `cluster`")]
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// Turn this bare server into the platform, with k3s and backups; safe to run again, even after a crash
    #[command(examples = [
        "cluster setup  # Ask for the domain and the backup location",
        "cluster setup --domain apps.example.com --local-backups --yes  # Ask nothing",
        "cluster setup --restore bko-recovery.txt  # Bring a lost server back",
    ])]
    Setup(Box<setup::SetupArgs>),
    /// Write an encrypted archive of the installation, and verify it
    #[command(examples = [
        "cluster backup  # Back up to the installation's own backup location",
        "cluster backup --to s3://backups/prod --keep 7d,4w,6m  # Back up elsewhere, and delete older archives",
    ])]
    Backup(Box<backup::BackupArgs>),
    /// List the archives; with --identity, decrypt one and verify all of it
    Backups(Box<backups::BackupsArgs>),
    /// Store the access key for the backup bucket, from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN
    BackupKey(Box<key::KeyArgs>),
    /// Test a bucket or a mounted folder, move the backups there, and wait until they are verified; safe to run again
    #[command(examples = [
        "cluster backup-location s3://acme-backups/prod --s3-endpoint https://s3.example.com  # Move to a bucket",
        "cluster backup-location /mnt/nas/bko --dry-run  # Only test a mounted folder",
    ])]
    BackupLocation(Box<location::command::LocationArgs>),
    /// Write the file with the backups' key and location, which restores a lost server
    #[command(examples = [
        "cluster recovery-file  # Write bko-recovery.txt into this folder",
        "cluster recovery-file --to -  # Print it, for a password manager",
    ])]
    RecoveryFile(Box<recovery::RecoveryFileArgs>),
    /// Restore an installation or some projects from an archive; safe to run again, even after a crash
    Restore(Box<restore::RestoreArgs>),
}

impl Verb {
    /// Runs it for these families.
    pub fn run(self, contributors: &'static [Contributor], global: &Global) -> ExitCode {
        exit::finish(match self {
            Self::Setup(args) => until_signal(setup::run(&args, contributors, global)),
            Self::Backup(args) => until_signal(backup::run(&args, contributors, global)),
            Self::Backups(args) => until_signal(backups::run(&args, global)),
            Self::BackupKey(args) => until_signal(key::run(&args, global)),
            Self::BackupLocation(args) => until_signal(location::command::run(&args, contributors, global)),
            Self::RecoveryFile(args) => until_signal(recovery::run(&args, global)),
            Self::Restore(args) => until_signal(restore::run(&args, contributors, global)),
        })
    }
}

/// Every verb may be cut off anywhere, so a signal ends it at once, without waiting for a thread that reads.
fn until_signal(work: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    block_on(async {
        let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        tokio::select! {
            result = Box::pin(work) => return result.map_err(api::explained),
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        report::complain("interrupted; run the same command again");
        let _ = exit::finish(Err(Failure::silent(Code::Interrupted)));
        std::process::exit(Code::Interrupted as i32)
    })
}
