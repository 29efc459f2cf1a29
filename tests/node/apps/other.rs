//! The project `other`: builds that fail or are disturbed, and what it cannot have of `hello`.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::project;
use bko_testkit::held::Held;
use bko_testkit::{ADDRESS, eventually};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

use crate::apps::registry;
use crate::apps::running::Running;
use bko_testkit::apps::world::{HOME, World, items, mentions, text, write};

const APP: &str = "other";
const DEPLOY: &str = "bko-install app deploy --working-tree";
/// The same with nothing but the Role `bko-developer`.
const AS_DEVELOPER: &str = "bko-install app deploy --working-tree --kubeconfig ../developer";
const BASE: &str = "FROM docker.io/library/busybox:1.37";
/// The rest of a Dockerfile whose image may run.
const SERVES: &str = r#"USER 1000
CMD ["sh", "-c", "trap 'exit 0' TERM; httpd -f -p 8080 -h /etc & wait"]"#;

pub(crate) async fn story(world: &World, others_have_pulled: impl Future<Output = ()>) -> Result<()> {
    write("other/shpyrd.yaml", "name: other\nprocesses: {web: {size: tiny}}\n")?;
    world.sh(APP, "git init --quiet; bko-install app create other").await?;
    make_a_developer(world).await?;
    world.stage("other: killed in mid-upload", a_cut_upload_leaves_nothing(world)).await?;
    world.stage("other: nothing to detect", nothing_to_detect(world)).await?;
    world.stage("other: a step fails", a_failed_step_is_named(world)).await?;
    world.stage("other: a root image", a_root_image_is_refused(world)).await?;
    // A collection restarts the registry. After a failed pull, a slow kubelet may try again too late for a rollout.
    others_have_pulled.await;
    world.stage("other: Ctrl-C, and a collection during the push", a_build_goes_on(world)).await?;
    world.stage("other: the repository of hello", registry::nothing_crosses_projects(world)).await?;
    world.stage("a user of the farm pushes", registry::a_farm_user_pushes(world)).await
}

/// With the commands of `docs/apps/install.md`.
async fn make_a_developer(world: &World) -> Result<()> {
    let page = std::fs::read_to_string("docs/apps/install.md")?;
    let bindings: Vec<_> = page.lines().filter(|line| line.contains("create rolebinding")).collect();
    world.sh("", &bindings.join("\n").replace("app-hello", "app-other")).await?;
    let mut config: Value = bko_base::yaml::from_str(&std::fs::read_to_string(world.node.kubeconfig())?)?;
    let user = &mut config["users"][0]["user"];
    (user["as"], user["as-groups"]) = (json!("developer"), json!(["team"]));
    write("developer", config.to_string())
}

/// A way to the API server that passes the first two megabytes of each connection, and then tells.
async fn narrow_way(stalled: Arc<Notify>) -> Result<String> {
    let listener = TcpListener::bind((ADDRESS, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (mut answers, mut server) = TcpStream::connect((ADDRESS, 6443)).await.unwrap().into_split();
            let ((mut requests, mut client), stalled) = (client.into_split(), Arc::clone(&stalled));
            tokio::spawn(async move { tokio::io::copy(&mut answers, &mut client).await });
            tokio::spawn(async move {
                if tokio::io::copy(&mut (&mut requests).take(2 << 20), &mut server).await? == 2 << 20 {
                    stalled.notify_one();
                }
                tokio::io::copy(&mut requests, &mut tokio::io::sink()).await
            });
        }
    });
    Ok(address.to_string())
}

async fn a_cut_upload_leaves_nothing(world: &World) -> Result<()> {
    let stalled = Arc::new(Notify::new());
    let kubeconfig = std::fs::read_to_string(world.node.kubeconfig())?;
    write("narrow", kubeconfig.replace(&format!("{ADDRESS}:6443"), &narrow_way(Arc::clone(&stalled)).await?))?;
    write("other/Dockerfile", BASE)?;
    world.sh(APP, "head -c 6000000 /dev/urandom >large").await?;
    let mut deploy = Running::start(world, APP, &format!("{DEPLOY} --kubeconfig {HOME}/narrow"))?;
    tokio::select! {
        () = stalled.notified() => {}
        ended = deploy.prints("\0") => return ended.context("it has ended before its upload"),
    }
    let id = project::id(&serde_json::from_value(world.app(APP).await?)?);
    let large = format!(r"-ignore_readdir_race -size +100k \( -path 'uploads/*' -o -path 'sources/{id}/*' \)");
    let find = format!("cd {}; find uploads sources {large}", registry::volume(world).await?);
    let stored = async |want: bool| {
        let files = world.sh("", &find).await?;
        ensure!(files.is_empty() != want, "the store has: {files:?}");
        Ok(())
    };
    eventually("a part is stored", async || stored(true).await).await?;
    deploy.child.kill().await?;
    eventually("the part is gone", async || stored(false).await).await?;
    let (app, builds) = (world.app(APP).await?, world.object(APP, "builds").await?);
    ensure!(app["spec"]["source"].is_null() && items(&builds["items"]).is_empty(), "{app}");
    world.sh(APP, "rm large Dockerfile").await.map(drop)
}

async fn nothing_to_detect(world: &World) -> Result<()> {
    mentions(&world.exits(1, APP, DEPLOY).await?, &["NothingToBuild", "Dockerfile", "build.builder"])?;
    ensure!(world.app(APP).await?["spec"]["source"].is_null(), "it was uploaded");
    Ok(())
}

async fn a_failed_step_is_named(world: &World) -> Result<()> {
    write("other/Dockerfile", format!("{BASE}\nWORKDIR /app\nRUN echo \"it \"broke && exit 3\n{SERVES}\n"))?;
    mentions(&world.exits(1, APP, AS_DEVELOPER).await?, &["it broke", "line 3"])?;
    let number = world.app(APP).await?["status"]["latestBuild"].take();
    let failure = world.object(APP, &format!("builds/other-b{number}")).await?["status"]["failure"].take();
    ensure!(failure["line"] == 3 && text(&failure["step"]).contains("RUN echo"), "{failure}");
    world.has_failed(APP, text(&failure["reason"])).await
}

async fn a_root_image_is_refused(world: &World) -> Result<()> {
    write("other/Dockerfile", format!("{BASE}\nUSER root\nCMD [\"sleep\", \"1000\"]\n"))?;
    mentions(&world.exits(1, APP, DEPLOY).await?, &["its USER is root", "app allow-root --app other"])?;
    ensure!(items(&world.object(APP, "releases").await?["items"]).is_empty(), "it was released");
    world.has_failed(APP, "RootImage").await
}

async fn a_build_goes_on(world: &World) -> Result<()> {
    // A layer whose push stops after 8 MB, and stays so until the collection is over.
    let stall = "add table ip stall; add chain ip stall forward { type filter hook forward priority 0; };
        add rule ip stall forward tcp dport 5000 ct original bytes > 8000000 drop";
    world.sh("", &format!("nft '{stall}'")).await?;
    let held = Held::new();
    let step = format!("RUN echo \"be\"gun; {}; head -c 12000000 /dev/urandom >/large", held.step());
    write("other/Dockerfile", format!("{BASE}\n{step}\n{SERVES}\n"))?;
    let garbage = registry::leave_garbage(world).await?;
    let mut deploy = Running::start(world, APP, DEPLOY)?;
    deploy.prints("begun").await?;
    let number = world.app(APP).await?["status"]["latestBuild"].take();
    kill_process(deploy.child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)).context("no id")?, Signal::INT)?;
    deploy.prints(&format!("--build {number}")).await?;
    deploy.ends(130).await?;

    let mut log = Running::start(world, APP, &format!("bko-install app logs --build {number} --follow"))?;
    log.prints("begun").await?;
    held.release().await;
    log.prints("push  |").await?;
    let begun = format!("find {} -path '*/_uploads/*' -size +4M | grep .", registry::volume(world).await?);
    eventually("the registry has a part of the layer", async || world.sh("", &begun).await).await?;
    world.sh(APP, "bko-install app registry collect").await?;
    world.sh("", &format!("test ! -e {garbage}")).await?;
    let build = world.object(APP, &format!("builds/other-b{number}")).await?["status"].take();
    ensure!(build["endedAt"].is_null(), "the push did not outlast the collection: {build}");
    world.sh("", "nft delete table ip stall").await?;
    log.prints("trying again").await?;
    // The node has to pull every layer for that.
    let status = eventually("the deploy ends", async || {
        let status = world.app(APP).await?["status"].take();
        ensure!(status["phase"] == "Running" || status["phase"] == "Failed", "{status}");
        Ok(status)
    })
    .await?;
    ensure!(status["phase"] == "Running" && status["latestBuild"] == number, "{status}");
    world.exits(7, APP, "bko-install app run --kubeconfig ../developer -- sh -c 'exit 7'").await.map(drop)
}
