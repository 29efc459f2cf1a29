//! What an app would lose or ignore is named where it happens.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Cluster, ROOT, Test, process, test};
use serde_json::{Value, json};

use crate::apps::developer::Developer;
use bko_testkit::apps::platform::push_config;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(calm_verbs_name_a_hidden_variable).variant(), test!(a_deploy_that_would_lose_files_is_refused)]
}

async fn says(developer: &Developer, words: &str, parts: &[&str]) -> Result<String> {
    let printed = developer.project.explained(process::combined_output(developer.command(words)?).await)?;
    ensure!(parts.iter().all(|part| printed.matches(part).count() == 1), "{words}: want {parts:?} once in:\n{printed}");
    Ok(printed)
}

async fn calm_verbs_name_a_hidden_variable(cluster: Arc<Cluster>) -> Result<()> {
    const HIDES: &str = "warning: Redis cache overrides the config var REDIS_URL";
    const ENV: &str = "warning: Redis cache overrides REDIS_HOST of `env`";
    let developer = Developer::of(&cluster, "hidden").await?;
    let (project, file) = (&developer.project, format!("{ROOT}/hidden.yaml"));
    ensure!(developer.app("config").await?.trim() == "version 0");
    developer.app("config set REDIS_URL=canary A=1").await?;
    std::fs::write(&file, "env: {REDIS_HOST: elsewhere}\nbindings:\n  - {kind: Redis, name: cache}\n")?;
    says(&developer, &format!("deploy --file {file} --image {}", project.image("1").await?), &[HIDES, ENV]).await?;
    let printed = says(&developer, "config set REDIS_URL=canary2", &[HIDES, "app detach cache"]).await?;
    ensure!(!printed.contains("canary"), "{printed}");
    says(&developer, "config", &[HIDES]).await?;
    let listed: Value = serde_json::from_str(&developer.app("config --json").await?)?;
    let hidden = json!([{"name": "REDIS_URL", "kind": "Redis", "addon": "cache"}]);
    ensure!(listed["hidden"] == hidden && listed["version"].is_string(), "{listed}");
    let (piped, version) = (developer.app("config").await?, listed["version"].as_str().unwrap_or_default());
    ensure!(piped.trim() == format!("version {version}\nA\nREDIS_URL"), "{piped}");

    // The failure of an earlier release is not that of a change without effect.
    project.kubelet.switch_off();
    developer.app("restart --no-wait").await?;
    project.release_is(2, "RollingOut").await?;
    developer.app("cancel").await?;
    project.kubelet.switch_on();
    project.reaches("Cancelled").await?;
    says(&developer, "config set REDIS_URL=canary3", &[HIDES]).await?;

    developer.app("detach cache").await?;
    ensure!(!says(&developer, "config", &[]).await?.contains("warning"));
    says(&developer, "attach cache", &[HIDES, ENV]).await.map(drop)
}

async fn a_deploy_that_would_lose_files_is_refused(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "unsaved").await?;
    let (project, file) = (&developer.project, format!("{ROOT}/unsaved.yaml"));
    let repository = format!("{}/unsaved", project.platform.public.prefix());
    let config = json!({"User": "1000", "Cmd": ["/serve"], "Volumes": {"/data": {}}});
    push_config(&project.platform.public, &repository, "1", "amd64", config).await?;
    let refusal = process::combined_output(developer.command(&format!("deploy --image {repository}:1"))?).await;
    let refusal = refusal.map_or_else(|error| format!("{error:#}"), |_| String::new());
    ensure!(refusal.contains("declares VOLUME /data") && refusal.contains("web.temporaryFolders"), "{refusal}");

    developer.app("volumes create data --size 1Gi --no-wait").await?;
    let processes = "web: {volumes: [{name: data, path: /data}]}, copy: {command: [/copy], schedule: '@yearly'}";
    std::fs::write(&file, format!("processes: {{{processes}}}\n"))?;
    let printed = says(&developer, &format!("deploy --file {file} --image {repository}:1"), &[]).await?;
    ensure!(!printed.contains("VOLUME") && !printed.contains("without the volume"), "{printed}");
    let cron_job = project.get("CronJob", "unsaved-copy").await?;
    let pod = &cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"];
    ensure!(pod["volumes"][0]["persistentVolumeClaim"]["claimName"] == "vol-data", "{pod}");
    Ok(())
}
