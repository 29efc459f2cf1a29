//! Deleting what the installation no longer has.

use bko_base::object::ObjectId;
use bko_core::plan::{self, Deletion, Desired, Orphan, Pruned, Record, Wave, orphan};
use kube::core::DynamicObject;

use super::error::InstallError;
use super::installation::Scope;
use crate::cluster::{Cluster, Event, RequestError, prune_candidates};

/// What became of everything that is recorded and no longer desired.
pub(super) async fn pruned(
    cluster: &Cluster,
    desired: &Desired,
    installed: Option<&Record>,
    scope: &Scope,
) -> Result<Pruned, InstallError> {
    let unwanted = plan::unwanted(desired, installed);
    if unwanted.is_empty() {
        return Ok(Pruned::default());
    }
    let inventory = installed.map(|record| record.inventory.as_slice()).unwrap_or_default();
    let orphans = prune_candidates::orphans(cluster, unwanted, inventory).await;
    let mut orphans = orphans.map_err(|error| InstallError::Observe(vec![error]))?;
    for (entry, orphan) in &mut orphans {
        let is_namespace = entry.id.kind == "Namespace" && matches!(orphan, Orphan::Ours { .. });
        if is_namespace && desired.objects.iter().any(|object| object.id.namespace.as_ref() == Some(&entry.id.name)) {
            *orphan =
                Orphan::Foreign("the installation still has objects in it, so it is kept and no longer managed".into());
        }
        let why = match orphan {
            Orphan::Foreign(why) => why.clone(),
            Orphan::Kept => format!("annotation {} protects it", orphan::KEEP),
            Orphan::Gone => continue,
            Orphan::Ours { .. } => {
                let Some(why) = super::work::stays_with_data(cluster, &entry.id, scope).await? else { continue };
                *orphan = Orphan::Kept;
                why
            }
        };
        cluster.report(Event::Kept { object: entry.id.clone(), why });
    }
    Ok(Pruned::new(orphans))
}

/// Deletes the objects that a family's finalizer holds, if their definition is among `deletions`.
/// Once the controller or its rights are gone, they would hold their definition and namespace for ever.
pub(super) async fn finalize(cluster: &Cluster, deletions: &[Deletion]) -> Result<(), InstallError> {
    for definition in deletions {
        let family = cluster.families().iter().find(|family| super::work::defines(&definition.id, family.group));
        let Some(controller) = family.and_then(|family| family.controller) else { continue };
        let Some(live) = cluster.get(&definition.id).await.map_err(InstallError::Apply)? else { continue };
        let mut held = Vec::new();
        for (id, object) in cluster.instances(&live).await.map_err(InstallError::Apply)? {
            if object.metadata.finalizers.iter().flatten().any(|name| name == controller.finalizer) {
                held.push(Deletion::unrecorded(id, object.metadata.uid, &definition.component));
            }
        }
        for some in held.chunks(cluster.concurrency()) {
            prune(cluster, some, |_| {}).await?;
        }
    }
    Ok(())
}

/// Deletes objects that belong together, and reports the step's start and end.
pub(super) async fn step(
    cluster: &Cluster,
    title: &str,
    deletions: &[Deletion],
    gone: impl FnMut(&ObjectId),
) -> Result<(), InstallError> {
    if deletions.is_empty() {
        return Ok(());
    }
    let began = super::clock::clock();
    cluster.report(Event::Step { title: title.to_owned(), deletions: deletions.len() });
    prune(cluster, deletions, gone).await?;
    let duration_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
    cluster.report(Event::StepDone { title: title.to_owned(), duration_ms });
    Ok(())
}

/// Deletes objects in order, those of one wave at once, and waits for each wave to be gone. An
/// object that cannot be deleted stays, and fails the run after the rest are done.
pub(super) async fn prune(
    cluster: &Cluster,
    deletions: &[Deletion],
    mut gone: impl FnMut(&ObjectId),
) -> Result<(), InstallError> {
    let mut failed = Vec::new();
    let place = |deletion: &Deletion| (deletion.runlevel, Wave::of(&deletion.id));
    for wave in deletions.chunk_by(|a, b| place(a) == place(b)) {
        if cluster.is_interrupted() {
            return Err(InstallError::Apply(RequestError::Interrupted));
        }
        let results = futures::future::join_all(wave.iter().map(|deletion| one(cluster, deletion))).await;
        for (deletion, result) in wave.iter().zip(results) {
            match result {
                Ok(()) => gone(&deletion.id),
                Err(RequestError::Interrupted) => return Err(InstallError::Apply(RequestError::Interrupted)),
                Err(error) => failed.push((deletion.id.clone(), error)),
            }
        }
    }
    if failed.is_empty() { Ok(()) } else { Err(InstallError::Undeleted(failed)) }
}

/// The family's finalizer for data, if this custom resource has it.
pub(super) fn data_finalizer(cluster: &Cluster, id: &ObjectId, object: &DynamicObject) -> Option<&'static str> {
    let name = cluster.families().iter().find(|family| family.group == id.group)?.data_finalizer?;
    object.metadata.finalizers.iter().flatten().any(|one| one == name).then_some(name)
}

/// Lets the objects of a definition go without what their controller would do. Definitions go last, so it is gone.
async fn release(cluster: &Cluster, definition: &ObjectId) -> Result<(), RequestError> {
    let mut families = cluster.families().iter().filter(|family| family.data_finalizer.is_some());
    if !families.any(|family| super::work::defines(definition, family.group)) {
        return Ok(());
    }
    let Some(live) = cluster.get(definition).await? else { return Ok(()) };
    for (id, object) in cluster.instances(&live).await? {
        if let Some(name) = data_finalizer(cluster, &id, &object) {
            cluster.release(&id, &object, name).await?;
        }
    }
    Ok(())
}

async fn one(cluster: &Cluster, deletion: &Deletion) -> Result<(), RequestError> {
    release(cluster, &deletion.id).await?;
    cluster.delete(&deletion.id, &deletion.uid).await?;
    cluster.gone(&deletion.id, &deletion.uid).await
}
