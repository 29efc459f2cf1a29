//! Sites without a Dockerfile and without settings. Nobody allows root.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::Node;

use super::{FIRST_HEADING, NGINX, NODE, fixture, notes, push_bases};
use crate::apps::edge::Project;
use crate::apps::stacks::stack::Stack;
use crate::apps::{console, policies, pushes};
use bko_testkit::apps::world::{World, all, mentions, write};

const PAGE: &str = "page";
const SECRET: &str = "canary-env-5Rk";

pub(crate) async fn need_no_dockerfile(node: Arc<Node>) -> Result<()> {
    World::tell(node, async |world| {
        let _enforcer = policies::enforce(world).await?;
        let images = format!(
            "--set apps.static.nodeImage=docker.io/{} --set apps.static.nginxImage=docker.io/{}",
            NODE.1, NGINX.1
        );
        tokio::try_join!(world.stage("base images", push_bases(world, &[NODE, NGINX])), world.install_small(&images))?;
        let (page, vite) = (Stack { world, name: PAGE }, Stack { world, name: "vite" });
        let (pushed, built) = tokio::join!(
            Box::pin(page.stage("git push of an index.html", a_page_is_pushed(page))),
            Box::pin(a_vite_project_is_served(vite)),
        );
        all([pushed, built])
    })
    .await
}

async fn a_page_is_pushed(app: Stack<'_>) -> Result<()> {
    console::answers(app.world).await?;
    let page = "<!doctype html><title>The only page</title>\n";
    pushes::deploy_a_page(Project { world: app.world, name: PAGE }, page).await?;
    app.is_served().await?;
    let answer = app.get("/").await?;
    mentions(header(&answer, "content-type"), &["text/html"])?;
    ensure!(answer.text().await? == page, "the page is changed");
    all([is_missing(app, "/other").await, is_missing(app, "/.git/HEAD").await])
}

async fn a_vite_project_is_served(app: Stack<'_>) -> Result<()> {
    app.stage("a Vite project is built", deploy_vite(app)).await?;
    let script = app.stage("it is served, with its fallback page", notes::script(app, &[FIRST_HEADING])).await?;
    let hidden = async {
        for path in ["/.env", "/package.json", "/src/main.js"] {
            let body = app.get(path).await?.text().await?;
            let is_source = [SECRET, "devDependencies", "import.meta"].iter().any(|word| body.contains(word));
            ensure!(!is_source, "{path} is served");
        }
        Ok(())
    };
    all([
        app.stage("only its hashed script is cached for long", is_cached(app, &script)).await,
        app.stage("neither its source nor a .env is served", hidden).await,
    ])
}

/// Vite copies the folder `public` into its output.
async fn deploy_vite(app: Stack<'_>) -> Result<()> {
    app.world.sh("", &format!("cp -r {} {}", fixture("django/frontend")?, app.name)).await?;
    write(&format!("{}/public/.env", app.name), format!("TOKEN={SECRET}\n"))?;
    let commit = "rm Dockerfile nginx.conf; git init --quiet; git add .; git commit --quiet --message Begin";
    app.world.sh(app.name, commit).await?;
    app.app(0, &format!("create {}", app.name)).await?;
    eprintln!("{}", app.app(0, &format!("deploy --app {}", app.name)).await?);
    app.expect_running().await
}

async fn is_cached(app: Stack<'_>, script: &str) -> Result<()> {
    let answer = app.get(script).await?;
    // A browser refuses a module of another type.
    mentions(header(&answer, "content-type"), &["javascript"])?;
    mentions(header(&answer, "cache-control"), &["immutable"])?;
    for path in ["/", "/notes/7"] {
        mentions(header(&app.get(path).await?, "cache-control"), &["no-cache"])?;
    }
    Ok(())
}

async fn is_missing(app: Stack<'_>, path: &str) -> Result<()> {
    let status = app.get(path).await?.status();
    ensure!(status == 404, "{path} answers {status}");
    Ok(())
}

fn header<'a>(answer: &'a reqwest::Response, name: &str) -> &'a str {
    answer.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
