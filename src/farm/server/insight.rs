//! The role `insight`: the collector over read-only watches, and the listener for the console's questions.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use bko_base::quantity::Quantity;
use bko_farm_core::api::BuildProject;
use bko_farm_core::build::DAEMON_SELECTOR;
use bko_farm_core::build::pod::FEED_PORT;
use bko_farm_core::cached::CachedPod;
use bko_farm_core::config::SMALLEST_HISTORY;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::settings::Settings;
use bko_farm_history::collector::{Collector, Config};
use bko_farm_history::remote::RemoteFeed;
use bko_farm_history::{questions, transfer};
use bko_farm_history_core::bounds::Bounds;
use bko_farm_history_core::feed::Feed;
use bko_runtime::http::{self, Timeouts};
use bko_runtime::internal::{self, InternalToken};
use bko_runtime::listen::ListenAddress;
use bko_runtime::server::Server;
use bko_runtime::watches::{self, Cache, Signal, Source};
use clap::{Args, value_parser};
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{ServerError, listen};
use crate::controller::sources::companion_of;

/// Connections of all consoles together.
const CONNECTIONS: usize = 256;

/// Flags of the role `insight`.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Insight")]
pub struct InsightArgs {
    /// Address at which the console queries the build history
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(8083))]
    insight_listen: ListenAddress,
    /// Token that the console must send to that address
    #[arg(long, env = "BUILDKIT_OPERATOR_INSIGHT_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    insight_token: Option<InternalToken>,
    /// Folder with the client certificate for connecting to companions: ca.pem, cert.pem and key.pem, or ca.crt,
    /// tls.crt and tls.key
    #[arg(long, value_name = "FOLDER", default_value = "/etc/buildkit-operator/insight")]
    insight_tls_dir: PathBuf,
    /// Folder of the history, which one process uses at a time
    #[arg(long, value_name = "FOLDER")]
    history_dir: Option<PathBuf>,
    /// Size of the history's volume; the history uses at most 80% of it
    #[arg(long, value_name = "SIZE", default_value = "10Gi", value_parser = volume)]
    history_size: u64,
    /// Number of days to keep a build
    #[arg(long, value_name = "DAYS", default_value_t = Bounds::default().build_days,
          value_parser = value_parser!(u32).range(1..=3650))]
    history_build_days: u32,
    /// Number of builds to keep per project
    #[arg(long, value_name = "N", default_value_t = Bounds::default().builds_per_project,
          value_parser = value_parser!(u32).range(1..=100_000))]
    history_builds_per_project: u32,
    /// Number of days to keep a build's log
    #[arg(long, value_name = "DAYS", default_value_t = Bounds::default().log_days,
          value_parser = value_parser!(u32).range(1..=3650))]
    history_log_days: u32,
    /// Maximum total size of the compressed logs
    #[arg(long, value_name = "SIZE", default_value = "5Gi", value_parser = size)]
    history_log_size: u64,
}

fn size(text: &str) -> Result<u64, &'static str> {
    Quantity::parse(text).and_then(|size| size.units().try_into().ok()).ok_or("must be a size such as 10Gi")
}

fn volume(text: &str) -> Result<u64, &'static str> {
    Some(size(text)?).filter(|bytes| *bytes >= SMALLEST_HISTORY).ok_or("must be at least 256Mi")
}

impl InsightArgs {
    /// A flag that the role cannot do without, if one is left out.
    pub(super) fn missing(&self) -> Option<&'static str> {
        let folder = self.history_dir.is_none().then_some("--history-dir");
        folder.or(self.insight_token.is_none().then_some("--insight-token"))
    }

    fn bounds(&self) -> Bounds {
        Bounds {
            file_bytes: self.history_size / 5 * 4,
            build_days: self.history_build_days,
            builds_per_project: self.history_builds_per_project,
            log_days: self.history_log_days,
            log_bytes: self.history_log_size,
            ..Bounds::default()
        }
    }
}

/// The role, its address bound.
pub(super) struct InsightRole {
    listener: TcpListener,
    args: InsightArgs,
}

impl InsightRole {
    pub(super) fn bind(args: &InsightArgs) -> Result<Self, ServerError> {
        Ok(Self { listener: listen(args.insight_listen, "--insight-listen")?, args: args.clone() })
    }

    pub(super) fn serve(self, server: &Server, settings: Arc<Settings>, registry: &mut Registry, tasks: &TaskTracker) {
        let Self { listener, args } = self;
        let (bounds, namespace) = (args.bounds(), settings.namespace.clone());
        let folder = args.history_dir.unwrap_or_default();
        let collector = Collector::new(Config { folder, bounds, settings, has_room: Box::new(|| true) }, registry);
        let routes = questions::router(collector.clone()).merge(transfer::router(collector.clone()));
        let routes = internal::guarded(args.insight_token, routes);
        let limits = http::Bounds::new("insight", Timeouts::new(transfer::LONGEST_WORK), CONNECTIONS);
        let closing = &server.shutdown.closing;
        tasks.spawn(http::run(listener, routes, limits, None, closing.clone()));
        server.readiness.set("insight", false);
        let collect = collect(server.clone(), namespace, args.insight_tls_dir, collector);
        tasks.spawn(closing.clone().run_until_cancelled_owned(collect));
    }
}

/// Shows the collector every version of every project, and the companions that run.
async fn collect(server: Server, namespace: String, tls: PathBuf, collector: Arc<Collector>) {
    let projects = Cache::<BuildProject>::new(Source::of::<BuildProject>());
    projects.subscribe(&collector, |collector, old, new| match (old, new) {
        (_, Some(project)) => collector.project(project),
        (Some(gone), None) => collector.removed(&gone.spec.key),
        (None, None) => {}
    });
    let labels = Some(DAEMON_SELECTOR.to_owned());
    let pods = Cache::<CachedPod>::new(Source { labels, ..Source::of::<Pod>() });
    let (moved, filled) = (Arc::new(Notify::new()), CancellationToken::new());
    pods.subscribe(&moved, |moved, _, _| moved.notify_one());
    let both = vec![projects.watch(&server.client, Some(&namespace)), pods.watch(&server.client, Some(&namespace))];
    let watch = watches::merge(both).for_each(|signal| {
        if signal == Signal::Filled {
            filled.cancel();
        }
        std::future::ready(())
    });
    let work = async {
        // Before that, every running build would seem lost.
        filled.cancelled().await;
        server.readiness.set("insight", true);
        let mut feeds = Feeds { namespace: &namespace, tls, known: HashMap::new() };
        collector.daemons(feeds.of(&pods.all()));
        let follow = async {
            loop {
                moved.notified().await;
                collector.daemons(feeds.of(&pods.all()));
            }
        };
        tokio::join!(follow, collector.clone().run());
    };
    tokio::join!(watch, work);
}

/// One feed for each pod, for as long as its daemon runs.
struct Feeds<'a> {
    namespace: &'a str,
    tls: PathBuf,
    known: HashMap<(String, SocketAddr), (String, Arc<dyn Feed>)>,
}

impl Feeds<'_> {
    fn of(&mut self, pods: &[Arc<CachedPod>]) -> Vec<(String, Arc<dyn Feed>)> {
        let mut before = std::mem::take(&mut self.known);
        let feed = |pod: &Arc<CachedPod>| {
            let key: ProjectKey = pod.metadata.labels.project_key.as_ref()?.parse().ok()?;
            let place = (pod.metadata.uid.clone()?, SocketAddr::new(companion_of(pod)?, FEED_PORT));
            let feed = before.remove(&place).unwrap_or_else(|| {
                let name = format!("{}.{}.svc", key.daemon(), self.namespace);
                (key.to_string(), Arc::new(RemoteFeed::new(place.1, name, self.tls.clone())) as Arc<dyn Feed>)
            });
            Some((place, feed))
        };
        self.known = pods.iter().filter_map(feed).collect();
        self.known.values().cloned().collect()
    }
}
