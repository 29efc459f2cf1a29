//! The revision that a rollback or a return goes back to: its objects as they were rendered then, and their Secrets.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_base::object::{Object, Runlevel};
use bko_core::certificate::issue::materialise;
use bko_core::certificate::secret_object;
use bko_core::manifest::Declarations;
use bko_core::plan::{Record, Revision};
use serde_json::Value;

use super::error::InstallError;
use super::{clock, desired};
use crate::cluster::observe::Policies;
use crate::cluster::{Cluster, Undo, record};

/// A revision to go back to.
pub(super) struct Target {
    pub(super) revision: Revision,
    /// The version that rendered its objects.
    pub(super) version: String,
    /// Without Secret data.
    pub(super) objects: Vec<Object>,
}

impl Target {
    /// Loads a revision, by default the last successful one before the current one, and the installation's record.
    pub(super) async fn find(
        cluster: &Cluster,
        namespace: &str,
        number: Option<u32>,
    ) -> Result<(Self, Record), InstallError> {
        let installed = record::load(cluster, namespace).await.map_err(InstallError::Record)?;
        let record = installed.ok_or_else(|| InstallError::Nothing("nothing is installed in this cluster".into()))?;
        let revision = choose(&record, number)?.clone();
        let version = record.version_of(&revision).to_owned();
        if record.is_too_old_for_rollback(&revision) {
            return Err(InstallError::RevisionTooOld { revision: revision.revision, version });
        }
        let objects = record::objects(cluster, namespace, &revision).await.map_err(InstallError::Record)?;
        Ok((Self { revision, version, objects }, record))
    }

    /// The certificates and random values that the revision declares.
    pub(super) fn declarations(&self) -> Declarations {
        let map = self.objects.iter().find(|it| it.id.kind == "ConfigMap" && it.id.name == Declarations::CONFIG_MAP);
        let declared = map.and_then(|map| serde_json::from_str(map.body["data"][Declarations::KEY].as_str()?).ok());
        declared.unwrap_or_default()
    }

    /// Makes the Secrets of dispensable components that are gone. They open no stored data.
    pub(super) async fn made_anew(&self, cluster: &Cluster, policies: &Policies) -> Result<Vec<Object>, InstallError> {
        let mut declared = self.declarations();
        let is_dispensable = |component: &str| policies.get(component).is_some_and(|policy| policy.dispensable);
        declared.certificates.retain(|spec| spec.is_authority() || is_dispensable(&spec.component));
        declared.generated.retain(|value| is_dispensable(&value.component));
        let live = desired::live_secrets(cluster, declared.places().collect()).await?;
        let is_gone = |namespace: &str, name: &str| !live.contains_key(&(namespace.to_owned(), name.to_owned()));
        declared.certificates.retain(|spec| spec.is_authority() || is_gone(&spec.namespace, &spec.secret));
        declared.generated.retain(|value| is_gone(&value.namespace, &value.name));
        let mut made = desired::generated(&declared.generated, &live)?;
        if declared.certificates.iter().any(|spec| !spec.is_authority()) {
            let outcomes =
                materialise(&declared.certificates, &live, clock::now()).map_err(InstallError::Certificates)?;
            let leaves = outcomes.iter().filter(|outcome| !outcome.spec.is_authority());
            made.extend(leaves.filter_map(|outcome| Some(secret_object(&outcome.spec, outcome.data.as_ref()?))));
        }
        Ok(made)
    }

    /// Lets every family undo its state, now that `level` is applied. Returns the first error.
    pub(super) async fn undo(&self, cluster: &Cluster, level: Runlevel) -> Result<(), InstallError> {
        let undo = Undo { version: &self.version, objects: &self.objects, level };
        let mut result = Ok(());
        for hook in cluster.undo_hooks() {
            let undone = cluster.within_limits("undo the state of a family", hook(cluster, &undo)).await;
            result = result.and(undone.map_err(InstallError::Apply)?.map_err(InstallError::Undo));
        }
        result
    }
}

fn choose(record: &Record, number: Option<u32>) -> Result<&Revision, InstallError> {
    let known: Vec<String> = record.history.iter().map(|revision| revision.revision.to_string()).collect();
    let chosen = record.revision(number).filter(|revision| !revision.objects.is_empty());
    chosen.ok_or_else(|| {
        InstallError::Nothing(match number {
            Some(number) => {
                format!("revision {number} does not exist: the recorded revisions are {}", known.join(", "))
            }
            None => "there is no earlier successful revision".into(),
        })
    })
}

/// What becomes of the keys that a live Secret has gained since the revision.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LaterKeys {
    Drop,
    Keep,
}

/// A revision records a Secret without its data, so the live data is used.
pub(super) async fn with_live_data(
    cluster: &Cluster,
    mut object: Object,
    later_keys: LaterKeys,
) -> Result<Object, InstallError> {
    let masked = ["/data", "/stringData", "/metadata/annotations"];
    let has_data = masked.iter().any(|field| object.body.pointer(field).is_some());
    if object.id.kind != "Secret" || !object.id.group.is_empty() || !has_data {
        return Ok(object);
    }
    let shown = format!("{}/{}", object.id.namespace.as_deref().unwrap_or_default(), object.id.name);
    let live = cluster.get(&object.id).await.map_err(|error| InstallError::Observe(vec![error]))?;
    let Some(live) = live else { return Err(InstallError::LostSecret(shown)) };
    let body = Arc::make_mut(&mut object.body);
    for field in ["data", "stringData"] {
        let Some(Value::Object(wanted)) = body.get_mut(field) else { continue };
        for (key, value) in wanted {
            let Some(known) = live["data"].get(key) else {
                return Err(InstallError::LostSecret(format!("{shown}, key \"{key}\"")));
            };
            *value = match field {
                "stringData" => plain(known).into(),
                _ => known.clone(),
            };
        }
    }
    if later_keys == LaterKeys::Keep {
        for (key, value) in live["data"].as_object().into_iter().flatten() {
            if body.get("stringData").and_then(|data| data.get(key)).is_none() {
                body["data"][key] = value.clone();
            }
        }
    }
    if let Some(Value::Object(annotations)) = body["metadata"].get_mut("annotations") {
        annotations.retain(|name, value| {
            *value = live["metadata"]["annotations"][name].clone();
            !value.is_null()
        });
    }
    Ok(object)
}

fn plain(value: &Value) -> String {
    let bytes = STANDARD.decode(value.as_str().unwrap_or_default()).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}
