//! The console behind real Traefik, with its bundled database: a developer without a kubeconfig, and closed apps.

mod developer;
mod identity;
mod provider;

use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::browser::Browser;
use bko_testkit::{Node, eventually, in_time, load_balancer, sign_in};
use reqwest::Method;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio_util::sync::{CancellationToken, DropGuard};

pub(crate) use self::identity::a_closed_app_stays_closed;
use crate::apps::edge::{self, Length, PLAIN, Project, ask, traefik};
use crate::apps::{policies, pushes};
use bko_testkit::apps::world::{HOME, World, all, text};

const HOST: &str = "shpyrd.apps.example.com";
pub(crate) const URL: &str = "https://shpyrd.apps.example.com";
/// Of everybody.
pub(crate) const PASSWORD: &str = "canary-password-8Hq";

/// All the stories, and Gitea as the provider, on an installation of their own.
pub(crate) async fn people_sign_in_to_the_console_and_to_apps(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let _enforcer = policies::enforce(world).await?;
    if let Err(error) = world.stage("init on an empty cluster", world.install()).await {
        eprintln!("{}", world.state().await);
        return Err(error);
    }
    let public = Project { world, name: PLAIN }.start(json!({}), json!({}));
    let (told, public) = tokio::join!(stories(world, CancellationToken::new().drop_guard()), public);
    let meanwhile =
        async { all([a_closed_app_stays_closed(world).await, edge::public_apps_serve(world, Length::Short).await]) };
    let outage = edge::without_controller_and_console(world, meanwhile).await;
    all([told, public, outage, provider::story(world).await])
}

/// What disturbs no other project. Drops `pulling` when the node has its last image, and leaves a closed app running.
pub(crate) async fn stories(world: &World, pulling: DropGuard) -> Result<()> {
    let opened = world.stage("the console answers, with its database", answers(world)).await;
    if opened.is_err() {
        eprintln!("{}", world.edge_logs().await);
        return opened;
    }
    let pulling = Arc::new(pulling);
    let told = tokio::join!(
        Box::pin(developer::story(world, Arc::clone(&pulling))),
        Box::pin(pushes::a_new_app_answers(world, pulling)),
        Box::pin(identity::story(world)),
    );
    all(<[_; 3]>::from(told))
}

pub(crate) async fn answers(world: &World) -> Result<()> {
    world.node.add_host(load_balancer::ADDRESS.parse()?, &[HOST])?;
    traefik::answers(world, &world.internet.pebble.root, HOST, 303).await?;
    world.sh("", "bko-install cluster token >admin-token").await?;
    let token = std::fs::read_to_string(format!("{HOME}/admin-token"))?;
    let client = world.internet.visitor()?.build()?;
    let look = async || {
        let answer = client.get(format!("{URL}/api/workspace")).bearer_auth(token.trim()).send().await?;
        let (status, body) = (answer.status(), answer.text().await?);
        ensure!(status != 503, "{body}");
        Ok((status, body))
    };
    let (status, body) = eventually("the database is migrated", look).await?;
    ensure!(status == 200, "{status}: {body}");
    a_link_signs_in_through_a_port_forward(world).await
}

/// At `http://127.0.0.1`, although the console's address is HTTPS.
async fn a_link_signs_in_through_a_port_forward(world: &World) -> Result<()> {
    let mut command = world.shell("", "exec bko-install cluster dashboard --port 0")?;
    let mut forward = command.stdout(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(forward.stdout.take().context("no pipe")?).lines();
    let link = in_time("the link is printed", lines.next_line()).await??.context("the command has ended")?;
    ensure!(link.starts_with("http://127.0.0.1:"), "the link is not forwarded");
    let browser = browser(world)?;
    let page = browser.submit(&browser.open(&link).await?, &[("code", &link)]).await?.is(200)?;
    ensure!(page.url.path().starts_with("/ui/"), "{page}");
    Ok(())
}

/// The script in a shell that has no kubeconfig. Its sign-in is saved where no other shell looks.
pub(crate) fn without_kubeconfig(who: &str, script: &str) -> String {
    format!("unset KUBECONFIG; export XDG_CONFIG_HOME={HOME}/config-{who} SHPYRD_CA_FILE={HOME}/roots.pem\n{script}")
}

/// Runs a script with nothing but the admin token.
pub(crate) async fn as_admin(world: &World, script: &str) -> Result<String> {
    let script = format!("export SHPYRD_URL={URL} SHPYRD_TOKEN=$(cat admin-token)\n{script}");
    world.sh("", &without_kubeconfig("admin", &script)).await
}

pub(crate) async fn add_person(world: &World, email: &str, flags: &str) -> Result<()> {
    as_admin(world, &format!("echo {PASSWORD} | bko-install people add {email} --password {flags}")).await.map(drop)
}

/// Adds `WHO@example.org`, and signs in with a browser and in the shells of [`without_kubeconfig`].
pub(crate) async fn log_in(world: &World, who: &str, flags: &str) -> Result<Browser> {
    let (email, browser) = (format!("{who}@example.org"), browser(world)?);
    add_person(world, &email, flags).await?;
    sign_in::by_password(&browser, &format!("{URL}/auth/signin"), &email, PASSWORD).await?.is(200)?;
    let command = world.shell("", &without_kubeconfig(who, &format!("exec bko-install login {URL}")))?;
    let (has_succeeded, printed) = sign_in::login(command, &browser, "approve").await?;
    ensure!(has_succeeded, "{printed}");
    Ok(browser)
}

/// Makes a token of whoever is signed in there.
pub(crate) async fn token(browser: &Browser) -> Result<String> {
    let request = browser.request(Method::POST, &format!("{URL}/api/tokens").parse()?).header("Origin", URL);
    Ok(text(&ask(request.json(&json!({"name": "script"}))).await?["token"]).to_owned())
}

fn browser(world: &World) -> Result<Browser> {
    Ok(Browser::new(world.internet.visitor()?.build()?))
}
