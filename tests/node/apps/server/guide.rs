//! The guide to one server, within 2 GiB: from the pasted command to an app with its data, and through the server's loss.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::installation::BUILDS;
use bko_testkit::k3s::{self, BareServer, Size};
use bko_testkit::s3::{BUCKET, S3};
use bko_testkit::{ADDRESS, Node, eventually};
use serde_json::json;

use super::notes::{self, LAST_ROWS, LOCAL_BACKUPS};
use super::phases::Phases;
use super::release::Release;
use super::setup::{self, RECOVERY_FILE};
use super::{owner, page, unharmed};
use bko_testkit::apps::world::{CLIENTS, World, all, items, mentions, name, text, write};

/// The disk is a sparse file.
pub(crate) const SIZE: Size = Size { memory: 2 << 30, disk: 40 << 30 };

const UNCOVERED: &str = "the loss of this server is not covered";
const NODE_APP: &str = "bundled";
/// Like a bundler, it holds about 200 MiB while it computes for some seconds.
const BUNDLER: &str = r#"const modules = Array.from({ length: 160 }, (_, index) => Buffer.alloc(1 << 20, index));
const hash = require("crypto").createHash("sha256");
for (const end = Date.now() + 8000; Date.now() < end; ) modules.forEach((module) => hash.update(module));
require("fs").writeFileSync("bundle.txt", `a bundle of ${modules.length} modules`);
"#;
const NODE_SERVER: &str = r#"const bundle = require("fs").readFileSync("bundle.txt");
require("http").createServer((_, response) => response.end(bundle)).listen(process.env.PORT);
process.on("SIGTERM", () => process.exit(0));
"#;

pub(crate) async fn one_command_sets_up_a_small_server_and_another_restores_it(node: Arc<Node>) -> Result<()> {
    let s3 = S3::start(node.tools(), ADDRESS).await?;
    World::tell(node, async |world| {
        let phases = Phases::new(world);
        let outcome = Box::pin(story(world, &phases, &s3)).await;
        phases.end(outcome)
    })
    .await
}

async fn story(world: &World, phases: &Phases<'_>, s3: &S3) -> Result<()> {
    let (release, ()) = world
        .stage("a release and base images", async { tokio::try_join!(Release::serve(world), provide(world)) })
        .await?;
    let server = world.stage("a bare server", BareServer::replace(&world.node)).await?;
    server.supervise(set_up(world, phases, &server, &release)).await?;
    server.supervise(use_it(world, phases, s3)).await?;

    let server = world.stage("the server is lost", lose(world)).await?;
    let restore = release.pasted(&format!("--restore {RECOVERY_FILE} {}", setup::offline_flags(world)));
    server.supervise(phases.needed("the pasted command with --restore", with_key(world, s3, &restore))).await?;
    phases.optional("the app has its rows", notes::shows(world, LAST_ROWS)).await;
    phases.optional("the owner signs in", owner::signs_in(world)).await;
    phases.optional("nothing was killed for memory", only_builds_were_killed(world)).await;
    Ok(())
}

/// What the server would pull from the internet.
async fn provide(world: &World) -> Result<()> {
    let node = &world.node;
    let (clients, node_base) = (node.archive("clients.tar")?, node.archive("node-base.tar")?);
    let clients_name = format!("library/{CLIENTS}");
    tokio::try_join!(
        node.push(&clients, &clients_name),
        node.push(&node_base, "library/node:slim"),
        world.import("restic.tar"),
        world.import("rclone.tar"),
    )?;
    setup::write_values(world)
}

async fn set_up(world: &World, phases: &Phases<'_>, server: &BareServer<'_>, release: &Release) -> Result<()> {
    phases.optional("a damaged archive", setup::a_damaged_archive_is_refused(world, server, release)).await;
    phases.needed("the install script", async { world.sh("", &release.install_only()).await.map(drop) }).await?;
    phases.optional("a taken port and a wrong DNS record", setup::faults_are_named(world, server)).await;
    phases.needed("ten kills and the pasted command", setup::it_finishes_after_ten_kills(world, server, release)).await
}

async fn use_it(world: &World, phases: &Phases<'_>, s3: &S3) -> Result<()> {
    phases.optional("the recovery file and cluster check", setup::the_server_is_complete(world)).await;
    let sign_up = async { owner::the_link_works_once(world, &std::fs::read_to_string(setup::PRINTED)?).await };
    phases.optional("the owner signs up", sign_up).await;
    phases.needed("an app with HTTPS and a database", notes::deploy(world)).await?;
    phases.needed("a verified backup in the local folder", notes::back_up(world)).await?;
    phases.optional("the loss is not covered", async { mentions(&status(world).await?, &[UNCOVERED]) }).await;
    phases.needed("a mistake is undone", notes::undo_a_mistake(world)).await?;
    phases.optional("Garage does not run", garage_does_not_run(world)).await;
    phases.optional("a Node app is built under load", build_a_node_app(world)).await;
    phases.needed("backups move to a bucket", move_backups(world, s3)).await?;
    phases.optional("nothing was killed for memory", only_builds_were_killed(world)).await;
    Ok(())
}

async fn status(world: &World) -> Result<String> {
    eventually("the platform is ready", async || world.sh("", "bko-install cluster status").await).await
}

async fn garage_does_not_run(world: &World) -> Result<()> {
    let pods = world.sh("", "kubectl get pods -A -o name").await?;
    ensure!(!pods.contains("garage"), "{pods}");
    Ok(())
}

/// The app is destroyed afterwards, which saves the time to back up and restore its image.
async fn build_a_node_app(world: &World) -> Result<()> {
    let dockerfile =
        "FROM node:slim\nWORKDIR /app\nCOPY . .\nRUN node bundle.js\nUSER 1000\nCMD [\"node\", \"server.js\"]\n";
    write(&format!("{NODE_APP}/shpyrd.yaml"), json!({"name": NODE_APP, "rollout": {"watch": "0s"}}).to_string())?;
    for (file, content) in [("Dockerfile", dockerfile), ("bundle.js", BUNDLER), ("server.js", NODE_SERVER)] {
        write(&format!("{NODE_APP}/{file}"), content)?;
    }
    let deploy = async {
        let script =
            format!("bko-install app create {NODE_APP}; timeout 8m bko-install app deploy --working-tree 2>&1");
        world.ends(0, NODE_APP, &script).await?;
        eventually("the Node app answers", async || mentions(&page(world, NODE_APP).await?, &["160 modules"])).await
    };
    let built = all([unharmed(world, notes::APP, deploy).await, only_builds_were_killed(world).await]);
    let destroy = format!("bko-install app destroy --delete-data --confirm {NODE_APP}");
    all([built, world.sh(NODE_APP, &destroy).await.map(drop)])
}

/// The kernel's counters also show a process whose container has survived it, and a part of Kubernetes.
async fn only_builds_were_killed(world: &World) -> Result<()> {
    let (pods, mut cgroups, mut killed) = (world.get("/api/v1/pods").await?, k3s::oom_kills().await?, Vec::new());
    for pod in items(&pods["items"]) {
        let (uid, namespace) = (text(&pod["metadata"]["uid"]), text(&pod["metadata"]["namespace"]));
        let counted = cgroups.extract_if(.., |cgroup| cgroup.contains(uid)).count();
        if namespace != BUILDS && (counted > 0 || pod["status"].to_string().contains("OOMKilled")) {
            killed.push(format!("{namespace}/{}", name(pod)));
        }
    }
    ensure!(killed.is_empty() && cgroups.is_empty(), "these ran out of memory: {killed:?} {cgroups:?}");
    Ok(())
}

/// Runs a script of somebody who has the bucket's key.
async fn with_key(world: &World, s3: &S3, script: &str) -> Result<()> {
    let output = world.shell("", &format!("exec 2>&1; {script}"))?.envs(s3.credentials).output().await?;
    let (printed, [_, (_, secret)]) = (String::from_utf8_lossy(&output.stdout), s3.credentials);
    ensure!(output.status.success(), "`{script}` ended with {}:\n{printed}", output.status);
    ensure!(!printed.contains(secret), "`{script}` has printed the bucket's key");
    Ok(())
}

async fn move_backups(world: &World, s3: &S3) -> Result<()> {
    let location = format!("s3://{BUCKET}/prod --s3-endpoint {}", s3.endpoint());
    with_key(world, s3, &format!("bko-install cluster backup-location {location} --wait 8m")).await?;
    let (status, left) = (status(world).await?, world.sh("", &format!("ls {LOCAL_BACKUPS}")).await?);
    ensure!(!status.contains(UNCOVERED), "{status}");
    ensure!(left.contains("databases"), "the local folder has only {left}");
    Ok(())
}

/// Of all that the owner had on the server, only a copy of the recovery file is left.
async fn lose(world: &World) -> Result<BareServer<'_>> {
    let server = BareServer::replace(&world.node).await?;
    let script = format!(
        "rm -rf values.yaml server.yaml {} {NODE_APP} .config .cache .kube
        find {LOCAL_BACKUPS} {} -mindepth 1; find /usr/local/bin -name bko-install -o -name k3s",
        notes::APP,
        k3s::STORAGE
    );
    let left = world.sh("", &script).await?;
    ensure!(left.is_empty(), "the new server has:\n{left}");
    Ok(server)
}
