//! A folder of Coolify's or Dokploy's templates, from `app init` to a live release with stand-in images.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_base::{document, emit, json};
use bko_testkit::{Cluster, ROOT};
use serde_json::Value;

use super::{Checkout, stand_in};
use crate::fixture::Platform;
use crate::project::{Project, text};

/// Names the folder. Each YAML file in it is a template of Coolify, and each folder one of Dokploy.
const VARIABLE: &str = "BKO_TEMPLATES";
const OWN: &str = "tests/apps/stack-templates";

pub(super) fn time_limit() -> Duration {
    Duration::from_secs(if std::env::var_os(VARIABLE).is_some() { 4 * 3600 } else { 180 })
}

pub(super) async fn each_template_of_a_folder_is_accepted(cluster: Arc<Cluster>) -> Result<()> {
    Platform::shared(&cluster).await?.publish_config().await?;
    let chosen = std::env::var(VARIABLE).ok();
    let mut templates = Vec::new();
    for entry in std::fs::read_dir(chosen.as_deref().unwrap_or(OWN))? {
        let path = entry?.path();
        let is_yaml = path.extension().is_some_and(|end| end == "yaml" || end == "yml");
        if is_yaml || path.join("template.toml").exists() {
            templates.push(path);
        }
    }
    templates.sort();
    ensure!(!templates.is_empty(), "the folder has no template");

    let (mut whole, mut refused) = (0_usize, Vec::new());
    for (index, template) in templates.iter().enumerate() {
        let (name, shown) = (format!("template-{index}"), template.display());
        let checkout = Checkout { cluster: &cluster, folder: copy(template)? };
        let summary = match checkout.app(&format!("init {name} --json")).await {
            Ok(said) => json::from_slice::<Value>(said.as_bytes())?["summary"].clone(),
            Err(error) => {
                eprintln!("{shown} cannot be imported: {error:#}");
                continue;
            }
        };
        match Box::pin(deploy(&checkout, &name, &summary)).await {
            Err(error) => refused.push(format!("{shown}: {error:#}")),
            Ok(()) if summary["whole"] == true => whole += 1,
            Ok(()) => eprintln!("{shown} is not whole: {:#}", summary["unsupported"]),
        }
        // Hundreds of running apps would slow the API server down.
        if let Err(error) = checkout.app(&format!("destroy --confirm {name}")).await {
            eprintln!("{name} stays: {error:#}");
        }
    }
    let share = 100.0 * whole as f64 / templates.len() as f64;
    eprintln!("{whole} of {} templates ({share:.1}%) keep every service, mount and public port", templates.len());
    ensure!(refused.is_empty(), "{}", refused.join("\n\n"));
    ensure!(chosen.is_some() || whole == templates.len(), "want all templates of {OWN} to be whole");
    Ok(())
}

/// A new folder with the files of a template.
fn copy(template: &Path) -> Result<PathBuf> {
    let folder = tempfile::tempdir_in(ROOT)?.keep();
    if template.is_dir() {
        for name in ["docker-compose.yml", "template.toml"] {
            std::fs::copy(template.join(name), folder.join(name))?;
        }
    } else {
        std::fs::copy(template, folder.join("compose.yaml"))?;
    }
    Ok(folder)
}

async fn deploy(checkout: &Checkout<'_>, name: &str, summary: &Value) -> Result<()> {
    let project = Project::named(checkout.cluster, name).await?;
    let image = stand_in(&project, "").await?;
    let mut settings = document::parse_value(&checkout.text("shpyrd.yaml")).map_err(anyhow::Error::msg)?;
    let mut is_built = false;
    for process in settings["processes"].as_object_mut().context("it has no process")?.values_mut() {
        let process = process.as_object_mut().context("a process is no mapping")?;
        match process.get_mut("image") {
            Some(own) => *own = image.as_str().into(),
            None => is_built = true,
        }
        // The stand-in has no list of users in which a name could be found.
        process.retain(|key, user| key != "user" || text(user).split(':').all(|id| id.parse::<u32>().is_ok()));
    }
    std::fs::write(checkout.folder.join("shpyrd.yaml"), emit::to_yaml(&settings))?;

    checkout.app("create").await?;
    checkout.app(&format!("allow-root --app {name}")).await?;
    let required = Vec::from_iter(summary["required"].as_array().into_iter().flatten().map(text));
    if !required.is_empty() {
        checkout.app(&format!("config set {}=x", required.join("=x "))).await?;
    }
    let flag = if is_built { format!(" --image {image}") } else { String::new() };
    checkout.app(&format!("deploy --no-wait{flag}")).await?;
    tokio::select! {
        live = project.live(1) => live.map(drop),
        failed = finish_jobs(&project) => failed,
    }
}

/// Lets each process that runs once succeed. It returns only with an error.
async fn finish_jobs(project: &Project) -> Result<()> {
    let mut finished = BTreeSet::new();
    loop {
        for pod in project.list("Pod", "labelSelector=job-name&fieldSelector=status.phase=Running").await? {
            if finished.insert(text(&pod["metadata"]["name"]).to_owned()) {
                project.exit(&pod, 0, "").await?;
            }
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
