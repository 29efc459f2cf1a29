//! A repository in Gitea, and Flux's controllers that apply it.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use bko_testkit::gitea::{Gitea, PASSWORD, USER};
use bko_testkit::process::Process;
use bko_testkit::service::program;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::fixture::condition;
use crate::world::{HOME, World, eventually, text, write};

pub(crate) struct Flux {
    world: &'static World,
    pub(crate) gitea: Gitea,
    controllers: [Process; 2],
}

fn controller(name: &'static str, flags: &[&str]) -> Result<Process> {
    let mut command = program(name);
    command.args(["--metrics-addr=0", "--health-addr=0", "--max-retry-delay=5s"]).args(flags);
    Process::spawn(name, command)
}

impl Flux {
    /// Pushes the folder `flux/tree`, and points Flux at it.
    pub(crate) async fn start(world: &'static World) -> Result<Self> {
        let gitea = Gitea::start_on(Ipv4Addr::LOCALHOST)?;
        let (status, answer) =
            gitea.api("POST", "user/repos", json!({"name": "tree", "default_branch": "main"})).await?;
        ensure!(status == 201, "{answer}");
        write(".gitconfig", "[user]\nname = Tester\nemail = tester@example.com\n[credential]\nhelper = store\n")?;
        write(".git-credentials", format!("http://{USER}:{PASSWORD}@{}\n", gitea.host()))?;
        let (url, crds) = (gitea.url(), world.node.tools().file("crds"));
        let script = format!(
            "mkdir flux/storage; cd flux/tree; git init -b main; git add .; git commit -m 'Add the environments'
             git remote add origin {url}/{USER}/tree.git; git push -u origin main
             cat {crds:?}/*.fluxcd.io_*.yaml | kubectl create -f -"
        );
        world.sh(&script).await?;
        let served = "kubectl get gitrepositories,buckets,ocirepositories,helmcharts,helmrepositories,externalartifacts,kustomizations";
        eventually("Flux's kinds are served", async || world.sh(served).await).await?;
        let storage = [
            &format!("--storage-path={HOME}/flux/storage"),
            "--storage-addr=127.0.0.1:9090",
            "--storage-adv-addr=127.0.0.1:9090",
        ];
        let controllers = [controller("source-controller", &storage)?, controller("kustomize-controller", &[])?];
        let flux = Self { world, gitea, controllers };
        world.namespace("flux-system").await?;
        flux.notify().await?;
        for environment in ["dev", "prod"] {
            let export = format!("bko-install pkg export --dir flux/tree --format flux --env {environment}");
            world.apply("", &world.sh(&export).await?).await?;
        }
        Ok(flux)
    }

    /// What Flux's webhook does.
    async fn notify(&self) -> Result<()> {
        let source = json!({
            "apiVersion": "source.toolkit.fluxcd.io/v1", "kind": "GitRepository",
            "metadata": {"name": "flux-system", "annotations": {"reconcile.fluxcd.io/requestedAt": Timestamp::now()}},
            "spec": {"url": format!("{}/{USER}/tree.git", self.gitea.url()), "ref": {"branch": "main"}, "interval": "1m"},
        });
        self.world.put("flux-system", &source).await.map(drop)
    }

    /// Gitea refuses until it has checked the request for conflicts.
    pub(crate) async fn merge(&self, number: &Value) -> Result<()> {
        let merge = async || {
            let path = format!("repos/{USER}/tree/pulls/{number}/merge");
            let (status, answer) = self.gitea.api("POST", &path, json!({"Do": "merge"})).await?;
            ensure!(status == 200, "{status} {answer}");
            Ok(())
        };
        eventually("the pull request is merged", merge).await?;
        self.world.sh("git -C flux/tree pull --ff-only").await?;
        self.notify().await
    }

    /// Waits for Flux's verdict on an environment at the newest commit.
    pub(crate) async fn judges(&self, environment: &str, reason: &str) -> Result<()> {
        let commit = self.world.sh("git -C flux/tree rev-parse HEAD").await?;
        let path = format!(
            "/apis/kustomize.toolkit.fluxcd.io/v1/namespaces/flux-system/kustomizations/packages-{environment}-flux-{environment}"
        );
        let look = async || {
            let object: Value = self.world.client().request(http::Request::get(&path).body(Vec::new())?).await?;
            let is_current = text(&object["status"]["lastAttemptedRevision"]).ends_with(&commit);
            ensure!(is_current && condition(&object, "Ready")["reason"] == reason, "{}", object["status"]);
            Ok(())
        };
        eventually(&format!("Flux says {reason}"), look).await
    }
}

impl Drop for Flux {
    fn drop(&mut self) {
        self.controllers.iter().for_each(|controller| drop(controller.kill()));
    }
}
