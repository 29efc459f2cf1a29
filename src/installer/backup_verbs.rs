//! Backups as the installer sees them. They serve every family and belong to none, so they are joined here.

use std::process::ExitCode;

use bko_engine::cli::Global;
use bko_engine::cli::platform::{Extension, Run, Verbs};

/// Backups, as a part of an executable.
pub(crate) const BACKUP: Extension = Extension {
    cluster_verbs: Some(Verbs::of::<Verb>()),
    health: bko_backup_cluster::health,
    next_steps: bko_backup_cluster::next_steps,
    notice: bko_backup_cluster::coverage_notice,
    trouble: bko_backup_cluster::trouble,
    ..Extension::new(bko_backup_cluster::FAMILY)
};

#[derive(clap::Subcommand)]
enum Verb {
    #[command(flatten)]
    Backup(bko_backup_cluster::Verb),
}

impl Run for Verb {
    fn run(self, global: &Global) -> ExitCode {
        let Self::Backup(verb) = self;
        verb.run(crate::CONTRIBUTORS, global)
    }
}
