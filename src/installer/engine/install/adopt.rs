//! Adopts a Helm release: retires the parts that must stop, and makes Helm forget it, so that
//! `helm uninstall` cannot delete the adopted objects.
//!
//! Helm finds a release by its Secrets. They are copied aside and deleted;
//! [`unadopt`] puts them back.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_base::names::INSTALLER_MANAGER;
use bko_base::object::{Live, ObjectId, Runlevel};
use bko_base::yaml;
use bko_base::yaml::MAX_BYTES;
use bko_core::family::{self, Predecessor};
use bko_core::manifest::Rendered;
use bko_core::plan::{self, Chart, Deletion, HelmRelease, Observation, Observations, Plan};
use bko_core::preflight::access;
use flate2::read::GzDecoder;
use kube::core::DynamicObject;
use serde_json::{Value, json};

use super::desired::secret_id;
use super::error::InstallError;
use super::permissions;
use crate::cluster::apply::Mode;
use crate::cluster::{Cluster, Event, RequestError};

/// Label of the copies: the release's name.
const COPY: &str = "bko-install/helm-release";

/// Annotation of the copies: name and labels of the original, as JSON.
const ORIGINAL: &str = "bko-install/helm-original";

/// Why a release cannot be taken over, or given back.
#[derive(Debug, thiserror::Error)]
pub enum AdoptError {
    /// A request failed.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// A release's Secret is not as Helm writes it.
    #[error("Secret {secret} is not a Helm release: {why}")]
    Malformed {
        /// `namespace/name`.
        secret: String,
        /// The reason.
        why: String,
    },
    /// No release was moved aside here.
    #[error("no adopted Helm release was found in namespace \"{0}\"")]
    NoCopy(String),
}

/// Adds to a plan what adoption does beside applying: which releases Helm is
/// made to forget, and what of them must not go on.
pub(super) async fn extend(
    cluster: &Cluster,
    plan: &mut Plan,
    observed: &Observations,
    namespace: &str,
) -> Result<(), InstallError> {
    for Release { release, chart, .. } in releases(cluster, observed, namespace).await.map_err(InstallError::Adopt)? {
        let retired = retired(cluster, plan, &release, &chart.objects).await;
        let retired = retired.map_err(|error| InstallError::Observe(vec![error]))?;
        // They act on the same objects as what is installed: they go first.
        plan.deletions.splice(0..0, retired);
        plan.releases.push(release);
    }
    if plan.record.is_none() && !plan.releases.is_empty() {
        plan.record = Some("a release is taken over".into());
    }
    Ok(())
}

/// The last version of a release.
pub struct Release {
    /// Its name and namespace.
    pub release: HelmRelease,
    /// Its values and objects.
    pub chart: Chart,
    /// The predecessor whose chart it is.
    pub predecessor: Option<Predecessor>,
}

/// What there is of the releases of the reference in this namespace.
///
/// # Errors
/// When they cannot be read.
pub(crate) async fn release_charts(cluster: &Cluster, namespace: &str) -> Result<Vec<Release>, InstallError> {
    releases(cluster, &Observations::new(), namespace).await.map_err(InstallError::Adopt)
}

/// Releases that Helm still knows, in their last version:
/// those that observed objects belong to, and the reference's in our namespace.
async fn releases(cluster: &Cluster, observed: &Observations, namespace: &str) -> Result<Vec<Release>, AdoptError> {
    let live = observed.values().filter_map(|observation| match observation {
        Observation::Present { live, .. } | Observation::Immutable { live, .. } => Some(live),
        // A settled object belongs to no release.
        Observation::Absent | Observation::Unserved | Observation::Unchanged { .. } => None,
    });
    let named: BTreeSet<HelmRelease> = live.filter_map(plan::helm_release).collect();
    let mut namespaces: BTreeSet<&str> = named.iter().map(|release| release.namespace.as_str()).collect();
    namespaces.insert(namespace);
    let mut found = Vec::new();
    for namespace in namespaces {
        let mut last: BTreeMap<String, (u64, DynamicObject)> = BTreeMap::new();
        for secret in cluster.labelled(&secret_id(namespace, ""), "owner=helm").await? {
            let (Some(name), Some(version)) = (label(&secret, "name"), label(&secret, "version")) else { continue };
            let version = version.parse().unwrap_or_default();
            if last.get(&name).is_none_or(|(known, _)| *known < version) {
                last.insert(name, (version, secret));
            }
        }
        for (name, (_, secret)) in last {
            let release = HelmRelease { name, namespace: namespace.to_owned() };
            let mut content = content(namespace, &secret)?;
            let text = |pointer: &str| content.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
            let chart = text("/chart/metadata/name");
            let predecessor = family::predecessors(cluster.families()).find(|old| old.chart == chart).copied();
            if named.contains(&release) || predecessor.is_some() {
                let manifest = text("/manifest");
                // A document that cannot be read is no object of the release.
                let objects = yaml::documents::<Value>(&manifest).into_iter().flatten().collect();
                let (config, defaults) = (content["config"].take(), content["chart"]["values"].take());
                found.push(Release { release, chart: Chart { config, defaults, objects }, predecessor });
            }
        }
    }
    Ok(found)
}

fn label(object: &DynamicObject, name: &str) -> Option<String> {
    object.metadata.labels.as_ref()?.get(name).cloned()
}

/// What a release's Secret holds: base64 of base64 of compressed JSON.
fn content(namespace: &str, secret: &DynamicObject) -> Result<Value, AdoptError> {
    let name = secret.metadata.name.clone().unwrap_or_default();
    let malformed = |why: &str| AdoptError::Malformed { secret: format!("{namespace}/{name}"), why: why.to_owned() };
    let data = secret.data.pointer("/data/release").and_then(Value::as_str).ok_or_else(|| malformed("no release"))?;
    let inner = STANDARD.decode(data).map_err(|_| malformed("not base64"))?;
    let packed = STANDARD.decode(inner).map_err(|_| malformed("not base64 within"))?;
    let mut text = Vec::new();
    let most = MAX_BYTES as u64;
    GzDecoder::new(packed.as_slice()).take(most + 1).read_to_end(&mut text).map_err(|_| malformed("not compressed"))?;
    if text.len() as u64 > most {
        return Err(malformed("larger than the size limit"));
    }
    bko_base::json::from_slice(&text).map_err(|_| malformed("not JSON"))
}

/// Objects of a release that would go on beside what is installed: its own servers,
/// with what they run on. Data and configuration stay: running pods may still read them.
async fn retired(
    cluster: &Cluster,
    plan: &Plan,
    release: &HelmRelease,
    objects: &[Value],
) -> Result<Vec<Deletion>, RequestError> {
    let wanted: BTreeSet<_> = plan.changes().map(|change| change.id.to_ref()).collect();
    let has_policies = plan.changes().any(|change| change.id.kind == "NetworkPolicy");
    let goes = |id: &ObjectId| !wanted.contains(&id.to_ref()) && (has_policies || id.kind != "NetworkPolicy");
    let mut retired = Vec::new();
    for id in acting(cluster, release, objects).into_iter().filter(goes) {
        if cluster.find_resource(&id).await?.is_none() {
            continue;
        }
        let Some(live) = cluster.get(&id).await? else { continue };
        if plan::helm_release(&live).as_ref() != Some(release) {
            continue;
        }
        let uid = Live(&live).uid().unwrap_or_default().to_owned();
        let component = release.to_string();
        retired.push(Deletion { id, uid, component, runlevel: Runlevel::Rc0, guards: Vec::new() });
    }
    retired.sort_by_key(|deletion| std::cmp::Reverse(plan::Wave::of(&deletion.id)));
    Ok(retired)
}

/// What of a release's objects acts by itself.
fn acting(cluster: &Cluster, release: &HelmRelease, objects: &[Value]) -> Vec<ObjectId> {
    let is_replaced = |name: &str| family::predecessors(cluster.families()).any(|old| old.components.contains(&name));
    let mut acting = Vec::new();
    for body in objects {
        let Ok(mut id) = ObjectId::of(body) else { continue };
        id.namespace.get_or_insert_with(|| release.namespace.clone());
        let component = body.pointer("/metadata/labels/app.kubernetes.io~1component").and_then(Value::as_str);
        // Policies add up: theirs would let through what ours keep away.
        let acts = component.is_some_and(is_replaced) || id.kind == "NetworkPolicy";
        if acts && !matches!(id.kind.as_str(), "ConfigMap" | "Secret" | "Ingress" | "Namespace") {
            acting.push(id);
        }
    }
    acting
}

/// The objects of releases in our namespace that adoption may have to delete.
pub(super) async fn retiring(cluster: &Cluster, rendered: &Rendered) -> Result<BTreeSet<ObjectId>, AdoptError> {
    let identities = access::identities(rendered);
    let wanted: BTreeSet<_> = identities.iter().map(ObjectId::to_ref).collect();
    let releases = releases(cluster, &Observations::new(), &rendered.operator_namespace).await?;
    let all = releases.iter().flat_map(|found| acting(cluster, &found.release, &found.chart.objects));
    Ok(all.filter(|id| !wanted.contains(&id.to_ref())).collect())
}

/// Copies the Secrets of a release aside, and deletes them.
pub(super) async fn forget(cluster: &Cluster, release: &HelmRelease) -> Result<(), AdoptError> {
    let all = secret_id(&release.namespace, "");
    for secret in cluster.labelled(&all, &format!("owner=helm,name={}", release.name)).await? {
        let (Some(name), Some(uid)) = (&secret.metadata.name, &secret.metadata.uid) else { continue };
        let copy = format!("{INSTALLER_MANAGER}.{}", name.trim_start_matches("sh."));
        let original = json!({"name": name, "labels": secret.metadata.labels, "type": secret.data["type"]});
        let body = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {
                "name": copy,
                "namespace": release.namespace,
                "labels": {COPY: release.name},
                "annotations": {ORIGINAL: original.to_string()},
            },
            "type": COPY,
            "data": secret.data["data"],
        });
        cluster.apply(&secret_id(&release.namespace, &copy), &body, Mode::Write { force: true }).await?;
        cluster.delete(&secret_id(&release.namespace, name), uid).await?;
    }
    let message = format!("Helm no longer manages {release}; `bko-install cluster unadopt` restores the release");
    cluster.report(Event::Warning { message });
    Ok(())
}

/// Puts releases back that were moved aside, and returns their names.
///
/// # Errors
/// When there are none, or when a request fails.
pub async fn unadopt(cluster: &Cluster, namespace: &str) -> Result<Vec<String>, InstallError> {
    permissions::to_give_back(cluster, namespace).await?;
    give_back(cluster, namespace).await.map_err(InstallError::Adopt)
}

async fn give_back(cluster: &Cluster, namespace: &str) -> Result<Vec<String>, AdoptError> {
    let mut names = BTreeSet::new();
    for copy in cluster.labelled(&secret_id(namespace, ""), COPY).await? {
        let annotations = copy.metadata.annotations.as_ref();
        let shown = format!("{namespace}/{}", copy.metadata.name.as_deref().unwrap_or_default());
        let malformed = |why: &str| AdoptError::Malformed { secret: shown.clone(), why: why.to_owned() };
        let original =
            annotations.and_then(|all| all.get(ORIGINAL)).ok_or_else(|| malformed("no original is named"))?;
        let original: Value = serde_json::from_str(original).map_err(|_| malformed("its original is not JSON"))?;
        let name = original["name"].as_str().ok_or_else(|| malformed("its original has no name"))?;
        let body = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name, "namespace": namespace, "labels": original["labels"]},
            "type": original["type"],
            "data": copy.data["data"],
        });
        cluster.apply(&secret_id(namespace, name), &body, Mode::Write { force: true }).await?;
        if let (Some(name), Some(uid)) = (&copy.metadata.name, &copy.metadata.uid) {
            cluster.delete(&secret_id(namespace, name), uid).await?;
        }
        names.extend(label(&copy, COPY));
    }
    if names.is_empty() { Err(AdoptError::NoCopy(namespace.to_owned())) } else { Ok(names.into_iter().collect()) }
}
