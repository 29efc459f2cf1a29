//! Apps that know nothing of this platform, with its default settings.

use anyhow::{Context as _, Result, ensure};

use super::project::{DOCKERFILE, Project, SERVER};
use crate::apps::running::Running;
use bko_testkit::apps::world::{mentions, text, write};

/// Its page says who it is. It does not read `PORT`.
const NODE: &str = r#"const fs = require("fs");
fs.mkdirSync("tmp/pids", { recursive: true });
fs.appendFileSync("data/visits", "0\n");
fs.writeFileSync(`${process.env.HOME}/.state`, "");
const { HOME, PREPARED } = process.env;
const page = `node root=${process.getuid() === 0} id=${process.getuid()}:${process.getgid()} ${HOME} ${PREPARED}`;
const server = require("http").createServer((_, response) => response.end(page));
server.listen(3000, () => console.log("listening"));
process.on("SIGTERM", () => {
  console.log("got SIGTERM, draining");
  server.close(() => process.exit(0));
});
"#;

/// The same, before [`SERVER`].
const PYTHON: &str = r#"import os, pathlib, pwd

os.makedirs("tmp/pids")
(pathlib.Path.home() / ".state").touch()
user = pwd.getpwuid(os.getuid())
with open("index.html", "a") as page:
    page.write(f" root={user.pw_uid == 0} id={user.pw_uid}:{os.getgid()} {os.environ['HOME']}")
"#;

async fn commit_node(project: &Project<'_>, steps: &str, files: &[(&str, &str)]) -> Result<()> {
    let dockerfile = format!("FROM node:slim\n{steps}\nEXPOSE 3000\nCMD [\"node\", \"server.js\"]\n");
    project.commit(&[&[("Dockerfile", &*dockerfile), ("server.js", NODE), ("data/visits", "")], files].concat()).await
}

pub(super) async fn node_without_user(project: &Project<'_>) -> Result<()> {
    commit_node(project, "WORKDIR /usr/src/app\nCOPY . .", &[]).await?;
    project.deploy_and_see(&["node root=false"]).await.map(drop)
}

pub(super) async fn node_with_named_user(project: &Project<'_>) -> Result<()> {
    commit_node(project, "USER node\nWORKDIR /home/node/app\nCOPY --chown=node:node . .", &[]).await?;
    project.deploy_and_see(&["id=1000:1000 /home/node"]).await.map(drop)
}

pub(super) async fn entrypoint_and_procfile(project: &Project<'_>) -> Result<()> {
    let files = [
        ("entry.sh", "#!/bin/sh\nexport PREPARED=prepared\nexec \"$@\"\n"),
        ("Procfile", "web: node main.js --port $PORT\n"),
        // So the image's own command would give another page.
        ("main.js", "process.env.PREPARED += ' for the Procfile';\nrequire('./server.js');\n"),
    ];
    commit_node(project, "WORKDIR /app\nCOPY . .\nENTRYPOINT [\"/app/entry.sh\"]", &files).await?;
    project.deploy_and_see(&["prepared for the Procfile"]).await?;
    mentions(&project.start("run", "-- env")?.ends(0).await?, &["PREPARED=prepared"])?;
    restarts_with(project, "got SIGTERM, draining").await
}

pub(super) async fn npm_start(project: &Project<'_>) -> Result<()> {
    let dockerfile = "FROM node:slim\nWORKDIR /app\nCOPY . .\nCOPY --chmod=755 npm /usr/local/bin/\nEXPOSE 3000\nCMD [\"npm\", \"start\"]\n";
    // Like npm, it ends on SIGTERM at once, and its program does not hear of that.
    let npm = "#!/bin/sh\nnode server.js\nexit\n";
    let server = NODE.replace("process.exit(0)", "setTimeout(() => console.log('drained'), 1500)");
    project.commit(&[("Dockerfile", dockerfile), ("npm", npm), ("server.js", &server), ("data/visits", "")]).await?;
    project.deploy_and_see(&["node root=false", "undefined"]).await?;
    restarts_with(project, "drained").await
}

async fn restarts_with(project: &Project<'_>, last_words: &str) -> Result<()> {
    // The log of this one instance: those of earlier releases may still be ending.
    let pod = project.world.pods(project.name, "web").await?.pop().context("there is no instance")?;
    let follow = format!("kubectl -n app-{} logs --follow {}", project.name, text(&pod["metadata"]["name"]));
    let mut log = Running::start(project.world, project.name, &follow)?;
    log.prints("listening").await?;
    project.app(0, "restart").await?;
    log.prints(last_words).await
}

async fn commit_python(project: &Project<'_>, steps: &str) -> Result<()> {
    let dockerfile = format!("FROM python:slim\n{steps}\nEXPOSE 5000\nCMD python server.py\n");
    let server = PYTHON.to_owned() + &SERVER.replace(r#"int(os.environ["PORT"])"#, "5000");
    project.commit_site("python", &[("Dockerfile", &dockerfile), ("server.py", &server)]).await
}

pub(super) async fn python_without_user(project: &Project<'_>) -> Result<()> {
    commit_python(project, "WORKDIR /code\nCOPY . /code").await?;
    project.deploy_and_see(&["python root=False"]).await.map(drop)
}

pub(super) async fn python_with_named_user(project: &Project<'_>) -> Result<()> {
    let steps = "RUN useradd --create-home --uid 1001 app\nUSER app\nWORKDIR /home/app/src\nCOPY --chown=app:app . .";
    commit_python(project, steps).await?;
    project.deploy_and_see(&["id=1001:1001 /home/app"]).await.map(drop)
}

pub(super) async fn slow_start(project: &Project<'_>) -> Result<()> {
    // Longer than the 30 s of `gracePeriod`, and the failed checks after it.
    let server = format!("import time\ntime.sleep(70)\n{SERVER}");
    let printed = project.deploy_site("slow", &[("server.py", &server)]).await?;
    let (waiting, _) = printed.split_once("1 of 1 new instances ready").context("it has counted no instance")?;
    mentions(waiting, &["waiting for it to listen on port 8080"])?;
    let pod = project.world.pods(project.name, "web").await?.pop().context("there is no instance")?;
    ensure!(pod["status"]["containerStatuses"][0]["restartCount"] == 0, "it was restarted: {}", pod["status"]);
    Ok(())
}

pub(super) async fn submodule(project: &Project<'_>) -> Result<()> {
    write("theme/theme.css", "body { color: teal }")?;
    project.world.sh("theme", "git init; git add .; git commit --message Begin").await?;
    project.commit_site("themed", &[]).await?;
    project.sh("git -c protocol.file.allow=always submodule add ../theme; git commit --message Theme").await?;
    project.deploy_and_see(&["themed"]).await?;
    project.serves("/theme/theme.css", &["teal"]).await
}

pub(super) async fn monorepo(project: &Project<'_>) -> Result<()> {
    let dockerfile = DOCKERFILE.replace("COPY . .", "COPY packages/pages apps/web/main.py ./");
    let settings = format!("name: {}\nbuild:\n  context: ../..\n", project.name);
    let files = [
        ("packages/pages/index.html", "shared by all apps"),
        ("Procfile", "web: echo this is the Procfile of another app\n"),
        ("apps/web/Procfile", "web: python main.py\n"),
        ("apps/web/main.py", SERVER),
        ("apps/web/Dockerfile", &dockerfile),
        ("apps/web/shpyrd.yaml", &settings),
    ];
    project.commit(&files).await?;
    Running::start(project.world, &format!("{}/apps/web", project.name), "bko-install app deploy")?.ends(0).await?;
    project.serves("/", &["shared by all apps"]).await
}

/// This node has no user namespaces for pods, so root needs consent.
pub(super) async fn nginx_on_port_80(project: &Project<'_>) -> Result<()> {
    let dockerfile = "FROM nginx:stable\nCOPY site /usr/share/nginx/html\n";
    project.commit(&[("Dockerfile", dockerfile), ("site/index.html", "static")]).await?;
    let refusal = project.app(1, "deploy").await?;
    project.world.has_failed(project.name, "RootImage").await?;
    ensure!(project.world.pods(project.name, "web").await?.is_empty(), "it runs without consent");
    let start = refusal.find("bko-install app allow-root").context("the refusal names no command")?;
    let command = refusal[start..].split(['`', '\n']).next().unwrap_or_default();
    Running::start(project.world, project.name, command)?.ends(0).await?;
    // The deploy that was refused goes on.
    project.serves("/", &["static"]).await
}
