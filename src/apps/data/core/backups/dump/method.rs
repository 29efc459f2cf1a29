//! Implements the planner's `Method` for dumps: when a database's backups are paused, and how a dump is taken.
//!
//! In: a pass over a database. Out: Jobs, and the result of a dump. IO: none.

use bko_apps_core::api::{DatabaseLog, Recovery};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind;
use jiff::Timestamp;

use super::jobs::{self, Jobs};
use super::task::{self, Task};
use super::{deletion, log, restore};
use crate::backups::health::{NO_LOCATION, OF_PREVIEW};
use crate::backups::history::StoredBackup;
use crate::backups::pass::BackupPass;
use crate::backups::planner::{Method, Pause};
use crate::backups::restore::Target;
use crate::dump::job::{Order, Report};
use crate::job_failure::Failure;
use crate::jobs::Outcome;
use crate::location::DRILL;
use crate::pass::{Pass, Phase, Plan, State};
use crate::postgres::upgrade;

/// A pass over the backups of a database.
pub(super) type DumpPass<'a> = BackupPass<'a, Dump<'a>>;

/// The backup method of SQL databases.
pub(super) struct Dump<'a> {
    /// The pass over the database as an add-on, which has already planned its server.
    pub(super) addon: Pass<'a>,
    pub(super) jobs: &'a Jobs,
    /// The database's state. It is that of the server, until a restore or a deletion replaces it.
    pub(super) state: State,
    /// Whether the server accepts connections.
    pub(super) is_up: bool,
    /// The part of the status about the write-ahead log.
    pub(super) log: Option<DatabaseLog>,
    /// The request for the final backup that the database's deletion waits for.
    pub(super) final_request: Option<String>,
}

impl<'a> Dump<'a> {
    /// Begins a pass over the backups of a database whose server has this state.
    pub(super) fn begin(addon: Pass<'a>, source: &'a BackupSource, jobs: &'a Jobs, server: State) -> DumpPass<'a> {
        let (config, project, now) = (addon.config, addon.project, addon.now);
        // A server runs on beside a wrong spec, a full quota or a claim that is being deleted.
        let is_up = server.phase == Phase::Ready || (server.phase == Phase::Failed && project.has_ready_pod());
        let (log, final_request) = (source.database().log.clone(), deletion::final_request(&addon, source));
        let method = Self { addon, jobs, state: server, is_up, log, final_request };
        BackupPass::new(source, config, &project.secrets, now, method)
    }
}

impl<'a> Method<'a> for Dump<'a> {
    const NOUN: &'static str = "database";
    const WAITS_FOR_RESTORE: bool = true;

    fn plan(&mut self) -> &mut Plan {
        &mut self.addon.plan
    }

    fn restore(pass: &mut DumpPass<'a>, recovery: &'a Recovery, target: Result<Target, String>) {
        // The server that replaces a lost one begins a new log, which needs its own base backup.
        if pass.method.addon.annotation(bko_apps_core::data_loss::ANSWER).is_some() {
            log::stop(pass);
        }
        pass.method.state = restore::advance(pass, recovery, target);
    }

    fn pause(pass: &mut DumpPass<'a>) -> Option<Pause> {
        let obstacle = if !pass.has_location() {
            Failure::no_location()
        } else if pass.config.drill {
            Failure::other(DRILL)
        } else {
            let condition = Some((OF_PREVIEW, "the database of a preview is backed up only on request".into()));
            return pass.method.addon.project.is_preview.then_some(Pause { obstacle: None, condition });
        };
        let message = format!("the database is not backed up: {obstacle}");
        Some(Pause { obstacle: Some(obstacle), condition: Some((NO_LOCATION, message)) })
    }

    fn prepare(pass: &mut DumpPass<'a>) -> bool {
        !pass.has_location() || (pass.method.is_up && jobs::ensure_seed(&mut pass.method.addon))
    }

    fn is_backup_needed(pass: &DumpPass<'a>) -> bool {
        // No dump lies under the new name of a restored database, and the cluster's archive holds only dumps.
        let is_new_copy = pass.source.is_copy() && pass.data.backups.is_empty() && pass.method.log.is_some();
        is_new_copy || upgrade::needs_dump(&pass.method.addon, &pass.data.backups)
    }

    fn in_use_since(pass: &DumpPass<'a>) -> Option<Timestamp> {
        let has_other_backup = pass.method.log.is_some() || pass.source.database().is_external();
        pass.source.metadata.creation_timestamp.as_ref().filter(|_| !has_other_backup).map(|time| time.0)
    }

    fn back_up(
        pass: &mut DumpPass<'a>,
        name: &str,
        retention_hours: Option<u32>,
    ) -> Result<Outcome<StoredBackup>, Failure> {
        let (jobs, is_up, addon) = (pass.method.jobs, pass.method.is_up, &mut pass.method.addon);
        let job = jobs::name(addon.metadata, name);
        if let Some(message) = jobs.termination_message(addon, &job) {
            crate::collations::record(&mut pass.conditions, &message, pass.now);
        }
        let data_uid = addon.metadata.uid.clone();
        let order = Order { name: Some(name.into()), retention_hours, data_uid, ..Order::default() };
        let task = Task::new(addon, pass.source, (job, task::DUMP), addon.name, order)?;
        let verb = addon.kind.verb();
        Ok(jobs.back_up(addon, task, is_up)?.map(|report| stored(report, name, verb)))
    }

    fn final_request(&self) -> Option<String> {
        self.final_request.clone()
    }

    fn forget_backups(&mut self) {
        self.log = self.log.is_some().then(DatabaseLog::default);
    }

    fn has_own_backups(&self) -> bool {
        self.log.as_ref().is_some_and(|log| !log.bases.is_empty())
    }

    fn caveat(pass: &DumpPass<'a>) -> &'static str {
        let has_log = log::is_wanted(pass) && pass.source.database().is_builtin();
        if pass.method.addon.kind == AddonKind::Postgres && !has_log { "; point-in-time recovery is off" } else { "" }
    }
}

/// Describes a stored dump for the list of backups.
fn stored(Report { bytes, proof, expired, warning, unproved, .. }: Report, name: &str, verb: &str) -> StoredBackup {
    let contents = proof.contents();
    let summary = match &unproved {
        None => format!("{contents}, restored into a temporary server and read back"),
        Some(why) => format!(
            "the dump of {contents} is stored, but not verified: {why}; `{verb} restore` restores it with `--backup \
                 {name}`, and `--skip-errors` skips whatever fails"
        ),
    };
    StoredBackup { is_verified: unproved.is_none(), summary, warning, bytes, expired }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::DatabaseBackup;
    use bko_apps_core::config::Config;
    use bko_apps_core::data_kind::DataKind;
    use k8s_openapi::ByteString;
    use serde_json::{Value, json};

    use super::*;
    use crate::backups::planner::first_backup;
    use crate::dump::listing;
    use crate::project::Project;

    #[test]
    fn a_database_that_nothing_could_restore_is_dumped_after_three_minutes() {
        let first = |spec: Value, status: Value, dumps: usize| {
            let metadata = json!({"name": "db", "creationTimestamp": "2026-01-01T12:00:00Z"});
            let database = json!({"metadata": metadata, "spec": spec, "status": status});
            let source = BackupSource::read(DataKind::Postgres, &database).unwrap();
            let listed = json!({"databases": {"db": vec![DatabaseBackup::default(); dumps]}});
            let data = json!({listing::KEY: ByteString(listed.to_string().into())});
            let secret = bko_base::json::from_value(&json!({"metadata": {"name": listing::SECRET}, "data": data}));
            let project = Project { secrets: vec![secret.unwrap()], ..Project::default() };
            let (config, jobs) = (Config::default(), Jobs::default());
            let addon = Pass::new(AddonKind::Postgres, &source.metadata, &project, &config, Timestamp::UNIX_EPOCH);
            let pass = Dump::begin(addon, &source, &jobs, State::new(Phase::Ready, "Ready", ""));
            first_backup(&pass).map(|time| time.to_string())
        };
        let from = |name: &str| json!({"recovery": {"from": name}});
        assert_eq!(first(json!({}), json!({"provider": "cnpg"}), 0).unwrap(), "2026-01-01T12:03:00Z");
        assert_eq!(first(from("other"), json!({}), 1).unwrap(), "2026-01-01T12:03:00Z");
        assert_eq!(first(from("db"), json!({}), 0), None);
        assert_eq!(first(json!({}), json!({}), 1), None);
        assert_eq!(first(json!({}), json!({"log": {}}), 0), None);
        assert_eq!(first(json!({}), json!({"provider": "external"}), 0), None);
    }
}
