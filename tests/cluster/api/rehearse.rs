//! `app rehearse` and the flag `--rehearse`. No backup has a location here, so each rehearsal is refused.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::annotation::DRY_RUN;
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{Terminal, email, mentions};
use bko_testkit::api::console::Console;
use bko_testkit::apps::project::Project;

const TERMINAL: Terminal = Terminal("rehearse");
const GIT: &str = "rehearse --git https://git.example.org/shop.git --revision next";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_rehearsal_without_a_deploy_leaves_the_app_as_it_is).variant()]
}

async fn a_rehearsal_without_a_deploy_leaves_the_app_as_it_is(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "rehearse").await?;
    let (project, _) = console.project(&cluster, "untouched").await?;
    let browser = console.visitor("dana").await?;
    console.grant("dana", "developer", "untouched").await?;
    let (has_succeeded, printed) = console.explained(TERMINAL.login(console, &browser, "approve").await)?;
    ensure!(has_succeeded, "{printed}");
    let told = async {
        let image = project.image("2").await?;
        for verb in ["rehearse", "deploy --rehearse"] {
            mentions(
                &run(5, &format!("{verb} --image {image}")).await?,
                &["no database to rehearse on", "app attach"],
            )?;
        }
        run(0, "pg create db --no-wait").await?;
        run(0, "attach db").await?;
        let before = project.get("App", "untouched").await?;
        Box::pin(an_image_is_rehearsed(&project, &image)).await?;
        Box::pin(a_build_fails_or_is_cancelled(&project, &cluster)).await?;
        let after = project.get("App", "untouched").await?;
        for same in ["/spec", "/metadata/annotations/shpyrd.io~1request", "/status/latestRelease", "/status/phase"] {
            ensure!(before.pointer(same) == after.pointer(same), "{same} has changed: {after}");
        }
        eventually("the request and the environments of its candidates are gone", async || {
            let (app, secrets) = (project.get("App", "untouched").await?, project.list("Secret", "").await?);
            let is_marked = |object: &&Value| object["metadata"]["annotations"][DRY_RUN].is_string();
            let left = Vec::from_iter(secrets.iter().chain([&app]).filter(is_marked).map(|it| &it["metadata"]["name"]));
            ensure!(left.is_empty(), "{left:?}");
            Ok(())
        })
        .await?;
        Box::pin(a_deploy_asks_or_declines(console, &image)).await
    };
    console.explained(project.explained(told.await))
}

async fn run(code: i32, words: &str) -> Result<String> {
    TERMINAL.exits(code, &format!("app {words} -a untouched")).await
}

async fn an_image_is_rehearsed(project: &Project, image: &str) -> Result<()> {
    let printed = run(1, &format!("rehearse --image {image} --json")).await?;
    let end: Value = serde_json::from_str(printed.lines().next().unwrap_or_default()).context(printed.clone())?;
    ensure!(end["ok"] == false && end["rehearsal"]["number"] == 1 && end["rehearsal"]["phase"] == "Failed", "{end}");
    let spec = project.get("Rehearsal", "untouched-r1").await?["spec"].take();
    ensure!(spec["request"] == end["request"] && spec["release"].is_null() && spec["live"] == 2, "{spec}");
    ensure!(spec["candidate"]["actor"] == email("dana"), "{spec}");
    mentions(&run(1, "wait").await?, &["Rehearsal r1 has failed.", "Nothing was released."])?;
    let printed = run(1, &format!("rehearse --image {image}")).await?;
    mentions(&printed, &["Rehearsal r2 has failed.", "Nothing was released."])?;
    mentions(&run(1, &format!("rehearse --image {image}-missing")).await?, &["error: ImageNotFound"])
}

async fn a_build_fails_or_is_cancelled(project: &Project, cluster: &Cluster) -> Result<()> {
    let report =
        json!({"failure": {"reason": "BuildFailed", "cause": "no such module", "step": "RUN make"}}).to_string();
    let (printed, ()) = tokio::try_join!(run(1, GIT), project.end("untouched-b1", 1, &report))?;
    mentions(&printed, &["error: BuildFailed: build 1: RUN make: no such module", "app logs --build 1"])?;
    let by_kubeconfig = format!("{GIT} --kubeconfig {}", cluster.kubeconfig().display());
    let cancel = async {
        project.pod_of("untouched-b2").await?;
        run(0, "cancel").await
    };
    let (printed, cancelled) = tokio::try_join!(run(1, &by_kubeconfig), cancel)?;
    mentions(&printed, &["error: Cancelled: build 2"])?;
    mentions(&cancelled, &["Cancelled build 2."])?;
    Ok(())
}

async fn a_deploy_asks_or_declines(console: &Console, image: &str) -> Result<()> {
    mentions(
        &run(1, &format!("deploy --rehearse --image {image}")).await?,
        &["RehearsalFailed", "v2 is still running"],
    )?;
    mentions(&run(0, &format!("deploy --rehearse=false --image {image}")).await?, &["v4"])?;
    let trail = console.admin.get("/api/audit?action=deploy&outcome=ok").await?;
    mentions(&trail.to_string(), &["rehearse=true", "rehearse=false"])?;
    mentions(&console.admin.get("/api/audit?action=rehearse&outcome=ok").await?.to_string(), &[&email("dana")])
}
