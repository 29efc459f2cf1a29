//! Flux's controllers, which apply the repository of the folder `git/tree`.

use anyhow::{Result, ensure};
use bko_testkit::eventually;
use bko_testkit::process::Process;
use bko_testkit::service::program;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::delivery::world::{HOME, World, text};
use bko_testkit::delivery::condition;

pub(crate) struct Flux {
    world: &'static World,
    url: String,
    controllers: [Process; 2],
}

fn controller(name: &'static str, flags: &[&str]) -> Result<Process> {
    let mut command = program(name);
    command.args(["--metrics-addr=0", "--health-addr=0", "--max-retry-delay=5s"]).args(flags);
    Process::spawn(name, command)
}

impl Flux {
    pub(crate) async fn start(world: &'static World, url: String) -> Result<Self> {
        let crds = world.node.tools().file("crds");
        world.sh(&format!("mkdir git/storage; cat {crds:?}/*.fluxcd.io_*.yaml | kubectl create -f -")).await?;
        let served = "kubectl get gitrepositories,buckets,ocirepositories,helmcharts,helmrepositories,externalartifacts,kustomizations";
        eventually("Flux's kinds are served", async || world.sh(served).await).await?;
        let storage = [
            &format!("--storage-path={HOME}/git/storage"),
            "--storage-addr=127.0.0.1:9090",
            "--storage-adv-addr=127.0.0.1:9090",
        ];
        let controllers = [controller("source-controller", &storage)?, controller("kustomize-controller", &[])?];
        let flux = Self { world, url, controllers };
        world.namespace("flux-system").await?;
        flux.notify().await?;
        for environment in ["dev", "prod"] {
            let export = format!("bko-install pkg export --dir git/tree --format flux --env {environment}");
            world.apply("", &world.sh(&export).await?).await?;
        }
        Ok(flux)
    }

    /// What Flux's webhook does.
    pub(crate) async fn notify(&self) -> Result<()> {
        let source = json!({
            "apiVersion": "source.toolkit.fluxcd.io/v1", "kind": "GitRepository",
            "metadata": {"name": "flux-system", "annotations": {"reconcile.fluxcd.io/requestedAt": Timestamp::now()}},
            "spec": {"url": self.url, "ref": {"branch": "main"}, "interval": "1m"},
        });
        self.world.put("flux-system", &source).await.map(drop)
    }

    /// Waits for Flux's verdict on an environment at the newest commit.
    pub(crate) async fn judges(&self, environment: &str, reason: &str) -> Result<()> {
        let commit = self.world.sh("git -C git/tree rev-parse HEAD").await?;
        let path = format!(
            "/apis/kustomize.toolkit.fluxcd.io/v1/namespaces/flux-system/kustomizations/packages-{environment}-git-{environment}"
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
