//! Plans the steps of `cluster restore` that follow the restore of the projects' Kubernetes objects: access rights,
//! uploaded source code, images and database dumps.
//!
//! In: an opened archive and the installation. Out: steps, each with its line in the plan. IO: planning only reads.

use anyhow::{Result, bail};
use bko_apps_core::data_kind::BackupMethod;
use bko_backup_cluster::{Installation, Restore, Stage, Step};
use bko_base::error::hinted;
use k8s_openapi::api::core::v1::Namespace;

use super::data_object::DataObject;
use super::dumps::{self, RECORD};
use super::images::{self, IMAGES};
use super::objects::is;
use super::shared_sources::{self, SHARED};
use super::sources::{self, SOURCES, into_error};
use super::{adapt, settings, unknown};
use crate::ops::Context;
use crate::projects::ops::lifecycle;

/// Plans the projects' steps of `cluster restore`. Fails before any write if the archive has a malformed object, or
/// comes from an installation with another secret key.
pub(super) async fn steps<'a>(restore: &'a Restore<'a>) -> Result<Vec<Step<'a>>> {
    sources::require_same_key(restore).await?;
    if restore.installation.is_drill() && !settings::config(restore.installation)?.network_policy {
        let why = "network policies are off in this installation, so the apps of a drill could reach production";
        bail!(hinted(why, "add --set networkPolicy.enabled=true, on a cluster that enforces network policies"));
    }
    restore.contents.objects().iter().try_for_each(|saved| adapt::check(&saved.object))?;
    let (installation, contents, mut steps) = (restore.installation, restore.contents, unknown::steps(restore).await?);
    let (client, stage) = (&installation.client, Stage::Stored);
    let objects = || contents.objects().iter().filter_map(|saved| Some((saved.project.as_deref()?, &saved.object)));
    for (project, _) in objects().filter(|(_, object)| is::<Namespace>(object)) {
        let line = format!("give the project {project} its permissions, quota and network policy");
        steps.push(Step { line, stage, run: Box::pin(furnish(installation, project)) });
    }
    for held in contents.data() {
        let (name, project) = (&held.name, held.project.as_deref().unwrap_or_default());
        if name.starts_with(SOURCES) {
            let line = format!("upload a source of the project {project}");
            steps.push(Step { line, stage, run: Box::pin(sources::put_back(client, contents, name)) });
        } else if let Some(name) = name.strip_prefix(SHARED) {
            steps.push(shared_sources::step(restore, project, name).await?);
        } else if name.starts_with(IMAGES) {
            steps.extend(images::steps(restore, name).await?);
        } else if let Some(name) = name.strip_suffix(RECORD).filter(|_| !installation.is_drill()) {
            let line = format!("copy {name} to the backup location, if it is missing there");
            steps.push(Step { line, stage, run: Box::pin(dumps::put_back(restore, project, name)) });
        }
    }
    let needs_dump = |data: &DataObject| data.kind.row().backup_method == BackupMethod::Dump && !data.is_external();
    for (project, object) in objects().filter(|_| restore.waits) {
        let Some(database) = DataObject::decode(object)?.filter(needs_dump) else { continue };
        let what = format!("the {}", database.describe(project));
        let has_log = database.status.log.last_good_base.is_some();
        let or_log = if has_log { ", or from its write-ahead log if that reaches further" } else { "" };
        let line = match dumps::newest_at(restore, project, &database).await {
            Some((created, true)) => format!("restore {what} from its dump {}{or_log}", dumps::dated(created)),
            Some((created, false)) => format!(
                "restore {what} from the newest backup in the location, which cannot be read yet; the archive has its \
                 data {}",
                dumps::dated(created)
            ),
            None => format!(
                "restore {what} from its write-ahead log or a later dump, because the archive has no verified \
                     dump of it; without either, an app that uses it stays on hold"
            ),
        };
        // This step is only a line in the plan. The controller fills the database, and `closing` waits for that.
        steps.push(Step { line, stage: Stage::Running, run: Box::pin(async { Ok(()) }) });
    }
    Ok(steps)
}

/// Creates a project's rights, quota and network policy from the rendered settings, whose ConfigMap may not exist yet.
async fn furnish(installation: &Installation, project: &str) -> Result<()> {
    let config = settings::config(installation)?;
    let context = Context::new(installation.client.clone(), project, drop).map_err(into_error)?;
    lifecycle::furnish(&context, &config).await.map_err(into_error)
}
