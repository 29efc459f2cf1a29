//! A deploy that leaves a protection out keeps it. Opening an app needs an admin, and is announced and audited.
//! A deployer can end no protection.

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
    vec![test!(only_an_explicit_setting_ends_a_protection).guard(), test!(a_deployer_ends_no_protection).guard()]
}

async fn only_an_explicit_setting_ends_a_protection(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "protections").await?;
    let (project, _) = console.project(&cluster, "guarded").await?;
    console.explained(by_the_api(console, &project).await)?;
    project.explained(by_the_command_line(&cluster, &project).await)
}

async fn a_deployer_ends_no_protection(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "bounded").await?;
    let (project, _) = console.project(&cluster, "bounded").await?;
    console.explained(as_a_deployer(console, &project).await)
}

async fn as_a_deployer(console: &Console, project: &Project) -> Result<()> {
    let (agent, image) = (console.person("ci").await?, project.image("2").await?);
    console.grant("ci", "deployer", "bounded").await?;
    let (line, with) = (
        |verb: &str| format!("POST /api/projects/bounded/{verb}"),
        |settings: Value| json!({"image": image, "settings": settings}),
    );
    let before = project.get("App", "bounded").await?["spec"].take();
    let relaxed = json!({"allow": ["blog"], "rehearsal": {"allowDrops": true}});
    let mut with_addon = relaxed.clone();
    with_addon["bindings"] = json!([{"kind": "Redis", "name": "cache"}]);
    for verb in ["deploy/check", "deploy"] {
        let refusal = agent.refused(&line(verb), with(with_addon.clone()), FORBIDDEN).await?;
        mentions(&refusal, &["rehearsal.allowDrops", "allow (lets blog connect)"])?;
    }
    let refusal = agent.refused(&line("scale"), json!({"processes": {"web": 0}}), FORBIDDEN).await?;
    mentions(&refusal, &["processes.web.replicas"])?;
    let refusal = agent.refused(&line("deploy"), json!({"image": image, "rehearse": false}), FORBIDDEN).await?;
    mentions(&refusal, &["skip the rehearsal"])?;
    for flag in ["noBackup", "noRehearsal"] {
        let refusal =
            agent.refused(&line("update"), json!({"release": 1, "images": [], flag: true}), FORBIDDEN).await?;
        mentions(&refusal, &["to skip the backup or the rehearsal", "role developer"])?;
    }
    let after = project.get("App", "bounded").await?["spec"].take();
    ensure!(after == before && project.list("Redis", "").await?.is_empty(), "{after}");

    // What a person has deployed once may be repeated.
    console.admin.change(project, "POST deploy", with(relaxed.clone())).await?;
    agent.change(project, "POST deploy", with(relaxed)).await?;
    agent.change(project, "POST rollback", json!({"release": 1})).await?;
    console.admin.change(project, "POST rollback", json!({"release": 2})).await?;
    let mut releases = project.list("Release", "").await?;
    releases.sort_by_key(|release| release["spec"]["number"].as_u64());
    let is_marked = |release: &Value| release["metadata"]["annotations"]["shpyrd.io/limited"] == "true";
    let marks = Vec::from_iter(releases.iter().map(is_marked));
    ensure!(marks == [false, false, true, true, false], "{marks:?}");
    Ok(())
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
