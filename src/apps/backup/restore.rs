//! The steps by which projects come back, after their objects. IO: the API server, and what the steps do.
#![expect(clippy::disallowed_methods, reason = "a wait has an end")]

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use bko_apps_addons_core::dump::WARNING;
use bko_apps_core::api::{API_VERSION, AddonStatus, READY};
use bko_apps_core::bindings::Addon;
use bko_apps_core::config::{CONFIG_KEY, CONFIG_MAP, Config};
use bko_backup_cluster::{Installation, Restore, Stage, Step, api};
use bko_base::condition;
use bko_base::object::Live;
use bko_engine::cli::report;
use kube::Client;
use serde_json::Value;
use tokio::time::Instant;

use super::closing::PROGRESS;
use super::dumps::{self, RECORD};
use super::images::{self, IMAGES};
use super::sources::{self, SOURCES, told};
use crate::ops::{Context, lifecycle};

/// How long a database may be neither ready nor being filled.
const PATIENCE: Duration = Duration::from_secs(600);

pub(super) async fn steps<'a>(restore: &'a Restore<'a>) -> Result<Vec<Step<'a>>> {
    sources::require_same_key(restore).await?;
    let (installation, contents, mut steps) = (restore.installation, restore.contents, Vec::new());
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
        } else if name.starts_with(IMAGES) {
            steps.extend(images::steps(restore, name).await?);
        } else if let Some(name) = name.strip_suffix(RECORD) {
            let line = format!("put {name} into the place for backups, if that lacks it");
            steps.push(Step { line, stage, run: Box::pin(dumps::put_back(installation, contents, project, name)) });
        }
    }
    let is_awaited = |(_, database): &(&str, &Value)| restore.waits && database["status"]["provider"] != "external";
    for (project, database) in of_kind("Postgres").filter(is_awaited) {
        let what = format!("the database {} of the project {project}", Live(database).name().unwrap_or_default());
        steps.push(if let Some(created) = dumps::held(contents, database).await {
            Step {
                line: format!("wait until {what} is filled; the archive has its data {}", dumps::dated(created)),
                stage: Stage::Running,
                run: Box::pin(filled(client, database)),
            }
        } else {
            let line = format!(
                "let {what} be filled from its log or a later dump, since the archive has no proved dump of it; \
                 without either, an app that is bound to it waits"
            );
            Step { line, stage: Stage::Running, run: Box::pin(async { Ok(()) }) }
        });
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

async fn filled(client: &Client, database: &Value) -> Result<()> {
    let (space, name) = (Live(database).namespace().unwrap_or_default(), Live(database).name().unwrap_or_default());
    let (path, mut since) = (format!("/apis/{API_VERSION}/namespaces/{space}/postgres/{name}"), Instant::now());
    let (mut has_failed, mut said) = (false, since);
    loop {
        let live = api::get(client, &path).await?.with_context(|| format!("Postgres {space}/{name} was deleted"))?;
        let AddonStatus { phase, conditions, .. } = serde_json::from_value::<Addon>(live)?.status;
        let message = |type_| condition::find(&conditions, type_).map(|found| found.message.as_str());
        match phase.as_deref() {
            Some("Ready") => {
                if let Some((_, warning)) = message("Restored").and_then(|message| message.split_once(WARNING)) {
                    report::complain(&format!("warning: Postgres {space}/{name}: {warning}"));
                }
                return Ok(());
            }
            Some("Restoring") if !has_failed => since = Instant::now(),
            Some("Failed") => has_failed = true,
            _ => {}
        }
        if let Some(why) = message(READY).filter(|_| said.elapsed() > PROGRESS) {
            report::complain(&format!("waiting for Postgres {space}/{name}: {why}"));
            said = Instant::now();
        }
        if since.elapsed() > PATIENCE {
            bail!(
                "Postgres {space}/{name} is not filled: {}; hint: mend that and run this again; its app waits meanwhile",
                message(READY).unwrap_or("the controller does not answer")
            );
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
