//! What people do with databases and volumes, written as the command line writes it.

use std::sync::Arc;

use bko_apps_core::api::annotation;
use bko_apps_core::project;
use bko_simulation::{Cluster as _, Kind, qualified, say};
use serde_json::{Value, json};

use super::{BackupSource, Disk};
use crate::apps::user::USER;
use crate::apps::world::World;

impl World {
    /// Gives the installation a backup location. Call it before the first controller starts.
    ///
    /// The Secret with the location's key is missing, so the controller's own listing fails before it connects.
    pub(crate) fn enable_backups(&self) {
        self.enable_addons();
        self.configure(|config| {
            config.backup.url = "s3://backups".into();
            config.backup.secret = "missing".into();
            config.backup.log = false;
            config.backup.volumes = true;
            config.backup.restic_image = "example.com/restic:1".into();
            config.backup.rclone_image = "example.com/rclone:1".into();
        });
    }

    /// Creates a database or a volume. A disk that was kept under its name stays as it is.
    pub(crate) fn create_source(&self, source: BackupSource, mut spec: Value) {
        let disk = Disk { awaits_restore: spec["recovery"].is_object(), ..Disk::default() };
        self.state().data.disks.entry(source).or_insert(disk);
        if source.kind == Kind::Volume {
            spec["size"] = json!("1Gi");
        }
        let namespace = project::namespace(self.state().projects[source.at].name);
        self.put(USER, source.kind, json!({"metadata": {"name": source.name, "namespace": namespace}, "spec": spec}));
    }

    /// Writes new content to a disk, and returns that content.
    pub(crate) fn write_data(&self, source: BackupSource) -> u64 {
        let mut state = self.state();
        let content = state.fresh();
        state.data.disks.get_mut(&source).unwrap().content = content;
        content
    }

    /// Requests a backup, and returns the request. A request that the controller has yet to see is joined.
    pub(crate) fn request_backup(&self, source: BackupSource) -> String {
        let mut object = Arc::unwrap_or_clone(self.state().source_object(source));
        let last = object["metadata"]["annotations"][annotation::BACKUP_AT].as_str();
        if let Some(pending) = last.filter(|last| object["status"]["observedBackupRequest"] != *last) {
            return pending.into();
        }
        let request = format!("request {}", self.state().fresh());
        say(USER, format_args!("asks for a backup of {}: {request}", source.name));
        self.state().data.ledger.unanswered.insert(request.clone());
        object["metadata"]["annotations"][annotation::BACKUP_AT] = json!(request);
        self.put(USER, source.kind, object);
        request
    }

    /// Deletes a database or a volume. Its `deletionPolicy` says whether that gives up the data.
    pub(crate) fn delete_source(&self, source: BackupSource) {
        let object = self.state().source_object(source);
        self.state().data.disks.get_mut(&source).unwrap().is_given_up = object["spec"]["deletionPolicy"] == "Delete";
        self.delete(USER, source.kind, &qualified(&object));
    }
}
