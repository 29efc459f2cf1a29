//! Decides what the deletion of a volume or an add-on does to its data.
//!
//! In: the object, its circumstances and its backups. Out: a [`Decision`], which the controllers and the operations
//! follow, and a [`Deletion`], which describes that decision to people. IO: none.

use bko_base::condition;
use bko_workload::fields::MetadataExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::{App, DatabaseBackup, DeletionPolicy, READY};
use crate::backup_source::{BackupSource, Details};
use crate::consequences::Consequences;
use crate::data_kind::DataKind;

/// The annotation of a Volume that asks the controller to delete its claim. Its value is an [`erase_request`].
pub const ERASE: &str = "shpyrd.io/erase";
/// The reason of a Volume's condition `Ready` once the controller has done that.
pub const ERASED: &str = "DataDeleted";

/// The reasons of `Ready` with which the controller refuses the spec of a database.
const REFUSED_SPEC: [&str; 3] = ["InvalidSpec", "NoProvider", "OtherData"];

/// The value of [`ERASE`]. It holds only until the App's spec changes, so the request of an interrupted command cannot
/// delete what a later release writes to the volume.
pub fn erase_request(app: &App) -> String {
    format!("{}/{}", app.metadata.uid.as_deref().unwrap_or_default(), app.metadata.generation.unwrap_or(0))
}

/// What a deletion depends on, apart from the object itself.
#[derive(Clone, Copy, Debug, Default)]
pub struct Circumstances {
    /// Whether the caller has asked to delete the data too.
    pub is_data_requested: bool,
    /// Whether the project is the preview of a pull request.
    pub is_preview: bool,
    /// Whether the installation has a backup location, and the object has a ready server.
    pub can_back_up: bool,
    /// Whether the installation is a drill, which writes no backups.
    pub is_drill: bool,
}

/// What a deletion does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decision {
    /// Whether the disk or the bucket is deleted.
    pub deletes_data: bool,
    /// Whether the deletion waits for a last backup.
    pub takes_final_backup: bool,
}

/// Whether the object's own `deletionPolicy` deletes its data.
pub fn has_delete_policy(source: &BackupSource) -> bool {
    match &source.details {
        Details::Database(database) => database.deletion_policy.as_deref() == Some("Delete"),
        Details::Volume(volume) => volume.spec.deletion_policy == DeletionPolicy::Delete,
        Details::Redis(store) => store.spec.deletion_policy == DeletionPolicy::Delete,
        Details::Bucket(bucket) => bucket.spec.deletion_policy == DeletionPolicy::Delete,
    }
}

/// Decides the deletion of an object of any kind.
pub fn decide(source: &BackupSource, circumstances: Circumstances) -> Decision {
    let Circumstances { is_data_requested, is_preview, can_back_up, is_drill } = circumstances;
    let is_preview_addon = is_preview && source.kind != DataKind::Volume;
    let deletes_data = source.keeps_data() && (is_data_requested || is_preview_addon || has_delete_policy(source));
    let database = source.database();
    // By default, deletion does not wait for a backup that cannot be taken. The disk is kept either way.
    let wants_backup = database.deletion_policy.as_deref().map_or(can_back_up, |policy| policy == "FinalBackup");
    let has_rows = database.provider.is_some() && source.pending_recovery().is_none();
    Decision { deletes_data, takes_final_backup: wants_backup && has_rows && !deletes_data && !is_drill }
}

/// The volume or add-on that is to be deleted.
pub struct Subject<'a> {
    /// Its object.
    pub source: &'a BackupSource,
    /// Whether it is a volume that has never had a disk.
    pub lacks_disk: bool,
    /// The backups under its name that can be restored, the newest first.
    pub backups: &'a [DatabaseBackup],
}

/// What the deletion of a volume or an add-on does.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "DataDeletion")]
pub struct Deletion {
    /// Whether its data is deleted. Its backups never are.
    pub deletes_data: bool,
    /// Whether a last backup is taken first.
    pub takes_final_backup: bool,
    /// What is kept and what is lost.
    pub consequences: Consequences,
}

/// Describes what [`decide`] decides.
pub fn predict(subject: &Subject<'_>, circumstances: Circumstances) -> Deletion {
    let (source, mut consequences) = (subject.source, Consequences::default());
    let decision = decide(source, circumstances);
    let deletes_data = describe_data(subject, decision.deletes_data, &mut consequences);
    if source.kind != DataKind::Volume {
        consequences
            .lost
            .push(format!("the add-on `{}`, and rollbacks to releases that use it", source.metadata.name()));
    }
    if decision.takes_final_backup {
        consequences.kept.push("a final backup, which is taken before the server stops".into());
    }
    if !subject.backups.is_empty() {
        let count = subject.backups.len();
        let backups = if count == 1 { "1 backup".to_owned() } else { format!("{count} backups") };
        consequences
            .kept
            .push(format!("{backups} at the backup location, which anyone who may deploy can still restore"));
    }
    if source.database().log.is_some() {
        consequences.kept.push("the write-ahead log at the backup location".into());
    }
    if decision.takes_final_backup || !subject.backups.is_empty() {
        consequences.kept.push("the key that opens the project's backups".into());
    }
    Deletion { deletes_data, takes_final_backup: decision.takes_final_backup, consequences }
}

/// Adds what happens to the data itself, and returns whether it is deleted.
fn describe_data(subject: &Subject<'_>, is_decided: bool, consequences: &mut Consequences) -> bool {
    let (source, Consequences { kept, lost, irreversible }) = (subject.source, consequences);
    let noun = source.kind.row().noun;
    if !source.keeps_data() {
        irreversible.push("its keys, because a cache has no disk and no backups".into());
        return true;
    }
    if source.database().is_external() {
        kept.push("the external database and its data".into());
        return false;
    }
    // A database whose spec the controller has refused has never owned the data under its name.
    // One that failed for another reason, such as a quota, does own it.
    let ready = condition::find(&source.conditions, READY);
    let is_refused = ready.is_some_and(|ready| REFUSED_SPEC.contains(&ready.reason.as_str()));
    if source.kind.is_database() && source.database().provider.is_none() && is_refused {
        kept.push(format!("any data that an earlier {noun} left under this name, since this one never started"));
        return false;
    }
    match (is_decided, subject.backups.iter().find(|backup| !backup.of_deleted)) {
        (false, _) if subject.lacks_disk => kept.push("its empty claim, which never got a disk".into()),
        (true, _) if subject.lacks_disk => lost.push("its empty claim, which never got a disk".into()),
        (false, _) => {
            let quota =
                if source.kind == DataKind::ObjectBucket { "" } else { "; its disk still counts towards the quota" };
            kept.push(format!("its data, for a new {noun} with the same name and settings{quota}"));
        }
        (true, _) if source.database().log.is_some() => {
            lost.push("its data, apart from the copies at the backup location".into());
            irreversible.push("whatever its backups and its backed-up write-ahead log do not contain".into());
        }
        (true, Some(newest)) => {
            lost.push("its data, apart from the copies at the backup location".into());
            irreversible
                .push(format!("whatever was written after the backup `{}`; no final backup is taken", newest.name));
        }
        (true, None) => irreversible.push("its data, which has no backup of its own; no final backup is taken".into()),
    }
    is_decided
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn deleted_with_data(kind: DataKind, spec: Value, status: Value, backups: &[(&str, bool)]) -> Deletion {
        let object = json!({"metadata": {"name": "blog"}, "spec": spec, "status": status});
        let backups = Vec::from_iter(backups.iter().map(|&(name, of_deleted)| DatabaseBackup {
            name: name.into(),
            of_deleted,
            ..DatabaseBackup::default()
        }));
        let source = BackupSource::read(kind, &object).unwrap();
        let circumstances = Circumstances { is_data_requested: true, can_back_up: true, ..Circumstances::default() };
        predict(&Subject { source: &source, lacks_disk: false, backups: &backups }, circumstances)
    }

    #[test]
    fn deleting_the_data_of_a_database_keeps_its_backups_and_says_so() {
        let backups = [("20260302-020000", false), ("20260301-020000", false)];
        let deletion = deleted_with_data(DataKind::MariaDb, json!({}), json!({"version": "11.8"}), &backups);
        assert!(deletion.deletes_data && !deletion.takes_final_backup);
        assert_eq!(
            deletion.consequences.to_string(),
            "\nLost for good:\n  whatever was written after the backup `20260302-020000`; no final backup is taken\
             \nRemoved:\n  its data, apart from the copies at the backup location\
             \n  the add-on `blog`, and rollbacks to releases that use it\
             \nKept:\n  2 backups at the backup location, which anyone who may deploy can still restore\
             \n  the key that opens the project's backups"
        );
    }

    #[test]
    fn the_backup_of_an_earlier_volume_does_not_pass_for_a_way_back() {
        let deletion = deleted_with_data(DataKind::Volume, json!({"size": "1Gi"}), json!({}), &[("old", true)]);
        assert!(deletion.consequences.irreversible[0].starts_with("its data, which has no backup of its own"));
    }

    #[test]
    fn only_a_refused_spec_spares_the_data_of_an_earlier_database() {
        for (reason, deletes_data) in [("OtherData", false), ("QuotaExceeded", true), ("WriteRefused", true)] {
            let ready = condition::new(READY, false, reason, "", None, jiff::Timestamp::UNIX_EPOCH);
            let status = json!({"phase": "Failed", "conditions": [ready]});
            assert_eq!(deleted_with_data(DataKind::Postgres, json!({}), status, &[]).deletes_data, deletes_data);
        }
    }

    #[test]
    fn the_data_of_an_external_database_is_never_deleted() {
        let deletion = deleted_with_data(DataKind::Postgres, json!({}), json!({"provider": "external"}), &[]);
        assert!(!deletion.deletes_data && deletion.consequences.irreversible.is_empty());
    }
}
