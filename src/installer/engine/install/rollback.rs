//! `cluster rollback`: going back to an earlier revision on request. It refuses what needs consent.
//! Key material and tokens stay as they are. Only those of a dispensable component are made anew once they are gone.

use bko_base::object::{Object, ObjectId};
use bko_core::plan::{Desired, Plan, Record};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::error::InstallError;
use super::installation::Installation;
use super::run::{Course, Job};
use super::target::{LaterKeys, Target, with_live_data};
use super::{PreparedRun, decide, image, locked, permissions, run, work};
use crate::cluster::observe::DryRunCache;
use crate::cluster::{Cluster, Event};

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
    let (target, record) = Target::find(cluster, &wanted.rendered.operator_namespace, number).await?;
    permissions::to_roll_back(cluster, &wanted.rendered, target.objects.clone(), &record).await?;
    let (earlier, prepared) = prepare(cluster, wanted, &target, record).await?;
    Ok((earlier, prepared, target.revision.revision))
}

async fn prepare(
    cluster: &Cluster,
    wanted: &Installation,
    target: &Target,
    record: Record,
) -> Result<(Installation, PreparedRun), InstallError> {
    let anew = &target.made_anew(cluster, &wanted.rendered.policies).await?;
    let objects: Vec<Object> = stream::iter(target.objects.clone())
        .map(|object| async move {
            match anew.iter().find(|made| made.id == object.id) {
                Some(made) => Ok(made.clone()),
                None => with_live_data(cluster, object, LaterKeys::Drop).await,
            }
        })
        .buffered(16)
        .try_collect()
        .await?;
    let desired = Desired { objects, ..Desired::default() };
    let earlier = Installation { settings: target.revision.run.settings.clone(), ..wanted.clone() };
    let installed: Vec<ObjectId> = record.inventory.iter().map(|entry| entry.id.clone()).collect();
    let prepared = decide(cluster, &earlier, desired, Some(record), &DryRunCache::default()).await?;
    // Under an earlier controller a build may well go on; nobody has tried that one.
    if !prepared.plan.is_empty() {
        let exposed: Vec<_> = cluster.families().iter().filter(|one| one.controller.is_none()).copied().collect();
        work::refuse_if_running(cluster, &exposed, &installed, &wanted.options.scope.cut).await?;
    }
    Ok((earlier, prepared))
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
    Box::pin(image::replacements::pull(cluster, &prepared.plan, &earlier.settings.image)).await?;
    let namespace = &wanted.rendered.operator_namespace;
    locked(cluster, namespace, async {
        let (target, record) = Target::find(cluster, namespace, Some(revision)).await?;
        let (earlier, prepared) = prepare(cluster, wanted, &target, record).await?;
        run::carry_out(cluster, &Job::of(&earlier, Course::Rollback(&target)), prepared, None).await
    })
    .await
}
