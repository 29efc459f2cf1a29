//! The invariants of backups, restores and rehearsals. They call none of the controller's decisions, and have their own
//! copy of its limits.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::api::{Rehearsal, RehearsalPhase, Release, label};
use bko_apps_core::project;
use bko_apps_data_core::names::{BACKUP_NAMESPACE, DUMP_OF};
use bko_simulation::{Kind, items, reach, require, say, text};
use serde_json::Value;

use super::pods::Phase;
use super::{Backup, BackupSource, is_temporary};
use crate::apps::check::release_of;
use crate::apps::objects::Object;
use crate::apps::world::{State, second};

const MAX_JOBS: usize = 4;
const MAX_JOBS_PER_PROJECT: usize = 2;
/// After so many seconds, a pod that has not started is stuck.
const POD_START_TIMEOUT: i64 = 600;

/// What has ever happened to backups and rehearsals.
#[derive(Default)]
pub(super) struct Ledger {
    /// People's requests whose backup has not finished.
    pub(super) unanswered: BTreeSet<String>,
    /// The images whose release command has succeeded in a rehearsal.
    pub(super) migrated_on_copy: BTreeSet<String>,
    /// The name of the backup that was begun for each request.
    answers: BTreeMap<(BackupSource, String), String>,
    /// The last phase of each backup, by its name.
    phases: BTreeMap<(BackupSource, String), String>,
    /// The UIDs of what a paused controller created after it was deposed. Nothing can fence a POST, so these objects
    /// may exceed the limits, and may stay until Kubernetes removes them.
    late: BTreeSet<String>,
}

impl State {
    /// Checks an object that a controller has just created.
    pub(crate) fn check_created(&mut self, object: &Value, is_late: bool) {
        if is_late {
            self.data.ledger.late.insert(text(object, "/metadata/uid").into());
        } else if object["kind"] == "Job" && object["metadata"]["namespace"] == BACKUP_NAMESPACE {
            let project = &object["metadata"]["labels"][DUMP_OF];
            let active = Vec::from_iter(self.data.objects.list(Kind::Job).filter(|job| self.has_slot(job)));
            let own = active.iter().filter(|job| job.value["metadata"]["labels"][DUMP_OF] == *project).count();
            let all = active.len();
            let holds = all <= MAX_JOBS && own <= MAX_JOBS_PER_PROJECT;
            require(holds, format_args!("more Jobs run than there are slots: {all}, and {own} of {project}"));
            if all == MAX_JOBS {
                reach("all slots are taken");
            }
        }
    }

    fn has_slot(&self, job: &Object) -> bool {
        let pod = self.data.pods.iter().find(|pod| pod.job.uid() == job.uid());
        let is_active = pod.is_none_or(|pod| match pod.phase {
            // The Job is a second older than its pod.
            Phase::Pending => second() + 1 < pod.created + POD_START_TIMEOUT,
            Phase::Running => true,
            Phase::Succeeded | Phase::Failed => false,
        });
        is_active && !self.data.ledger.late.contains(job.uid())
    }

    /// Checks a change in a project.
    pub(crate) fn check_data(&mut self, at: usize, old: Option<&Object>, new: Option<&Object>) {
        match (old, new) {
            (_, Some(new)) if new.kind == Kind::Rehearsal => self.check_rehearsal(at, new.typed()),
            (_, Some(new)) => {
                if let Some(source) = self.find_source(|it| (it.at, it.kind, it.name) == (at, new.kind, new.name())) {
                    self.check_status(source, &new.value);
                }
            }
            (Some(gone), None) if gone.kind == Kind::Claim => {
                if let Some(source) = self.find_source(|it| it.at == at && it.claim() == gone.name()) {
                    let disk = self.data.disks.remove(&source).unwrap();
                    require(disk.is_given_up, format_args!("data goes that nobody gave up: {}", source.name));
                }
            }
            _ => {}
        }
    }

    fn stored(&self, source: BackupSource, name: &str) -> Option<&Backup> {
        self.data.location.values().flatten().find(|backup| backup.source == source && backup.name == name)
    }

    fn check_status(&mut self, source: BackupSource, object: &Value) {
        let conditions = items(&object["status"]["conditions"]);
        if conditions.iter().any(|condition| condition["type"] == "Restored" && condition["status"] == "True") {
            let holds = !self.data.disks[&source].awaits_restore;
            require(holds, format_args!("a restore is recorded that has not happened: {}", source.name));
        }
        for record in items(&object["status"]["backups"]) {
            self.check_record(source, record);
            // The final backup of a deleted database is repeated until it succeeds.
            if let (Some(request), None) = (record["request"].as_str(), object["metadata"].get("deletionTimestamp")) {
                let name = text(record, "/name");
                let first = self.data.ledger.answers.entry((source, request.into())).or_insert_with(|| name.into());
                require(*first == name, format_args!("one request makes two backups: {request}"));
            }
        }
    }

    /// Checks one entry of `status.backups` against its past and the location.
    fn check_record(&mut self, source: BackupSource, record: &Value) {
        let (name, phase) = (text(record, "/name"), text(record, "/phase"));
        let before = self.data.ledger.phases.insert((source, name.into()), phase.into());
        if before.as_deref() == Some(phase) {
            return;
        }
        say("", format_args!("backup {name} of {} is {phase}: {}", source.name, text(record, "/message")));
        reach(format!("backup of a {:?}: {phase}", source.kind));
        require(before.is_none_or(|before| before == "Running"), format_args!("a backup ends twice: {name}"));
        if phase != "Running" {
            self.data.ledger.unanswered.remove(text(record, "/request"));
        }
        if ["Proved", "Unproved"].contains(&phase) {
            let holds = self.stored(source, name).is_some_and(|backup| backup.is_verified == (phase == "Proved"));
            require(holds, format_args!("a backup is recorded that the location lacks: {name} of {}", source.name));
        }
    }

    fn check_rehearsal(&self, at: usize, rehearsal: &Rehearsal) {
        say("", format_args!("r{} is {:?}: {}", rehearsal.spec.number, rehearsal.phase(), rehearsal.message()));
        reach(format!("Rehearsal: {:?}", rehearsal.phase()));
        let all = self.projects[at].objects.all::<Rehearsal>(Kind::Rehearsal);
        // One that is cancelled in the queue is `Running` for its cleanup, but has never started.
        let started = all.filter(|other| other.status.as_ref().is_some_and(|status| status.started_at.is_some()));
        let running = started.filter(|other| other.phase() == RehearsalPhase::Running).count();
        require(running <= 1, "two rehearsals of a project run");
    }

    /// Checks a real pod of the app that has just started.
    pub(crate) fn check_data_use(&mut self, at: usize, index: usize) {
        let pod = &self.projects[at].pods[index];
        let database = pod.env.as_ref().and_then(|env| self.database_at(env.get("DATABASE_URL")?));
        if let Some(database) = database.filter(|_| pod.label(label::PROCESS) == "release") {
            self.check_migration(database, release_of(&pod.owner.value));
        }
        for source in database.into_iter().chain(self.volume_of(&pod.owner)) {
            let disk = self.data.disks.get_mut(&source).unwrap();
            require(!disk.awaits_restore, format_args!("an app uses data before its restore: {}", source.name));
            disk.is_used = true;
        }
    }

    /// Checks a release command that starts on the real database.
    fn check_migration(&self, database: BackupSource, number: u32) {
        let project = &self.projects[database.at];
        let release = project.objects.get(Kind::Release, &project::release(project.name, number)).unwrap();
        let release: &Release = release.typed();
        if project.app().spec.rehearsal.enabled {
            let mut rehearsals = project.objects.all::<Rehearsal>(Kind::Rehearsal);
            let has_passed =
                rehearsals.any(|it| it.spec.release == Some(number) && it.phase() == RehearsalPhase::Passed);
            let holds = has_passed && self.data.ledger.migrated_on_copy.contains(&release.spec.app_image().reference);
            require(holds, format_args!("a migration runs that has not passed its rehearsal: v{number}"));
        }
        let mut dumps = release.restore_points().iter().filter_map(|point| point.backup.as_ref());
        let holds = dumps.any(|name| self.stored(database, name).is_some());
        require(holds, format_args!("a migration runs without a restore point: v{number}"));
    }

    /// What keeps backups, restores and rehearsals from being at rest.
    pub(crate) fn unrest_of_data(&self) -> Option<String> {
        if let Some(request) = self.data.ledger.unanswered.first() {
            return Some(format!("a requested backup never ends: {request}"));
        }
        for (source, disk) in &self.data.disks {
            if disk.awaits_restore || self.source_object(*source)["status"]["backups"][0]["phase"] == "Running" {
                return Some(format!("a backup or restore never ends: {}", source.name));
            }
        }
        if let Some(open) = self.all_objects(Kind::Rehearsal).find(|it| !it.typed::<Rehearsal>().phase().has_ended()) {
            return Some(format!("a rehearsal never ends: {}", open.name()));
        }
        let kinds = [Kind::Job, Kind::Secret, Kind::NetworkPolicy];
        let mut temporary = kinds.into_iter().flat_map(|kind| self.all_objects(kind)).filter(|it| is_temporary(it));
        let left = temporary.find(|object| !self.data.ledger.late.contains(object.uid()))?;
        Some(format!("a {:?} is left behind: {}", left.kind, left.name()))
    }
}
