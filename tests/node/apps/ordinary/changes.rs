//! What becomes of an app that runs: a further process, a build that hangs, and its end.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::eventually;
use bko_testkit::installation::BUILDS;

use super::project::{DOCKERFILE, Project};
use crate::apps::running::Running;
use bko_testkit::apps::world::{items, mentions, name, ready, text};

pub(super) async fn added_worker(project: &Project<'_>) -> Result<()> {
    project.deploy_site("alone", &[]).await?;
    let settings = "processes:\n  worker:\n    command: [sleep, '3600']\n";
    mentions(&project.deploy_site("with a worker", &[("shpyrd.yaml", settings)]).await?, &["worker"])?;
    for process in ["web", "worker"] {
        let pods = project.world.pods(project.name, process).await?;
        ensure!(pods.len() == 1 && ready(&pods[0])["status"] == "True", "{process}: {pods:?}");
    }
    Ok(())
}

/// A deploy whose build hangs in a step.
struct Hanging {
    deploy: Running,
    number: u64,
    step: String,
}

/// It looks for a child of the step's shell, which a rootless BuildKit alone would leave running.
async fn runs(script: &str, want: bool) -> Result<()> {
    let line = format!("/bin/sh\0-c\0{script}\0");
    eventually(if want { "the step runs" } else { "the step has ended" }, async || {
        let mut processes = std::fs::read_dir("/proc")?.flatten();
        let runs = processes.any(|it| std::fs::read(it.path().join("cmdline")).is_ok_and(|it| it == line.as_bytes()));
        (runs == want).then_some(()).context("it is not so")
    })
    .await
}

impl Hanging {
    async fn start(project: &Project<'_>, what: &str) -> Result<Self> {
        let step = format!("echo \"fet\"ching {what}; sleep 86400; echo done");
        project
            .commit_site("never", &[("Dockerfile", &format!("{DOCKERFILE}RUN /bin/sh -c '{step}'; echo end\n"))])
            .await?;
        let mut deploy = project.start("deploy", "")?;
        deploy.prints(&format!("fetching {what}")).await?;
        runs(&step, true).await?;
        Ok(Self { deploy, number: project.number("latestBuild").await?, step })
    }

    async fn ends(self, project: &Project<'_>, reason: &str) -> Result<()> {
        mentions(&self.deploy.ends(1).await?, &[&format!("error: {reason}")])?;
        let path = format!("builds/{}-b{}", project.name, self.number);
        eventually("the build has ended", async || {
            let status = project.world.object(project.name, &path).await?["status"].take();
            (status["phase"] == "Superseded").then_some(()).with_context(|| status.to_string())
        })
        .await?;
        runs(&self.step, false).await
    }
}

pub(super) async fn hanging_build_replaced(project: &Project<'_>) -> Result<()> {
    let hanging = Hanging::start(project, "packages").await?;
    let printed = project.deploy_site("mended", &[]).await?;
    ensure!(!printed.contains("fetching packages"), "it has printed the log of the build before");
    hanging.ends(project, "Superseded").await
}

pub(super) async fn hanging_build_cancelled(project: &Project<'_>) -> Result<()> {
    project.deploy_site("stays", &[]).await?;
    let hanging = Hanging::start(project, "fonts").await?;
    let number = hanging.number;
    mentions(&project.app(0, "cancel").await?, &[&format!("build {number}")])?;
    hanging.ends(project, "Cancelled").await?;
    project.serves("/", &["stays"]).await?;
    ensure!(project.number("latestBuild").await? == number, "it is built again");
    Ok(())
}

pub(super) async fn destroyed_with_data(project: &Project<'_>) -> Result<()> {
    project.deploy_site("last", &[]).await?;
    let listed: serde_json::Value =
        serde_json::from_str(&project.sh(&format!("kubectl -n {BUILDS} get buildprojects -o json")).await?)?;
    let is_own =
        |it: &&serde_json::Value| text(&it["spec"]["repo"]).starts_with(&format!("apps/app-{}/", project.name));
    let key = name(items(&listed["items"]).iter().find(is_own).context("the app has no BuildProject")?);
    let list = format!("kubectl -n {BUILDS} get buildprojects,statefulsets,pods,persistentvolumeclaims -o name");
    mentions(&project.sh(&list).await?, &[&format!("pod/buildkitd-{key}-0"), &format!("/cache-buildkitd-{key}-0")])?;
    project.destroy().await?;
    eventually("the daemon and its claim are gone", async || {
        let left = project.sh(&list).await?;
        (!left.contains(key)).then_some(()).context(left)
    })
    .await
}
