//! Add-ons as the variables of releases, by the verbs of a developer.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_testkit::executable::executable;
use bko_testkit::{Cluster, ROOT, Test, eventually, process, test};
use serde_json::{Value, json};

use crate::apps::developer::Developer;
use bko_testkit::apps::project::{Project, text};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_deploy_makes_its_add_on_and_waits_for_it),
        test!(releases_follow_bindings_and_credentials).guard(),
        test!(only_a_request_moves_the_app_to_another_database).variant(),
        test!(a_binding_that_cannot_hold_says_its_cure).variant(),
    ]
}

async fn variable(project: &Project, release: u32, name: &str) -> Result<String> {
    let secret = project.get("Secret", &format!("{}-v{release}-env", project.name)).await?;
    Ok(String::from_utf8(BASE64_STANDARD.decode(text(&secret["data"][name]))?)?)
}

async fn says(developer: &Developer, words: &str, parts: &[&str]) -> Result<String> {
    let printed = developer.project.explained(process::combined_output(developer.command(words)?).await)?;
    ensure!(parts.iter().all(|part| printed.contains(part)), "want {parts:?} in:\n{printed}");
    Ok(printed)
}

async fn refuses(developer: &Developer, words: &str, part: &str) -> Result<()> {
    let printed = format!("{:#}", developer.app(words).await.err().with_context(|| format!("{words} succeeds"))?);
    ensure!(printed.contains(part), "want {part:?} in:\n{printed}");
    Ok(())
}

/// Runs a verb that reads a URL with this password. Returns the URL.
async fn give_url(developer: &Developer, words: &str, password: &str) -> Result<String> {
    let url = format!("postgres://app:{password}@db.example/shop");
    let file = format!("{ROOT}/{}.url", developer.project.name);
    std::fs::write(&file, format!("{url}\n"))?;
    let mut command = tokio::process::Command::from(developer.command(&format!("{words} --url-stdin"))?);
    let output = command.stdin(std::fs::File::open(file)?).output().await?;
    let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(output.status.success() && !printed.contains(password), "{printed}");
    Ok(url)
}

async fn a_deploy_makes_its_add_on_and_waits_for_it(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "waits").await?;
    let (project, file) = (&developer.project, format!("{ROOT}/waits.yaml"));
    let deploy = format!("deploy --file {file} --image {}", project.image("1").await?);
    std::fs::write(&file, "bindings:\n  - {kind: Redis, name: cache}\n")?;
    project.kubelet.switch_off();
    says(&developer, &format!("{deploy} --no-wait"), &["Created Redis cache"]).await?;
    ensure!(project.get("Redis", "cache").await?["spec"]["persistent"] == true, "a restart would empty it");
    let status = project.reaches("WaitingForAddon").await?;
    ensure!(status["latestRelease"].is_null() && text(&status["message"]).contains("Redis cache"), "{status}");
    project.kubelet.switch_on();
    project.release_is(1, "Live").await?;
    ensure!(variable(project, 1, "REDIS_URL").await?.starts_with("redis://"));

    std::fs::write(&file, "env: {A: b}\n")?;
    says(&developer, &deploy, &["v2"]).await?;
    ensure!(variable(project, 2, "REDIS_URL").await? == variable(project, 1, "REDIS_URL").await?);
    says(&developer, "info", &["Redis cache: Ready"]).await?;

    project.kubelet.switch_off();
    let (server, down) = (project.get("Pod", "cache-redis-0").await?, json!([{"type": "Ready", "status": "False"}]));
    project.set_status(&server, json!({"conditions": down})).await?;
    eventually("the server is away", async || says(&developer, "redis info cache", &["Pending"]).await).await?;
    project.request(json!({}), json!({})).await?;
    project.live(2).await.map(drop)
}

async fn releases_follow_bindings_and_credentials(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "bound").await?;
    let project = &developer.project;
    let url = async |release| variable(project, release, "DATABASE_URL").await;
    developer.app("config set DATABASE_URL=by-hand").await?;
    developer.app(&format!("deploy --image {}", project.image("1").await?)).await?;
    let first = give_url(&developer, "pg create db", "canary-first").await?;
    says(&developer, "attach db", &["overrides the config var DATABASE_URL", "v2"]).await?;
    ensure!(project.live(2).await?["spec"]["reason"] == "bind" && url(2).await? == first);
    ensure!(variable(project, 2, "DATABASE_PASSWORD").await? == "canary-first");
    for words in ["config", "releases 2", "pg info db --json"] {
        ensure!(!says(&developer, words, &["DATABASE_HOST"]).await?.contains("canary"), "{words} shows a password");
    }
    refuses(&developer, "pg delete db", "app detach db").await?;

    let second = give_url(&developer, "pg update db", "canary-second").await?;
    let release = project.release_is(3, "Live").await?;
    ensure!(release["spec"]["subject"] == "New credentials" && url(3).await? == second, "{release}");
    developer.app("rollback 2").await?;
    ensure!(project.live(4).await?["spec"]["rollbackTo"] == 2 && url(4).await? == second);
    developer.app("rollback 1").await?;
    ensure!(project.live(5).await?["spec"]["bindings"].is_null() && url(5).await? == "by-hand");
    developer.app("attach db").await?;
    ensure!(url(6).await? == second);
    developer.app("detach db").await?;
    ensure!(url(7).await? == "by-hand" && variable(project, 7, "DATABASE_HOST").await?.is_empty());

    developer.app("pg delete db").await?;
    let said = format!("{:#}", developer.app("rollback 2").await.err().context("the rollback succeeds")?);
    ensure!(said.contains("Postgres db does not exist") && !said.contains("app detach"), "{said}");
    ensure!(project.platform.log("canary-first")?.is_empty(), "the log has a password");
    Ok(())
}

async fn only_a_request_moves_the_app_to_another_database(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "moves").await?;
    let (project, file) = (&developer.project, format!("{ROOT}/moves.yaml"));
    let url = async |release| variable(project, release, "MAIN_URL").await;
    let first = give_url(&developer, "pg create db", "canary-damaged").await?;
    let second = give_url(&developer, "pg create db2", "canary-restored").await?;
    std::fs::write(&file, "bindings:\n  - {kind: Postgres, name: db, prefix: MAIN}\n")?;
    let deploy = format!("deploy --file {file} --image {}", project.image("1").await?);
    developer.app(&deploy).await?;
    refuses(&developer, "attach db2 --prefix main", "--replace db").await?;
    refuses(&developer, "attach db --replace db2", "no Postgres \"db2\" is attached").await?;
    says(&developer, "attach db2 --replace db", &["v2 moves MAIN_URL from Postgres db to Postgres db2"]).await?;
    ensure!(url(2).await? == second);

    refuses(&developer, &deploy, "--switch-to db ").await?;
    refuses(&developer, &format!("{deploy} --switch-to db2"), "--switch-to db ").await?;
    ensure!(project.live(2).await?["spec"]["subject"] == "Replace Postgres db with db2");
    says(&developer, "rollback", &["warning: v3 moves MAIN_URL from Postgres db2 to Postgres db"]).await?;
    developer.app("attach db2 --replace db").await?;
    ensure!(url(4).await? == second);
    developer.app(&format!("{deploy} --switch-to db")).await?;
    ensure!(url(5).await? == first);
    Ok(())
}

async fn a_binding_that_cannot_hold_says_its_cure(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "unbound").await?;
    let project = &developer.project;
    let bindings = json!([{"kind": "Postgres", "name": "db"}]);
    project.deploy(json!({"image": project.image("1").await?, "bindings": bindings})).await?;
    project.fails("AddonMissing", &["app pg create db", "app detach db"]).await?;
    give_url(&developer, "pg create db", "canary-third").await?;
    project.release_is(1, "Live").await?;
    developer.app("redis create cache").await?;
    refuses(&developer, "attach cache --prefix database", "both set DATABASE_URL").await?;
    refuses(&developer, "redis update cache --size tinny", "size: expected a size").await?;

    // The app's one instance would fit alone.
    project.put("ResourceQuota", "one", json!({"spec": {"hard": {"pods": "1"}}})).await?;
    let status = project.reaches("QuotaExceeded").await?;
    ensure!(text(&status["message"]).contains("in addition to the 1 that add-ons use"), "{status}");

    let admin = async |words: &str| {
        let mut command = Command::new(executable()?);
        command.env("KUBECONFIG", cluster.kubeconfig()).args(["app", "--app", "unbound"]).args(words.split(' '));
        process::output(command).await
    };
    let printed = admin("destroy --confirm unbound").await?;
    ensure!(printed.contains("keep their data: Postgres db, Redis cache"), "{printed}");
    let kept: Value = serde_json::from_str(&admin("redis info cache --json").await?)?;
    ensure!(kept["phase"] != "Deleting", "{kept}");
    admin("destroy --confirm unbound --delete-data").await?;
    project.has_no("Postgres").await
}
