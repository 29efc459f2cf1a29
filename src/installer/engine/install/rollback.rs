//! Going back to an earlier revision: its objects as they were rendered then.
//! Key material and tokens stay as they are. Only those of a dispensable component are made anew once they are gone.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_base::object::{Object, ObjectId};
use bko_core::certificate::issue::materialise;
use bko_core::certificate::secret_object;
use bko_core::manifest::{Declarations, Rendered};
use bko_core::plan::{Desired, Origin, Plan, Record, Revision};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::Value;

use super::error::InstallError;
use super::installation::Installation;
use super::{PreparedRun, clock, decide, desired, image, locked, permissions, run, work};
use crate::cluster::observe::DryRunCache;
use crate::cluster::{Cluster, Event, record};

/// Decides what a rollback would do. Writes nothing. `wanted` is what the present executable would
/// install: only its policies and options are used.
///
/// # Errors
/// See [`InstallError`].
pub(crate) async fn prepare_rollback(
    cluster: &Cluster,
    wanted: &Installation,
    number: Option<u32>,
) -> Result<(Installation, PreparedRun, u32), InstallError> {
    let goal = Goal::find(cluster, wanted, number).await?;
    permissions::to_roll_back(cluster, &wanted.rendered, goal.objects.clone(), &goal.record).await?;
    goal.prepare(cluster, wanted).await
}

/// A revision to go back to.
struct Goal {
    record: Record,
    revision: Revision,
    /// Without Secret data.
    objects: Vec<Object>,
}

impl Goal {
    async fn find(cluster: &Cluster, wanted: &Installation, number: Option<u32>) -> Result<Self, InstallError> {
        let namespace = &wanted.rendered.operator_namespace;
        let installed = record::load(cluster, namespace).await.map_err(InstallError::Record)?;
        let record = installed.ok_or_else(|| InstallError::Nothing("nothing is installed in this cluster".into()))?;
        let revision = choose(&record, number)?.clone();
        if record.is_too_old_for_rollback(&revision) {
            let version = record.version_of(&revision).to_owned();
            return Err(InstallError::RevisionTooOld { revision: revision.revision, version });
        }
        let objects = record::objects(cluster, namespace, &revision).await.map_err(InstallError::Record)?;
        Ok(Self { record, revision, objects })
    }

    async fn prepare(
        self,
        cluster: &Cluster,
        wanted: &Installation,
    ) -> Result<(Installation, PreparedRun, u32), InstallError> {
        let Self { record, revision, objects } = self;
        let anew = &made_anew(cluster, &objects, &wanted.rendered).await?;
        let objects: Vec<Object> = stream::iter(objects)
            .map(|object| async move {
                match anew.iter().find(|made| made.id == object.id) {
                    Some(made) => Ok(made.clone()),
                    None => with_live_data(cluster, object).await,
                }
            })
            .buffered(16)
            .try_collect()
            .await?;
        let desired = Desired { objects, ..Desired::default() };
        let earlier = Installation { settings: revision.run.settings.clone(), ..wanted.clone() };
        let installed: Vec<ObjectId> = record.inventory.iter().map(|entry| entry.id.clone()).collect();
        let prepared = decide(cluster, &earlier, desired, Some(record), &DryRunCache::default()).await?;
        // Under an earlier controller a build may well go on; nobody has tried that one.
        if !prepared.plan.is_empty() {
            let exposed: Vec<_> = cluster.families().iter().filter(|one| one.controller.is_none()).copied().collect();
            work::refuse_if_running(cluster, &exposed, &installed, &wanted.options.scope.cut).await?;
        }
        Ok((earlier, prepared, revision.revision))
    }
}

/// Goes back to an earlier revision.
///
/// # Errors
/// See [`InstallError`].
pub async fn rollback(cluster: &Cluster, wanted: &Installation, number: Option<u32>) -> Result<Plan, InstallError> {
    let (earlier, prepared, revision) = prepare_rollback(cluster, wanted, number).await?;
    if prepared.plan.is_empty() {
        cluster.report(Event::planned(&prepared.plan));
        cluster.report(Event::UpToDate);
        return Ok(prepared.plan);
    }
    run::check_guards(&prepared.plan, &earlier.options)?;
    Box::pin(image::earlier::require(cluster, &earlier, &prepared)).await?;
    locked(cluster, &wanted.rendered.operator_namespace, async {
        let goal = Goal::find(cluster, wanted, Some(revision)).await?;
        let (earlier, prepared, _) = goal.prepare(cluster, wanted).await?;
        run::carry_out(cluster, &earlier, prepared, Origin::Rollback(revision)).await
    })
    .await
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

/// The Secrets of dispensable components that are gone, as the revision declares them. They open no stored data.
async fn made_anew(cluster: &Cluster, objects: &[Object], rendered: &Rendered) -> Result<Vec<Object>, InstallError> {
    let map = objects.iter().find(|it| it.id.kind == "ConfigMap" && it.id.name == Declarations::CONFIG_MAP);
    let declared = map.and_then(|map| serde_json::from_str(map.body["data"][Declarations::KEY].as_str()?).ok());
    let mut declared: Declarations = declared.unwrap_or_default();
    let is_dispensable = |component: &str| rendered.policies.get(component).is_some_and(|policy| policy.dispensable);
    declared.certificates.retain(|spec| spec.is_authority() || is_dispensable(&spec.component));
    declared.generated.retain(|value| is_dispensable(&value.component));
    let live = desired::live_secrets(cluster, declared.places().collect()).await?;
    let is_gone = |namespace: &str, name: &str| !live.contains_key(&(namespace.to_owned(), name.to_owned()));
    declared.certificates.retain(|spec| spec.is_authority() || is_gone(&spec.namespace, &spec.secret));
    declared.generated.retain(|value| is_gone(&value.namespace, &value.name));
    let mut made = desired::generated(&declared.generated, &live)?;
    if declared.certificates.iter().any(|spec| !spec.is_authority()) {
        let outcomes = materialise(&declared.certificates, &live, clock::now()).map_err(InstallError::Certificates)?;
        let leaves = outcomes.iter().filter(|outcome| !outcome.spec.is_authority());
        made.extend(leaves.filter_map(|outcome| Some(secret_object(&outcome.spec, outcome.data.as_ref()?))));
    }
    Ok(made)
}

/// A revision records a Secret without its data, so the live data is used.
async fn with_live_data(cluster: &Cluster, mut object: Object) -> Result<Object, InstallError> {
    let masked = ["/data", "/stringData", "/metadata/annotations"];
    let has_data = masked.iter().any(|field| object.body.pointer(field).is_some());
    if object.id.kind != "Secret" || !object.id.group.is_empty() || !has_data {
        return Ok(object);
    }
    let shown = format!("{}/{}", object.id.namespace.as_deref().unwrap_or_default(), object.id.name);
    let live = cluster.get(&object.id).await.map_err(|error| InstallError::Observe(vec![error]))?;
    let Some(live) = live else { return Err(InstallError::LostSecret(shown)) };
    for (field, name) in [("data", "data"), ("stringData", "data")] {
        let Some(Value::Object(wanted)) = Arc::make_mut(&mut object.body).get_mut(field) else { continue };
        for (key, value) in wanted {
            let Some(known) = live.get(name).and_then(|data| data.get(key)) else {
                return Err(InstallError::LostSecret(format!("{shown}, key \"{key}\"")));
            };
            *value = match field {
                "stringData" => plain(known).into(),
                _ => known.clone(),
            };
        }
    }
    let body = Arc::make_mut(&mut object.body);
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
