//! Removing an installation: custom resources while their controller still
//! runs, then everything in reverse, then definitions and namespaces. Caches
//! stay unless they are asked for; a namespace that holds anything else stays.

mod own_data;

use std::collections::BTreeSet;
use std::fmt;

use bko_base::object::ObjectId;
use bko_core::plan::removal::{self, Data, Instance, Kept, LAST, Observed, Stage, Step};
use bko_core::plan::{Deletion, InventoryEntry, Progress, Record};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;
use serde_json::Value;

use super::clock::now;
use super::error::InstallError;
use super::installation::Scope;
use super::{export_bootstrap, locked, permissions, prune, work};
use crate::cluster::record::{self, NAME};
use crate::cluster::{Cluster, Event, PlannedKept, PlannedStep, RequestError};

/// What an uninstallation does, in order.
#[derive(Debug, Serialize)]
pub struct Removal {
    /// The steps; each is over before the next begins.
    pub steps: Vec<Stage>,
    /// What stays, and why.
    pub kept: Vec<Kept>,
    #[serde(skip)]
    record: Record,
    /// The operator's namespace goes last, with record and lock.
    #[serde(skip)]
    last: Option<Deletion>,
}

impl Removal {
    fn event(&self) -> Event {
        let steps = self.steps.iter().filter_map(|step| PlannedStep::of(step.title, &step.deletions)).collect();
        let kept = self.kept.iter().map(|kept| PlannedKept { object: kept.id.clone(), why: kept.why.clone() });
        Event::Removing { steps, kept: kept.collect() }
    }
}

impl fmt::Display for Removal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for step in self.steps.iter().filter(|step| !step.deletions.is_empty()) {
            writeln!(f, "{}", step.title)?;
            step.deletions.iter().try_for_each(|deletion| writeln!(f, "  delete  {}", deletion.id))?;
        }
        if !self.kept.is_empty() {
            writeln!(f, "kept")?;
        }
        self.kept.iter().try_for_each(|kept| writeln!(f, "  keep    {}: {}", kept.id, kept.why))
    }
}

/// Decides what goes. Writes nothing.
///
/// # Errors
/// When nothing is installed, when work runs, when the cluster cannot be looked at.
pub(crate) async fn prepare_uninstall(
    cluster: &Cluster,
    namespace: &str,
    scope: &Scope,
) -> Result<Removal, InstallError> {
    let look = Look::new(cluster, namespace, scope).await?;
    permissions::to_uninstall(cluster, &look.record, namespace, !scope.delete.is_empty()).await?;
    look.removal().await
}

struct Look<'a> {
    cluster: &'a Cluster,
    scope: &'a Scope,
    namespace: &'a str,
    record: Record,
}

impl<'a> Look<'a> {
    async fn new(cluster: &'a Cluster, namespace: &'a str, scope: &'a Scope) -> Result<Self, InstallError> {
        let record = record::load(cluster, namespace).await.map_err(InstallError::Record)?;
        let record = record.ok_or_else(|| InstallError::Nothing("nothing is installed in this cluster".into()))?;
        Ok(Self { cluster, scope, namespace, record })
    }

    /// Reads what [`removal::decide`] asks for until it has a verdict.
    async fn removal(self) -> Result<Removal, InstallError> {
        let kinds = || self.cluster.families().iter().filter_map(|family| Some(family.data?.plural));
        let asked: Vec<_> = kinds().filter(|plural| self.scope.delete.contains(*plural)).collect();
        let data_title = match asked.as_slice() {
            [] => kinds().next().unwrap_or("data"),
            [only] => *only,
            _ => "data",
        };
        let options = removal::Options { namespace: self.namespace, data_title };
        let mut recorded = self.live().await.map_err(InstallError::Apply)?;
        recorded.extend(export_bootstrap::find(self.cluster, &self.record).await.map_err(InstallError::Apply)?);
        let key = |(entry, _): &(InventoryEntry, Value)| {
            work::kept_key(self.cluster, &entry.id).map(|why| Kept { id: entry.id.clone(), why })
        };
        let mut keys: Vec<Kept> = recorded.iter().filter_map(key).collect();
        keys.extend(own_data::kept(self.cluster, &recorded).await.map_err(InstallError::Apply)?);
        recorded.retain(|(entry, _)| keys.iter().all(|kept| kept.id != entry.id));
        let mut observed = Observed { recorded: &recorded, instances: None, data: None, foreign: None };
        loop {
            match removal::decide(&observed, options) {
                Step::ListInstances(definitions) => observed.instances = Some(self.instances(&definitions).await?),
                Step::ListData => observed.data = Some(self.data().await?),
                Step::ListNamespaces(names) => {
                    // A kept key holds its namespace as a foreign object does.
                    let mut staying = self.foreign(&names).await?;
                    staying.extend(keys.iter().map(|key| key.id.clone()));
                    observed.foreign = Some(staying);
                }
                Step::Tracked(all) => {
                    let error = |(id, owner)| RequestError::Tracked { object: Box::new(id), owner };
                    return Err(InstallError::Observe(all.into_iter().map(error).collect()));
                }
                Step::InUse(work, objects) => return Err(work::refusal(self.cluster.families(), work, objects)),
                Step::Remove { stages, mut kept } => {
                    kept.extend(keys);
                    let last = stages.last().and_then(|stage| stage.deletions.first()).cloned();
                    return Ok(Removal { steps: stages, kept, record: self.record, last });
                }
            }
        }
    }

    /// What is recorded and still there.
    async fn live(&self) -> Result<Vec<(InventoryEntry, Value)>, RequestError> {
        let look = |entry: InventoryEntry| async move {
            Ok::<_, RequestError>(self.cluster.get_if_served(&entry.id).await?.map(|live| (entry, live)))
        };
        let all = stream::iter(self.record.inventory.clone()).map(look).buffered(16);
        all.try_filter_map(|found| async { Ok(found) }).try_collect().await
    }

    /// Objects of the definitions that go.
    async fn instances(&self, definitions: &[(&InventoryEntry, &Value)]) -> Result<Vec<Instance>, InstallError> {
        let mut instances = Vec::new();
        for (definition, live) in definitions {
            for (id, object) in self.cluster.instances(live).await.map_err(InstallError::Apply)? {
                let in_use = work::in_use(self.cluster, &id, &object.data, &self.scope.cut);
                if in_use.is_none() && prune::data_finalizer(self.cluster, &id, &object).is_some() {
                    continue;
                }
                let deletion = Deletion::unrecorded(id, object.metadata.uid, &definition.component);
                instances.push(Instance { deletion, in_use });
            }
        }
        Ok(instances)
    }

    /// The volumes that families keep.
    async fn data(&self) -> Result<Vec<Data>, InstallError> {
        let namespaces = self.record.inventory.iter().filter_map(|entry| entry.id.namespace.as_deref());
        let namespaces: BTreeSet<&str> = namespaces.collect();
        let mut data = Vec::new();
        let places = self.cluster.families().iter().flat_map(|family| {
            let there = namespaces.iter().filter(|name| family.data_namespace.is_none_or(|own| own == **name));
            there.filter_map(|namespace| Some((family.data?, *namespace)))
        });
        let places: Vec<_> = places.collect();
        for (kind, namespace) in places {
            let id = |name: &str| ObjectId::core("PersistentVolumeClaim", Some(namespace), name);
            for claim in self.cluster.labelled(&id(""), kind.selector).await.map_err(InstallError::Apply)? {
                let metadata = claim.metadata;
                data.push(Data {
                    deletion: Deletion::unrecorded(id(&metadata.name.unwrap_or_default()), metadata.uid, kind.plural),
                    collected: metadata.owner_references.iter().flatten().any(|owner| owner.kind == "StatefulSet"),
                    why_kept: format!("it is a {}; --delete-{} deletes it", kind.singular, kind.plural),
                    consented: self.scope.delete.contains(kind.plural),
                });
            }
        }
        Ok(data)
    }

    /// Foreign objects in these namespaces.
    async fn foreign(&self, namespaces: &[String]) -> Result<Vec<ObjectId>, InstallError> {
        let (mut foreign, all) = (Vec::new(), &self.record.inventory);
        for name in namespaces {
            foreign.extend(self.cluster.foreign_objects(name, all, all).await.map_err(InstallError::Apply)?);
        }
        Ok(foreign)
    }
}

/// Removes an installation, and returns what was done.
///
/// # Errors
/// See [`InstallError`]. What could not be deleted stays recorded; the same
/// command goes on from there.
pub async fn uninstall(
    cluster: &Cluster,
    namespace: &str,
    scope: &Scope,
    stop_after: Option<super::Failpoint>,
) -> Result<Removal, InstallError> {
    // Whether there is anything, and whether it may go, before the lock.
    prepare_uninstall(cluster, namespace, scope).await?;
    let removal = locked(cluster, namespace, async {
        let mut removal = Look::new(cluster, namespace, scope).await?.removal().await?;
        cluster.report(removal.event());
        removal.record.run.state = Progress::Uninstalling;
        removal.record.run.finished = None;
        removal.record.certificate_ends.clear();
        record::save(cluster, namespace, &mut removal.record, None).await.map_err(InstallError::Record)?;
        super::failpoint::stop_at(stop_after, super::Failpoint::Intent);
        let result = remove(cluster, &mut removal, stop_after).await;
        if let Err(error) = result {
            removal.record.run.message = Some(error.to_string());
            removal.record.run.finished = Some(now());
            let saved = record::save(&cluster.for_cleanup(), namespace, &mut removal.record, None).await;
            return Err(saved.map_err(InstallError::Record).err().map_or(error, |later| later));
        }
        if removal.last.is_none() {
            record::delete(cluster, namespace).await.map_err(InstallError::Record)?;
        }
        Ok(removal)
    })
    .await?;
    // The record and the lock are deleted with this namespace.
    if let Some(last) = &removal.last {
        without_pods(cluster, std::slice::from_ref(last)).await?;
        prune::step(cluster, LAST, std::slice::from_ref(last), |_| {}).await?;
    }
    Ok(removal)
}

async fn remove(
    cluster: &Cluster,
    removal: &mut Removal,
    stop_after: Option<super::Failpoint>,
) -> Result<(), InstallError> {
    let Removal { steps, record, last, .. } = removal;
    let countdown = super::failpoint::Countdown::new(stop_after);
    for step in steps.iter() {
        prune::finalize(cluster, &step.deletions).await?;
    }
    for step in steps.iter().filter(|step| last.as_ref().is_none_or(|last| step.deletions != [last.clone()])) {
        if let Some(definition) = step.deletions.iter().find(|d| d.id.kind == "CustomResourceDefinition") {
            latecomers(cluster, &definition.id).await?;
            cluster.without_dependents(&owners(steps)).await.map_err(InstallError::Apply)?;
        }
        let gone = |id: &ObjectId| {
            record.removed(id);
            countdown.tick();
        };
        without_pods(cluster, &step.deletions).await?;
        prune::step(cluster, step.title, &step.deletions, gone).await?;
    }
    Ok(())
}

/// The custom resources, which the first step deletes, of the namespaces that stay.
fn owners(steps: &[Stage]) -> Vec<&ObjectId> {
    let all = steps.iter().flat_map(|step| &step.deletions).map(|deletion| &deletion.id);
    let going: BTreeSet<&String> = all.filter(|id| id.kind == "Namespace").map(|id| &id.name).collect();
    let instances = steps.iter().take(1).flat_map(|step| &step.deletions).map(|deletion| &deletion.id);
    instances.filter(|id| id.namespace.as_ref().is_some_and(|name| !going.contains(name))).collect()
}

/// Waits for the pods of namespaces that go, before they go.
async fn without_pods(cluster: &Cluster, deletions: &[Deletion]) -> Result<(), InstallError> {
    let namespaces = deletions.iter().filter(|d| d.id.kind == "Namespace" && d.id.group.is_empty());
    for namespace in namespaces {
        cluster.without_pods(&namespace.id.name).await.map_err(InstallError::Apply)?;
    }
    Ok(())
}

/// Custom resources that were made after the plan, by a controller that still ran.
async fn latecomers(cluster: &Cluster, definition: &ObjectId) -> Result<(), InstallError> {
    let Some(live) = cluster.get(definition).await.map_err(InstallError::Apply)? else { return Ok(()) };
    let mut instances = cluster.instances(&live).await.map_err(InstallError::Apply)?;
    // Nobody would take that finalizer off. They go with their definition.
    instances.retain(|(id, object)| prune::data_finalizer(cluster, id, object).is_none());
    let deletions: Vec<Deletion> =
        instances.into_iter().map(|(id, object)| Deletion::unrecorded(id, object.metadata.uid, NAME)).collect();
    if !deletions.is_empty() {
        let message = format!("{} custom resources were created in the meantime, and are deleted too", deletions.len());
        cluster.report(Event::Warning { message });
    }
    prune::prune(cluster, &deletions, |_| {}).await
}
