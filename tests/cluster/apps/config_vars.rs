//! The config vars that an app needs, by the verbs and by a bare App.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_core::project as names;
use bko_testkit::{Cluster, ROOT, Test, process, test};
use serde_json::json;

use crate::apps::developer::Developer;
use bko_testkit::apps::project::{Project, text};

const FILE: &str = "compatibility: heroku
config:
  SECRET_KEY: {generate: true}
  API_KEY: {required: true, description: from the bank}
";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_deploy_waits_for_a_required_variable_and_a_secret_is_made_once)]
}

async fn secret_key(project: &Project) -> Result<String> {
    let secret = project.get("Secret", &names::config_secret(&project.name)).await?;
    Ok(String::from_utf8(BASE64_STANDARD.decode(text(&secret["data"]["SECRET_KEY"]))?)?)
}

async fn a_deploy_waits_for_a_required_variable_and_a_secret_is_made_once(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "needs").await?;
    let (project, file) = (&developer.project, format!("{ROOT}/needs.yaml"));
    std::fs::write(&file, FILE)?;
    let deploy = format!("deploy --file {file} --image {}", project.image("1").await?);
    let refusal = format!("{:#}", developer.app(&deploy).await.err().context("it is deployed without API_KEY")?);
    let parts = ["MissingConfig", "API_KEY (from the bank)", "app config set API_KEY=VALUE -a needs"];
    ensure!(parts.iter().all(|part| refusal.contains(part)), "{refusal}");

    let mut printed = process::combined_output(developer.command("config set API_KEY=canary")?).await?;
    let release = project.live(1).await?;
    let key = secret_key(project).await?;
    ensure!(key.len() == 64, "the key has {} characters", key.len());
    let env = project.pod("web", 1).await?["spec"]["containers"][0]["env"].take();
    ensure!(env.as_array().is_some_and(|all| all.contains(&json!({"name": "DYNO", "value": "web.1"}))), "{env}");
    printed += &process::combined_output(developer.command(&deploy)?).await?;
    project.live(2).await?;
    ensure!(secret_key(project).await? == key, "the second deploy has made another key");
    printed += &developer.app("config").await?;
    ensure!(printed.contains("SECRET_KEY"), "{printed}");
    let told = json!([printed, release, project.list("Event", "").await?, project.platform.log("")?]);
    ensure!(!told.to_string().contains(&key), "the key is told");

    let other = Project::create(&cluster, "needs-too").await?;
    let spec = json!({"image": other.image("1").await?, "config": {"SECRET_KEY": {"generate": true}}});
    other.patch("App", &other.name, json!({"spec": spec})).await?;
    other.live(1).await?;
    let second = secret_key(&other).await?;
    ensure!(second.len() == 64 && second != key, "a bare App has no key of its own");
    Ok(())
}
