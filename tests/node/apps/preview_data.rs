//! Pull requests at real Gitea begin with scrubbed data of staging, and their migrations are rehearsed on it.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_backup::Identity;
use bko_testkit::gitea::USER;
use bko_testkit::s3::{BUCKET, CREDENTIALS, S3};
use bko_testkit::{ADDRESS, Node, eventually};
use serde_json::json;

use crate::apps::{console, policies};
use bko_testkit::apps::forge::{Forge, STRANGER};
use bko_testkit::apps::world::{CLIENTS, World, all, mentions, ready, text, write};

const APP: &str = "shop";
const CANARY: &str = "canary-mail-5Rz";
const COUNT: &str = "SELECT 'rows: ' || count(*) || ' ' || coalesce(min(mail), 'none') FROM users";
const MIGRATE: &str =
    "until psql $DATABASE_URL -c 'SELECT 1'; do sleep 1; done; psql $DATABASE_URL -v ON_ERROR_STOP=1 -f /app/up.sql";
const TABLE: &str = "CREATE TABLE IF NOT EXISTS users (id int, mail text);";

pub(crate) async fn a_preview_begins_with_scrubbed_data_and_a_fork_without(node: Arc<Node>) -> Result<()> {
    World::tell(node, async |world| {
        let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
        let forge = install(world, &s3).await?;
        // Gitea calls its webhook.
        console::answers(world).await?;
        let told = Box::pin(story(world, &forge)).await;
        if told.is_err() {
            let script = r#"kubectl get apps,postgres,rehearsals -A -o jsonpath='{range .items[*]}{.metadata.namespace} {.status}{"\n"}{end}'
                kubectl -n bko-backup get jobs,pods,events"#;
            eprintln!("{}", world.sh("", script).await?);
        }
        told
    })
    .await
}

async fn install<'a>(world: &'a World, s3: &S3) -> Result<Forge<'a>> {
    let backup = json!({
        "url": format!("s3://{BUCKET}/one"), "endpoint": format!("http://{}", s3.address), "secret": "s3",
        "recipients": [Identity::derive(&[7; 32]).recipient().to_string()],
        "log": false, "volumes": false, "images": false,
    });
    write("backup.yaml", json!({"backup": backup}).to_string())?;
    let keys = CREDENTIALS.map(|(name, value)| format!("--from-literal={name}={value}")).join(" ");
    let secret = format!("kubectl create namespace bko-backup; kubectl -n bko-backup create secret generic s3 {keys}");
    world.sh("", &secret).await?;
    Forge::beside_a_platform(world, "--values backup.yaml --set apps.defaultSize=shared-m").await
}

async fn story(world: &World, forge: &Forge<'_>) -> Result<()> {
    tokio::try_join!(world.stage("staging has data", stage(world)), world.stage("connect", connect(world, forge)))?;
    world.stage("the consent", consent(world)).await?;
    let (own, forked) = tokio::join!(Box::pin(request(world, forge)), world.stage("a fork", fork(world, forge)));
    all([own, forked])
}

async fn sql(world: &World, app: &str, database: &str, statement: &str) -> Result<String> {
    world.ends(0, "", &format!("bko-install app -a {app} pg psql {database} -- -Atc \"{statement}\"")).await
}

async fn stage(world: &World) -> Result<()> {
    world
        .ends(0, "", "bko-install app create staging; bko-install app -a staging pg create main --storage 1Gi")
        .await?;
    let rows = format!("{TABLE} INSERT INTO users SELECT n, '{CANARY}' || n FROM generate_series(1, 30) n");
    sql(world, "staging", "main", &rows).await?;
    world.ends(0, "", "bko-install app -a staging pg backup main").await.map(drop)
}

async fn connect(world: &World, forge: &Forge<'_>) -> Result<()> {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "128Mi"}});
    let web = json!({"resources": resources, "command": "trap 'exit 0' TERM; httpd -f -p 8080 -h /etc & wait"});
    let settings = json!({
        "bindings": [{"kind": "Postgres", "name": "db"}], "rollout": {"watch": "0s"},
        "processes": {"web": web, "release": {"resources": resources, "command": MIGRATE}},
    });
    write("shop/Dockerfile", format!("FROM {}/{CLIENTS}\nCOPY up.sql /app/\n", world.node.registry_address()))?;
    write("shop/shpyrd.yaml", settings.to_string())?;
    write("shop/up.sql", TABLE)?;
    forge.publish(APP).await?;
    let script = format!("bko-install app create {APP}; {}", forge.connect(APP, &format!("--previews -a {APP}")));
    world.ends(0, "", &script).await?;
    forge.fork(APP).await?;
    for (owner, folder) in [(USER, "own"), (STRANGER, "fork")] {
        forge.branch(owner, APP, folder, folder).await?;
        let mut rehearsed = settings.clone();
        rehearsed["rehearsal"] = json!({"enabled": true});
        write(&format!("{folder}/shpyrd.yaml"), rehearsed.to_string())?;
    }
    Ok(())
}

async fn consent(world: &World) -> Result<()> {
    let on = format!("bko-install app previews on --data-from staging -a {APP}");
    mentions(&world.ends(5, "", &on).await?, &["are not allowed to use the data of staging"])?;
    write("scrub.sql", "UPDATE users SET mail = 'user' || id;")?;
    let allow = format!("bko-install app previews data allow {APP} --scrub scrub.sql -a staging; {on}");
    mentions(&world.ends(0, "", &allow).await?, &["start with the scrubbed data of staging"])
}

/// A build, a copy, a rehearsal and a rollout take longer than one wait may.
async fn comment(forge: &Forge<'_>, number: u64, words: &[&str]) -> Result<String> {
    let mut found = forge.comment(APP, number, words).await;
    if found.is_err() {
        found = forge.comment(APP, number, words).await;
    }
    Ok(text(&found?["body"]).to_owned())
}

async fn request(world: &World, forge: &Forge<'_>) -> Result<()> {
    write("own/up.sql", "ALTER TABLE users ADD IF NOT EXISTS note text;")?;
    let commit = forge.push("own", "Add a column").await?;
    let number = forge.propose(USER, APP, "own").await?;
    let app = &format!("{APP}-pr-{number}");
    let passed = async {
        eprintln!("{}", comment(forge, number, &[&commit[..7], "is ready", "r1 "]).await?);
        mentions(&sql(world, app, "db", COUNT).await?, &["rows: 30 user1\n"])
    };
    world.stage("a preview has the scrubbed rows", passed).await?;
    let held = async {
        write("own/up.sql", "DELETE FROM users;")?;
        let commit = forge.push("own", "Forget a WHERE").await?;
        let said = comment(forge, number, &[&commit[..7], "is on hold", "rehearsals accept r2", "users"]).await?;
        eprintln!("{said}");
        ensure!(!said.contains(CANARY) && !said.contains("user1"), "the comment has a row");
        forge.status(APP, &commit, &format!("bko/{APP}/preview"), "pending").await?;
        mentions(&sql(world, app, "db", COUNT).await?, &["rows: 30 user1\n"])
    };
    world.stage("a loss is held, and the request is told", held).await
}

async fn fork(world: &World, forge: &Forge<'_>) -> Result<()> {
    let commit = forge.push("fork", "Ask for a rehearsal").await?;
    let number = forge.propose(STRANGER, APP, "fork").await?;
    comment(forge, number, &["needs approval"]).await?;
    world.sh("", &format!("bko-install app previews approve {number} --commit {commit} -a {APP}")).await?;
    let (said, app) = (comment(forge, number, &["is ready"]).await?, &format!("{APP}-pr-{number}"));
    ensure!(!said.to_lowercase().contains("rehearsal"), "{said}");
    mentions(&sql(world, app, "db", COUNT).await?, &["rows: 0 none"])?;
    // Neither does the database of a fork get any by naming the source itself, nor does one of the parent.
    for (app, why) in [(app.as_str(), "forks do not get a copy of the data"), (APP, "only a preview")] {
        let claim = json!({
            "apiVersion": "shpyrd.io/v1alpha1", "kind": "Postgres", "metadata": {"name": "claimed"},
            "spec": {"recovery": {"from": "staging/main"}, "storage": "1Gi"},
        });
        world.sh("", &format!("echo '{claim}' | kubectl -n app-{app} create -f -")).await?;
        eventually("the claim is refused", async || {
            mentions(text(&ready(&world.object(app, "postgres/claimed").await?)["message"]), &[why])
        })
        .await?;
        world.sh("", &format!("bko-install app -a {app} pg delete claimed --delete-data --confirm claimed")).await?;
    }
    Ok(())
}
