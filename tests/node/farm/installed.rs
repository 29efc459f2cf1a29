//! What is installed on the node. A test says what it needs and leaves what it made, so a farm is installed or
//! removed only when the next test needs another.

use std::fmt::Debug;
use std::sync::Arc;

use anyhow::Context;
use bko_testkit::await_condition;
use bko_testkit::installation::{BUILDS, FLAGS, Installation, OPERATOR, bko};
use bko_testkit::{Node, eventually, in_time, process};
use k8s_openapi::api::core::v1::{Namespace, Pod, Secret};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, ListParams};
use kube::runtime::wait::{Condition, conditions};
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use tokio::sync::Mutex;

pub(crate) const NAMESPACES: [&str; 3] = [OPERATOR, BUILDS, "buildkit-system"];

const CRD: &str = "buildprojects.buildkit-operator.socialgouv.github.io";

/// A gateway that is rolled lets builds go on for as long: the profile's 30 s are for short ones.
pub(crate) const PATIENT: &str = "--set=gateway.drainSeconds=600";

/// A busy kubelet may take long to mount a volume.
pub(crate) const SLOW_VOLUMES: &str = "--set=daemon.volumeWaitSeconds=3600";

/// Caches on volumes that honour `fsGroup`.
const LOCAL_VOLUMES: &str = "--set=cache.storageClass=local";

/// What is on the node.
pub(crate) enum Left {
    Nothing,
    /// The farm that tests share.
    Shared(Arc<Installation<'static>>),
    /// A farm with other values, which would carry over to the next `cluster init`.
    Changed,
    /// A release of Helm, or a part of a farm: `cluster uninstall` need not know it.
    Remains,
}

static LEFT: Mutex<Left> = Mutex::const_new(Left::Nothing);

/// Runs a story on the shared farm. If it fails, it shows what servers and gateways logged last.
pub(crate) async fn tell(
    node: Arc<Node>,
    story: impl AsyncFnOnce(&Installation<'static>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let farm = shared(node).await?;
    // Unoptimised, futures of this size overflow a thread's stack.
    let outcome = Box::pin(story(&farm)).await;
    if outcome.is_err() {
        for pod in Api::<Pod>::namespaced(farm.node.client(), OPERATOR).list(&ListParams::default()).await? {
            let lines = farm.node.logs(OPERATOR, &pod.name_any()).await.unwrap_or_default();
            let lines: Vec<_> = lines.lines().collect();
            eprintln!("{}:\n{}", pod.name_any(), lines[lines.len().saturating_sub(60)..].join("\n"));
        }
    }
    outcome
}

async fn shared(node: Arc<Node>) -> anyhow::Result<Arc<Installation<'static>>> {
    let mut left = LEFT.lock().await;
    if let Left::Shared(farm) = &*left {
        return Ok(Arc::clone(farm));
    }
    remove(&node, std::mem::replace(&mut *left, Left::Remains)).await?;
    init(&node, &[PATIENT, SLOW_VOLUMES, LOCAL_VOLUMES]).await?;
    // The farm outlives the test that installs it.
    let farm = Arc::new(Installation::open(Box::leak(Box::new(node))).await?);
    *left = Left::Shared(Arc::clone(&farm));
    Ok(farm)
}

/// For a serial test: the shared farm with further values.
pub(crate) async fn changed<'a>(node: &'a Node, values: &[&str]) -> anyhow::Result<Installation<'a>> {
    let before = std::mem::replace(&mut *LEFT.lock().await, Left::Remains);
    if !matches!(before, Left::Shared(_)) {
        remove(node, before).await?;
    }
    init(node, &[&[PATIENT, SLOW_VOLUMES], values].concat()).await?;
    leaves(Left::Changed).await;
    Installation::open(node).await
}

/// For a serial test that installs by itself: what other tests have installed goes.
pub(crate) async fn nothing(node: &Node) -> anyhow::Result<()> {
    let before = std::mem::replace(&mut *LEFT.lock().await, Left::Remains);
    remove(node, before).await
}

/// Tells the next test what it finds. Without this it expects [`Left::Remains`].
pub(crate) async fn leaves(left: Left) {
    *LEFT.lock().await = left;
}

/// `cluster init`, with the flags of every test and these.
pub(crate) async fn init(node: &Node, more: &[&str]) -> anyhow::Result<String> {
    node.own_image().await?;
    process::combined_output(bko(node, &[&["cluster", "init"], &FLAGS[..], more].concat())?).await
}

async fn remove(node: &Node, left: Left) -> anyhow::Result<()> {
    if matches!(left, Left::Nothing) {
        return Ok(());
    }
    let removal = async {
        let secrets = Api::<Secret>::namespaced(node.client(), OPERATOR);
        secrets.delete_collection(&DeleteParams::default(), &ListParams::default().labels("owner=helm")).await?;
        let uninstall = ["cluster", "uninstall", "--delete-caches", "--cut-builds", "--timeout=5m"];
        let uninstalled = process::combined_output(bko(node, &uninstall)?).await;
        if !matches!(left, Left::Remains) {
            uninstalled?;
        }
        for name in NAMESPACES {
            delete(&Api::<Namespace>::all(node.client()), name).await?;
        }
        // Helm brings its own.
        delete(&Api::<CustomResourceDefinition>::all(node.client()), CRD).await
    };
    tokio::select! {
        removed = Box::pin(removal) => removed,
        error = skip_farewells(node) => error,
    }
}

/// A gateway that ends goes on accepting for 15 s, which no client needs here. Returns only with an error.
async fn skip_farewells(node: &Node) -> anyhow::Result<()> {
    let pods = Api::<Pod>::namespaced(node.client(), OPERATOR);
    loop {
        for pod in pods.list_metadata(&ListParams::default()).await? {
            if pod.metadata.deletion_timestamp.is_some() {
                // It may have ended by itself.
                drop(pods.delete(&pod.name_any(), &DeleteParams::default().grace_period(0)).await);
            }
        }
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    }
}

/// Deletes an object, if it is there, and waits until it has gone.
async fn delete<K>(api: &Api<K>, name: &str) -> anyhow::Result<()>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
{
    let Some(object) = api.get_opt(name).await? else { return Ok(()) };
    let uid = object.uid().context("no uid")?;
    eventually(&format!("{name} is deleted"), async || match api.delete(name, &DeleteParams::default()).await {
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
        deleted => deleted.map(drop).map_err(Into::into),
    })
    .await?;
    until(api, name, "has gone", conditions::is_deleted(&uid)).await.map(drop)
}

/// Watches an object until it is as wanted, and returns it.
pub(crate) async fn until<K>(
    api: &Api<K>,
    name: &str,
    what: &str,
    wanted: impl Condition<K>,
) -> anyhow::Result<Option<K>>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
{
    Ok(in_time(&format!("{name} {what}"), Box::pin(await_condition(api.clone(), name, wanted))).await??)
}
