//! Finds the backups of deleted data, which no retention removes. IO: the backup location and the API server.

use anyhow::Result;
use bko_apps_core::api::API_VERSION;
use bko_apps_core::project;
use bko_apps_data_core::dump::SEED_SECRET;
use bko_backup_cluster::{Installation, api};
use jiff::Timestamp;
use kube::Client;

use super::inventory::{self, Stored};
use super::objects;

/// The backups of one database, volume, bucket or Redis that the cluster no longer has.
pub(crate) struct Orphan {
    pub(crate) data: Stored,
    /// The time of its newest backup.
    pub(crate) until: Timestamp,
    /// The URLs or paths of its folders.
    pub(crate) folders: Vec<String>,
}

pub(crate) async fn list(installation: &Installation) -> Result<Vec<Orphan>> {
    let Some(root) = installation.place().await? else { return Ok(Vec::new()) };
    let mut orphans = Vec::new();
    for data in inventory::list(&root, &[]).await? {
        if !exists(&installation.client, &data).await?
            && let Some(activity) = data.activity(&root).await?
        {
            let folders = [data.folder()].into_iter().chain(data.log_folder()).map(|it| root.locate(&it)).collect();
            orphans.push(Orphan { data, until: activity.until, folders });
        }
    }
    Ok(orphans)
}

/// Data of the same name in a later project of the same name has another seed, and so other folders.
async fn exists(client: &Client, data: &Stored) -> Result<bool> {
    let (namespace, plural) = (project::namespace(&data.project), data.kind.row().plural);
    let path = format!("/apis/{API_VERSION}/namespaces/{namespace}/{plural}/{}", data.name);
    if api::get(client, &path).await?.is_none() {
        return Ok(false);
    }
    let secret = api::get(client, &format!("/api/v1/namespaces/{namespace}/secrets/{SEED_SECRET}")).await?;
    Ok(objects::seed(secret.iter()).is_none_or(|seed| inventory::tag(&seed) == data.tag))
}
