//! What the farm puts into a backup: its projects, where their caches' snapshots are, and the history of builds.
//!
//! Its authority, certificates and tokens are saved with those of all components, and its settings with the values.

pub mod caches;
pub(crate) mod history;

use std::io::Cursor;

use anyhow::{Context as _, Result};
use bko_backup_cluster::{Contribution, Contributor, Data, Installation, Reader, Restore, Saved, Stage, Step, api};
use bko_base::object::ObjectId;
use bko_engine::cli::report;
use bko_farm_core::backup::lasting;
use bko_farm_core::cold_cache::generation;
use bko_farm_core::names::{GROUP, LEASE};
use bko_farm_core::tenancy::{OWNER_ID, REPOSITORY_ID};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;

/// The farm's part in backups.
pub const BACKUP: Contributor = Contributor {
    save: |installation| Box::pin(save(installation)),
    save_changes: Some(|installation| Box::pin(save_changes(installation))),
    observe: |installation| Box::pin(observe(installation)),
    leases: |installation| {
        let namespace = installation.text("namespaces.operator");
        vec![ObjectId::new("coordination.k8s.io", "v1", "Lease", Some(namespace), LEASE)]
    },
    stores: &["insight"],
    emptied_in_drill: &["s3.bucket"],
    restore: |restore| Box::pin(steps(restore)),
    #[cfg(target_os = "linux")]
    state_dir: Some(bko_farm_host::backup::STATE_DIR),
    ..Contributor::new("farm")
};

const SNAPSHOTS: &str = "snapshots.json";

async fn save(installation: &Installation) -> Result<Contribution<'_>> {
    let mut contribution = save_projects(installation).await?;
    history::save(installation, &mut contribution).await?;
    Ok(contribution)
}

/// The history of builds is too large to copy after each change.
async fn save_changes(installation: &Installation) -> Result<Contribution<'_>> {
    Ok(Contribution { borrowed: vec![history::FILE.to_owned()], ..save_projects(installation).await? })
}

/// Each project's spec and pins. Its status and its other annotations change with builds.
async fn observe(installation: &Installation) -> Result<Vec<Saved>> {
    let significant = |project: Value| {
        let metadata = &project["metadata"];
        let pins = [REPOSITORY_ID, OWNER_ID].map(|name| &metadata["annotations"][name]);
        let object = json!({"metadata": {"namespace": metadata["namespace"]}, "spec": project["spec"], "pins": pins});
        Saved { project: None, object }
    };
    let resets = resets(installation).await?.map(|map| {
        let object = json!({"metadata": {"namespace": map["metadata"]["namespace"]}, "resets": map["data"]});
        Saved { project: None, object }
    });
    Ok(projects(installation).await?.into_iter().filter_map(lasting).map(significant).chain(resets).collect())
}

/// The record of resets. Without it, a restored farm would import the cold cache of a removed project.
async fn resets(installation: &Installation) -> Result<Option<Value>> {
    let (namespace, name) = (installation.text("namespaces.builds"), generation::CONFIG_MAP);
    api::get(&installation.client, &format!("/api/v1/namespaces/{namespace}/configmaps/{name}")).await
}

async fn projects(installation: &Installation) -> Result<Vec<Value>> {
    let namespace = installation.text("namespaces.builds");
    api::list(&installation.client, &format!("/apis/{GROUP}/v1alpha1/namespaces/{namespace}/buildprojects")).await
}

async fn save_projects(installation: &Installation) -> Result<Contribution<'_>> {
    let (client, namespace) = (&installation.client, installation.text("namespaces.builds"));
    let projects = projects(installation).await?;
    let mut contribution = Contribution::default();
    let handles = match installation.text("snapshots.class") {
        "" => Vec::new(),
        _ => caches::handles(client, namespace, &projects).await?,
    };
    contribution.not_held.push(match handles.len() {
        0 => "the build caches, which later builds refill".to_owned(),
        count => format!("the build caches, except that the storage keeps a snapshot of {count} of them"),
    });
    contribution.not_held.push("forks, clones and running builds".to_owned());
    if !handles.is_empty() {
        let reader: Reader = Box::pin(Cursor::new(serde_json::to_vec_pretty(&handles)?));
        contribution.data.push(Data {
            name: SNAPSHOTS.to_owned(),
            project: None,
            open: Box::pin(async { Ok(reader) }),
        });
    }
    let resets = resets(installation).await?;
    let objects = resets.into_iter().chain(projects.into_iter().filter_map(lasting));
    contribution.objects = objects.map(|object| Saved { project: None, object }).collect();
    Ok(contribution)
}

/// In bytes, since the list is read into memory. A snapshot takes less than 1 KiB of it.
const LONGEST_SNAPSHOTS: u64 = 64 << 20;

async fn steps<'a>(restore: &'a Restore<'a>) -> Result<Vec<Step<'a>>> {
    let (installation, mut steps) = (restore.installation, Vec::new());
    let holds = |name: &str| restore.contents.data().iter().any(|held| held.name == name);
    if holds(SNAPSHOTS) && installation.text("cache.kind") == "pvc" {
        let mut text = Vec::new();
        restore.contents.read(SNAPSHOTS).await?.take(LONGEST_SNAPSHOTS).read_to_end(&mut text).await?;
        let handles: Vec<caches::Handle> =
            bko_base::json::from_slice(&text).context("cannot read the archive's snapshots")?;
        let line = format!("restore {} caches from their snapshots, if this cluster's storage has them", handles.len());
        let run = async move {
            let namespace = installation.text("namespaces.builds");
            let warn = |what: &str| report::complain(&format!("warning: {what}"));
            caches::restore(&installation.client, namespace, &handles, warn).await.map(drop)
        };
        steps.push(Step { line, stage: Stage::Stored, run: Box::pin(run) });
    }
    if holds(history::FILE) {
        steps.push(history::step(restore));
    }
    Ok(steps)
}
