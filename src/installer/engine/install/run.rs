//! Carrying out a plan: intent, levels, prune, outcome.

use bko_core::family;
use bko_core::plan::{Action, Origin, Plan, Record};

use super::clock::{clock, now};
use super::error::InstallError;
use super::failpoint::{self, Failpoint};
use super::installation::{Installation, Options};
use super::{PreparedRun, adopt, prune, work};
use crate::cluster::apply::{self, Mode};
use crate::cluster::leader::Handover;
use crate::cluster::record::{self, Snapshot};
use crate::cluster::{Cluster, Event, PRUNED, Verb, exported, wait};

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
    wanted: &Installation,
    prepared: PreparedRun,
    origin: Origin,
) -> Result<Plan, InstallError> {
    let PreparedRun { plan, desired, installed } = prepared;
    let Installation { rendered, settings, options } = wanted;
    let namespace = &rendered.operator_namespace;
    check_guards(&plan, options)?;
    work::guard_removal(cluster, &plan, installed.as_ref(), &options.scope).await?;
    cluster.report(Event::planned(&plan));
    let mut record = Record::intent(&plan, installed.as_ref(), settings, origin, now());
    let snapshot: Snapshot = record::snapshot(&desired.objects);
    record::save(cluster, namespace, &mut record, Some(&snapshot)).await.map_err(InstallError::Record)?;
    drop(snapshot);
    exported::mark_taken_over(cluster, namespace).await.map_err(InstallError::Apply)?;
    failpoint::stop_at(options.stop_after, Failpoint::Intent);
    let result = write(cluster, wanted, &plan, &mut record).await;
    record.outcome(result.as_ref().err().map(ToString::to_string), now());
    // A run that has failed may not have written its certificates.
    if result.is_ok() {
        record.certificate_ends = record::certificate_ends(&desired.objects);
    }
    let saved = record::save(&cluster.for_cleanup(), namespace, &mut record, None).await;
    result.and(saved.map_err(InstallError::Record)).map(|()| plan)
}

async fn write(cluster: &Cluster, wanted: &Installation, plan: &Plan, record: &mut Record) -> Result<(), InstallError> {
    if plan.releases.is_empty() {
        return apply_and_prune(cluster, wanted, plan, record).await;
    }
    // The controller of the release leads until ours does.
    let Installation { rendered, settings, .. } = wanted;
    let mut handovers = Vec::new();
    for old in family::predecessors(cluster.families()) {
        let begun = Handover::begin(cluster, old, &rendered.operator_namespace, &settings.image).await;
        handovers.push(begun.map_err(InstallError::Apply)?);
    }
    let work = async {
        apply_and_prune(cluster, wanted, plan, record).await?;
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
    wanted: &Installation,
    plan: &Plan,
    record: &mut Record,
) -> Result<(), InstallError> {
    levels(cluster, plan, wanted, &mut Journal::of(record, &wanted.options)).await?;
    prune::finalize(cluster, &plan.deletions).await?;
    prune::step(cluster, PRUNED, &plan.deletions, |id| record.removed(id)).await
}

/// Applies every level and waits for it.
pub(super) async fn levels(
    cluster: &Cluster,
    plan: &Plan,
    wanted: &Installation,
    journal: &mut Journal<'_>,
) -> Result<(), InstallError> {
    for level in &plan.levels {
        let began = clock();
        let writes = level.changes.iter().filter(|change| change.action.is_change()).count();
        cluster.report(Event::Level { runlevel: level.runlevel, writes, objects: level.changes.len() });
        let mut applied =
            apply::level(cluster, level, |_| journal.countdown.tick()).await.map_err(InstallError::Apply)?;
        for object in applied.iter().filter(|object| object.written) {
            if let (Some(record), Some(uid)) = (journal.record.as_deref_mut(), &object.pin.uid) {
                record.applied(&object.id, uid);
            }
        }
        applied.retain(|object| !wanted.options.awaited_later.contains(&object.id));
        wait::level(cluster, &applied, &wanted.rendered.policies).await.map_err(InstallError::Wait)?;
        let duration_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        cluster.report(Event::LevelReady { runlevel: level.runlevel, duration_ms });
        failpoint::stop_at(journal.stop_after, Failpoint::Level(level.runlevel));
    }
    Ok(())
}
