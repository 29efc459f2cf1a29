//! Two builds of one repository, and a path of the host that leads to the second.

use anyhow::{Result, ensure};
use bko_testkit::eventually;

use crate::apps::stacks::stack::Stack;
use bko_testkit::apps::world::{World, write};

const SETTINGS: &str = "
name: duo
processes:
  web:
    build: {context: site}
    port: 8080
  api:
    build: {context: ., dockerfile: api/Dockerfile}
    port: 9000
    paths: [{path: /api, strip: true}]
rollout: {watch: 0s}
";

fn dockerfile(page: &str, port: u16) -> String {
    format!(
        r#"FROM docker.io/library/busybox:1.37
COPY {page} /srv/
USER 1000
CMD ["sh", "-c", "trap 'exit 0' TERM; httpd -f -p {port} -h /srv & wait"]
"#
    )
}

pub(crate) async fn two_builds_share_a_host(world: &World) -> Result<()> {
    let app = Stack { world, name: "duo" };
    app.stage("two builds, and a path", deploy(app)).await?;
    app.stage("a change restarts one process", only_web_restarts(app)).await?;
    app.destroy().await
}

async fn deploy(app: Stack<'_>) -> Result<()> {
    write("duo/shpyrd.yaml", SETTINGS)?;
    write("duo/site/Dockerfile", dockerfile("index.html", 8080))?;
    write("duo/site/index.html", "the site")?;
    write("duo/api/Dockerfile", dockerfile("api/status", 9000))?;
    write("duo/api/status", "the API")?;
    let script = "git init --quiet; git add .; git commit --quiet --message Begin; bko-install app create duo";
    app.world.sh(app.name, script).await?;
    app.app(0, "deploy").await?;
    serves(app, "the site").await
}

async fn only_web_restarts(app: Stack<'_>) -> Result<()> {
    let before = app.instances().await?;
    write("duo/site/index.html", "the new site")?;
    app.world.sh(app.name, "git commit --quiet --all --message Change").await?;
    app.app(0, "deploy").await?;
    app.has_restarted(&before, &["web"]).await?;
    serves(app, "the new site").await
}

async fn serves(app: Stack<'_>, site: &str) -> Result<()> {
    eventually("each path has its page", async || {
        let pages = [app.page("/").await?, app.page("/api/status").await?];
        ensure!(pages == [site, "the API"], "the pages are {pages:?}");
        Ok(())
    })
    .await
}
