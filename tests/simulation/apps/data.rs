//! The data of databases and volumes, and the backup location.
//!
//! A disk's content is one number. The controller's Jobs copy it between disks, the location and the scratch servers
//! of rehearsals, so the invariants can compare what a status claims with what has happened.
//!
//! | | |
//! |---|---|
//! | `people` | creates, writes to, backs up and deletes databases and volumes |
//! | `pods` | Kubernetes' Job controller and the kubelet, for the Jobs that touch data |
//! | `steps` | what each container of such a Job does |
//! | `check` | the invariants |

mod check;
mod people;
mod pods;
mod steps;

use std::collections::BTreeMap;
use std::sync::Arc;

use bko_apps_core::api::label;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::project;
use bko_apps_data_core::names::BACKUP_NAMESPACE;
use bko_simulation::{Event, Kind};
use serde_json::{Value, json};

pub(crate) use self::pods::Fault;
use self::pods::JobPod;
use crate::apps::objects::{Object, Objects};
use crate::apps::world::State;

/// A database or a volume. It need not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BackupSource {
    /// The index of its project.
    pub(crate) at: usize,
    pub(crate) kind: Kind,
    pub(crate) name: &'static str,
}

impl BackupSource {
    pub(crate) const fn database(at: usize, name: &'static str) -> Self {
        Self { at, kind: Kind::Postgres, name }
    }

    pub(crate) const fn volume(at: usize, name: &'static str) -> Self {
        Self { at, kind: Kind::Volume, name }
    }

    fn claim(self) -> String {
        if self.kind == Kind::Volume { project::claim(self.name) } else { AddonKind::Postgres.claim(self.name) }
    }
}

/// What is on the claim of a backup source.
#[derive(Default)]
pub(crate) struct Disk {
    /// Zero for an empty disk.
    pub(crate) content: u64,
    /// Whether a restore was asked for, and no Job has completed it.
    awaits_restore: bool,
    /// Whether a pod of the app has mounted the volume, or connected to the database.
    is_used: bool,
    /// Whether a person has asked to delete the data.
    is_given_up: bool,
}

/// A backup in the location, or on its way there or back.
#[derive(Clone)]
pub(crate) struct Backup {
    /// The disk that was really read.
    source: BackupSource,
    pub(crate) content: u64,
    name: String,
    is_verified: bool,
}

/// The part of the world that only histories with a backup location have.
#[derive(Default)]
pub(crate) struct Data {
    pub(crate) disks: BTreeMap<BackupSource, Disk>,
    /// The backups in each folder of the location, the oldest first.
    pub(crate) location: BTreeMap<String, Vec<Backup>>,
    /// Each fault hits the next pod that has a container of this name.
    pub(crate) faults: Vec<(&'static str, Fault)>,
    /// Data whose backups always fail their verification.
    pub(crate) unverifiable: Option<BackupSource>,
    /// The objects in the namespace of backups.
    pub(crate) objects: Objects,
    /// The pods of the Jobs that touch data, in all namespaces.
    pods: Vec<JobPod>,
    ledger: check::Ledger,
}

/// Whether an object exists only for one backup, restore or rehearsal.
pub(crate) fn is_temporary(object: &Object) -> bool {
    let has_label = |name| object.value["metadata"]["labels"].get(name).is_some();
    let is_labelled = has_label(label::DATA) || has_label(label::REHEARSAL);
    object.namespace() == BACKUP_NAMESPACE || is_labelled && object.kind != Kind::Rehearsal
}

impl State {
    /// One second of the storage driver, and of the Jobs that touch data.
    pub(crate) fn run_data(&mut self) {
        if self.data.disks.is_empty() {
            return;
        }
        let claims = self.all_objects(Kind::Claim).filter(|claim| claim.value["status"].is_null());
        for claim in Vec::from_iter(claims.cloned()) {
            let capacity = &claim.value["spec"]["resources"]["requests"];
            self.set_status(&claim, json!({"phase": "Bound", "capacity": capacity}));
        }
        self.delete_all(self.data.objects.orphans());
        self.run_data_jobs();
    }

    /// Follows a change in the namespace of backups.
    pub(crate) fn backups_changed(&mut self, event: &Event) {
        self.data.objects.follow(event);
    }

    /// The Postgres or Volume of a backup source, or null.
    pub(crate) fn source_object(&self, source: BackupSource) -> Arc<Value> {
        let object = self.projects[source.at].objects.get(source.kind, source.name);
        object.map(|object| Arc::clone(&object.value)).unwrap_or_default()
    }

    fn objects_in(&self, namespace: &str) -> &Objects {
        self.find_project(namespace).map_or(&self.data.objects, |at| &self.projects[at].objects)
    }

    /// The objects of a kind in all projects and in the namespace of backups.
    fn all_objects(&self, kind: Kind) -> impl Iterator<Item = &Arc<Object>> {
        let namespaces = self.projects.iter().map(|project| &project.objects).chain([&self.data.objects]);
        namespaces.flat_map(move |objects| objects.list(kind))
    }

    fn find_source(&self, is_wanted: impl Fn(&BackupSource) -> bool) -> Option<BackupSource> {
        self.data.disks.keys().copied().find(is_wanted)
    }

    /// The real database to which a URL leads.
    fn database_at(&self, url: &str) -> Option<BackupSource> {
        self.find_source(|source| url.contains(&format!("@{}-rw.app-{}.", source.name, self.projects[source.at].name)))
    }

    /// The volume that the pods of a Job or a Deployment mount.
    fn volume_of(&self, workload: &Object) -> Option<BackupSource> {
        let at = self.find_project(workload.namespace())?;
        let volumes = workload.value["spec"]["template"]["spec"]["volumes"].as_array()?;
        let claim = volumes.iter().find_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str())?;
        self.find_source(|source| source.at == at && source.claim() == claim)
    }
}
