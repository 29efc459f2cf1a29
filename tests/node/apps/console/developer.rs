//! From `login` to a rollback, in a shell that has no kubeconfig.

use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{eventually, in_time, sign_in};
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio_util::sync::DropGuard;

use super::{PASSWORD, URL, add_person, browser, without_kubeconfig};
use crate::apps::edge::Project;
use bko_testkit::apps::world::{World, all, mentions, write};

const APP: &str = "remote";
const EMAIL: &str = "dana@example.org";
const GREETING: &str = "canary-greeting-2Lm";
const DOCKERFILE: &str =
    "FROM docker.io/library/busybox:1.37\nCOPY web.sh message.txt ./\nUSER 1000\nCMD [\"sh\", \"web.sh\"]\n";

pub(super) async fn story(world: &World, pulling: Arc<DropGuard>) -> Result<()> {
    let app = Project { world, name: APP };
    app.stage("login", login(world)).await?;
    app.stage("create, and deploy from source", deploy(app)).await?;
    drop(pulling);
    app.stage("a shell", enter(world)).await?;
    let (followed, changed) = tokio::join!(app.stage("follow the logs", follow(world)), async {
        app.stage("config set", configure(app)).await?;
        app.stage("rollback", roll_back(app)).await
    });
    all([followed, changed, app.stage("destroy, and the audit trail", destroy(world)).await])
}

async fn sh(world: &World, script: &str) -> Result<String> {
    let printed = world.sh(APP, &without_kubeconfig(APP, script)).await?;
    ensure!(!printed.contains(GREETING), "`{script}` prints the config var:\n{printed}");
    Ok(printed)
}

async fn login(world: &World) -> Result<()> {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "64Mi"}});
    let file = json!({"name": APP, "processes": {"web": {"resources": resources}}, "rollout": {"watch": "0s"}});
    write(&format!("{APP}/shpyrd.yaml"), file.to_string())?;
    write(&format!("{APP}/Dockerfile"), DOCKERFILE)?;
    add_person(world, EMAIL, "--role owner").await?;
    let browser = browser(world)?;
    sign_in::by_password(&browser, &format!("{URL}/auth/signin"), EMAIL, PASSWORD).await?.is(200)?;
    let command = world.shell(APP, &without_kubeconfig(APP, &format!("exec bko-install login {URL}")))?;
    let (has_succeeded, printed) = sign_in::login(command, &browser, "approve").await?;
    ensure!(has_succeeded, "{printed}");
    mentions(&sh(world, "bko-install whoami").await?, &[EMAIL, "owner"])
}

async fn deploy(app: Project<'_>) -> Result<()> {
    let script = format!(
        "cp ../examples/hello-web/{{web.sh,message.txt}} .; git init --quiet; git add .; git commit --quiet -m Begin
        bko-install app create {APP}"
    );
    sh(app.world, &script).await?;
    mentions(&sh(app.world, "bko-install app deploy").await?, &["COPY web.sh", "v1", &app.url("")])?;
    let release = app.world.object(APP, &format!("releases/{APP}-v1")).await?;
    ensure!(release["spec"]["actor"] == EMAIL, "{release}");
    shows(app, "greeting: hello").await
}

async fn enter(world: &World) -> Result<()> {
    let script = "seq 100000 | bko-install app shell -- 'wc -l; exit 3' || echo \"code $?\"";
    mentions(&sh(world, script).await?, &["100000\ncode 3\n"])
}

/// An instance says so when it starts, so the second such line is of a later release.
async fn follow(world: &World) -> Result<()> {
    let mut command = world.shell(APP, &without_kubeconfig(APP, "exec bko-install app logs --follow 2>&1"))?;
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let (mut output, mut printed) = (BufReader::new(child.stdout.take().context("no pipe")?), String::new());
    while printed.matches("listening on").count() < 2 {
        let read = in_time("a line of a later instance", output.read_line(&mut printed)).await;
        ensure!(read.with_context(|| printed.clone())?? > 0, "it has ended:\n{printed}");
    }
    mentions(&printed, &["web.1"])
}

async fn configure(app: Project<'_>) -> Result<()> {
    sh(app.world, &format!("bko-install app config set GREETING={GREETING}")).await?;
    mentions(&sh(app.world, "bko-install app config list; bko-install app releases").await?, &["GREETING", "v2"])?;
    shows(app, GREETING).await
}

async fn roll_back(app: Project<'_>) -> Result<()> {
    mentions(&sh(app.world, "! bko-install app rollback").await?, &["GREETING", "--keep-config"])?;
    mentions(&sh(app.world, "bko-install app rollback --restore-config").await?, &["v3"])?;
    shows(app, "greeting: hello").await
}

async fn destroy(world: &World) -> Result<()> {
    mentions(&sh(world, "bko-install audit").await?, &[EMAIL, "deploy", "rollback"])?;
    sh(world, &format!("bko-install app destroy --confirm {APP} --delete-data")).await.map(drop)
}

/// An instance of the release before may answer for a moment.
async fn shows(app: Project<'_>, words: &str) -> Result<()> {
    let client = app.world.internet.visitor()?.build()?;
    let look = async || mentions(&client.get(app.url("/")).send().await?.text().await?, &[words]);
    eventually("the page", look).await
}
