//! `examples/guestbook` with its database: from a checkout, from Git, through a backup, and back.

use std::path::Path;

use anyhow::{Result, ensure};
use bko_testkit::{eventually, git, load_balancer};
use serde_json::json;

use crate::main_job::patiently;
use bko_testkit::apps::world::{CLIENTS, HOME, World, mentions};

const APP: &str = "guestbook";
const HOST: &str = "guestbook.apps.example.com";

pub(crate) async fn story(world: &World) -> Result<()> {
    world.node.add_host(load_balancer::ADDRESS.parse()?, &[HOST])?;
    world.stage("app: a deploy of the checkout", deploy(world)).await?;
    world.stage("app: a row over HTTPS", sign(world)).await?;
    let (git, backup) = tokio::join!(
        world.stage("app: a deploy from Git", deploy_from_git(world)),
        world.stage("app: the row comes back from a backup", restore(world)),
    );
    git.and(backup)?;
    world.stage("app: a rollback", patiently(world, APP, "bko-install app rollback")).await?;
    shows(world, "row: hello\n").await
}

async fn deploy(world: &World) -> Result<()> {
    let build = json!({"env": [{"name": "BASE", "value": format!("{}/{CLIENTS}", world.node.registry_address())}]});
    // The node has little room.
    let little = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "256Mi"}});
    let script = format!(
        "cp -r examples/{APP} .; cd {APP}; sed -i 's/size: tiny/resources: {little}/' shpyrd.yaml
        printf '%s\\n' 'build: {build}' 'rollout: {{watch: 0s}}' >>shpyrd.yaml
        git init --quiet; git add .; git commit --quiet --message Begin
        bko-install app create {APP}; bko-install app deploy"
    );
    patiently(world, "", &script).await.map(drop)
}

async fn sign(world: &World) -> Result<()> {
    shows(world, "counter: 0\n").await?;
    mentions(&world.sh("", &format!("curl --fail-with-body -sS --data hello https://{HOST}")).await?, &["row: hello\n"])
}

/// The commit is only in the repository that is served, so nothing in the checkout can bring it or its settings.
async fn deploy_from_git(world: &World) -> Result<()> {
    let script = format!(
        "git clone --quiet {APP} served; cd served
        sed -i 's/row: %s/from Git: %s/' cgi-bin/index.cgi; echo 'allow: [billing]' >>shpyrd.yaml
        git commit --quiet --all --message Reword"
    );
    world.sh("", &script).await?;
    let url = git::serve(Path::new(HOME).join("served")).await?;
    patiently(world, APP, &format!("bko-install app deploy --git {url} --revision main --settings-from-source"))
        .await?;
    let spec = world.app(APP).await?["spec"].take();
    ensure!(spec["allow"] == json!(["billing"]), "the App lacks the settings of the commit: {spec}");
    shows(world, "from Git: hello\n").await
}

async fn restore(world: &World) -> Result<()> {
    let script = "bko-install app pg backup db; bko-install app pg backups db
        bko-install app pg restore db --as copy
        bko-install app pg psql copy -- -Atc \"SELECT 'restored: ' || message FROM entries\"";
    mentions(&patiently(world, APP, script).await?, &["Proved", "restored: hello\n"])
}

/// A certificate, or the end of the old instances, may take a moment longer than a command.
async fn shows(world: &World, line: &str) -> Result<()> {
    let look = async || mentions(&world.sh("", &format!("curl --fail-with-body -sS https://{HOST}")).await?, &[line]);
    eventually(&format!("the page has {line:?}"), look).await
}
