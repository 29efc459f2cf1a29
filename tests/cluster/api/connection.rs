//! `app connect` with a real Gitea, whose webhooks reach the test's console. No build ends here.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use anyhow::{Context as _, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bko_apps_core::config::{CONFIG_KEY, CONFIG_MAP, NAMESPACE};
use bko_testkit::gitea::{Gitea, USER};
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use bko_testkit::api::actors::keep;
use bko_testkit::api::actors::{Terminal, column, mentions};
use bko_testkit::api::client::Answer;
use bko_testkit::api::console::Console;
use bko_testkit::apps::project::{Project, text};

const NAME: &str = "monorepo";
const PATH: &str = "/api/projects/monorepo/connection";
/// The shared one calls no private address. The consoles of the tests have these, and no TLS.
static GITEA: LazyLock<Gitea> =
    LazyLock::new(|| Gitea::start_calling(Ipv4Addr::LOCALHOST, "127.0.1.0/24", Path::new("/dev/null")).unwrap());

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        // It edits the settings of apps, which another test would see as drift.
        test!(a_connection_builds_what_is_pushed_to_its_folder_and_has_passed).serial(),
        test!(a_connection_is_refused_with_its_cause).guard(),
    ]
}

/// Calls a path below the repository.
async fn gitea(method: &str, path: &str, body: Value) -> Result<Value> {
    let (status, answer) = GITEA.api(method, &format!("repos/{USER}/{NAME}/{path}"), body).await?;
    ensure!(status < 300, "{path} gives {status}: {answer}");
    Ok(answer)
}

/// Commits a new file, and returns the commit.
async fn push(file: &str) -> Result<String> {
    let made = gitea("POST", &format!("contents/{file}"), json!({"content": BASE64_STANDARD.encode(file)})).await?;
    Ok(text(&made["commit"]["sha"]).to_owned())
}

async fn becomes(console: &Console, commit: &str, state: &str) -> Result<Value> {
    eventually(&format!("{commit} is {state}"), async || {
        let view = console.admin.get(PATH).await?;
        ensure!(view["status"]["head"] == commit && view["status"]["state"] == state, "{view}");
        Ok(view)
    })
    .await
}

/// Waits for our status on a commit.
async fn shows(commit: &str, description: &str) -> Result<Value> {
    eventually(&format!("the forge says {description:?}"), async || {
        let all = gitea("GET", &format!("commits/{commit}/status"), Value::Null).await?;
        let ours = all["statuses"].as_array().into_iter().flatten().find(|one| one["context"] == "bko/monorepo");
        ours.filter(|ours| ours["description"] == description).cloned().with_context(|| all.to_string())
    })
    .await
}

/// Makes this console the one that forges are told to call.
async fn publish(console: &Console) -> Result<()> {
    let (platform, path) =
        (console.installation.platform, format!("/api/v1/namespaces/{NAMESPACE}/configmaps/{CONFIG_MAP}"));
    let mut settings: Value = serde_json::from_str(text(&platform.get(&path).await?["data"][CONFIG_KEY]))?;
    settings["consoleUrl"] = json!(console.url);
    platform.send("PATCH", &path, &json!({"data": {CONFIG_KEY: settings.to_string()}})).await.map(drop)
}

async fn a_connection_builds_what_is_pushed_to_its_folder_and_has_passed(cluster: Arc<Cluster>) -> Result<()> {
    let (console, project) = (Console::start(&cluster, NAME).await?, Project::named(&cluster, NAME).await?);
    console.admin.send("POST /api/projects?wait=true", json!({"name": NAME})).await?;
    let outcome = Box::pin(follow(&cluster, &console, &project)).await;
    let destroyed = console.admin.send("DELETE /api/projects/monorepo", Value::Null).await;
    console.explained(project.explained(outcome.and(destroyed)))?;
    ensure!(gitea("GET", "hooks", Value::Null).await? == json!([]), "the webhook outlives the app");
    Ok(())
}

async fn follow(cluster: &Cluster, console: &Console, project: &Project) -> Result<()> {
    publish(console).await?;
    let repository = json!({"name": NAME, "private": true, "auto_init": true, "default_branch": "trunk"});
    let (_, made) = GITEA.api("POST", "user/repos", repository).await?;
    let (url, token, first) = (text(&made["html_url"]), keep(GITEA.token()), push("web/Dockerfile").await?);
    let dana = console.person("dana").await?;
    console.grant("dana", "developer", NAME).await?;
    // A build that runs takes the one place that all tests share.
    let cancel = async || dana.send("POST /api/projects/monorepo/cancel?wait=true", Value::Null).await;

    let asked = json!({"url": url, "forge": "gitea", "token": token, "path": "web", "waitForChecks": true});
    let mut astray = asked.clone();
    astray["branch"] = json!("release/1.0");
    mentions(&dana.refused(&format!("PUT {PATH}"), astray.clone(), (400, "Invalid")).await?, &["has no branch"])?;
    astray["url"] = json!(format!("{url}/pulls"));
    mentions(&dana.refused(&format!("PUT {PATH}"), astray, (409, "Refused")).await?, &[&format!("{url}/pulls")])?;
    ensure!(dana.get(PATH).await?["connection"].is_null(), "a refused connection is stored");
    let connected = dana.send(&format!("PUT {PATH}"), asked).await?;
    let hook = format!("{}/api/hooks/{NAME}", console.url);
    ensure!(connected["connection"]["branch"] == "trunk" && connected["webhook"] == hook, "{connected}");
    ensure!(connected["submitted"]["handle"].is_string() && !connected.to_string().contains(token), "{connected}");
    let status = shows(&first, "Build 1 is in progress").await?;
    ensure!(status["status"] == "pending", "{status}");
    cancel().await?;
    shows(&first, "Build 1 was cancelled or superseded").await?;

    becomes(console, &push("api/main.go").await?, "Unchanged").await?;
    let is_heard = async || dana.get(PATH).await?["notifiedAt"].as_str().map(str::to_owned).context("it is not");
    eventually("Gitea's webhook is heard", is_heard).await?;
    for name in [NAME, "absent"] {
        let forged = console.nobody.request(&format!("POST /api/hooks/{name}")).header("X-Gitea-Signature", "00");
        mentions(&Answer::to(forged.body("{}".repeat(10_000))).await?.refusal((404, "NotFound"))?, &["signature"])?;
    }

    let second = push("web/index.js").await?;
    becomes(console, &second, "WaitingForChecks").await?;
    gitea("POST", &format!("statuses/{second}"), json!({"context": "test", "state": "failure"})).await?;
    becomes(console, &second, "ChecksFailed").await?;
    let (terminal, kubeconfig) = (Terminal(NAME), cluster.kubeconfig().display().to_string());
    let run = async |code: i32, words: &str| {
        terminal.exits(code, &format!("app {words} -a {NAME} --kubeconfig {kubeconfig}")).await
    };
    mentions(&run(0, "connect").await?, &["trunk", &hook, "was not built: the commit's check \"test\" did not pass"])?;
    ensure!(project.list("Build", "").await?.len() == 1, "a commit was built that should not be");
    gitea("POST", &format!("statuses/{second}"), json!({"context": "test", "state": "success"})).await?;
    project.until("Build", "monorepo-b2", "/spec/revision", json!(second)).await?;

    let image = project.image("1").await?;
    mentions(
        &run(0, &format!("deploy --image {image}")).await?,
        &["automatic deploys of the connected branch are now paused"],
    )?;
    ensure!(dana.get(PATH).await?["status"]["state"] == "Paused");
    mentions(&run(0, "info").await?, &["automatic deploys are paused"])?;
    mentions(&run(0, "connect --resume --no-wait").await?, &["Each push to trunk deploys"])?;
    shows(&second, "Build 3 is in progress").await?;
    cancel().await?;
    let hooks = gitea("GET", "hooks", Value::Null).await?;
    ensure!(hooks.as_array().map(Vec::len) == Some(1) && hooks[0]["config"]["url"] == hook, "{hooks}");

    mentions(&run(0, "rollback 1 --no-wait").await?, &["a rollback pauses automatic deploys"])?;
    run(0, "disconnect").await?;
    ensure!(gitea("GET", "hooks", Value::Null).await? == json!([]), "the webhook is left");
    mentions(&run(7, "disconnect").await?, &["not connected to a repository"])?;
    gitea("POST", "branches", json!({"new_branch_name": "release/1.0"})).await?;
    let linked =
        run(0, &format!("connect {url} --forge forgejo --branch release/1.0 --stored-token --no-deploy")).await?;
    mentions(&linked, &["(forgejo)", "release/1.0", "automatic deploys are paused", &hook])?;
    ensure!(dana.get(PATH).await?["follows"] == false && project.list("Build", "").await?.len() == 3);
    let trail = console.admin.get("/api/projects/monorepo/audit?action=connect").await?;
    ensure!(column(&trail, "outcome").contains(&"ok"), "{trail}");
    Ok(())
}

/// The installation allows 127.0.0.1 alone. Both servers are the test's own.
async fn a_connection_is_refused_with_its_cause(cluster: Arc<Cluster>) -> Result<()> {
    const PUT: &str = "PUT /api/projects/unlinked/connection";
    let (console, project) = (Console::start(&cluster, "unlinked").await?, Project::named(&cluster, "unlinked").await?);
    console.admin.send("POST /api/projects?wait=true", json!({"name": "unlinked"})).await?;
    let dana = console.person("dana").await?;
    console.grant("dana", "developer", "unlinked").await?;
    let (closed, url) = (TcpListener::bind("127.0.0.2:0").await?, format!("{}/{USER}/absent", Gitea::shared().url()));
    let far = format!("http://{}/a/b", closed.local_addr()?);
    for (asked, why, want) in [
        (json!({"url": url, "token": "canary-wrong"}), (400, "Invalid"), "forge: "),
        (json!({"url": url, "forge": "gitea"}), (400, "Invalid"), "has no token"),
        (json!({"url": url, "forge": "gitea", "watch": ["../outside"]}), (400, "Invalid"), "is not a valid pattern"),
        (json!({"url": url, "forge": "gitea", "previews": true}), (403, "Forbidden"), "only an admin"),
        (json!({"url": url, "forge": "gitea", "token": "canary-wrong"}), (409, "Refused"), "answered 401"),
        (json!({"url": far, "forge": "gitea", "token": "canary-wrong"}), (409, "Refused"), "private"),
    ] {
        mentions(&dana.refused(PUT, asked, why).await?, &[want])?;
    }
    ensure!(closed.into_std()?.accept().is_err(), "a closed address was dialled");
    ensure!(project.get("App", "unlinked").await?["spec"]["connection"].is_null());
    ensure!(dana.get("/api/projects/unlinked/credentials").await? == json!({"credentials": []}));
    Ok(())
}
