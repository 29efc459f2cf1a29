//! Roles and limited tokens end with their project, however it is destroyed, and survive its restore.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use crate::api::kept::kubectl;
use bko_testkit::api::actors::{Terminal, column, email};
use bko_testkit::api::client::Client;
use bko_testkit::api::console::Console;
use bko_testkit::apps::project::Project;

const FORBIDDEN: (u16, &str) = (403, "Forbidden");
const REVOKED: (u16, &str) = (401, "Unauthenticated");

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(roles_and_tokens_end_with_a_destroy_by_kubeconfig).guard(),
        test!(a_console_that_was_down_tells_a_restored_project_from_a_new_one).variant(),
        test!(the_admin_of_a_deleted_project_grants_nothing_in_the_next).variant(),
    ]
}

async fn by_kubeconfig(cluster: &Cluster, words: &str) -> Result<String> {
    Terminal("lifetimes").exits(0, &format!("app {words} --kubeconfig {}", cluster.kubeconfig().display())).await
}

/// Creates a project. Returns its admin, who has the project's name, and a token that is limited to it.
async fn staffed(console: &Console, name: &str) -> Result<(Client, Client)> {
    console.admin.send("POST /api/projects?wait=true", json!({"name": name})).await?;
    let person = console.person(name).await?;
    console.grant(name, "admin", name).await?;
    let limited = json!({"name": "ci", "ceiling": {"role": "developer", "project": name}});
    let (token, _) = console.token(&person, limited).await?;
    token.get(&format!("/api/projects/{name}")).await?;
    Ok((person, token))
}

async fn roles_and_tokens_end_with_a_destroy_by_kubeconfig(cluster: Arc<Cluster>) -> Result<()> {
    const MEMBERS: &str = "/api/projects/ended/members";
    let console = &Console::start(&cluster, "lifetimes").await?;
    let (former, token) = staffed(console, "ended").await?;
    by_kubeconfig(&cluster, "destroy -a ended --confirm ended").await?;
    console.explained(console.turns(&former, MEMBERS, 200, 403).await)?;

    console.grant("next", "viewer", "ended").await?;
    by_kubeconfig(&cluster, "create ended").await?;
    let members = console.admin.get(MEMBERS).await?;
    ensure!(column(&members, "email") == [email("next")], "{members}");
    console.grant("ended", "admin", "ended").await?;
    token.refused("GET /api/projects/ended", Value::Null, REVOKED).await.map(drop)
}

async fn a_console_that_was_down_tells_a_restored_project_from_a_new_one(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "downtime").await?;
    let (former, old_token) = staffed(console, "replaced").await?;
    let (member, token) = staffed(console, "recovered").await?;
    let recovered = Project::named(&cluster, "recovered").await?;
    let saved = recovered.get("App", "recovered").await?;
    console.process.kill()?;
    for name in ["replaced", "recovered"] {
        kubectl(&format!("-n app-{name} delete app {name}")).await?;
    }
    by_kubeconfig(&cluster, "create replaced").await?;
    console.restart().await?;
    console.turns(&former, "/api/projects/replaced", 503, 403).await?;
    old_token.refused("GET /api/projects/replaced", Value::Null, REVOKED).await?;

    // As `cluster restore` writes it.
    let annotations = json!({"shpyrd.io/created-at": saved["metadata"]["creationTimestamp"]});
    let metadata = json!({"name": "recovered", "namespace": "app-recovered", "annotations": annotations});
    let app = json!({"apiVersion": saved["apiVersion"], "kind": "App", "metadata": metadata, "spec": saved["spec"]});
    recovered.platform.put(&app).await?;
    recovered.reaches("NoSource").await?;
    // A grant makes the console compare all roles with their projects.
    console.grant("other", "viewer", "recovered").await?;
    token.get("/api/projects/recovered").await?;
    member.send("DELETE /api/projects/recovered", Value::Null).await?;
    token.refused("GET /api/projects/recovered", Value::Null, REVOKED).await.map(drop)
}

async fn the_admin_of_a_deleted_project_grants_nothing_in_the_next(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "vanished").await?;
    let (former, _) = staffed(console, "vanished").await?;
    kubectl("-n app-vanished delete app vanished").await?;
    eventually("the console has seen the deletion", async || {
        ensure!(former.get("/api/projects").await? == json!([]));
        Ok(())
    })
    .await?;
    let friend = json!({"email": email("friend"), "role": "admin"});
    former.refused("POST /api/projects/vanished/members", friend, FORBIDDEN).await?;
    let members = console.admin.get("/api/projects/vanished/members").await?;
    ensure!(column(&members, "email").is_empty(), "{members}");
    Ok(())
}
