//! A repository in Gitea, whose merges reach the cluster: by Flux in its part of `make test-full`, else by kubectl.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use bko_testkit::gitea::{Gitea, PASSWORD, USER};
use bko_testkit::{Part, eventually};
use serde_json::{Value, json};

use crate::delivery::flux::Flux;
use crate::delivery::world::{World, write};

pub(crate) struct Forge {
    world: &'static World,
    pub(crate) gitea: Gitea,
    pub(crate) flux: Option<Flux>,
}

impl Forge {
    /// Pushes the folder `git/tree`.
    pub(crate) async fn start(world: &'static World) -> Result<Self> {
        let gitea = tokio::task::spawn_blocking(|| Gitea::start_on(Ipv4Addr::LOCALHOST)).await??;
        let (status, answer) =
            gitea.api("POST", "user/repos", json!({"name": "tree", "default_branch": "main"})).await?;
        ensure!(status == 201, "{answer}");
        write(".gitconfig", "[user]\nname = Tester\nemail = tester@example.com\n[credential]\nhelper = store\n")?;
        write(".git-credentials", format!("http://{USER}:{PASSWORD}@{}\n", gitea.host()))?;
        let url = format!("{}/{USER}/tree.git", gitea.url());
        let script = format!(
            "cd git/tree; git init -b main; git add .; git commit -m 'Add the environments'
             git remote add origin {url}; git push -u origin main"
        );
        world.sh(&script).await?;
        if Part::Integrations.runs() {
            return Ok(Self { world, gitea, flux: Some(Flux::start(world, url).await?) });
        }
        world.sh("kubectl apply $(printf -- '-f %s ' git/tree/gitops/envs/*/cells/*/stores)").await?;
        Ok(Self { world, gitea, flux: None })
    }

    /// Gitea refuses until it has checked the request for conflicts.
    pub(crate) async fn merge(&self, number: &Value, environment: &str) -> Result<()> {
        let merge = async || {
            let path = format!("repos/{USER}/tree/pulls/{number}/merge");
            let (status, answer) = self.gitea.api("POST", &path, json!({"Do": "merge"})).await?;
            ensure!(status == 200, "{status} {answer}");
            Ok(())
        };
        eventually("the pull request is merged", merge).await?;
        self.world.sh("git -C git/tree pull --ff-only").await?;
        if let Some(flux) = &self.flux {
            return flux.notify().await;
        }
        let package = format!("git/tree/gitops/envs/{environment}/cells/*/apps/*");
        self.world.sh(&format!("kubectl apply --server-side -k {package}")).await.map(drop)
    }
}
