//! The recorded exchanges against the real server on a real API server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use bko_farm_core::api::{BuildProject, Phase};
use bko_testkit::differences::{DIFFERENCES, S3_DIFFERENCES};
use bko_testkit::fake_kubelet::FakeKubelet;
use bko_testkit::replay::{self, GROUPS, S3_GROUPS, Subject};
use bko_testkit::server::{self, Server};
use bko_testkit::{Cluster, issuer};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Namespace, Pod, Service};
use kube::api::{DeleteParams, ListParams, ObjectMeta, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::farm::waiting::until_true;

const NAMESPACE: &str = "buildkit-builds";

struct Recorded<'a> {
    cluster: &'a Cluster,
    play: &'a FakeKubelet,
    address: SocketAddr,
    issuer: Option<issuer::Recorded>,
}

impl Subject for Recorded<'_> {
    const STARTS_TAKE_TIME: bool = true;

    fn address(&self) -> SocketAddr {
        self.address
    }

    async fn inflight(&self, key: &str) -> Option<usize> {
        server::status(self.cluster, NAMESPACE, key).await.map(|status| status.inflight.len())
    }

    async fn let_pods_become_ready(&self) {
        self.play.switch_on();
        for project in server::names::<BuildProject>(self.cluster, NAMESPACE).await.unwrap() {
            // All of them were just asked for. One that has not been reconciled
            // since may still be called idle.
            let settled = |p: &BuildProject| p.status.as_ref().and_then(|s| s.phase) == Some(Phase::Warm);
            server::until(self.cluster, NAMESPACE, &project, "warm", settled).await.unwrap();
        }
    }

    async fn patch(&self, key: &str, spec: &Value) {
        let projects = Api::<BuildProject>::namespaced(self.cluster.client(), NAMESPACE);
        let patched = projects.patch(key, &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await.unwrap();
        let seen = |p: &BuildProject| {
            p.status_or_default().conditions.iter().any(|c| c.observed_generation == patched.metadata.generation)
        };
        server::until(self.cluster, NAMESPACE, key, "seen by the server", seen).await.unwrap();
    }

    fn token(&self, claims: &str) -> String {
        self.issuer.as_ref().unwrap().token(claims)
    }
}

pub(crate) async fn every_recorded_exchange_comes_out_the_same(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    server::define(&cluster).await?;
    let metadata = ObjectMeta { name: Some(NAMESPACE.into()), ..ObjectMeta::default() };
    let namespace = Namespace { metadata, ..Namespace::default() };
    Api::<Namespace>::all(cluster.client()).create(&PostParams::default(), &namespace).await?;
    let play = FakeKubelet::start(cluster.client(), NAMESPACE, Duration::ZERO);
    let mut differed = Vec::new();
    let differences: Vec<_> = DIFFERENCES.into_iter().chain(S3_DIFFERENCES).collect();
    for name in GROUPS.into_iter().chain(S3_GROUPS) {
        play.switch_off();
        let group = replay::group(name);
        let mut recorded = group[0].server.clone();
        let issuer = issuer::Recorded::of(&mut recorded.env).await;
        // With an election, each server would wait for the Lease of the one that was killed before it.
        let flags: Vec<_> = recorded
            .flags
            .iter()
            .map(String::as_str)
            .chain(["--pod-namespace=default", "--leader-elect=false", "--s3-shared-key"])
            .collect();
        let env: Vec<_> = recorded.env.iter().map(|(k, v)| (k.as_str(), v.as_str().unwrap_or_default())).collect();
        let server = Server::with(&cluster, &flags, &env).await?;
        let subject = Recorded { cluster: &cluster, play: &play, address: server.api, issuer };
        differed.extend(replay::replay(group, &subject, &differences).await);
        server.kill().await?;
        empty(&cluster).await?;
    }
    let mut wanted: Vec<_> = differences.iter().flat_map(|d| d.exchanges).copied().collect();
    wanted.sort_unstable();
    differed.sort_unstable();
    ensure!(differed == wanted, "{differed:?} and {wanted:?}");
    Ok(())
}

/// The next group begins with nothing.
async fn empty(cluster: &Cluster) -> anyhow::Result<()> {
    let (all, now) = (ListParams::default(), DeleteParams::default());
    let projects = Api::<BuildProject>::namespaced(cluster.client(), NAMESPACE);
    projects.delete_collection(&now, &all).await?;
    gone::<StatefulSet>(cluster).await?;
    gone::<Service>(cluster).await?;
    gone::<Pod>(cluster).await
}

async fn gone<K>(cluster: &Cluster) -> anyhow::Result<()>
where
    K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
        + Clone
        + std::fmt::Debug
        + DeserializeOwned,
{
    let api = Api::<K>::namespaced(cluster.client(), NAMESPACE);
    for object in api.list(&ListParams::default()).await? {
        // The garbage collector may have been faster.
        let _ = api.delete(&object.name_any(), &DeleteParams::default()).await;
    }
    until_true("they are gone", async || Ok(api.list(&ListParams::default()).await?.items.is_empty())).await
}
