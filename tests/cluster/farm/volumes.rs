//! Snapshots, growth and the sweeper. The tests play the CSI driver and the snapshot controller.

pub(crate) mod discard;
pub(crate) mod expiry;
pub(crate) mod growth;
pub(crate) mod lost_node;
mod restored;
pub(crate) mod snapshots;
pub(crate) mod sweeper;

use std::time::Duration;

use anyhow::ensure;
use bko_farm_core::api::BuildProject;
use bko_testkit::server::Server;
use bko_testkit::{Cluster, eventually};
use k8s_openapi::api::core::v1::{Event, PersistentVolumeClaim, Pod};
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use crate::farm::routes::{Farm, farm};

/// For how long something must not happen.
const A_WHILE: Duration = Duration::from_secs(3);

/// Reads until the value is as wanted.
async fn until(
    what: &str,
    read: impl AsyncFn() -> anyhow::Result<Value>,
    wanted: impl Fn(&Value) -> bool,
) -> anyhow::Result<Value> {
    eventually(what, async || {
        let value = read().await?;
        ensure!(wanted(&value), "{value}");
        Ok(value)
    })
    .await
}

fn claim_name(key: &str) -> String {
    format!("cache-buildkitd-{key}-0")
}

fn condition<'a>(project: &'a Value, type_: &str) -> &'a Value {
    let mut all = project["status"]["conditions"].as_array().into_iter().flatten();
    all.find(|condition| condition["type"] == type_).unwrap_or(&Value::Null)
}

/// A server in namespaces of its own.
struct Rig {
    farm: Farm,
    server: Server,
    projects: Api<BuildProject>,
    claims: Api<PersistentVolumeClaim>,
    pods: Api<Pod>,
    events: Api<Event>,
}

impl Rig {
    async fn start(cluster: &Cluster, prefix: &str, flags: &[&str]) -> anyhow::Result<Self> {
        let farm = farm(cluster, prefix).await?;
        Ok(Self {
            server: Server::start(cluster, &farm.flags(flags)).await?,
            projects: Api::namespaced(cluster.client(), &farm.namespace),
            claims: Api::namespaced(cluster.client(), &farm.namespace),
            pods: Api::namespaced(cluster.client(), &farm.namespace),
            events: Api::namespaced(cluster.client(), &farm.namespace),
            farm,
        })
    }

    async fn create(&self, key: &str, mut spec: Value) -> anyhow::Result<()> {
        (spec["key"], spec["arch"]) = (key.into(), "amd64".into());
        self.projects.create(&PostParams::default(), &BuildProject::new(key, serde_json::from_value(spec)?)).await?;
        Ok(())
    }

    async fn set(&self, key: &str, spec: Value) -> anyhow::Result<()> {
        self.projects.patch(key, &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await?;
        Ok(())
    }

    async fn project(&self, key: &str, what: &str, wanted: impl Fn(&Value) -> bool) -> anyhow::Result<Value> {
        until(what, async || Ok(json!(self.projects.get_opt(key).await?)), wanted).await
    }

    async fn claim(&self, key: &str, what: &str, wanted: impl Fn(&Value) -> bool) -> anyhow::Result<Value> {
        until(what, async || Ok(json!(self.claims.get_opt(&claim_name(key)).await?)), wanted).await
    }

    /// Waits for a condition whose reason is `reason` and whose message contains `text`. Returns the project.
    async fn says(&self, key: &str, type_: &str, reason: &str, text: &str) -> anyhow::Result<Value> {
        let is = |said: &Value| said["reason"] == reason && said["message"].to_string().contains(text);
        self.project(key, reason, |project| is(condition(project, type_))).await
    }

    /// The uid of the daemon's pod.
    async fn pod(&self, key: &str) -> anyhow::Result<Option<String>> {
        Ok(self.pods.get_opt(&format!("buildkitd-{key}-0")).await?.and_then(|pod| pod.uid()))
    }

    async fn event(&self, reason: &str, text: &str) -> anyhow::Result<()> {
        let params = ListParams::default().fields(&format!("reason={reason}"));
        let notes = async || Ok(self.events.list(&params).await?.into_iter().filter_map(|e| e.message).collect());
        until(&format!("{reason}: {text}"), notes, |notes| notes.to_string().contains(text)).await.map(drop)
    }

    async fn metric(&self, name: &str, wanted: f64) -> anyhow::Result<()> {
        let series = format!("buildkit_operator_{name}");
        until(name, async || Ok(self.server.metric(&series).await?.into()), |is| *is == wanted).await.map(drop)
    }
}
