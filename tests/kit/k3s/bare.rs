//! The server before k3s is installed, and the part of systemd that starts k3s. `tests/k3s/systemctl.sh` is the other.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use super::settings::Settings;
use super::{
    DATA, is_chosen, mirror_docker_hub, reload, script, start_agent, start_on_an_empty_disk, write_kubeconfig,
};
use crate::Node;
use crate::process::output;

/// Has stand-ins for the files of a release of k3s: its installer, its executable and its archive of images.
pub const RELEASE: &str = "/run/bko/k3s/release";

const REQUESTED: &str = "/run/bko/k3s/systemd/requested";
const STARTING: &str = "/run/bko/k3s/systemd/starting";
const STARTED: &str = "/run/bko/k3s/systemd/k3s.service";

/// A server with systemd, on which k3s runs only once somebody has installed and started it.
pub struct BareServer<'a> {
    node: &'a Node,
}

impl<'a> BareServer<'a> {
    /// Replaces the running server by a bare one with the same address. All that the old one had stored is lost.
    ///
    /// # Errors
    /// The node is another, or does not run.
    pub async fn replace(node: &'a Node) -> Result<Self> {
        ensure!(is_chosen(), "only the k3s node can be made bare");
        for verb in ["halt", "erase", "bare"] {
            output(script(&[verb])).await?;
        }
        Ok(Self { node })
    }

    /// Each file that was written to the server with its size and time, and each folder.
    ///
    /// # Errors
    /// Files vanish meanwhile, as they do once k3s runs.
    pub async fn files(&self) -> Result<String> {
        output(script(&["files"])).await
    }

    /// Whether somebody has asked systemd to start k3s.
    pub fn is_k3s_requested(&self) -> bool {
        [REQUESTED, STARTING, STARTED].iter().any(|file| Path::new(file).exists())
    }

    /// Runs `work`, and meanwhile starts or restarts k3s whenever `systemctl` asks for it.
    ///
    /// # Errors
    /// The work fails, or k3s does not start.
    pub async fn supervise<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            outcome = Box::pin(work) => outcome,
            failed = Box::pin(self.serve_requests()) => match failed.context("starting k3s")? {},
        }
    }

    async fn serve_requests(&self) -> Result<Infallible> {
        loop {
            match std::fs::rename(REQUESTED, STARTING) {
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
                Err(error) => return Err(error.into()),
                Ok(()) if Path::new(STARTED).exists() => {
                    reload(self.node).await?;
                    std::fs::remove_file(STARTING)?;
                }
                Ok(()) => self.start_for_the_first_time().await?,
            }
        }
    }

    /// k3s tells systemd that it is ready before it has a ready node or DNS.
    async fn start_for_the_first_time(&self) -> Result<()> {
        let disables_traefik = Settings::read()?.values("disable").any(|addon| addon == "traefik");
        ensure!(disables_traefik, "k3s would start its Traefik, which takes ports 80 and 443");
        let images = std::fs::read_dir(format!("{DATA}/agent/images")).into_iter().flatten().count();
        ensure!(images > 0, "{DATA}/agent/images has no archive, so k3s would pull its images");
        mirror_docker_hub()?;
        start_on_an_empty_disk(self.node).await?;
        output(script(&["apply"])).await?;
        write_kubeconfig(self.node)?;
        std::fs::rename(STARTING, STARTED)?;
        start_agent(self.node).await
    }
}
