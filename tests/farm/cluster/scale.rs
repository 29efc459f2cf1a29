//! More projects than fit into one page of a list, or stay unpacked in the caches.
//! `benches/scale` measures the same with thousands.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bko_core::names::CONTROLLER_MANAGER;
use bko_farm::protobuf::{self, Listed};
use bko_farm_core::api::{BuildProject, Phase};
use bko_farm_core::key::Project;
use bko_testkit::server::{self, Server};
use bko_testkit::{Cluster, repetitions};
use jiff::Timestamp;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Service};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, VersionMatch};
use kube::{Api, Error};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::sleep;

use crate::routes::farm;
use crate::waiting::until_true;

pub(crate) async fn a_restart_over_many_projects_at_zero_writes_nothing(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "many").await?;
    let projects = Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace);
    let mut keys = Vec::new();
    // More than a page of a list, and than a new leader queues at first.
    for n in 0..repetitions(300).max(110) {
        let project = Project::new(&format!("github.com/acme/r{n}"), "", "", "amd64", false)?;
        let key = project.key().to_string();
        let spec = json!({"key": key, "repo": project.repo.as_str(), "target": "default", "arch": "amd64"});
        projects.create(&PostParams::default(), &BuildProject::new(&key, serde_json::from_value(spec)?)).await?;
        keys.push(key);
    }
    let flags = farm.flags(&["--leader-elect=false"]);
    let first = Server::start(&cluster, &flags).await?;
    for key in &keys {
        server::until(&cluster, &farm.namespace, key, "idle", |p| p.status_or_default().phase == Some(Phase::Idle))
            .await?;
    }
    first.kill().await?;
    // Its last requests may still be on their way.
    sleep(Duration::from_secs(3)).await;
    let since = Timestamp::now();
    let second = Server::start(&cluster, &flags).await?;
    let passes = async || second.metric("buildkit_operator_reconciles_total").await;
    until_true("every project has had its pass", async || Ok(passes().await? >= keys.len() as f64)).await?;
    let mut writes = cluster.audit().writes_by(CONTROLLER_MANAGER, since).await?;
    writes.retain(|write| write.namespace == farm.namespace);
    ensure!(writes.is_empty(), "{writes:?}");
    second.route("github.com/acme/r0").await.map(drop)
}

pub(crate) async fn a_list_in_protobuf_has_what_is_kept_of_one_in_json(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "protobuf").await?;
    for (repo, kind) in [("acme/a", "--cache-kind=pvc"), ("acme/b", "--cache-kind=emptyDir")] {
        let server = Server::start(&cluster, &farm.flags(&["--leader-elect=false", kind])).await?;
        server.route(repo).await?;
        server.kill().await?;
    }
    // One StatefulSet is at zero, and stays while it is being deleted.
    let sets = Api::<StatefulSet>::namespaced(cluster.client(), &farm.namespace);
    let name = Project::new("acme/a", "", "", "amd64", false)?.key().daemon();
    let hold = json!({"metadata": {"finalizers": ["bko.test/hold"]}, "spec": {"replicas": 0}});
    sets.patch(&name, &PatchParams::default(), &Patch::Merge(hold)).await?;
    sets.delete(&name, &DeleteParams::default()).await?;
    lists_agree::<StatefulSet>(&cluster, &farm.namespace).await?;
    sets.patch(&name, &PatchParams::default(), &Patch::Merge(json!({"metadata": {"finalizers": null}}))).await?;
    lists_agree::<Service>(&cluster, &farm.namespace).await?;

    // The second claim never gets a volume, and has what a driver says of a failed resize.
    let claims = Api::<PersistentVolumeClaim>::namespaced(cluster.client(), &farm.namespace);
    let resources = json!({"requests": {"storage": "1500Mi"}, "limits": {"storage": "2Gi"}});
    let spec = json!({"accessModes": ["ReadWriteOnce"], "storageClassName": "", "resources": resources});
    let claim = serde_json::from_value(json!({"metadata": {"name": "other"}, "spec": spec}))?;
    claims.create(&PostParams::default(), &claim).await?;
    let at = "2026-01-02T03:04:05Z";
    let status = json!({"status": {"capacity": {"storage": "1Gi"}, "conditions": [
        {"type": "NodeResizeError", "status": "True", "reason": "R", "message": "m", "lastTransitionTime": at},
        {"type": "Resizing", "status": "False", "lastProbeTime": at},
    ]}});
    claims.patch_status("other", &PatchParams::default(), &Patch::Merge(status)).await?;
    lists_agree::<PersistentVolumeClaim>(&cluster, &farm.namespace).await
}

/// Compares two pages of one object each, and a refusal.
async fn lists_agree<K>(cluster: &Cluster, namespace: &str) -> anyhow::Result<()>
where
    K: Listed + kube::Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    K: Clone + Debug + PartialEq + DeserializeOwned,
{
    let plain = Api::<K>::namespaced(cluster.client(), namespace);
    let ours = Api::<K>::namespaced(protobuf::client::<K>(&cluster.client()), namespace);
    let one = || ListParams::default().limit(1);
    let first = ours.list(&one()).await?;
    let second = ours.list(&one().continue_token(&first.metadata.continue_.context("no second page")?)).await?;
    ensure!(second.metadata.continue_.is_none(), "{:?}", second.metadata);
    let version = first.metadata.resource_version.context("no version")?;
    let mut whole = plain.list(&ListParams::default().at(&version).matching(VersionMatch::Exact)).await?.items;
    whole.iter_mut().for_each(K::cut);
    let listed = [first.items, second.items].concat();
    ensure!(listed.len() == 2 && listed == whole, "{listed:#?}\n{whole:#?}");

    let wrong = one().continue_token("wrong");
    let (Err(Error::Api(got)), Err(Error::Api(want))) = (ours.list(&wrong).await, plain.list(&wrong).await) else {
        bail!("a wrong token is not refused")
    };
    ensure!((got.code, &got.reason, &got.message) == (want.code, &want.reason, &want.message), "{got:?} {want:?}");
    Ok(())
}
