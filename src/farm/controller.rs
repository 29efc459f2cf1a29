//! The reconcile: observe → validate → build → apply → status, for one project
//! at a time, many projects at once, on the leader only.
//!
//! A pass reads the caches into a [`pass::Observed`], and [`pass`] decides. Writes take
//! time, so the steps after a write read again: the status must show the daemon as
//! it is then, and [`scale`] must notice a build that arrives meanwhile.

mod announce;
mod apply;
pub mod caches;
mod certificate;
mod cold_starts;
pub mod companion_poller;
mod crowding;
mod dedup;
mod discard;
mod disruption_budget;
mod endpoint;
mod erase;
mod expiry;
mod export_grant;
mod fanout;
pub mod gateways;
mod generations;
mod isolation;
mod lost_node;
pub mod metrics;
mod notify;
pub mod provisioner;
mod report;
mod requests;
mod roll;
mod safeguards;
pub mod scale;
pub mod seeds;
mod snapshots;
pub mod sources;
mod sweeper;
mod volume;
pub mod writer;

use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bko_core::certificate::derived::DeriveError;
use bko_farm_core::api::BuildProject;
use bko_farm_core::build;
use bko_farm_core::certificates::SignError;
use bko_farm_core::config::DataPath;
use bko_farm_core::expiry::Plan;
use bko_farm_core::pass;
use bko_farm_core::project;
use bko_farm_core::queue::Queue;
use bko_farm_core::settings::Settings;
use bko_farm_core::snapshot;
use bko_farm_core::validate::{Invalid, servable, validate};
use bko_runtime::controller::{self, PassError};
use bko_runtime::lock;
use bko_runtime::queue::{self as work, Key, Next};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Node, PersistentVolume, PersistentVolumeClaim, Secret, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::DynamicObject;
use kube::{Api, Client, ResourceExt};
use tokio::sync::Semaphore;
use tokio::time::{Instant, MissedTickBehavior, interval};

use caches::Caches;
use companion_poller::CompanionPoller;
use dedup::Dedup;
use metrics::Metrics;
use notify::Notifier;
use requests::{describe, is_conflict};
use sources::ActivityPoller;
use writer::{WriteError, Writer};

/// What a reconcile works with.
pub struct Controller {
    view: Arc<Caches>,
    writer: Arc<Writer>,
    settings: Arc<Settings>,
    metrics: Arc<Metrics>,
    sets: Api<StatefulSet>,
    services: Api<Service>,
    secrets: Api<Secret>,
    slices: Api<EndpointSlice>,
    projects: Api<BuildProject>,
    claims: Api<PersistentVolumeClaim>,
    volumes: Api<PersistentVolume>,
    nodes: Api<Node>,
    maps: Api<ConfigMap>,
    snapshots: Api<DynamicObject>,
    refusals: volume::Refusals,
    budgets: Api<PodDisruptionBudget>,
    notifier: Notifier,
    memory: Mutex<Dedup>,
    cold_starts: Mutex<Queue>,
    /// The queue counts its time from here.
    origin: Instant,
    /// Container exits before this time are ignored.
    begun: Timestamp,
    activity: Arc<ActivityPoller>,
    figures: Arc<CompanionPoller>,
    going_down: Semaphore,
    restarting: Semaphore,
}

/// The sources of information about daemon activity.
pub struct Pollers {
    /// Asked before a daemon is taken down.
    pub activity: Arc<ActivityPoller>,
    /// Asks in the background.
    pub figures: Arc<CompanionPoller>,
}

/// Why a reconcile is tried again.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReconcileError {
    /// An object could not be written or read.
    #[error("{verb} {object}: {}", describe(.source))]
    Object {
        /// The verb of the request.
        verb: &'static str,
        /// The object of the request.
        object: String,
        /// The API server's answer.
        source: Box<kube::Error>,
    },
    /// The decision was made under an older epoch of the gate.
    #[error("another replica is ahead: {0} has a later epoch of the gate")]
    Overtaken(String),
    /// The daemon's client authority could not be made.
    #[error(transparent)]
    Trust(DeriveError),
    /// The certificate that names all daemons cannot be read.
    #[error("{0}")]
    Wildcard(String),
    /// The daemon's own certificate could not be made.
    #[error(transparent)]
    Sign(SignError),
    /// The API server would not keep what confines the daemon. The status says so.
    #[error("{0}")]
    Unsafe(String),
    /// The status could not be written.
    #[error(transparent)]
    Status(#[from] WriteError),
}

impl ReconcileError {
    /// Whether somebody else wrote in between.
    fn is_overtaken(&self) -> bool {
        match self {
            Self::Object { source, .. } => is_conflict(source),
            Self::Overtaken(_) => true,
            Self::Trust(_) | Self::Wildcard(_) | Self::Sign(_) | Self::Unsafe(_) | Self::Status(_) => false,
        }
    }
}

/// How many projects are reconciled at once, and how many of them may be scaling down, which takes seconds.
const CONCURRENCY: usize = 48;
const GOING_DOWN: usize = 32;
const RETRY: Duration = Duration::from_secs(2);
const RETRY_OVERTAKEN: Duration = Duration::from_millis(100);
const RETRY_UNSAFE: Duration = Duration::from_secs(60);
const STATUS_BUDGET: Duration = Duration::from_secs(30);

impl Controller {
    /// A controller over the given caches.
    pub fn new(
        client: Client,
        view: Arc<Caches>,
        writer: Arc<Writer>,
        settings: Arc<Settings>,
        metrics: Arc<Metrics>,
        Pollers { activity, figures }: Pollers,
    ) -> Arc<Self> {
        let namespace = settings.namespace.clone();
        Arc::new(Self {
            view,
            writer,
            metrics,
            sets: Api::namespaced(client.clone(), &namespace),
            services: Api::namespaced(client.clone(), &namespace),
            secrets: Api::namespaced(client.clone(), &namespace),
            slices: Api::namespaced(client.clone(), &namespace),
            projects: Api::namespaced(client.clone(), &namespace),
            claims: Api::namespaced(client.clone(), &namespace),
            volumes: Api::all(client.clone()),
            nodes: Api::all(client.clone()),
            maps: Api::namespaced(client.clone(), &namespace),
            snapshots: Api::namespaced_with(client.clone(), &namespace, &snapshot::object::resource()),
            refusals: volume::Refusals::default(),
            budgets: Api::namespaced(client.clone(), &namespace),
            notifier: Notifier::start(client),
            memory: Mutex::default(),
            cold_starts: Mutex::new(Queue::new(settings.max_cold_starts)),
            #[expect(clippy::disallowed_methods, reason = "slots expire on the monotonic clock")]
            origin: Instant::now(),
            begun: settings.clock.now(),
            activity,
            figures,
            restarting: Semaphore::new(settings.max_cold_starts.get().div_ceil(2).min(GOING_DOWN)),
            going_down: Semaphore::new(GOING_DOWN),
            settings,
        })
    }

    /// Reconciles for one term as the leader. It never returns; drop it when the lead is lost.
    pub async fn lead(self: Arc<Self>) {
        self.view.synced().await;
        let (mut changes, mut known) = self.view.changes();
        let _term = Term(&self);
        self.metrics.leader.set(1);
        self.restore_queue();
        let (queue, key) = (work::Queue::default(), |name| Key::new(&self.settings.namespace, name));
        // Active projects come first: the last leader may have ended in the middle of their pass.
        known.sort_by_cached_key(|name| !self.is_active(name));
        queue.add_background(known.into_iter().map(key));
        let feed = async {
            let mut ticks = interval(cold_starts::TICK);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                tokio::select! {
                    biased;
                    _ = ticks.tick() => {
                        self.hand_out_slots();
                        self.count_failed();
                    }
                    Some(name) = changes.recv() => {
                        self.track_start(&name);
                        queue.add(key(name));
                    }
                }
            }
        };
        let errors = self.metrics.reconcile_errors.clone();
        let passes = controller::Controller::new("BuildProject", &queue, CONCURRENCY)
            .retrying_after(RETRY_OVERTAKEN, RETRY)
            .counting_failures(move || _ = errors.inc())
            .run(|key| self.clone().pass(key.name));
        futures::join!(feed, passes, self.sweep(), self.make_way(), self.prune_sleepers(), self.expire_caches());
    }

    /// Reconciles a project, and says when to do so again.
    async fn pass(self: Arc<Self>, name: String) -> Result<Next, PassError> {
        let Some(project) = self.view.project(&name) else { return Ok(Next::Done) };
        match reconcile(&project, &self).await {
            Ok(again) => {
                self.metrics.reconciles.inc();
                Ok(again.into())
            }
            // The watch brings the newer copy.
            Err(error) if error.is_overtaken() => Err(PassError::Conflict),
            Err(ReconcileError::Unsafe(_)) => Ok(Next::After(RETRY_UNSAFE)),
            Err(error) => {
                self.yield_slot(&project, &error);
                Err(PassError::Failed(error.to_string()))
            }
        }
    }

    fn memory(&self) -> MutexGuard<'_, Dedup> {
        lock(&self.memory)
    }

    fn count_failed(&self) {
        let failed = self.view.projects().state().iter().filter(|it| project::has_failed(it)).count();
        self.metrics.daemons_failed.set(i64::try_from(failed).unwrap_or(i64::MAX));
    }

    fn count_held(&self, rolls: usize) {
        self.metrics.rolls_held.set(i64::try_from(rolls).unwrap_or(i64::MAX));
    }

    fn error(verb: &'static str, object: String) -> impl FnOnce(kube::Error) -> ReconcileError {
        move |source| ReconcileError::Object { verb, object, source: Box::new(source) }
    }
}

/// Clears what only a leader knows when its term ends.
struct Term<'a>(&'a Controller);

impl Drop for Term<'_> {
    fn drop(&mut self) {
        self.0.metrics.leader.set(0);
        self.0.metrics.daemons_failed.set(0);
        self.0.drop_queue();
        self.0.count_sweep(0, None);
        self.0.count_expiry(&Plan::default());
    }
}

/// One pass over one project. Returns when to look again.
async fn reconcile(project: &BuildProject, ctx: &Controller) -> Result<Option<Duration>, ReconcileError> {
    ctx.track_start(&project.name_any());
    if bko_farm_core::discard::copies::is_seeded_unasked(project, &ctx.settings) {
        ctx.discard_copy(project).await?;
    }
    let is_discarded = bko_farm_core::discard::pending(project).is_some();
    if is_discarded && let ControlFlow::Break(again) = Box::pin(ctx.discard(project)).await? {
        return Ok(again);
    }
    let valid = validate(project);
    let valid = match valid.and_then(|valid| servable(valid.spec.arch, &ctx.settings).map(|()| valid)) {
        Ok(valid) => valid,
        Err(Invalid::Deleting) => {
            ctx.count_held(ctx.memory().forget(&project.name_any()));
            return Ok(None);
        }
        Err(invalid) => {
            ctx.report_invalid(project, &invalid).await?;
            // Its discard continues when its last entry has expired.
            return Ok(pass::next_change(project, &ctx.settings, ctx.settings.clock.now()).filter(|_| is_discarded));
        }
    };
    let (base, fault) = ctx.view.base();
    let observed = ctx.view.observe(&valid);
    if let Some(left) = ctx.awaits_first_build(&valid, &observed).or_else(|| ctx.awaits_watches(&valid, &observed)) {
        return Ok(Some(left));
    }
    let made = build::with_claim(&ctx.settings, observed.set.as_ref().map(|set| set.has_claim()));
    let mut resources = build::build(&valid, &made, &base, observed.capacity);
    if ctx.settings.identity.data_path == DataPath::Project {
        let seeds = ctx.view.seeds.known();
        // No daemon falls back to the shared authority. Every project is queued when the seeds come.
        if seeds.is_empty() {
            return Ok(None);
        }
        build::trust::confine(&mut resources.stateful_set, &project.metadata, &seeds).map_err(ReconcileError::Trust)?;
    }
    // These futures are large. Boxed, they take no memory while a pass waits for its report.
    let Some(scaled) = Box::pin(ctx.apply(&valid, observed, resources)).await? else {
        return Ok(None);
    };
    let now = ctx.settings.clock.now();
    let budget = ctx.keep_budget(&valid, scaled.replicas, now).await;
    let volume = Box::pin(ctx.keep_volume(&valid)).await;
    let tolerate_for = ctx.report(&valid, scaled.replicas, fault).await?;
    let clones = Box::pin(ctx.fan_out(&valid)).await?;
    Box::pin(ctx.announce(&valid)).await;
    let again = [pass::next_change(project, &ctx.settings, now), scaled.again, budget, volume, tolerate_for, clones];
    Ok(again.into_iter().flatten().min())
}
