//! Builds of a CI outside of the cluster, which run until the test lets them end.

use anyhow::{Context as _, Result, bail, ensure};
use bko_testkit::held::Held;
use bko_testkit::in_time;
use bko_testkit::installation::OPERATOR;
use tokio::process::Child;

use super::placement::{GATEWAYS, node_of, only_on, pods};
use bko_testkit::apps::world::{HOME, World, text, write};

pub(super) async fn prepare(world: &World) -> Result<()> {
    write("held/Dockerfile", "FROM busybox:1.37\nARG WORK\nRUN eval \"$WORK\"\n")?;
    world.sh("", "bko-install credentials --format env >farm.env").await.map(drop)
}

pub(super) struct Build {
    project: String,
    client: Child,
    held: Held,
}

impl Build {
    /// Begins the first build of a project, with its daemon and its gateway on these nodes. Returns when its step runs.
    ///
    /// The test chooses the gateway in place of a load balancer. The routing API is asked at its Service.
    pub(super) async fn begin(world: &World, project: &str, daemon: &str, gateway: &str) -> Result<Self> {
        let gateways = pods(world, GATEWAYS).await?;
        let gateway = gateways.iter().find(|pod| node_of(pod) == gateway).context("the node has no gateway")?;
        let script = format!(
            ". ./farm.env; exec bko-install build held --repo github.com/acme/{project} --builder buildctl \
             --buildd-url https://buildkit-operator-buildd.{OPERATOR}.svc.cluster.local:8443 --gateway-ip {} \
             --progress plain --build-arg \"WORK=$WORK\" >{project}.log 2>&1",
            text(&gateway["status"]["podIP"])
        );
        let begin = async {
            let held = Held::new();
            let mut client = world.shell("", &script)?.env("WORK", held.step()).spawn()?;
            tokio::select! {
                ended = client.wait() => bail!("the build ended with {}:\n{}", ended?, log(project)),
                _ = held.reached() => {}
            }
            Ok(Self { project: project.to_owned(), client, held })
        };
        only_on(world, daemon, begin).await
    }

    /// It must still run, and then end well.
    pub(super) async fn succeeds(mut self) -> Result<()> {
        tokio::select! {
            biased;
            ended = self.client.wait() => bail!("{} was cut, and ended with {}:\n{}", self.project, ended?, log(&self.project)),
            () = self.held.release() => {}
        }
        let ended = in_time("the build ends", self.client.wait()).await??;
        ensure!(ended.success(), "{} ended with {ended}:\n{}", self.project, log(&self.project));
        Ok(())
    }
}

fn log(project: &str) -> String {
    std::fs::read_to_string(format!("{HOME}/{project}.log")).unwrap_or_default()
}
