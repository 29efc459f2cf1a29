//! The verbs below `cluster`.

use std::process::ExitCode;

use bko_engine::cli::exit::{self, Code, Failure};
use bko_engine::cli::{Examples as _, Global, block_on, report};
use tokio::signal::unix::{SignalKind, signal};

use crate::contract::Contributor;
use crate::{api, backup, backups, key, restore};

#[expect(missing_docs, reason = "a comment here would become the help of `cluster`")]
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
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
    /// Restore an installation or some projects from an archive; safe to run again, even after a crash
    Restore(Box<restore::RestoreArgs>),
}

impl Verb {
    /// Runs it for these families.
    pub fn run(self, contributors: &'static [Contributor], global: &Global) -> ExitCode {
        let (output, result) = match self {
            Self::Backup(args) => (args.output.output, until_signal(backup::run(&args, contributors, global))),
            Self::Backups(args) => (args.output.output, until_signal(backups::run(&args, global))),
            Self::BackupKey(args) => (args.output.output, until_signal(key::run(&args, global))),
            Self::Restore(args) => (args.output(), until_signal(restore::run(&args, contributors, global))),
        };
        report::failed::<()>(output, &result);
        exit::finish(result)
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
        std::process::exit(Code::Interrupted as i32)
    })
}
