//! The steps by which projects come back, after their objects. IO: the API server, and what the steps do.

use anyhow::{Context as _, Result, anyhow};
use bko_apps_core::config::{CONFIG_KEY, CONFIG_MAP, Config};
use bko_backup_cluster::{Installation, Restore, Stage, Step};
use bko_base::object::Live;
use serde_json::Value;

use super::dumps::{self, RECORD};
use super::images::{self, IMAGES};
use super::shared_sources::{self, SHARED};
use super::sources::{self, SOURCES, told};
use super::unknown;
use crate::ops::{Context, lifecycle};

pub(super) async fn steps<'a>(restore: &'a Restore<'a>) -> Result<Vec<Step<'a>>> {
    sources::require_same_key(restore).await?;
    let (installation, contents, mut steps) = (restore.installation, restore.contents, unknown::steps(restore).await?);
    let (client, stage) = (&installation.client, Stage::Stored);
    let of_kind = |kind: &'static str| {
        let objects = contents.objects().iter().filter(move |saved| saved.object["kind"] == kind);
        objects.filter_map(|saved| Some((saved.project.as_deref()?, &saved.object)))
    };
    for (project, _) in of_kind("Namespace") {
        let line = format!("give the project {project} its rights, quota and network policy");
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
            let line = format!("put {name} into the backup location, if that lacks it");
            steps.push(Step { line, stage, run: Box::pin(dumps::put_back(installation, contents, project, name)) });
        }
    }
    let is_awaited = |(_, database): &(&str, &Value)| restore.waits && database["status"]["provider"] != "external";
    for (project, database) in of_kind("Postgres").filter(is_awaited) {
        let what = format!("the database {} of the project {project}", Live(database).name().unwrap_or_default());
        let line = match dumps::held(contents, database).await {
            Some(created) => format!("let {what} be filled; the archive has its data {}", dumps::dated(created)),
            None => format!(
                "let {what} be filled from its log or a later dump, since the archive has no proved dump of it; \
                 without either, an app that is bound to it waits"
            ),
        };
        // The controller fills it, and the closing waits for that.
        steps.push(Step { line, stage: Stage::Running, run: Box::pin(async { Ok(()) }) });
    }
    Ok(steps)
}

/// With the settings that will be installed: the controller's ConfigMap may not exist yet.
async fn furnish(installation: &Installation, project: &str) -> Result<()> {
    let mut maps =
        installation.rendered.objects.iter().filter(|it| it.id.kind == "ConfigMap" && it.id.name == CONFIG_MAP);
    let text = maps.find_map(|map| map.body["data"][CONFIG_KEY].as_str()).context("the installation has no apps")?;
    let config: Config = text.parse().map_err(|fault| anyhow!("{fault}"))?;
    let context = Context::new(installation.client.clone(), project, drop).map_err(told)?;
    lifecycle::furnish(&context, &config).await.map_err(told)
}
