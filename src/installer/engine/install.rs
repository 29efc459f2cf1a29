//! The driver: render → observe → plan → record the intent → for each
//! runlevel { apply → wait } → prune → record the outcome.
//!
//! In: a rendered bundle and options. Out: the executed plan and a record. IO: the API server. A
//! run that is cut off anywhere is completed by the next one. One that fails between its first change and its prune
//! returns to the last good revision.
//!
//! The plan sends every changed object to the API server as a dry run. An object whose namespace is still to be
//! created is tried in `default`. An empty plan takes no lock and writes nothing.
//!
//! The cluster may change between the checks and the lock, so the run plans again under the lock. It repeats the dry
//! run of each change to an existing object. It does not repeat the checks or the dry runs of new objects, since the
//! API server enforces policies, permissions and quotas on every write anyway.
//!
//! Only transient errors are retried: 429, 5xx, timeouts, lost connections, webhooks that do not serve yet and quotas
//! that are not computed yet. The first refused write stops the run, and the record says how far it got.
//!
//! An object is ready only when the UID and generation that its apply returned have been observed. A claim that
//! waits for its first consumer is not waited for. A Deployment that could not create pods before the run is waited
//! for until its controller fails again, because the run may have mended the cause.

mod adopt;
mod clock;
mod desired;
mod error;
mod export_bootstrap;
mod failpoint;
pub mod image;
mod installation;
mod own_secrets;
pub mod permissions;
pub(crate) mod phases;
mod preflight;
mod prune;
mod revert;
mod rollback;
mod run;
pub mod secrets;
mod status;
mod target;
mod uninstall;
mod upgrade;
mod work;

use bko_core::plan::{Desired, Plan, Progress, Record, plan, undone_creator};

use crate::cluster::lock::{self, LockError};
use crate::cluster::observe::{self, DryRunCache};
use crate::cluster::{Cluster, Event, exported, record};
pub(crate) use adopt::release_charts;
pub use adopt::{AdoptError, Release, unadopt};
pub use error::{Aftermath, HalfApplied, InstallError};
pub use failpoint::{Failpoint, ParseStopPoint};
pub use installation::{Installation, Options, Scope};
pub(crate) use preflight::unexplained;
pub use preflight::{PreflightRefusal, Reviewed, review};
pub(crate) use revert::{RETURN_TIMEOUT, return_to};
pub(crate) use rollback::prepare_rollback;
pub use rollback::rollback;
pub use run::FinalCheck;
pub(crate) use status::pending;
pub use status::{ComponentStatus, LevelStatus, ObjectStatus, Status, status};
pub(crate) use uninstall::prepare_uninstall;
pub use uninstall::{Removal, uninstall};

/// What a run would do, and what it needs for that.
#[derive(Debug)]
pub struct PreparedRun {
    /// The changes.
    pub plan: Plan,
    /// The desired objects.
    pub desired: Desired,
    /// The record of the last run.
    pub installed: Option<Record>,
    /// Whether the run begins from a state that no revision describes, so that a failure cannot be undone.
    pub is_irreversible: bool,
}

/// Decides what a run would do. Writes nothing.
///
/// # Errors
/// See [`InstallError`].
pub async fn prepare(cluster: &Cluster, wanted: &Installation) -> Result<PreparedRun, InstallError> {
    prepare_again(cluster, wanted, &DryRunCache::default()).await
}

/// Like `prepare`, but skips the dry runs that have already passed.
async fn prepare_again(
    cluster: &Cluster,
    wanted: &Installation,
    dry_runs: &DryRunCache,
) -> Result<PreparedRun, InstallError> {
    let namespace = &wanted.rendered.operator_namespace;
    let mut installed = record::load(cluster, namespace).await.map_err(InstallError::Record)?;
    let mut takes_over = false;
    if let Some(record) = &mut installed
        && let Some(recipe) = exported::newer_recipe(cluster, namespace).await.map_err(InstallError::Record)?
    {
        // The inventory stays, so that this run prunes what earlier runs applied and the export does not have.
        record.run = recipe.into_record().run;
        takes_over = true;
    }
    let mut desired = desired::desired(cluster, &wanted.rendered).await?;
    desired::leave_out(&mut desired, installed.as_ref(), |component| wanted.options.leaves(component));
    let mut prepared = decide(cluster, wanted, desired, installed, dry_runs).await?;
    if takes_over {
        prepared.plan.record = Some("an export is taken over".into());
        prepared.is_irreversible = true;
    }
    Ok(prepared)
}

/// Decides how to get to what is desired.
async fn decide(
    cluster: &Cluster,
    wanted: &Installation,
    desired: Desired,
    installed: Option<Record>,
    dry_runs: &DryRunCache,
) -> Result<PreparedRun, InstallError> {
    let Installation { rendered, settings, options } = wanted;
    let (policies, consent) = (&rendered.policies, options.consent());
    let observed = observe::observe(cluster, &desired.objects, policies, consent, dry_runs).await;
    let observed = observed.map_err(InstallError::Observe)?;
    let pruned = prune::pruned(cluster, &desired, installed.as_ref(), &options.scope).await?;
    let mut plan = plan(&desired, &observed, pruned, installed.as_ref(), settings).map_err(InstallError::Plan)?;
    if options.adopt {
        adopt::extend(cluster, &mut plan, &observed, &rendered.operator_namespace).await?;
    }
    if let Some(record) = installed.as_ref().filter(|_| !options.confirm_prune) {
        explain_leftovers(cluster, &plan, record);
    }
    let was_uninstalling = installed.as_ref().is_some_and(|record| record.run.state == Progress::Uninstalling);
    let adopts = !plan.releases.is_empty() || plan.changes().any(|it| !it.apply_options.predecessors.is_empty());
    let is_irreversible = (options.adopt && adopts) || options.is_restore || was_uninstalling;
    Ok(PreparedRun { plan, desired, installed, is_irreversible })
}

/// Says why a run needs consent to delete what a return has kept, since its own flags do not show that.
fn explain_leftovers(cluster: &Cluster, plan: &Plan, record: &Record) {
    for id in plan.deletions.iter().filter(|deletion| !deletion.guards.is_empty()).map(|deletion| &deletion.id) {
        let Some(revision) = undone_creator(record, id) else { continue };
        let message = format!(
            "{id} is left from revision {revision}, which was undone without deleting data; repeat that revision's \
             change to keep it, or pass --confirm-prune to delete it"
        );
        cluster.report(Event::Warning { message });
    }
}

/// Installs or upgrades, and returns the plan that was carried out. An empty
/// plan takes no lock and writes nothing; it still waits until all is ready. `check` is awaited only in a run that
/// has a revision to return to.
///
/// # Errors
/// See [`InstallError`].
pub async fn init(cluster: &Cluster, wanted: &Installation, check: FinalCheck<'_>) -> Result<Plan, InstallError> {
    let prepared = prepare(cluster, wanted).await.map(|prepared| (prepared.plan, prepared.installed));
    let is_new = prepared.as_ref().is_ok_and(|(_, installed)| image::is_new(&wanted.settings, installed.as_ref()));
    let installed = prepared.as_ref().ok().and_then(|(_, installed)| installed.as_ref());
    let needed = image::needed(&wanted.settings.image, installed);
    let plan = preflight::checked(cluster, wanted, prepared).await?;
    if plan.is_empty() {
        image::supply(cluster, wanted, false, &needed).await?;
        cluster.report(Event::planned(&plan));
        cluster.report(Event::UpToDate);
        let job = run::Job::of(wanted, run::Course::Init);
        run::levels(cluster, &plan, &job, &mut run::Journal::none(&wanted.options)).await?;
        return Ok(plan);
    }
    run::check_guards(&plan, &wanted.options)?;
    image::supply(cluster, wanted, is_new, &needed).await?;
    let made = run::make_namespace(cluster, &plan, &wanted.rendered.operator_namespace).await?;
    if !wanted.options.skip_checks {
        if is_new || image::changes_login(&plan) {
            image::trial::run(cluster, wanted).await?;
        }
        Box::pin(image::replacements::pull(cluster, &plan, &wanted.settings.image)).await?;
    }
    let dry_runs = DryRunCache::of(&plan);
    drop(plan);
    locked(cluster, &wanted.rendered.operator_namespace, async {
        // Plan again under the lock, and carry out that plan.
        let mut prepared = prepare_again(cluster, wanted, &dry_runs).await?;
        prepared.plan.made = usize::from(made);
        let plan = Box::pin(upgrade::carry_out(cluster, wanted, prepared, check)).await?;
        image::unpin_others(cluster, wanted, &needed).await;
        Ok(plan)
    })
    .await
}

/// Runs an operation while holding the lock.
async fn locked<T>(
    cluster: &Cluster,
    namespace: &str,
    run: impl Future<Output = Result<T, InstallError>>,
) -> Result<T, InstallError> {
    let lock = lock::take(cluster, namespace, &failpoint::identity()).await.map_err(InstallError::Lock)?;
    let result = tokio::select! {
        result = run => result,
        () = lock.lost() => return Err(InstallError::Lock(LockError::Lost)),
    };
    lock.release().await;
    result
}
