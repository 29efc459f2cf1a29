//! The backup method of SQL databases: dumps, and for PostgreSQL also the write-ahead log.
//!
//! In: a database, its server's state and its Jobs. Out: writes, its list of backups and its conditions. IO: none.
//!
//! | | |
//! |---|---|
//! | `method` | the method as the planner uses it |
//! | `deletion` | the final backup that a deleted database waits for |
//! | `restore`, `copy`, `load` | restoring a new database; a scrubbed copy for a preview; a copy for a rehearsal |
//! | `log`, `streamer`, `bases` | point-in-time recovery: its condition, the pod that stores the log, base backups |
//! | `task`, `pod`, `jobs` | the steps of each kind of work, their pod, and running that as a Job |

mod bases;
mod copy;
mod deletion;
mod jobs;
mod load;
mod log;
mod method;
mod pod;
mod restore;
mod streamer;
mod task;

use bko_apps_core::api::{DataStatus, DatabaseLog};
use bko_apps_core::backup_source::BackupSource;
use bko_base::write::Write;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

pub use self::copy::Source;
pub(crate) use self::deletion::let_go;
pub use self::jobs::{DATABASE, Jobs};
pub(crate) use self::load::{DatabaseToCopy, Load, load_mariadb, mariadb_disk_gibibytes};
pub use self::log::{LOG, has_failed as has_log_failed, trouble as log_trouble};
use self::method::{Dump, DumpPass};
pub use self::streamer::{LOG_OF, ROLE, Streamers};
use super::{history, planner};
use crate::pass::{Pass, State};

/// What a pass over a database's backups has decided.
pub(crate) struct Decided<'a> {
    /// The pass over the add-on, with the writes that precede the status.
    pub(crate) pass: Pass<'a>,
    /// The database's state, which is usually that of its server.
    pub(crate) state: State,
    pub(crate) conditions: Vec<Condition>,
    pub(crate) data: DataStatus,
    pub(crate) log: Option<DatabaseLog>,
    /// The writes that must follow the status.
    pub(crate) after: Vec<Write>,
}

/// Advances a database's restore, or else its dumps and its log.
pub(crate) fn keep<'a>(addon: Pass<'a>, source: &'a BackupSource, jobs: &'a Jobs, server: State) -> Decided<'a> {
    let mut pass = Dump::begin(addon, source, jobs, server);
    restore::report_wait(&mut pass);
    planner::keep(&mut pass);
    if source.pending_recovery().is_none() {
        log::keep(&mut pass);
        delete_unused_jobs(&mut pass);
        deletion::report_wait(&mut pass);
    }
    let DumpPass { conditions, data, after, method: Dump { addon, state, log, .. }, .. } = pass;
    Decided { pass: addon, state, conditions, data, log, after }
}

/// Whether a restore or a requested dump is unfinished, so that the server of a preview must not sleep.
pub(crate) fn needs_server(source: &BackupSource) -> bool {
    source.pending_recovery().is_some()
        || history::running(&source.data.backups).is_some()
        || source.unanswered_request().is_some()
}

/// Deletes all Jobs except those of the running dump and base backup, once the status has their results.
fn delete_unused_jobs(pass: &mut DumpPass<'_>) {
    let Dump { addon, jobs, log, .. } = &pass.method;
    let dump = history::running(&pass.data.backups).map(|dump| jobs::name(addon.metadata, &dump.name));
    let base = log.as_ref().and_then(|log| history::running(&log.bases));
    let base = base.map(|base| bases::job_name(addon.metadata, &base.name));
    let in_use = Vec::from_iter(dump.into_iter().chain(base).map(|first| jobs.current_name(addon, &first)));
    pass.after.extend(jobs.clear(addon.metadata, &in_use));
}
