//! Metrics of the controller, under the reference's names.

use bko_farm_core::activity::ActiveReason;
use bko_farm_core::api::DiscardReason;
use bko_farm_core::sweep::Brake;
use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// Which way a daemon was scaled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelValue)]
pub enum Direction {
    /// From zero.
    #[expect(non_camel_case_types, reason = "the label's value")]
    up,
    /// To zero.
    #[expect(non_camel_case_types, reason = "the label's value")]
    down,
}

/// Labels of the scale counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct ScaleLabels {
    /// Which way.
    pub direction: Direction,
}

/// Why a daemon without registered builds was not taken down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelValue)]
pub enum Holder {
    /// BuildKit runs builds.
    #[expect(non_camel_case_types, reason = "the label's value")]
    builds,
    /// A client is connected through a gateway.
    #[expect(non_camel_case_types, reason = "the label's value")]
    stream,
    /// A companion or gateway does not answer, or the cluster does not act.
    #[expect(non_camel_case_types, reason = "the label's value")]
    silence,
}

impl From<&ActiveReason> for Holder {
    fn from(busy: &ActiveReason) -> Self {
        match busy {
            ActiveReason::Builds(_) | ActiveReason::JustBuilt => Self::builds,
            ActiveReason::Stream(_) => Self::stream,
            ActiveReason::Silent(_)
            | ActiveReason::GatewaySilent(..)
            | ActiveReason::GatewaysUnknown
            | ActiveReason::Reachable => Self::silence,
        }
    }
}

/// Labels of the deferral counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct DeferralLabels {
    /// What held the daemon.
    pub by: Holder,
}

/// Labels of the sweeper's brakes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct BrakeLabels {
    /// One of [`Brake::REASONS`].
    pub reason: &'static str,
}

/// Labels of the counter of discarded caches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct DiscardLabels {
    /// `requested`, `unused` or `over_limit`.
    pub reason: &'static str,
}

impl From<DiscardReason> for DiscardLabels {
    fn from(reason: DiscardReason) -> Self {
        let reason = match reason {
            DiscardReason::Requested => "requested",
            DiscardReason::Unused => "unused",
            DiscardReason::OverLimit => "over_limit",
        };
        Self { reason }
    }
}

/// Metrics of the controller.
#[derive(Debug, Default)]
pub struct Metrics {
    /// Whether this replica reconciles.
    pub leader: Gauge,
    /// Daemons in the phase `Failed`.
    pub daemons_failed: Gauge,
    /// Daemons that went to or left zero.
    pub scale_events: Family<ScaleLabels, Counter>,
    /// Snapshots that were requested.
    pub snapshots: Counter,
    /// Caches without a project at the last sweep.
    pub orphans: Gauge,
    /// Claims that the sweeper deleted.
    pub swept: Counter,
    /// Caches that were deleted on request or by expiry.
    pub discarded: Family<DiscardLabels, Counter>,
    /// The brake that stopped the last sweep.
    pub sweep_stopped: Family<BrakeLabels, Gauge>,
    /// Caches that are due to expire.
    pub caches_expiring: Gauge,
    /// Bytes by which the caches that are in use or exempt exceed `expiry.maxTotal`.
    pub cache_excess: Gauge,
    /// Daemons whose changed template waits for builds.
    pub rolls_held: Gauge,
    /// Daemons that hold a slot of the cold-start queue.
    pub daemons_starting: Gauge,
    /// Daemons that wait for one.
    pub daemons_queued: Gauge,
    /// Containers of daemons that were killed for memory.
    pub oom_kills: Counter,
    /// Scale-downs that were deferred because of unregistered activity.
    pub deferrals: Family<DeferralLabels, Counter>,
    /// Reconciles that succeeded.
    pub reconciles: Counter,
    /// Reconciles that failed and are tried again.
    pub reconcile_errors: Counter,
}

impl Metrics {
    /// Adds the metrics to a registry.
    pub fn register(&self, registry: &mut Registry) {
        // A series that exists from the start lets alerts tell "none" from "absent".
        for direction in [Direction::up, Direction::down] {
            drop(self.scale_events.get_or_create(&ScaleLabels { direction }));
        }
        for by in [Holder::builds, Holder::stream, Holder::silence] {
            drop(self.deferrals.get_or_create(&DeferralLabels { by }));
        }
        for reason in Brake::REASONS {
            drop(self.sweep_stopped.get_or_create(&BrakeLabels { reason }));
        }
        for reason in [DiscardReason::Requested, DiscardReason::Unused, DiscardReason::OverLimit] {
            drop(self.discarded.get_or_create(&DiscardLabels::from(reason)));
        }
        registry.register("buildkit_operator_leader", "Whether this replica reconciles", self.leader.clone());
        registry.register("buildkit_operator_daemons_failed", "Daemons that cannot start", self.daemons_failed.clone());
        registry.register("buildkit_operator_snapshots", "Snapshots that were requested", self.snapshots.clone());
        registry.register("buildkit_operator_orphaned_caches", "Caches without a project", self.orphans.clone());
        registry.register("buildkit_operator_swept_caches", "Claims that the sweeper deleted", self.swept.clone());
        registry.register(
            "buildkit_operator_caches_discarded",
            "Caches that were deleted on request or by expiry",
            self.discarded.clone(),
        );
        registry.register(
            "buildkit_operator_sweep_stopped",
            "Whether this brake stopped the last sweep",
            self.sweep_stopped.clone(),
        );
        self.register_expiry(registry);
        registry.register(
            "buildkit_operator_scale_events",
            "Daemons that went to or left zero",
            self.scale_events.clone(),
        );
        registry.register(
            "buildkit_operator_daemon_rolls_held",
            "Daemons whose changed pod template waits for builds to end",
            self.rolls_held.clone(),
        );
        registry.register(
            "buildkit_operator_daemons_starting",
            "Daemons that hold one of --max-cold-starts slots",
            self.daemons_starting.clone(),
        );
        registry.register(
            "buildkit_operator_daemons_queued",
            "Daemons that wait for a slot",
            self.daemons_queued.clone(),
        );
        registry.register(
            "buildkit_operator_daemon_oom_kills",
            "Containers of daemons that were killed for memory",
            self.oom_kills.clone(),
        );
        registry.register(
            "buildkit_operator_scale_down_deferrals",
            "Scale-downs put off because something holds the daemon that no entry stands for",
            self.deferrals.clone(),
        );
        registry.register("buildkit_operator_reconciles", "Reconciles that succeeded", self.reconciles.clone());
        registry.register(
            "buildkit_operator_reconcile_errors",
            "Reconciles that failed and are tried again",
            self.reconcile_errors.clone(),
        );
    }

    fn register_expiry(&self, registry: &mut Registry) {
        let help = "Caches that are due to expire";
        registry.register("buildkit_operator_expiring_caches", help, self.caches_expiring.clone());
        let help = "Bytes by which the caches that are in use or exempt exceed expiry.maxTotal";
        registry.register("buildkit_operator_cache_excess_bytes", help, self.cache_excess.clone());
    }
}

/// The project of a daemon.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct ProjectLabel {
    /// Its key.
    pub project: String,
}

/// Metrics of daemons, as their companions report them. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct DaemonMetrics {
    expiry: Family<[(&'static str, &'static str); 1], Gauge>,
    /// Builds that BuildKit runs.
    pub active_builds: Family<ProjectLabel, Gauge>,
}

impl DaemonMetrics {
    /// Makes the metrics and registers them.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let help = "Seconds until a certificate of the daemons expires";
        registry.register("buildkit_operator_cert_expiry_seconds", help, metrics.expiry.clone());
        let help = "Builds that BuildKit runs on the project's daemon";
        registry.register("buildkit_operator_daemon_active_builds", help, metrics.active_builds.clone());
        metrics
    }

    /// Sets the seconds that a certificate has left.
    pub fn expires(&self, certificate: &'static str, seconds: i64) {
        self.expiry.get_or_create(&[("certificate", certificate)]).set(seconds);
    }

    /// Sets a daemon's number of running builds; `None` if it is unknown.
    pub fn tell(&self, project: &str, active: Option<usize>) {
        let label = ProjectLabel { project: project.to_owned() };
        match active {
            Some(builds) => {
                self.active_builds.get_or_create(&label).set(i64::try_from(builds).unwrap_or(i64::MAX));
            }
            None => drop(self.active_builds.remove(&label)),
        }
    }
}
