//! Tokens, owners, and what is taken over from shpyrd.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::column;
use bko_testkit::api::console::Console;
use bko_testkit::api::installation::apply;

const FORBIDDEN: (u16, &str) = (403, "Forbidden");
const REFUSED: (u16, &str) = (409, "Refused");

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_token_never_may_more_than_its_owner_may_now).guard(),
        test!(only_owners_touch_owners_and_the_last_one_stays).guard(),
        // Every console that starts would import them.
        test!(teams_and_project_members_are_imported_once).variant().serial(),
    ]
}

async fn a_token_never_may_more_than_its_owner_may_now(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "tokens").await?;
    console.all([
        it_follows_the_grants(console).await.context("grants"),
        it_ends(console).await.context("the end of a token"),
    ])
}

async fn it_follows_the_grants(console: &Console) -> Result<()> {
    let (token, _) = console.token(&console.person("ana").await?, json!({"name": "ci"})).await?;
    token.refused("GET /api/teams", Value::Null, FORBIDDEN).await?;
    let grant = console.grant("ana", "platform-viewer", "").await?;
    console.turns(&token, "/api/teams", 403, 200).await?;
    token.refused("POST /api/tokens", json!({"name": "child"}), FORBIDDEN).await?;
    console.admin.send(&format!("DELETE {grant}"), Value::Null).await?;
    console.turns(&token, "/api/teams", 200, 403).await
}

async fn it_ends(console: &Console) -> Result<()> {
    let (owner, other) = (console.person("ben").await?, console.person("cleo").await?);
    let make = async |name: &str| console.token(&owner, json!({"name": name, "days": 1})).await;
    let ((revoked, id), (expired, _), (last, _)) =
        (make("revoked").await?, make("expired").await?, make("last").await?);
    let listed = owner.get("/api/tokens").await?;
    ensure!(column(&listed, "name") == ["expired", "last", "revoked"], "{listed}");

    let revoke = format!("DELETE /api/tokens/{id}");
    other.refused(&revoke, Value::Null, FORBIDDEN).await?;
    revoked.get("/api/me").await?;
    owner.send(&revoke, Value::Null).await?;
    console.turns(&revoked, "/api/me", 200, 401).await.context("revoked")?;

    expired.get("/api/me").await?;
    let age = "UPDATE bko_console.tokens SET expires_at = expires_at - interval '1 day' WHERE name = 'expired'";
    console.installation.postgres.sql(&console.name, age).await?;
    console.turns(&expired, "/api/me", 200, 401).await.context("expired")?;

    last.get("/api/me").await?;
    console.admin.send("PATCH /api/workspace/people/ben@example.org", json!({"disabled": true})).await?;
    console.turns(&last, "/api/me", 200, 401).await.context("of a disabled person")
}

async fn only_owners_touch_owners_and_the_last_one_stays(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "owners").await?;
    let (manager, ana) = (console.person("max").await?, console.grant("ana", "owner", "").await?);
    console.grant("max", "platform-admin", "").await?;
    console.turns(&manager, "/api/audit", 403, 200).await?;
    let (grants, person) = ("POST /api/workspace/grants", "/api/workspace/people/ana@example.org");
    let mut told = Vec::new();
    for (line, body) in [
        (format!("DELETE {ana}"), Value::Null),
        (format!("DELETE {person}"), Value::Null),
        (format!("PATCH {person}"), json!({"disabled": true})),
        (grants.into(), json!({"email": "ana@example.org", "role": "platform-viewer"})),
    ] {
        told.push(manager.refused(&line, body.clone(), FORBIDDEN).await.map(drop));
        told.push(console.admin.refused(&line, body, REFUSED).await.map(drop));
    }
    let rise = json!({"email": "max@example.org", "role": "owner"});
    told.push(manager.refused(grants, rise, FORBIDDEN).await.map(drop));
    told.push(of_two_at_once_one_stays(console, &ana).await);
    console.all(told)
}

async fn of_two_at_once_one_stays(console: &Console, first: &str) -> Result<()> {
    let second = console.grant("ben", "owner", "").await?;
    let remove = async |grant: &str| console.admin.call(&format!("DELETE {grant}"), Value::Null).await;
    let (one, other) = tokio::try_join!(remove(first), remove(&second))?;
    ensure!([[200, 409], [409, 200]].contains(&[one.status, other.status]), "{one}\n{other}");
    let workspace = console.admin.get("/api/workspace").await?;
    ensure!(workspace["owners"].as_array().is_some_and(|owners| owners.len() == 1), "{workspace}");
    Ok(())
}

async fn teams_and_project_members_are_imported_once(cluster: Arc<Cluster>) -> Result<()> {
    apply(&["Team", "ProjectMember"].map(definition)).await?;
    let object = |kind: &str, name: &str, spec: Value| {
        let metadata = json!({"name": name});
        json!({"apiVersion": "shpyrd.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec})
    };
    let ops = json!({"members": ["ana@example.org"], "groups": ["sre"], "platformRole": "platform-viewer"});
    let objects = [
        object("Team", "ops", ops),
        object("ProjectMember", "by-team", json!({"project": "shop", "role": "admin", "team": "ops"})),
        object("ProjectMember", "by-user", json!({"project": "shop", "role": "developer", "user": "ben@example.org"})),
        object("ProjectMember", "odd", json!({"project": "shop", "role": "emperor", "user": "cleo@example.org"})),
    ];
    eventually("the kinds are served", async || apply(&objects).await).await?;
    let console = &Console::start(&cluster, "import").await?;
    console.explained(is_imported_once(console).await)
}

fn definition(kind: &str) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.shpyrd.io")},
        "spec": {
            "group": "shpyrd.io", "scope": "Cluster", "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1alpha1", "served": true, "storage": true, "schema": schema}],
        },
    })
}

async fn is_imported_once(console: &Console) -> Result<()> {
    let imports =
        async || Ok::<_, anyhow::Error>(column(&console.admin.get("/api/audit?action=import").await?, "action").len());
    eventually("the import", async || (imports().await? == 1).then_some(()).context("the trail has none")).await?;
    let (team, members) =
        (console.admin.get("/api/teams/ops").await?, console.admin.get("/api/projects/shop/members").await?);
    ensure!(team["members"] == json!(["ana@example.org"]) && team["groups"] == json!(["sre"]), "{team}");
    ensure!(team["role"] == "platform-viewer", "{team}");
    let found = ["role", "email", "team"].map(|field| column(&members, field));
    ensure!(found == [["developer", "admin"], ["ben@example.org", ""], ["", "ops"]], "{members}");
    ensure!(console.log().contains("ProjectMember odd"), "the log does not name what was left out");

    console.admin.send("DELETE /api/teams/ops", Value::Null).await?;
    console.process.kill()?;
    console.restart().await?;
    console.migrated().await?;
    console.admin.send("POST /api/teams", json!({"name": "later"})).await?;
    let teams = console.admin.get("/api/teams").await?;
    ensure!(column(&teams, "name") == ["later"] && imports().await? == 1, "{teams}");
    Ok(())
}
