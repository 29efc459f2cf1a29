//! The endpoints that say what a deletion or a restore would do, and what deletions have left.

use bko_api::need::VIEWER;
use bko_api::{Call, Endpoint, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::backups::data_in_path;
use crate::api::console::open;
use crate::data::ops::backups::restore::target::{self, RestorePlan, RestoreQuery};
use crate::data::ops::deleted::{self, DeletedDataList};
use crate::data::ops::deletion::{DeletionChoices, Target};
use crate::ops::Outcome;

/// How current the list of backups must be.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DeletedDataQuery {
    /// Whether the backup location is read again first, which can take 15 seconds.
    #[serde(default)]
    pub refresh: bool,
}

pub(crate) const CHECK_DELETION: Operation<(), (), DeletionChoices> =
    Operation::get("/api/projects/{project}/data/{kind}/{name}/deletion", "checkDeletion", VIEWER)
        .summary("Says what deleting a volume or an add-on would keep and lose, with and without its data.");
pub(crate) const CHECK_RESTORE: Operation<RestoreQuery, (), RestorePlan> =
    Operation::get("/api/projects/{project}/data/{kind}/{name}/restore", "checkRestore", VIEWER)
        .summary("Says what restoring a backup of any kind of data would keep and lose, and offers a free name.");
pub(crate) const LIST_DELETED_DATA: Operation<DeletedDataQuery, (), DeletedDataList> =
    Operation::get("/api/projects/{project}/deleted-data", "listDeletedData", VIEWER)
        .summary("Lists the kept claims and the backups of deleted volumes and add-ons.");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![CHECK_DELETION.serve(check_deletion), CHECK_RESTORE.serve(check_restore), LIST_DELETED_DATA.serve(list)]
}

async fn check_deletion(call: Call) -> Outcome<DeletionChoices> {
    let (kind, name) = data_in_path(&call)?;
    Target::read(&open(&call, drop).await?, kind, name).await?.choices()
}

async fn check_restore(call: Call, query: RestoreQuery) -> Outcome<RestorePlan> {
    let (kind, name) = data_in_path(&call)?;
    target::predict(&open(&call, drop).await?, kind, name, query).await
}

async fn list(call: Call, DeletedDataQuery { refresh }: DeletedDataQuery) -> Outcome<DeletedDataList> {
    deleted::list(&open(&call, drop).await?, refresh).await
}
