//! One server of the control plane, as `server.rs` composes it, without its
//! listeners: controller and routing API over one set of caches.

use std::sync::Arc;
use std::time::Duration;

use bko_base::clock::Clock;
use bko_farm::route::{self, Auth, Config, RateLimit, Router, TrustedProxies};
use bko_farm::{
    ActivityPoller, ActivitySources, Caches, CompanionPoller, Controller, ControllerMetrics, DaemonMetrics, Farm,
    Pollers, Writer,
};
use bko_farm_core::config::{DataPath, S3, Snapshots, Sweep, SweepMode};
use bko_farm_core::settings::Settings;
use bko_runtime::lease;
use bko_runtime::server::while_leading;
use bko_simulation::{Condition, Node, connect, seconds};
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::farm::context::World;

/// Idle time after which a daemon goes to zero.
pub(crate) const IDLE: Duration = Duration::from_secs(30);

/// A limit of builds in flight that a burst reaches.
pub(crate) const FEW_INFLIGHT: usize = 3;

pub(crate) const KEEP_SNAPSHOTS: usize = 2;
pub(crate) const SWEEP_EVERY: Duration = Duration::from_secs(30);
pub(crate) const SWEEP_MIN_AGE: Duration = Duration::from_secs(120);

/// Time after which an unused cache expires, in the worlds where caches do.
pub(crate) const UNUSED_FOR: Duration = Duration::from_secs(60);

/// The whole time that one route may take.
const ROUTE_WAIT: Duration = Duration::from_secs(60);

/// A running server.
pub(crate) struct Replica {
    pub(crate) node: Arc<Node>,
    pub(crate) router: Router,
    view: Arc<Caches>,
    pub(crate) leading: watch::Receiver<bool>,
    leaving: CancellationToken,
    closing: CancellationToken,
}

impl Replica {
    /// Starts the process on a machine; `observe` is told whether it leads.
    pub(crate) fn start(
        world: &Arc<World>,
        node: Arc<Node>,
        identity: String,
        observe: impl FnMut(bool) + Send + 'static,
    ) -> Self {
        let client = connect(world, &node, "buildkit-builds");
        let clock = {
            let node = Arc::clone(&node);
            Clock::new(move || node.time())
        };
        let settings = Arc::new(settings(world, clock.clone()));
        let (leaving, closing) = (CancellationToken::new(), CancellationToken::new());
        let view = Caches::start(&client, &settings, "buildkitd-config", &closing);
        let writer = Writer::new(client.clone(), view.clone(), settings.clone());
        // Daemons here have no companions that could be asked for figures.
        let figures = CompanionPoller::new(view.clone(), DaemonMetrics::register(&mut Registry::default()));
        let (known, writes) = (view.clone(), writer.clone());
        let farm = Farm::new(client.clone(), known, writes, figures.clone(), settings.clone(), ROUTE_WAIT);
        let config = Config {
            auth: Auth { open: true, ..Auth::default() },
            rate: RateLimit::new(0.0, 0).unwrap(),
            source_rate: RateLimit::new(0.0, 0).unwrap(),
            route_wait: ROUTE_WAIT,
            require_build_id: false,
            trusted_proxies: TrustedProxies::default(),
            max_conns: 0,
        };
        let router = Router::new(config, Arc::new(farm), route::Metrics::default(), None);
        let ((sender, elected), (relay, leading)) = (watch::channel(false), watch::channel(false));
        tokio::spawn(tell(elected, relay, observe));
        let lease = lease::Config { namespace: "buildkit-operator".into(), name: "leader".into(), identity, clock };
        tokio::spawn(lease::run(
            client.clone(),
            lease,
            bko_runtime::election::Timing::default(),
            sender,
            leaving.clone(),
        ));
        let sources = ActivitySources { namespace: "buildkit-operator".into(), port: 8081, token: None, own: None };
        let activity = ActivityPoller::start(client.clone(), view.clone(), sources, leaving.clone());
        let (metrics, seen) = (Arc::new(ControllerMetrics::default()), Pollers { activity, figures });
        let controller = Controller::new(client, view.clone(), writer, settings, metrics, seen);
        tokio::spawn(while_leading(leading.clone(), move || controller.clone().lead()));
        Self { node, router, view, leading, leaving, closing }
    }

    /// Whether clients are sent here.
    pub(crate) fn serves(&self) -> bool {
        use futures::FutureExt;
        self.node.condition() != Condition::Dead && self.view.synced().now_or_never().is_some()
    }

    /// Ends the process at once.
    pub(crate) fn crash(&self) {
        self.node.set(Condition::Dead);
        self.leaving.cancel();
        self.closing.cancel();
    }

    /// Ends the process as a cluster would: the lease is given back first.
    pub(crate) async fn terminate(&self) {
        self.leaving.cancel();
        seconds(15).await;
        self.crash();
    }
}

fn settings(World { temper, theme, .. }: &World, clock: Clock) -> Settings {
    let mut settings = Settings {
        idle: IDLE,
        fork_idle: IDLE / 2,
        adaptive_idle_max: Duration::ZERO,
        max_build: temper.max_build(),
        max_inflight: temper.max_inflight,
        max_cold_starts: temper.slots.try_into().unwrap(),
        clock,
        ..Settings::default()
    };
    // The model has no Secrets.
    settings.identity.data_path = DataPath::Shared;
    if temper.volumes {
        let every_seconds = if temper.snapshots { 20 } else { 0 };
        settings.snapshots =
            Snapshots { class: "csi".to_owned(), keep: KEEP_SNAPSHOTS, every_seconds, seed_forks: true };
        settings.sweep = Sweep { mode: SweepMode::Delete, every: SWEEP_EVERY, min_age: SWEEP_MIN_AGE };
    }
    if theme.discards() {
        // No request goes to the bucket: the ledger stands in for it.
        settings.cold_cache = Some(S3 {
            bucket: "layers".to_owned(),
            region: "us-east-1".to_owned(),
            endpoint: String::new(),
            creds_secret: String::new(),
            shared_key: true,
            cache_export_interval: Duration::from_secs(30),
        });
    }
    if theme.expires() {
        let one_cache = u64::try_from(settings.cache_volume_gi).unwrap() << 30;
        settings.expiry.unused_for = Some(UNUSED_FOR);
        settings.expiry.max_total = temper.capped.then_some(one_cache);
        settings.expiry.grace = Duration::from_secs(8);
    }
    settings
}

/// Tells the controller whether it leads, and the observer. A watch channel wakes
/// those who wait in an order that it draws itself: here each has one.
async fn tell(mut elected: watch::Receiver<bool>, relay: watch::Sender<bool>, mut observe: impl FnMut(bool)) {
    while elected.changed().await.is_ok() {
        let leads = *elected.borrow_and_update();
        relay.send_replace(leads);
        observe(leads);
    }
}
