//! The return to an earlier revision after a failure. Nobody is there to consent, so unlike a rollback it refuses
//! nothing: whatever holds data, or cannot be changed back, stays as it is and stays in the inventory.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bko_base::object::ObjectId;
use bko_core::plan::{self, Consent, Desired, Observations, Origin, Orphan, Progress, Pruned, Record};

use super::error::InstallError;
use super::installation::Options;
use super::run::{self, Course, Job};
use super::target::{LaterKeys, Target, with_live_data};
use super::{PreparedRun, desired, locked};
use crate::cluster::observe::{self, DryRunCache, Policies};
use crate::cluster::{Cluster, Event, prune_candidates};

/// The failed run may have used up its own time.
pub(crate) const RETURN_TIMEOUT: Duration = Duration::from_secs(600);

/// Objects of the revision that are not applied, each with the reason.
type Skipped = BTreeMap<ObjectId, String>;

/// Returns to a revision without deleting data, unless the installation is there already.
///
/// # Errors
/// See [`InstallError`].
pub(crate) async fn return_to(
    cluster: &Cluster,
    namespace: &str,
    policies: &Policies,
    revision: u32,
) -> Result<(), InstallError> {
    let options = Options::default();
    locked(cluster, namespace, under_lock(cluster, namespace, policies, revision, &options)).await
}

/// Returns to a revision while the caller holds the lock.
pub(super) async fn under_lock(
    cluster: &Cluster,
    namespace: &str,
    policies: &Policies,
    revision: u32,
    options: &Options,
) -> Result<(), InstallError> {
    let cluster = &cluster.for_another(RETURN_TIMEOUT);
    let (target, record) = Target::find(cluster, namespace, Some(revision)).await?;
    let is_target = |last: &plan::Revision| last.revision == revision || last.origin == Origin::Rollback(revision);
    if record.run.state == Progress::Installed && record.history.last().is_some_and(is_target) {
        return Ok(());
    }
    // The probes describe the webhooks of the run that has failed.
    let mut policies = policies.clone();
    policies.values_mut().for_each(|policy| policy.probes.clear());
    let prepared = prepare(cluster, &target, record, &policies).await?;
    let settings = &target.revision.run.settings;
    let job = Job { namespace, policies: &policies, settings, options, course: Course::Return(&target) };
    run::carry_out(cluster, &job, prepared, None).await.map(drop)
}

async fn prepare(
    cluster: &Cluster,
    target: &Target,
    record: Record,
    policies: &Policies,
) -> Result<PreparedRun, InstallError> {
    let mut skipped = Skipped::new();
    let mut desired = desired_objects(cluster, target, policies, &mut skipped).await?;
    let observed = observe_accepted(cluster, &mut desired, policies, &mut skipped).await?;
    let mut pruned = pruned(cluster, target, &record).await?;
    for (object, why) in skipped {
        pruned.kept.extend(record.inventory.iter().filter(|entry| entry.id.to_ref() == object.to_ref()).cloned());
        cluster.report(Event::Warning { message: format!("{object} is not changed back: {why}") });
    }
    let settings = &target.revision.run.settings;
    let mut plan = plan::plan(&desired, &observed, pruned, Some(&record), settings).map_err(InstallError::Plan)?;
    // Only the guard against many deletions can be left, and these objects were created by the runs that are undone.
    plan.guards.clear();
    Ok(PreparedRun { plan, desired, installed: Some(record), is_irreversible: false })
}

/// The revision's objects. Secrets keep all their live data, but a certificate that the failed run has issued for other
/// names is issued again for those of the revision.
async fn desired_objects(
    cluster: &Cluster,
    target: &Target,
    policies: &Policies,
    skipped: &mut Skipped,
) -> Result<Desired, InstallError> {
    let made = async {
        let declared = target.declarations();
        let live = desired::live_secrets(cluster, declared.places().collect()).await?;
        let mut made = desired::certificates(cluster, &declared.certificates, &live)?;
        made.objects.extend(target.made_anew(cluster, policies).await?);
        Ok::<Desired, InstallError>(made)
    };
    let made = match made.await {
        Err(InstallError::Certificates(error)) => {
            cluster.report(Event::Warning { message: format!("the certificates stay as they are: {error}") });
            Desired::default()
        }
        made => made?,
    };
    let mut objects = Vec::new();
    for object in &target.objects {
        let filled = match made.objects.iter().find(|made| made.id == object.id) {
            Some(made) => Ok(made.clone()),
            None => with_live_data(cluster, object.clone(), LaterKeys::Keep).await,
        };
        match filled {
            Err(error @ InstallError::LostSecret(_)) => drop(skipped.insert(object.id.clone(), error.to_string())),
            filled => objects.push(filled?),
        }
    }
    Ok(Desired { objects, ..made })
}

/// Observes the desired objects, and drops those that cannot be changed back without consent, such as a claim that has
/// grown, or a definition whose objects would lose fields.
async fn observe_accepted(
    cluster: &Cluster,
    desired: &mut Desired,
    policies: &Policies,
    skipped: &mut Skipped,
) -> Result<Observations, InstallError> {
    let dry_runs = DryRunCache::default();
    loop {
        let errors = match observe::observe(cluster, &desired.objects, policies, Consent::default(), &dry_runs).await {
            Ok(observed) => return Ok(observed),
            Err(errors) => errors,
        };
        let refused = errors.iter().filter_map(|error| Some((error.object()?.clone(), error.to_string())));
        skipped.extend(refused);
        let count = desired.objects.len();
        desired.objects.retain(|object| !skipped.contains_key(&object.id));
        if desired.objects.len() == count {
            return Err(InstallError::Observe(errors));
        }
    }
}

/// Sorts the recorded objects that the revision lacks into those that go and those that stay.
async fn pruned(cluster: &Cluster, target: &Target, record: &Record) -> Result<Pruned, InstallError> {
    let observe = |error| InstallError::Observe(vec![error]);
    let wanted: BTreeSet<_> = target.objects.iter().map(|object| object.id.to_ref()).collect();
    let (mut going, mut kept) = (Vec::new(), Vec::new());
    for entry in record.inventory.iter().filter(|entry| !wanted.contains(&entry.id.to_ref())) {
        let Some(why) = plan::kept_by_return(entry, target.revision.revision) else {
            going.push(entry.clone());
            continue;
        };
        // The inventory also has what the failed run never came to create.
        if cluster.get_if_served(&entry.id).await.map_err(observe)?.is_some() {
            kept.push((entry.clone(), why));
        }
    }
    let mut orphans = Vec::new();
    for (entry, orphan) in prune_candidates::orphans(cluster, going, &record.inventory).await.map_err(observe)? {
        match &orphan {
            Orphan::Ours { guards, .. } if !guards.is_empty() => kept.push((entry, plan::MAY_HOLD_DATA)),
            _ => orphans.push((entry, orphan)),
        }
    }
    for (entry, why) in kept {
        cluster.report(Event::Kept { object: entry.id.clone(), why: why.to_owned() });
        orphans.push((entry, Orphan::Kept));
    }
    Ok(Pruned::new(orphans))
}
