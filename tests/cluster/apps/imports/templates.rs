//! A folder of Coolify's or Dokploy's templates, from `app init` to a live release with stand-in images.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use bko_testkit::pebble::Dns;
use bko_testkit::{Cluster, ROOT};
use futures::{StreamExt as _, stream};
use serde_json::{Value, json};

use super::{Checkout, stand_in};
use crate::apps::edge::Edge;
use bko_testkit::apps::platform::Platform;
use bko_testkit::apps::project::{Project, text};

/// Names the folder. Each YAML file in it is a template of Coolify, and each folder one of Dokploy.
const VARIABLE: &str = "BKO_TEMPLATES";
const OWN: &str = "tests/apps/stack-templates";

pub(super) fn time_limit() -> Duration {
    Duration::from_secs(if std::env::var_os(VARIABLE).is_some() { 4 * 3600 } else { 180 })
}

pub(super) async fn each_template_of_a_folder_is_accepted(cluster: Arc<Cluster>) -> Result<()> {
    Platform::shared(&cluster).await?.publish_config().await?;
    // Templates read their own public address, which an installation without a router lacks.
    let dns = Dns::start(Ipv4Addr::LOCALHOST.into())?;
    Edge::run(&cluster, &dns, json!({}), async |_| Box::pin(check_folder(&cluster)).await).await
}

async fn check_folder(cluster: &Cluster) -> Result<()> {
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

    let mut checks = Vec::new();
    for (index, template) in templates.iter().enumerate() {
        checks.push(Box::pin(check(cluster, template, format!("template-{index}"))));
    }
    let outcomes: Vec<_> = stream::iter(checks).buffered(4).collect().await;
    let (mut whole, mut refused) = (0_usize, Vec::new());
    for (template, outcome) in templates.iter().zip(outcomes) {
        match outcome {
            Ok(is_whole) => whole += usize::from(is_whole),
            Err(error) => refused.push(format!("{}: {error:#}", template.display())),
        }
    }
    let share = 100.0 * whole as f64 / templates.len() as f64;
    eprintln!("{whole} of {} templates ({share:.1}%) are whole", templates.len());
    ensure!(refused.is_empty(), "{}", refused.join("\n\n"));
    ensure!(chosen.is_some() || whole == templates.len(), "want all templates of {OWN} to be whole");
    Ok(())
}

/// Imports and deploys one template, and returns whether it is whole.
async fn check(cluster: &Cluster, template: &Path, name: String) -> Result<bool> {
    let (checkout, shown) = (Checkout { cluster, folder: copy(template)? }, template.display());
    let summary = match checkout.app(&format!("init {name} --json")).await {
        Ok(said) => bko_base::json::from_slice::<Value>(said.as_bytes())?["summary"].clone(),
        Err(error) => {
            eprintln!("{shown} cannot be imported: {error:#}");
            return Ok(false);
        }
    };
    let (deployed, is_whole) = (deploy(&checkout, &name, &summary).await, summary["whole"] == true);
    match &deployed {
        Ok(()) => eprintln!("{shown} is accepted{}", if is_whole { "" } else { ", but not whole" }),
        Err(error) => eprintln!("{shown} is refused: {error:#}"),
    }
    // Hundreds of running apps would slow the API server down.
    if let Err(error) = checkout.app(&format!("destroy --confirm {name} --delete-data")).await {
        eprintln!("{name} stays: {error:#}");
    }
    deployed.map(|()| is_whole)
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
    let is_built = checkout.use_stand_in(&image)?;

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

/// Lets each process that runs once succeed. It returns only with an error, such as that the app has failed.
async fn finish_jobs(project: &Project) -> Result<()> {
    let mut finished = BTreeSet::new();
    loop {
        let app = project.get("App", &project.name).await?;
        ensure!(app["status"]["phase"] != "Failed", "{}", app["status"]["conditions"][0]["message"]);
        for pod in project.list("Pod", "labelSelector=job-name&fieldSelector=status.phase=Running").await? {
            if finished.insert(text(&pod["metadata"]["name"]).to_owned()) {
                project.exit(&pod, 0, "").await?;
            }
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}
