//! A deploy that leaves a protection out keeps it. Opening an app needs an admin, and is announced and audited.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Cluster, ROOT, Test, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{Terminal, column, mentions};
use bko_testkit::api::console::Console;
use bko_testkit::apps::project::Project;

const PATH: &str = "/api/projects/guarded";
const FORBIDDEN: (u16, &str) = (403, "Forbidden");

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(only_an_explicit_setting_ends_a_protection).guard()]
}

async fn only_an_explicit_setting_ends_a_protection(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "protections").await?;
    let (project, _) = console.project(&cluster, "guarded").await?;
    console.explained(by_the_api(console, &project).await)?;
    project.explained(by_the_command_line(&cluster, &project).await)
}

async fn has(project: &Project, exposure: &str, rehearsal: Value) -> Result<()> {
    let spec = project.get("App", &project.name).await?["spec"].take();
    ensure!(spec["exposure"] == exposure && spec["rehearsal"] == rehearsal, "{spec}");
    Ok(())
}

async fn by_the_api(console: &Console, project: &Project) -> Result<()> {
    let (developer, image) = (console.person("dana").await?, project.image("1").await?);
    console.grant("dana", "developer", "guarded").await?;
    let (deploy, with) =
        (format!("POST {PATH}/deploy"), |settings: Value| json!({"image": image, "settings": settings}));
    developer.send(&deploy, with(json!({"exposure": "internal", "rehearsal": {"enabled": true}}))).await?;
    developer.send(&deploy, with(json!({}))).await?;
    let external = json!({"exposure": "external"});
    let refusal = developer.refused(&deploy, with(external.clone()), FORBIDDEN).await?;
    mentions(&refusal, &["only an admin may make it external"])?;
    has(project, "internal", json!({"enabled": true})).await?;

    let answer = console.admin.send(&deploy, with(external.clone())).await?;
    mentions(&answer.to_string(), &["guarded is no longer internal, and its access is public"])?;
    // Repeating the present exposure needs no admin.
    developer.send(&deploy, with(external)).await?;
    console.admin.send(&format!("PUT {PATH}/exposure"), json!({"exposure": "internal"})).await?;
    let trail = console.admin.get(&format!("{PATH}/audit?actor=admin%20token")).await?;
    mentions(&column(&trail, "object").join("\n"), &["deploy exposure=external", "exposure exposure=internal"])
}

async fn by_the_command_line(cluster: &Cluster, project: &Project) -> Result<()> {
    let run = async |words: &str| {
        let words = format!("app {words} -a guarded --kubeconfig {}", cluster.kubeconfig().display());
        Terminal("protections").exits(0, &words).await
    };
    let file = format!("{ROOT}/guarded.yaml");
    std::fs::write(&file, "rehearsal: false\n")?;
    let printed = run(&format!("deploy --no-wait --file {file} --image {}", project.image("1").await?)).await?;
    mentions(&printed, &["warning: releases of guarded are no longer rehearsed"])?;
    has(project, "internal", Value::Null).await?;
    mentions(&run("exposure external").await?, &["is external. Anybody can open it."])?;
    has(project, "external", Value::Null).await
}
