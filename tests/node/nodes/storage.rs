//! Caches on the volumes of a CSI driver. The farm's own pods run on `node1`, and its daemon on the others.

mod copies;
mod lost_node;

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bko_farm_core::api::BuildProject;
use bko_farm_core::key::Project;
use bko_testkit::installation::{BUILDS, FLAGS, Installation, Route, bko};
use bko_testkit::{Nodes, csi, eventually, process};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

const REPO: &str = "github.com/acme/disks";

const VALUES: [&str; 8] = [
    "--set=cache.storageClass=disks",
    "--set=snapshots.class=disks",
    "--set=snapshots.everySeconds=1",
    "--set=snapshots.keep=2",
    "--set=daemon.scheduling.nodeSelector.pool=builds",
    "--set=daemon.volumeWaitSeconds=3600",
    "--set=snapshots.seedForks=true",
    // A clone is dialled without a route.
    "--set=identity.dataPath=shared",
];

pub(crate) async fn caches_are_copied_grow_and_outlive_their_nodes(nodes: Arc<Nodes>) -> Result<()> {
    csi::start(&nodes).await?;
    nodes.own_image().await?;
    kubectl(&nodes, "cordon node2 node3").await?;
    init(&nodes, &[]).await?;
    kubectl(&nodes, "uncordon node2 node3").await?;
    kubectl(&nodes, "label node node2 node3 pool=builds").await?;
    let key = Project::new(REPO, "", "", "amd64", false)?.key().to_string();
    let story = Story { nodes: &nodes, farm: Installation::open(&nodes).await?, key };

    copies::a_daemon_at_zero_gets_a_snapshot(&story).await.context("snapshot")?;
    copies::a_volume_grows_in_use_and_at_zero(&story).await.context("growth")?;
    copies::a_fork_and_a_clone_begin_from_the_snapshot(&story).await.context("fork and clone")?;
    copies::only_the_newest_snapshots_stay_in_the_storage(&story).await.context("retention")?;
    lost_node::without_rights_a_cordoned_node_is_named(&story).await.context("cordon")?;
    init(&nodes, &["--set=lostNodes.recover=true"]).await?;
    lost_node::a_node_that_was_cut_off_comes_back_with_the_cache(&story).await.context("cut off")?;
    lost_node::a_node_out_of_service_is_left_for_the_snapshot(&story).await.context("out of service")?;
    lost_node::a_project_at_zero_leaves_a_deleted_node(&story).await.context("deleted")
}

async fn init(nodes: &Nodes, more: &[&str]) -> Result<()> {
    let mut init = bko(nodes, &["cluster", "init"])?;
    init.args(FLAGS).args(VALUES).args(more);
    process::combined_output(init).await.map(drop)
}

async fn kubectl(nodes: &Nodes, words: &str) -> Result<String> {
    let mut command = nodes.tools().command("kubectl");
    command.env("KUBECONFIG", nodes.kubeconfig()).args(words.split(' '));
    process::output(command).await
}

/// One project, which each chapter leaves at zero for the next.
struct Story<'a> {
    nodes: &'a Nodes,
    farm: Installation<'a>,
    key: String,
}

fn request(untrusted: bool) -> Value {
    json!({"repo": REPO, "arch": "amd64", "untrusted": untrusted})
}

impl Story<'_> {
    /// Routes again after a refusal, as a client does.
    async fn route(&self, untrusted: bool) -> Result<Route> {
        eventually("a route is answered", async || self.farm.route(&request(untrusted)).await).await
    }

    /// Builds the step of this name, which must come from the cache, or must not.
    async fn build(&self, endpoint: &str, name: &str, cached: bool) -> Result<()> {
        let (code, printed) =
            self.farm.step(endpoint, None, name, "head -c 1000000 /dev/urandom >/made")?.ends().await?;
        let has_run = printed.contains(&format!("begun {name}"));
        ensure!(code == Some(0) && has_run != cached, "\"{name}\" should be cached: {cached}\n{printed}");
        Ok(())
    }

    /// Ends the route, and returns the snapshot that is taken at zero.
    async fn rest(&self, route: &Route) -> Result<String> {
        self.farm.complete(route).await?;
        self.farm.goes_idle(&self.key).await?;
        eventually("the snapshot of this run is ready", async || {
            let project = self.project().await?;
            let status = project.status_or_default();
            let own = bko_farm_core::snapshot::object::name(&project, status.gate.epoch);
            ensure!(status.last_snapshot == own, "{status:?}");
            Ok(own)
        })
        .await
    }

    async fn project(&self) -> Result<BuildProject> {
        Ok(Api::namespaced(self.nodes.client(), BUILDS).get(&self.key).await?)
    }

    async fn set(&self, spec: Value) -> Result<()> {
        let patch =
            format!("-n {BUILDS} patch buildproject {} --type=merge --patch={}", self.key, json!({"spec": spec}));
        kubectl(self.nodes, &patch).await.map(drop)
    }

    async fn claim(&self) -> Result<PersistentVolumeClaim> {
        Ok(Api::namespaced(self.nodes.client(), BUILDS).get(&format!("cache-buildkitd-{}-0", self.key)).await?)
    }

    /// The node of the project's volume.
    async fn home(&self) -> Result<String> {
        self.claim().await?.annotations().get("volume.kubernetes.io/selected-node").cloned().context("no node")
    }

    /// Waits for a condition with this reason, and returns its message.
    async fn says(&self, type_: &str, reason: &str) -> Result<String> {
        eventually(&format!("{type_} has the reason {reason}"), async || {
            let conditions = self.project().await?.status_or_default().conditions;
            let found = conditions.iter().find(|condition| condition.type_ == type_ && condition.reason == reason);
            found.map(|found| found.message.clone()).with_context(|| format!("{conditions:?}"))
        })
        .await
    }

    async fn event(&self, reason: &str, text: &str) -> Result<()> {
        let get = format!("-n {BUILDS} get events --field-selector=reason={reason},involvedObject.name={}", self.key);
        eventually(&format!("the Event {reason} says \"{text}\""), async || {
            let events = kubectl(self.nodes, &get).await?;
            ensure!(events.contains(text), "{events}");
            Ok(())
        })
        .await
    }
}
