//! Returns the console's database to the version of the revision that a rollback applies.
//!
//! IO: reads of the API server, and that database.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use bko_api::{Problem, Reason};
use bko_api_store::{Database, Downgraded};
use bko_base::error::{hinted, one_line};
use bko_engine::cluster::{Cluster, Event, Undo};
use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec, Secret};
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::database::NAMESPACE;
use super::tunnel;

const DEPLOYMENT: &str = "console";
const PODS: &str = "app.kubernetes.io/name=bko-console";
const KEY_SECRET: &str = "bko-console-key";
/// On the Deployment: the version of the database that its console uses.
const VERSION_ANNOTATION: &str = "bko-install/database-version";

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Polls until the earlier console must have replaced the later one.
const POD_POLLS: u32 = 240;
/// The bundled database is in the console's level, so the same rollback may be replacing its pod.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(150);
/// A pod that is listed this long after its grace period is on a node that is down.
const LOST_POD_SECONDS: i64 = 30;

/// The console's undo hook. It runs when the earlier Deployment has been applied.
#[expect(clippy::disallowed_methods, reason = "the wait for the database is measured here")]
pub(super) async fn undo(cluster: &Cluster, target: &Undo<'_>) -> Result<()> {
    if !target.has_applied("Deployment", NAMESPACE, DEPLOYMENT) {
        return Ok(());
    }
    let client = &cluster.client();
    let Some(secret) = tunnel::mounted(client).await? else { return Ok(()) };
    let deployment = target.objects.iter().find(|it| it.component == "console" && it.id.kind == "Deployment");
    let version = database_version(deployment.map_or(&Value::Null, |it| &*it.body), target.version);
    let seen = wait_for_other_images(client).await?;
    // Within one release, a database that this machine cannot reach must not fail the rollback.
    let may_be_migrated = seen.has_other_image || (seen.has_pods && version < Database::known_version());
    let began = Instant::now();
    let result = loop {
        match downgrade(client, &secret, version).await {
            Err(error) if may_be_migrated && began.elapsed() < DATABASE_TIMEOUT && !is_refusal(&error) => {}
            result => break result,
        }
        sleep(POLL_INTERVAL).await;
    };
    let warn = |message: String| cluster.report(Event::Warning { message });
    match result {
        Ok(None) => {}
        Ok(Some(Downgraded { from, losses })) => {
            warn(format!("the console's database was downgraded from version {from} to version {version}"));
            losses.into_iter().for_each(warn);
        }
        Err(error) if may_be_migrated || is_refusal(&error) => {
            return Err(error.context(format!("cannot downgrade the console's database to version {version}")));
        }
        Err(error) if seen.has_pods => warn(format!("the console's database was not checked: {}", one_line(&error))),
        Err(_) => {}
    }
    Ok(())
}

/// The Deployments of 0.2 and 0.3 have no annotation.
fn database_version(deployment: &Value, release: &str) -> usize {
    let annotated = deployment["metadata"]["annotations"][VERSION_ANNOTATION].as_str();
    annotated.and_then(|text| text.parse().ok()).unwrap_or(if release.starts_with("0.2.") { 1 } else { 2 })
}

fn is_refusal(error: &anyhow::Error) -> bool {
    error.downcast_ref::<Problem>().is_some_and(|problem| problem.reason == Reason::Refused)
}

async fn downgrade(client: &Client, secret: &str, version: usize) -> Result<Option<Downgraded>> {
    let reached = tunnel::reach(client, secret).await?;
    let key = Api::<Secret>::namespaced(client.clone(), NAMESPACE).get(KEY_SECRET).await;
    let key = key.with_context(|| format!("cannot read Secret {NAMESPACE}/{KEY_SECRET}"))?;
    let key = key.data.and_then(|mut data| data.remove("key")).unwrap_or_default();
    Ok(reached.database.downgrade(version, &key.0).await?)
}

/// What runs of the console.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Consoles {
    has_pods: bool,
    /// A pod of another image than the Deployment's runs, or will be created.
    has_other_image: bool,
}

/// Waits until no console of another release can migrate the database again, and returns what it has seen meanwhile.
///
/// The rolling update does not wait for the downgrade, because a console is ready even if it cannot use its database.
#[expect(clippy::disallowed_methods, reason = "a pod's grace period is compared with the time")]
async fn wait_for_other_images(client: &Client) -> Result<Consoles> {
    let (mut seen, selector) = (Consoles::default(), ListParams::default().labels(PODS));
    for _ in 0..POD_POLLS {
        let deployment = Api::<Deployment>::namespaced(client.clone(), NAMESPACE).get(DEPLOYMENT).await;
        let deployment = deployment.with_context(|| format!("cannot read Deployment {NAMESPACE}/{DEPLOYMENT}"))?;
        let sets = Api::<ReplicaSet>::namespaced(client.clone(), NAMESPACE).list(&selector).await;
        let sets = sets.context("cannot list the console's ReplicaSets")?.items;
        let pods = Api::<Pod>::namespaced(client.clone(), NAMESPACE).list(&selector).await;
        let pods = pods.context("cannot list the console's pods")?.items;
        let now = consoles(&deployment, &sets, &pods, Timestamp::now());
        seen.has_pods |= now.has_pods;
        if !now.has_other_image {
            return Ok(seen);
        }
        seen.has_other_image = true;
        sleep(POLL_INTERVAL).await;
    }
    bail!(hinted(
        "the console's database was not downgraded, because a console of the later release still runs",
        "see `bko-install cluster status`; when the earlier console runs, repeat the rollback with its revision"
    ))
}

/// Compares templates, because a webhook may rewrite the image of a pod.
fn consoles(deployment: &Deployment, sets: &[ReplicaSet], pods: &[Pod], now: Timestamp) -> Consoles {
    let image = |template: &PodTemplateSpec| template.spec.as_ref()?.containers.first()?.image.clone();
    let wanted = deployment.spec.as_ref().and_then(|spec| image(&spec.template));
    let may_run = |pod: &&Pod| {
        let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
        let overdue = pod.metadata.deletion_timestamp.as_ref().map(|time| now.duration_since(time.0).as_secs());
        !matches!(phase, Some("Succeeded" | "Failed")) && overdue < Some(LOST_POD_SECONDS)
    };
    let runs_other_image = |set: &ReplicaSet| {
        let Some(spec) = &set.spec else { return false };
        let is_own = |pod: &Pod| pod.owner_references().iter().any(|owner| owner.name == set.name_any());
        spec.template.as_ref().and_then(image) != wanted
            && (spec.replicas != Some(0) || pods.iter().filter(may_run).any(is_own))
    };
    Consoles { has_pods: !pods.is_empty(), has_other_image: sets.iter().any(runs_other_image) }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_revision_names_the_version_of_its_database() {
        let annotation = format!("{VERSION_ANNOTATION}: \"{}\"", Database::known_version());
        assert!(include_str!("../../manifests/console/console.yaml.j2").contains(&annotation), "{annotation}");
        let annotated = json!({"metadata": {"annotations": {VERSION_ANNOTATION: "7"}}});
        assert_eq!(database_version(&annotated, "0.5.0"), 7);
        assert_eq!(["0.2.0", "0.3.0"].map(|release| database_version(&json!({}), release)), [1, 2]);
    }

    #[test]
    fn a_later_console_counts_until_its_last_pod_has_stopped() {
        let spec = |image: &str, replicas: u32| {
            let template = json!({"spec": {"containers": [{"name": "console", "image": image}]}});
            json!({"selector": {}, "replicas": replicas, "template": template})
        };
        let runs = |image: &str, replicas: u32, phase: &str, deleted: Option<&str>| {
            let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "set", "uid": "1"});
            let metadata = json!({"ownerReferences": [owner], "deletionTimestamp": deleted});
            let pod: Pod = from_value(json!({"metadata": metadata, "status": {"phase": phase}})).unwrap();
            let set: ReplicaSet =
                from_value(json!({"metadata": {"name": "set"}, "spec": spec(image, replicas)})).unwrap();
            let deployment: Deployment = from_value(json!({"metadata": {}, "spec": spec("earlier", 1)})).unwrap();
            consoles(&deployment, &[set], &[pod], "2027-01-01T00:01:00Z".parse().unwrap()).has_other_image
        };
        assert!(!runs("earlier", 1, "Running", None));
        assert!(runs("later", 1, "Failed", None), "its ReplicaSet creates another pod");
        assert!(runs("later", 0, "Running", None));
        assert!(runs("later", 0, "Running", Some("2027-01-01T00:01:20Z")));
        assert!(!runs("later", 0, "Running", Some("2027-01-01T00:00:20Z")), "its node is down");
        assert!(!runs("later", 0, "Succeeded", None));
    }
}
