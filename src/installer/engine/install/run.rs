//! Carrying out a plan: intent, levels, prune, outcome.

use bko_base::object::Runlevel;
use bko_core::family;
use bko_core::plan::{Action, Desired, Level, Origin, Plan, Record, Settings};
use futures::future::LocalBoxFuture;

use super::clock::{clock, now};
use super::error::InstallError;
use super::failpoint::{self, Failpoint};
use super::installation::{Installation, Options};
use super::target::Target;
use super::{PreparedRun, adopt, prune, work};
use crate::cluster::apply::{self, Applied, Mode};
use crate::cluster::leader::Handover;
use crate::cluster::observe::Policies;
use crate::cluster::record::{self, Snapshot};
use crate::cluster::{Cluster, Event, PRUNED, Verb, exported, wait};

/// Awaited when all levels are ready, before anything is pruned. Its error says why the installation cannot work.
pub type FinalCheck<'a> = LocalBoxFuture<'a, Result<(), String>>;

/// What a run needs beside its plan.
pub(super) struct Job<'a> {
    /// The namespace of the record.
    pub(super) namespace: &'a str,
    pub(super) policies: &'a Policies,
    pub(super) settings: &'a Settings,
    pub(super) options: &'a Options,
    pub(super) course: Course<'a>,
}

/// Where a run leads.
#[derive(Clone, Copy)]
pub(super) enum Course<'a> {
    /// To what was rendered for it.
    Init,
    /// Back to a revision, on request.
    Rollback(&'a Target),
    /// Back to a revision after a failure. A level that is not ready does not hold up the later ones.
    Return(&'a Target),
}

impl<'a> Job<'a> {
    pub(super) fn of(wanted: &'a Installation, course: Course<'a>) -> Self {
        let Installation { rendered, settings, options } = wanted;
        Self { namespace: &rendered.operator_namespace, policies: &rendered.policies, settings, options, course }
    }

    fn target(&self) -> Option<&'a Target> {
        match self.course {
            Course::Init => None,
            Course::Rollback(target) | Course::Return(target) => Some(target),
        }
    }
}

/// What is noted while a plan is carried out.
pub(super) struct Journal<'a> {
    record: Option<&'a mut Record>,
    countdown: failpoint::Countdown,
    stop_after: Option<Failpoint>,
}

impl<'a> Journal<'a> {
    /// For a run that writes nothing.
    pub(super) fn none(options: &Options) -> Self {
        Self { record: None, countdown: failpoint::Countdown::new(options.stop_after), stop_after: options.stop_after }
    }

    fn of(record: &'a mut Record, options: &Options) -> Self {
        Self { record: Some(record), ..Self::none(options) }
    }
}

/// Refuses a plan with deletions that need consent, unless it was given.
pub(super) fn check_guards(plan: &Plan, options: &Options) -> Result<(), InstallError> {
    if plan.guards.is_empty() || options.confirm_prune {
        return Ok(());
    }
    Err(InstallError::NeedsConsent(plan.guards.clone()))
}

/// Creates the namespace for the record and the lock: the only write before the intent. Returns whether it was created.
pub(super) async fn make_namespace(cluster: &Cluster, plan: &Plan, namespace: &str) -> Result<bool, InstallError> {
    let change = plan.changes().find(|change| change.id.kind == "Namespace" && change.id.name == namespace);
    let Some(change) = change.filter(|change| change.action == Action::Create) else { return Ok(false) };
    let mode = Mode::Write { force: false };
    cluster.apply(&change.id, change.body.expose(), mode).await.map_err(InstallError::Apply)?;
    cluster.report(Event::Applied { object: change.id.clone(), verb: Verb::Created });
    Ok(true)
}

/// Records the intent, carries the plan out, records the outcome.
pub(super) async fn carry_out(
    cluster: &Cluster,
    job: &Job<'_>,
    prepared: PreparedRun,
    check: Option<FinalCheck<'_>>,
) -> Result<Plan, InstallError> {
    let PreparedRun { plan, desired, installed, is_irreversible } = prepared;
    check_guards(&plan, job.options)?;
    work::guard_removal(cluster, &plan, installed.as_ref(), &job.options.scope).await?;
    cluster.report(Event::planned(&plan));
    let mut record = intent(job, &plan, installed.as_ref(), is_irreversible);
    let snapshot = snapshot(cluster, job, &desired, installed.as_ref()).await?;
    record::save(cluster, job.namespace, &mut record, Some(&snapshot)).await.map_err(InstallError::Record)?;
    drop(snapshot);
    exported::mark_taken_over(cluster, job.namespace).await.map_err(InstallError::Apply)?;
    failpoint::stop_at(job.options.stop_after, Failpoint::Intent);
    let result = write(cluster, job, &plan, &mut record, check).await;
    record.outcome(result.as_ref().err().map(ToString::to_string), now());
    // A run that has failed may not have written its certificates.
    if result.is_ok() {
        record.certificate_ends = record::certificate_ends(&desired.objects);
    }
    let saved = record::save(&cluster.for_cleanup(), job.namespace, &mut record, None).await;
    result.and(saved.map_err(InstallError::Record)).map(|()| plan)
}

fn intent(job: &Job<'_>, plan: &Plan, installed: Option<&Record>, is_irreversible: bool) -> Record {
    let origin = job.target().map_or(Origin::Init, |target| Origin::Rollback(target.revision.revision));
    let mut record = Record::intent(plan, installed, job.settings, origin, now());
    // After a failed upgrade, the record must name the version that runs.
    if let Course::Return(target) = job.course {
        record.run.version.clone_from(&target.version);
    }
    if let Some(last) = record.history.last_mut() {
        last.run.clone_from(&record.run);
        last.irreversible = is_irreversible;
    }
    record
}

/// The objects that the new revision records. They include the components that the run leaves alone, which a rollback
/// to this revision would otherwise delete.
async fn snapshot(
    cluster: &Cluster,
    job: &Job<'_>,
    desired: &Desired,
    installed: Option<&Record>,
) -> Result<Snapshot, InstallError> {
    if let Some(target) = job.target() {
        return Ok(target.objects.clone());
    }
    let mut snapshot = record::snapshot(&desired.objects);
    if !desired.untouched.is_empty()
        && let Some(good) = installed.and_then(Record::last_good)
    {
        let earlier = record::objects(cluster, job.namespace, good).await.map_err(InstallError::Record)?;
        let untouched = earlier.into_iter().filter(|object| desired.untouched.contains(&object.component));
        snapshot.extend(untouched.filter(|object| desired.objects.iter().all(|wanted| wanted.id != object.id)));
    }
    Ok(snapshot)
}

async fn write(
    cluster: &Cluster,
    job: &Job<'_>,
    plan: &Plan,
    record: &mut Record,
    check: Option<FinalCheck<'_>>,
) -> Result<(), InstallError> {
    if plan.releases.is_empty() {
        return apply_and_prune(cluster, job, plan, record, check).await;
    }
    // The controller of the release leads until ours does.
    let mut handovers = Vec::new();
    for old in family::predecessors(cluster.families()) {
        let begun = Handover::begin(cluster, old, job.namespace, &job.settings.image).await;
        handovers.push(begun.map_err(InstallError::Apply)?);
    }
    let work = async {
        apply_and_prune(cluster, job, plan, record, check).await?;
        for release in &plan.releases {
            adopt::forget(cluster, release).await.map_err(InstallError::Adopt)?;
        }
        Ok(())
    };
    tokio::select! {
        result = work => result?,
        never = Handover::tend(&mut handovers, cluster) => match never {},
    }
    for handover in &mut handovers {
        handover.done(cluster).await.map_err(InstallError::Apply)?;
    }
    Ok(())
}

async fn apply_and_prune(
    cluster: &Cluster,
    job: &Job<'_>,
    plan: &Plan,
    record: &mut Record,
    check: Option<FinalCheck<'_>>,
) -> Result<(), InstallError> {
    levels(cluster, plan, job, &mut Journal::of(record, job.options)).await.map_err(InstallError::half_applied)?;
    if let Some(check) = check {
        check.await.map_err(|why| InstallError::Unusable(why).half_applied())?;
    }
    // From here on the new revision works, so a failure is no reason to return.
    prune::finalize(cluster, &plan.deletions).await?;
    prune::step(cluster, PRUNED, &plan.deletions, |id| record.removed(id)).await
}

/// Applies every level and waits for it. Returns the first error.
pub(super) async fn levels(
    cluster: &Cluster,
    plan: &Plan,
    job: &Job<'_>,
    journal: &mut Journal<'_>,
) -> Result<(), InstallError> {
    let mut result = Ok(());
    for level in &plan.levels {
        let (began, runlevel) = (clock(), level.runlevel);
        let mut applied = apply_level(cluster, level, journal).await?;
        applied.retain(|object| !job.options.awaited_later.contains(&object.id));
        match settle(cluster, job, runlevel, &applied).await {
            Ok(()) => {
                let duration_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
                cluster.report(Event::LevelReady { runlevel, duration_ms });
                failpoint::stop_at(journal.stop_after, Failpoint::Level(runlevel));
            }
            Err(error) if cluster.is_interrupted() => return Err(error),
            // The later levels may have what keeps the sites down.
            Err(error) if matches!(job.course, Course::Return(_)) || matches!(error, InstallError::Undo(_)) => {
                result = result.and(Err(error));
            }
            Err(error) => return result.and(Err(error)),
        }
    }
    result
}

async fn apply_level(
    cluster: &Cluster,
    level: &Level,
    journal: &mut Journal<'_>,
) -> Result<Vec<Applied>, InstallError> {
    let writes = level.changes.iter().filter(|change| change.action.is_change()).count();
    cluster.report(Event::Level { runlevel: level.runlevel, writes, objects: level.changes.len() });
    let applied = apply::level(cluster, level, |_| journal.countdown.tick()).await.map_err(InstallError::Apply)?;
    for object in applied.iter().filter(|object| object.written) {
        if let (Some(record), Some(uid)) = (journal.record.as_deref_mut(), &object.pin.uid) {
            record.applied(&object.id, uid);
        }
    }
    Ok(applied)
}

/// Waits for a level that is applied. On the way back, the families first undo their own state.
async fn settle(cluster: &Cluster, job: &Job<'_>, level: Runlevel, applied: &[Applied]) -> Result<(), InstallError> {
    let (cluster, target) = match job.course {
        Course::Init => return wait::level(cluster, applied, job.policies).await.map_err(InstallError::Wait),
        Course::Rollback(target) => (cluster.clone(), target),
        // A level that never becomes ready must leave time for the later ones.
        Course::Return(target) => (cluster.for_half_the_time(), target),
    };
    let recover = async {
        let undone = target.undo(&cluster, level).await;
        let ready = wait::recovery(&cluster, applied, job.policies).await;
        undone.and(ready.map_err(InstallError::Wait))
    };
    // A hook may need a StatefulSet of its own level, as the console needs its database.
    tokio::select! {
        result = Box::pin(recover) => result,
        never = Box::pin(wait::replace_stuck_pods(&cluster, applied)) => match never {},
    }
}
