//! `logs`, `stop`, `prune` and `rm` for people who are signed in, with the farm's real controller.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::fake_kubelet::FakeKubelet;
use bko_testkit::played_logs::FIRST;
use bko_testkit::server::{self, KEY, REPO, Server};
use bko_testkit::{Cluster, Test, in_time, test};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use bko_testkit::api::actors::{Terminal, column, email, mentions};
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::api::installation::{NAMESPACE, apply};
use bko_testkit::apps::project::text;

const ADMIN: Terminal = Terminal("farm-admin");
const VIEWER: Terminal = Terminal("farm-viewer");

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_project_of_the_farm_is_managed_without_a_kubeconfig).guard()]
}

async fn a_project_of_the_farm_is_managed_without_a_kubeconfig(cluster: Arc<Cluster>) -> Result<()> {
    let mut setup = Setup::with_database(&cluster, "farmverbs").await?;
    let namespaces = cluster.namespaces("verbs");
    namespaces.create(&cluster.client()).await?;
    let builds = namespaces.builds.as_str();
    move_farm(&mut setup, builds).await?;
    let _kubelet = FakeKubelet::start(cluster.client(), builds, Duration::from_millis(100));
    let farm = Server::start(&cluster, &["--namespace", builds, "--pod-namespace", &namespaces.operator]).await?;
    let console = &setup.start().await?;
    for (terminal, role) in [(ADMIN, "platform-admin"), (VIEWER, "platform-viewer")] {
        let browser = console.visitor(terminal.0).await?;
        console.grant(terminal.0, role, "").await?;
        let (is_signed_in, printed) = terminal.login(console, &browser, "approve").await?;
        ensure!(is_signed_in, "{printed}");
    }
    let told = async {
        let routed = farm.route(REPO).await?;
        the_log_is_read_and_followed(console, builds).await?;
        during_a_build(console).await?;
        farm.complete(&routed).await?;
        let claims = async || server::names::<PersistentVolumeClaim>(&cluster, builds).await;
        mentions(&ADMIN.exits(0, &format!("prune {KEY} --cluster")).await?, &["removed its cache", &console.url])?;
        ensure!(claims().await?.is_empty(), "prune has left the claim");
        bko_testkit::eventually("the builder says that its cache is gone", async || {
            let shown = console.admin.get(&format!("/api/farm/projects/{KEY}/insight")).await?;
            ensure!(!text(&shown["standing"]).contains("being deleted"), "{shown}");
            ensure!(!text(&shown["standing"]).contains("cache is kept"), "{shown}");
            Ok(())
        })
        .await?;
        farm.complete(&farm.route(REPO).await?).await?;
        mentions(&ADMIN.exits(0, &format!("stop {KEY} --cluster")).await?, &["is stopped"])?;
        mentions(&VIEWER.exits(0, "prune --cluster --unused-for=0s --dry-run").await?, &["would prune", KEY])?;
        ADMIN.exits(0, &format!("rm {KEY} --cluster --reason=archived")).await?;
        ensure!(claims().await?.is_empty(), "rm has left the claim");
        the_acts_are_audited(console).await
    };
    console.explained(told.await)
}

/// Gives the console a namespace of daemons that no other test sees, with exactly the rights that are installed.
async fn move_farm(setup: &mut Setup, namespace: &str) -> Result<()> {
    let installed = text(&setup.settings["parts"]["farm"]["namespace"]).to_owned();
    for kind in ["roles", "rolebindings"] {
        let path = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{installed}/{kind}/{NAMESPACE}");
        let mut object: Value = setup.installation.platform.get(&path).await?;
        object["metadata"] = json!({"name": NAMESPACE, "namespace": namespace});
        apply(&[object]).await?;
    }
    setup.settings["parts"]["farm"]["namespace"] = json!(namespace);
    Ok(())
}

async fn the_log_is_read_and_followed(console: &Console, namespace: &str) -> Result<()> {
    mentions(&VIEWER.exits(0, &format!("logs {KEY} --cluster")).await?, &[FIRST])?;
    let end = console.admin.get(&format!("/api/farm/projects/{KEY}/log")).await?;
    ensure!(end["lines"] == json!([FIRST]), "{end}");
    let mut command = VIEWER.command(&format!("logs {KEY} --cluster --follow"))?;
    let mut follower = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let mut lines = BufReader::new(follower.stdout.take().context("no output")?).lines();
    ensure!(in_time("the first line", lines.next_line()).await??.as_deref() == Some(FIRST));
    console.installation.logs.print(namespace, "a later line");
    ensure!(in_time("the later line", lines.next_line()).await??.as_deref() == Some("a later line"));
    Ok(())
}

async fn during_a_build(console: &Console) -> Result<()> {
    mentions(&VIEWER.exits(6, &format!("prune {KEY} --cluster")).await?, &["platform-admin"])?;
    // The sign-in alone sends no deletion to the cluster.
    mentions(&ADMIN.exits(1, &format!("prune {KEY}")).await?, &["add --cluster"])?;
    mentions(&ADMIN.exits(2, &format!("accept {KEY} --cluster")).await?, &["choose a kubeconfig"])?;
    mentions(&ADMIN.exits(5, &format!("rm {KEY} --cluster")).await?, &["1 build is running"])?;
    mentions(&ADMIN.exits(1, &format!("prune {KEY} --cluster --wait=0s")).await?, &["the deletion continues"])?;
    let path = format!("/api/farm/projects/{KEY}/insight");
    bko_testkit::eventually("the console shows the deletion", async || {
        let shown = console.admin.get(&path).await?;
        ensure!(shown["project"]["discard"]["scope"] == "Cache" && shown["acts"] == json!(["remove"]), "{shown}");
        Ok(())
    })
    .await
}

async fn the_acts_are_audited(console: &Console) -> Result<()> {
    let trail = console.admin.get("/api/audit?action=actOnFarmProject&outcome=ok").await?;
    mentions(&column(&trail, "object").join("\n"), &[KEY, "act=prune", "act=stop", "act=remove because=archived"])?;
    mentions(&trail.to_string(), &[&email(ADMIN.0)])
}
