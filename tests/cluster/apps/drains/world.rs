//! The real forwarder as a process, with the rights of its manifests, and projects whose logs are played.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::{DrainStatus, LogDrain, label};
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::project::{self, FORWARDER};
use bko_testkit::cluster::KUBECONFIG;
use bko_testkit::executable::executable;
use bko_testkit::played_logs::{ScriptedNode, ScriptedPod};
use bko_testkit::process::{self, Process};
use bko_testkit::receivers::{self, Https, Mode, Rsyslog};
use bko_testkit::{ADDRESS, Cluster, ROOT, eventually};
use kube::Api;
use kube::api::PostParams;
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use bko_testkit::apps::platform::{Platform, path};

const ADMIN: &str = "127.0.0.1:23900";
pub(super) const MANUAL: &str = "docs/apps/drains.md";
/// What a recipe of the manual gets for its token.
pub(super) const TOKEN: &str = "canary-of-a-recipe";

pub(super) struct World {
    pub(super) platform: &'static Platform,
    pub(super) forwarder: Process,
    pub(super) rsyslog: Rsyslog,
    pub(super) node: ScriptedNode,
}

impl World {
    async fn start(cluster: &Cluster) -> Result<Self> {
        let platform = Platform::shared(cluster).await?;
        for document in std::fs::read_to_string("manifests/apps-drains/rbac.yaml")?.split("\n---\n") {
            platform.put(&bko_base::yaml::from_str::<Value>(document)?).await?;
        }
        let token = format!("{}/{FORWARDER}/token", path("ServiceAccount", NAMESPACE));
        let token = platform.send("POST", &token, &json!({"spec": {"expirationSeconds": 86_400}})).await?;
        let mut kubeconfig: Value = bko_base::yaml::from_str(&std::fs::read_to_string(KUBECONFIG)?)?;
        kubeconfig["users"][0]["user"] = json!({"token": token["status"]["token"]});
        std::fs::write(format!("{ROOT}/drains.kubeconfig"), kubeconfig.to_string())?;
        let mut command = Command::new(executable()?);
        // Without an election, it need not outwait the one that was killed.
        command.args(["app-agent", "drains", "--leader-elect=false", "--metrics-addr", ADMIN]);
        command.args(["--kubeconfig", &format!("{ROOT}/drains.kubeconfig"), "--allowed-networks", ADDRESS]);
        command.env("BKO_DRAINS_CA_BUNDLE", receivers::authority()?);
        let (node, rsyslog) = (ScriptedNode::start(cluster.client()).await?, Rsyslog::start().await?);
        Ok(Self { platform, forwarder: Process::spawn("drains", command)?, rsyslog, node })
    }

    pub(super) fn log(&self) -> Result<String> {
        Ok(std::fs::read_to_string(format!("{ROOT}/logs/drains.log"))?)
    }
}

/// A project without an App, which the forwarder does not need.
pub(super) struct Project {
    pub(super) world: &'static World,
    pub(super) name: &'static str,
    pub(super) namespace: String,
    pub(super) drains: Api<LogDrain>,
}

impl Project {
    pub(super) async fn create(cluster: &Cluster, name: &'static str) -> Result<Self> {
        Self::with(cluster, name, |_| true).await
    }

    /// With only some of what `app create` makes.
    pub(super) async fn with(cluster: &Cluster, name: &'static str, is_made: fn(&Value) -> bool) -> Result<Self> {
        static SHARED: OnceCell<World> = OnceCell::const_new();
        let world = SHARED.get_or_try_init(|| Box::pin(World::start(cluster))).await?;
        for object in project::objects(name, &world.platform.config).into_iter().filter(is_made) {
            world.platform.put(&object).await?;
        }
        let namespace = project::namespace(name);
        Ok(Self { world, name, drains: Api::namespaced(cluster.client(), &namespace), namespace })
    }

    pub(super) async fn pod(&self, name: &str, process: &str) -> Result<ScriptedPod> {
        self.world.node.pod(&self.namespace, name, json!({label::APP: self.name, label::PROCESS: process})).await
    }

    pub(super) async fn drain(&self, name: &str, spec: Value) -> Result<()> {
        let drain = LogDrain::new(name, serde_json::from_value(spec)?);
        Ok(self.drains.create(&PostParams::default(), &drain).await.map(drop)?)
    }

    /// Runs the manual's command that adds the drain of this name, and returns what it prints.
    pub(super) async fn add_as_in_the_manual(&self, name: &str, host: &str) -> Result<String> {
        let (platform, metadata) = (self.world.platform, json!({"name": self.name, "namespace": self.namespace}));
        let app = json!({"apiVersion": "shpyrd.io/v1alpha1", "kind": "App", "metadata": metadata, "spec": {}});
        platform.put(&app).await?;
        platform.publish_config().await?;
        let manual = std::fs::read_to_string(MANUAL)?.replace("\\\n", "");
        let recipe = manual.lines().find(|line| line.contains("://$HOST") && line.contains(&format!("--name {name} ")));
        let script =
            format!("bko-install() {{ \"$0\" \"$@\" --app {}; }}; {}", self.name, recipe.context("no recipe")?);
        let mut command = Command::new("bash");
        command.args(["-euc", &script]).arg(executable()?).env("KUBECONFIG", KUBECONFIG);
        command.envs([("HOST", host), ("TOKEN", TOKEN), ("DATASET", "logs")]);
        process::combined_output(command).await
    }

    /// A drain of JSON to a receiver of its own.
    pub(super) async fn receiver(&self, name: &str, mode: Mode) -> Result<Https> {
        let receiver = Https::start(mode).await?;
        self.drain(name, json!({"url": receiver.url})).await.map(|()| receiver)
    }

    /// Waits until a drain's status is as wanted.
    pub(super) async fn status(&self, name: &str, wanted: impl Fn(&DrainStatus) -> bool) -> Result<DrainStatus> {
        let look = async || {
            let status = self.drains.get(name).await?.status.unwrap_or_default();
            ensure!(wanted(&status), "{status:?}");
            Ok(status)
        };
        let status = eventually(&format!("the status of drain {name}"), look).await;
        status.with_context(|| self.world.log().unwrap_or_default())
    }

    /// Waits until a drain fails for this reason, and returns the message.
    pub(super) async fn fails(&self, name: &str, reason: &str) -> Result<String> {
        let status = self.status(name, |status| status.conditions.iter().any(|it| it.reason == reason)).await?;
        ensure!(status.phase.as_deref() == Some("Failing"), "{status:?}");
        Ok(status.conditions[0].message.clone())
    }

    /// Waits for an Event of this reason.
    pub(super) async fn event(&self, reason: &str) -> Result<Value> {
        let path = format!("{}?fieldSelector=reason%3D{reason}", path("Event", &self.namespace));
        let look = async || self.world.platform.get(&path).await?["items"].get(0).cloned().context("there is none");
        eventually(&format!("an Event {reason}"), look).await
    }

    /// The value of a series of one drain.
    pub(super) async fn metric(&self, series: &str, drain: &str) -> Result<String> {
        let text = process::get(&format!("http://{ADMIN}/metrics")).await?;
        let series = format!("bko_apps_drain_{series}{{namespace=\"{}\",name=\"{drain}\"}} ", self.namespace);
        Ok(text.lines().find_map(|line| line.strip_prefix(&series)).with_context(|| text.clone())?.into())
    }
}

/// Waits until the records have as many texts as wanted, which must be those. A gap reads as `GAP`.
pub(super) async fn gets(records: impl Fn() -> Result<Vec<Value>>, wanted: &[impl AsRef<str>]) -> Result<Vec<Value>> {
    let text = |record: &Value| match record["gap"] == true || record["id"] == "gap" {
        true => "GAP".to_owned(),
        false => record["msg"].as_str().unwrap_or_default().to_owned(),
    };
    let shown = |all: &[Value]| Vec::from_iter(all.iter().rev().take(20).rev().map(|it| format!("{:.60}", text(it))));
    let look = async || {
        let all = records()?;
        ensure!(all.len() >= wanted.len(), "it has {} of {}, up to {:?}", all.len(), wanted.len(), shown(&all));
        Ok(all)
    };
    let all = eventually("the lines arrive", look).await?;
    let is_same = all.iter().map(text).eq(wanted.iter().map(|line| line.as_ref().to_owned()));
    ensure!(is_same, "it has {} lines, want {}; the last: {:?}", all.len(), wanted.len(), shown(&all));
    Ok(all)
}
