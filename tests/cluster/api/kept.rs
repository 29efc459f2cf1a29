//! A name is no identity: what a destroyed app leaves, who gets it, and who may delete it.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::service::program;
use bko_testkit::{Cluster, Test, eventually, process, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{Terminal, column, email, mentions};
use bko_testkit::api::client::Client;
use bko_testkit::api::console::Console;

const FORBIDDEN: (u16, &str) = (403, "Forbidden");
const REFUSED: (u16, &str) = (409, "Refused");
const CREATE: &str = "POST /api/projects";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_name_is_no_identity).guard()]
}

async fn a_name_is_no_identity(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "kept").await?;
    let told = tokio::join!(
        Box::pin(a_stranger_inherits_only_by_asking(console)),
        Box::pin(the_advice_of_destroy_can_be_followed(console)),
        Box::pin(an_address_is_not_the_person(console)),
        Box::pin(an_app_without_a_record_comes_back_closed(console)),
    );
    console.all(<[_; 4]>::from(told))
}

pub(crate) async fn kubectl(words: &str) -> Result<String> {
    let mut command = program("kubectl");
    command.args(words.split(' '));
    process::output(command).await
}

/// A project with a config var, a drain with a header, a custom domain and the consent to root.
async fn furnish(console: &Console, name: &str) -> Result<()> {
    console.admin.send(CREATE, json!({"name": name})).await?;
    for (line, body) in [
        ("PUT secrets", json!({"set": {"KEY": "canary-first-team"}})),
        ("POST drains", json!({"name": "old", "url": "https://logs.kept.test", "headers": {"X-Key": "canary-drain"}})),
        ("POST domains", json!({"hosts": [format!("www.{name}.test")]})),
        ("PUT root", json!({"allowed": true})),
    ] {
        console.admin.send(&line.replace(' ', &format!(" /api/projects/{name}/")), body).await?;
    }
    Ok(())
}

async fn has_no_drain_and_no_root(name: &str) -> Result<()> {
    let left = kubectl(&format!("-n app-{name} get logdrains,secrets -o name")).await?;
    ensure!(!left.contains("drain") && left.contains(&format!("secret/{name}-env")), "{name} has:\n{left}");
    let labels = kubectl(&format!("get namespace app-{name} -o jsonpath={{.metadata.labels}}")).await?;
    ensure!(!labels.contains("baseline"), "{name} may run as root: {labels}");
    Ok(())
}

/// A new person with a role, once the console believes it.
async fn with_role(console: &Console, name: &str, role: &str, project: &str) -> Result<Client> {
    let person = console.person(name).await?;
    console.grant(name, role, project).await?;
    Ok(person)
}

async fn a_stranger_inherits_only_by_asking(console: &Console) -> Result<()> {
    const APP: &str = "/api/projects/kept-shop";
    furnish(console, "kept-shop").await?;
    let first = with_role(console, "ana", "admin", "kept-shop").await?;
    first.send(&format!("PUT {APP}/access"), json!({"access": "authenticated"})).await?;
    kubectl(r#"-n app-kept-shop patch app kept-shop --type=merge -p {"spec":{"exposure":"internal"}}"#).await?;
    first.send(&format!("DELETE {APP}"), Value::Null).await?;
    has_no_drain_and_no_root("kept-shop").await?;
    let next = with_role(console, "ben", "admin", "kept-shop").await?;
    let trail = next.get(&format!("{APP}/audit")).await?;
    ensure!(column(&trail, "action").is_empty(), "a role that is granted ahead reads {trail}");

    let said = console.admin.refused(CREATE, json!({"name": "kept-shop"}), REFUSED).await?;
    mentions(&said, &["destroyed by ana@example.org", "config vars: KEY", "access: authenticated"])?;
    let made = console.admin.send(CREATE, json!({"name": "kept-shop", "inherit": true})).await?;
    ensure!(made["inherited"]["stays"][0] == json!({"what": "config vars", "names": ["KEY"]}), "{made}");
    next.send(&format!("POST {APP}/deploy"), json!({"image": "r.kept.test/shop:1", "settings": {}})).await?;
    let spec: Value = serde_json::from_str(&kubectl("-n app-kept-shop get app kept-shop -o jsonpath={.spec}").await?)?;
    ensure!(spec["access"] == "authenticated" && spec["exposure"] == "internal" && spec["domains"].is_null(), "{spec}");

    let (own, whole) = (next.get(&format!("{APP}/audit")).await?, console.admin.get(&format!("{APP}/audit")).await?);
    ensure!(column(&own, "action") == ["deploy", "createProject"], "{own}");
    ensure!(column(&whole, "action").contains(&"addDrain"), "{whole}");
    first.refused("DELETE /api/kept-projects/kept-shop", Value::Null, FORBIDDEN).await.map(drop)
}

async fn the_advice_of_destroy_can_be_followed(console: &Console) -> Result<()> {
    const KEPT: &str = "/api/kept-projects/kept-blog";
    furnish(console, "kept-blog").await?;
    let (terminal, browser) = (Terminal("kept"), console.visitor("cleo").await?);
    console.grant("cleo", "admin", "kept-blog").await?;
    let other = with_role(console, "dan", "admin", "kept-blog").await?;
    let (has_succeeded, printed) = terminal.login(console, &browser, "approve").await?;
    ensure!(has_succeeded, "{printed}");
    let printed = terminal.exits(0, "app destroy -a kept-blog --confirm kept-blog").await?;
    let (ended, kept) = printed.split_once("Kept:").with_context(|| printed.clone())?;
    mentions(ended, &["log drains, with their headers: old", "www.kept-blog.test", "the permission to run as root"])?;
    mentions(kept, &["config vars: KEY", "A platform-admin can create the app again", "You can delete the kept data"])?;

    let is_listed = async || mentions(&terminal.exits(0, "app list").await?, &["kept-blog", "cleo@example.org"]);
    eventually("the kept project is listed", is_listed).await?;
    let apps: Value = serde_json::from_str(&terminal.exits(0, "app list --json").await?)?;
    let kept: Value = serde_json::from_str(&terminal.exits(0, "app list --kept --json").await?)?;
    ensure!(apps == json!([]) && column(&kept, "app") == ["kept-blog"], "{apps} {kept}");
    ensure!(other.get("/api/kept-projects").await? == json!([]), "a former admin is shown it");
    for method in ["GET", "DELETE"] {
        other.refused(&format!("{method} {KEPT}"), Value::Null, FORBIDDEN).await?;
    }

    terminal.exits(0, "app destroy -a kept-blog --confirm kept-blog --delete-data").await?;
    console.admin.refused(&format!("GET {KEPT}"), Value::Null, (404, "NotFound")).await.map(drop)
}

async fn an_address_is_not_the_person(console: &Console) -> Result<()> {
    let (destroy, wiki) = ("DELETE /api/projects/kept-wiki", || json!({"name": "kept-wiki"}));
    let eve = with_role(console, "eve", "platform-admin", "").await?;
    let made = eve.send(CREATE, wiki()).await?;
    ensure!(made["inherited"].is_null(), "a new name inherits: {made}");
    eve.send(destroy, Value::Null).await?;
    let made = eve.send(CREATE, wiki()).await?;
    mentions(&made["inherited"].to_string(), &["public"])?;

    eve.send(destroy, Value::Null).await?;
    console.admin.send(&format!("DELETE /api/workspace/people/{}", email("eve")), Value::Null).await?;
    let successor = with_role(console, "eve", "platform-admin", "").await?;
    let answer = successor.call(CREATE, wiki()).await?;
    answer.refusal(REFUSED)?;
    mentions(&answer.body, &["--inherit"])
}

/// Its namespace is as release 58f59f6 leaves one: without a record, with a drain that has no owner, and open to root.
async fn an_app_without_a_record_comes_back_closed(console: &Console) -> Result<()> {
    furnish(console, "kept-old").await?;
    kubectl("-n app-kept-old patch logdrain old --type=merge -p {\"metadata\":{\"ownerReferences\":null}}").await?;
    kubectl("annotate namespace app-kept-old shpyrd.io/had-app-").await?;
    kubectl("-n app-kept-old delete app kept-old").await?;
    console.admin.refused(CREATE, json!({"name": "kept-old"}), REFUSED).await?;
    let made = console.admin.send(CREATE, json!({"name": "kept-old", "inherit": true})).await?;
    ensure!(
        column(&made["inherited"]["ends"], "what")
            == ["log drains, with their headers", "the permission to run as root"]
    );
    has_no_drain_and_no_root("kept-old").await?;
    let access = console.admin.get("/api/projects/kept-old/access").await?;
    ensure!(access["access"] == "authenticated", "{access}");
    Ok(())
}
