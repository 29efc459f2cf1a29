//! No app is more open than its `shpyrd.yaml` or the installation's default says, and no cookie locks people out.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::edge::{NAME, NAMESPACE};
use bko_testkit::{Node, eventually, load_balancer};
use serde_json::json;

use crate::apps::console;
use crate::apps::edge::{Project, ask, traefik};
use bko_testkit::apps::internet::PUBLIC;
use bko_testkit::apps::world::{ECHO, HOME, SMALL, World, all, items, mentions, ready, text, write};

const CONSOLE: &str = "https://shpyrd.apps.example.com";
pub(crate) const DOCKERFILE: &str = "FROM docker.io/library/busybox:1.37\nWORKDIR /app\nCOPY index.html ./\nUSER 1000\n\
                          CMD [\"httpd\", \"-f\", \"-p\", \"8080\"]\n";

pub(crate) async fn no_app_is_more_open_than_its_file_says(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let installed = world.stage("init on an empty cluster", async {
        let (flags, client) = (format!("{PUBLIC} {SMALL}"), world.node.client());
        tokio::try_join!(world.init(&flags), load_balancer::assign(client, NAMESPACE, NAME, load_balancer::ADDRESS))?;
        console::answers(world).await
    });
    if let Err(error) = installed.await {
        eprintln!("{}", world.state().await);
        return Err(error);
    }
    let (staff, open) = (Project { world, name: "shop" }, Project { world, name: "open" });
    let by_curl = async {
        staff.stage("a closed file holds the release back", a_closed_file_holds_the_release(staff)).await?;
        all([
            staff.stage("closing the app releases it, without a route", it_goes_on_without_a_route(staff)).await,
            staff.stage("an unreadable file is refused", an_unreadable_file_is_refused(staff)).await,
            staff.stage("only an admin gives the route", only_an_admin_gives_a_route(staff)).await,
        ])
    };
    let by_verbs = async {
        all([
            open.stage("the first deploy says that anybody gets in", first_deploy(open, "Anybody can", 200)).await,
            world.stage("a closed default", a_closed_default_is_for_new_apps(open)).await,
        ])
    };
    // A second `init` replaces the controller and the console, which would cut the stream of a deploy.
    all([by_curl.await, by_verbs.await, open.stage("very many cookies", cookies_lock_nobody_out(open)).await])
}

/// The manual's script that deploys the app `shop` with curl.
pub(crate) fn recipe() -> Result<String> {
    let page = std::fs::read_to_string("docs/apps/api.md")?;
    Ok(page.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next()).context("no recipe")?.into())
}

/// Commits the file, and runs that script with a developer's token.
async fn curl(app: Project<'_>, file: &str, code: i32) -> Result<String> {
    write(&format!("{}/shpyrd.yaml", app.name), file)?;
    let recipe = recipe()?;
    let script = format!(
        "git add Dockerfile index.html shpyrd.yaml; git commit --quiet -m Change
        export SHPYRD_URL={CONSOLE} SHPYRD_TOKEN=$(cat {HOME}/developer-token)\n{recipe}"
    );
    app.world.exits(code, app.name, &script).await
}

async fn has_no_route(app: Project<'_>) -> Result<()> {
    let list = format!("kubectl -n {NAMESPACE} get ingresses -l shpyrd.io/app={} -o name", app.name);
    let found = app.world.sh("", &list).await?;
    ensure!(!found.contains("ingress"), "{found}");
    Ok(())
}

async fn has_no_release(app: Project<'_>) -> Result<()> {
    let releases = app.world.object(app.name, "releases").await?;
    ensure!(items(&releases["items"]).is_empty(), "{releases}");
    has_no_route(app).await
}

async fn answers(app: Project<'_>, status: u16) -> Result<()> {
    traefik::answers(app.world, &app.world.internet.pebble.root, &app.host(), status).await
}

async fn is_live(app: Project<'_>) -> Result<()> {
    eventually("the first release is live", async || {
        let found = app.world.app(app.name).await?;
        ensure!(found["status"]["liveRelease"] == 1, "{}", found["status"]);
        Ok(())
    })
    .await
}

async fn a_closed_file_holds_the_release(app: Project<'_>) -> Result<()> {
    write("shop/Dockerfile", DOCKERFILE)?;
    write("shop/index.html", "for staff only\n")?;
    app.world.sh(app.name, "git init --quiet; bko-install app create shop").await?;
    console::log_in(app.world, "dana", "").await?;
    console::as_admin(app.world, "bko-install members set dana@example.org developer -a shop").await?;
    app.world.sh("", &console::without_kubeconfig("dana", "bko-install tokens create ci >developer-token")).await?;
    let printed = curl(app, "access: authenticated\nexposure: internal\nprocesses:\n  web: {size: tiny}\n", 1).await?;
    mentions(&printed, &["AccessTooOpen", "app access authenticated -a shop", "using the settings of shpyrd.yaml"])?;
    has_no_release(app).await
}

async fn it_goes_on_without_a_route(app: Project<'_>) -> Result<()> {
    app.world.sh("", "bko-install app access authenticated -a shop").await?;
    is_live(app).await?;
    let status = app.world.app(app.name).await?["status"].take();
    ensure!(text(&status["url"]).ends_with(".svc") && status["latestBuild"] == 1, "{status}");
    has_no_route(app).await
}

async fn an_unreadable_file_is_refused(app: Project<'_>) -> Result<()> {
    mentions(
        &curl(app, "access: authenticated\n\texposure: internal\n", 1).await?,
        &["InvalidSource", "shpyrd.yaml:2"],
    )?;
    has_no_route(app).await
}

async fn only_an_admin_gives_a_route(app: Project<'_>) -> Result<()> {
    mentions(&curl(app, "access: public\n", 1).await?, &["AccessForbidden", "only an admin may make it public"])?;
    has_no_route(app).await?;
    // A file that is silent about it does not open the app, either.
    curl(app, "name: shop\n", 0).await?;
    has_no_route(app).await?;
    app.world.sh("", "bko-install app exposure external -a shop").await?;
    answers(app, 401).await
}

fn echo(world: &World) -> String {
    format!("{}/{ECHO}", world.node.registry_address())
}

async fn first_deploy(app: Project<'_>, audience: &str, status: u16) -> Result<()> {
    let (name, image) = (app.name, echo(app.world));
    let script = format!("bko-install app create {name}; bko-install app deploy -a {name} --image {image}");
    mentions(&app.world.sh("", &script).await?, &[audience])?;
    answers(app, status).await
}

async fn a_closed_default_is_for_new_apps(open: Project<'_>) -> Result<()> {
    let world = open.world;
    world.init(&format!("{PUBLIC} {SMALL} --set apps.defaultAccess=authenticated")).await?;
    // The controller with the earlier value leads until its pod has ended.
    eventually("one controller is left", async || {
        let pods =
            world.get("/api/v1/namespaces/bko-apps/pods?labelSelector=app.kubernetes.io/name%3Dbko-apps").await?;
        ensure!(items(&pods["items"]).len() == 1, "there are {}", items(&pods["items"]).len());
        Ok(())
    })
    .await?;
    let (moved, written) = (Project { world, name: "moved" }, Project { world, name: "written" });
    let (created, by_kubectl) = tokio::join!(
        first_deploy(moved, "Only people who sign in", 401),
        an_app_of_kubectl_waits_for_a_choice(written)
    );
    world.sh("", "bko-install app create open").await?;
    let kept = mentions(&world.sh("", "bko-install app access -a open").await?, &["is public"]);
    all([created, by_kubectl, kept, answers(open, 200).await])
}

async fn an_app_of_kubectl_waits_for_a_choice(app: Project<'_>) -> Result<()> {
    let patch = json!({"spec": {"access": null, "image": echo(app.world)}});
    let script =
        format!("bko-install app create written; kubectl -n app-written patch app written --type=merge -p '{patch}'");
    app.world.sh("", &script).await?;
    eventually("the App waits", async || {
        let found = app.world.app(app.name).await?;
        ensure!(ready(&found)["reason"] == "AccessNotChosen", "{}", found["status"]);
        Ok(())
    })
    .await?;
    has_no_release(app).await?;
    app.world.sh("", "bko-install app access public -a written").await?;
    answers(app, 200).await
}

fn cookies(count: usize) -> String {
    Vec::from_iter((0..count).map(|number| format!("c{number:03}={}", "0".repeat(4092)))).join("; ")
}

async fn cookies_lock_nobody_out(app: Project<'_>) -> Result<()> {
    let client = app.world.internet.visitor()?.build()?;
    let get = |url: &str, count| client.get(url).header("Accept", "text/html").header("Cookie", cookies(count));
    app.world.sh("", "bko-install app access identified -a open").await?;
    for url in [format!("{CONSOLE}/auth/signin"), app.url("/")] {
        // Until the edge has the sign-in, the app itself answers.
        eventually("a page says what to do", async || {
            let answer = get(&url, 200).send().await?;
            ensure!(answer.status() == 431, "{url}: {}", answer.status());
            mentions(&answer.text().await?, &["cookies in your browser"])
        })
        .await?;
        let answer = get(&url, 180).send().await?;
        ensure!(answer.status() == 200, "{url}: {}", answer.status());
    }
    let seen = ask(get(&app.url("/"), 180)).await?;
    ensure!(seen["headers"]["Cookie"][0] == cookies(180), "the app has not got its cookies");
    Ok(())
}
