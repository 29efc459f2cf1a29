//! What the endpoints of apps share in one process: a console, or a command line with a kubeconfig.
//! IO: a console's watches of all Apps, their namespaces and all that holds their data.

mod lineage;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::{Arc, LazyLock, Mutex, Weak};
use std::time::{Duration, Instant};

use bko_api::{Call, Caller, Endpoint, Host, Reason, Right, Running};
use bko_api_client::Transport;
use bko_apps_core::api::{App, MANAGER, label};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::limited::Rights;
use bko_apps_core::{preview, project};
use bko_apps_notify::{Ledger, Stored};
use bko_base::clock::Clock;
use bko_runtime::lock;
use bko_runtime::watches::{Cache, Signal, Source};
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, future};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::{Api, Client, ResourceExt as _};
use tokio::sync::watch;

use self::lineage::Lineage;
use crate::data::ops::safety::{Installation, Objects};
use crate::import::catalogue::CatalogueCache;
use crate::logs::ops::erase::BuildLogs;
use crate::logs::ops::logs::Listing;
use crate::ops::{Context, Event, Outcome, because, instant};
use crate::projects::ops::health::ControllerState;
use crate::projects::ops::kept::{self, KeptProject};
use crate::projects::ops::snapshot::{Snapshot, Snapshots};
use crate::projects::ops::{inspect, rights};

/// How long a call waits for a watch's first list.
const FILL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long all callers share what was read of the installation's settings, backups and notifications.
const INSTALLATION_KEPT: Duration = Duration::from_secs(15);
/// Home waits for the state of notifications, and can do without it.
const NOTIFICATIONS_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Console {
    pub(crate) client: Client,
    /// How many projects a person may create who is no platform-admin. None for any number.
    pub(crate) max_projects: Option<NonZeroUsize>,
    pub(crate) catalogue: CatalogueCache,
    process: Process,
    /// By project, while somebody follows its logs.
    listings: Mutex<BTreeMap<String, Weak<Listing>>>,
    snapshots: Snapshots,
    installation: Shared<Installation>,
    notifications: Shared<Option<Ledger>>,
}

/// A value that all callers share, with the time at which it was read. It is locked while the next is read.
#[derive(Default)]
struct Shared<T>(tokio::sync::Mutex<Option<(Instant, Arc<T>)>>);

impl<T> Shared<T> {
    /// `read` runs only if the value is older than [`INSTALLATION_KEPT`].
    async fn get(&self, read: impl Future<Output = T>) -> Arc<T> {
        let mut kept = self.0.lock().await;
        if let Some((_, value)) = kept.as_ref().filter(|(since, _)| since.elapsed() < INSTALLATION_KEPT) {
            return value.clone();
        }
        let value = Arc::new(read.await);
        *kept = Some((instant(), value.clone()));
        value
    }
}

enum Process {
    /// It has more rights than its callers, and answers lists from its watches.
    Server {
        apps: Watched<App>,
        namespaces: Watched<Namespace>,
        /// One for each kind of [`DataKind::ALL`], in that order.
        data: Vec<Watched<BackupSource>>,
        lease: Box<Cache<Lease>>,
        clock: Clock,
    },
    /// It has its user's rights, which the API server judges. Its app has the user's own sink of events.
    CommandLine(Option<Context>),
}

/// A cache, and whether it has had its first list.
#[derive(Clone)]
struct Watched<K> {
    cache: Cache<K>,
    is_filled: watch::Receiver<bool>,
}

pub(crate) fn start(host: Host<'_>) -> anyhow::Result<Running> {
    let client = host.server.client.clone();
    let (apps, watch_apps) = Watched::start(&client, Cache::new(Source::of::<App>()));
    let of_projects = Source { labels: Some(label::APP.into()), ..Source::of::<Namespace>() };
    let (namespaces, watch_namespaces) = Watched::start(&client, Cache::new(of_projects));
    let watched = DataKind::ALL.map(|kind| Watched::start(&client, Cache::new(Source::keeping_kind(kind.resource()))));
    let (data, mut watches): (Vec<_>, Vec<_>) = watched.into_iter().unzip();
    watches.extend([watch_apps, watch_namespaces]);
    let lease = Box::new(Cache::new(Source { name: Some(MANAGER), ..Source::of::<Lease>() }));
    let watch_lease = lease.watch(&client, Some(NAMESPACE)).for_each(|_| future::ready(())).boxed();
    let work = future::join(future::join_all(watches), watch_lease).map(drop);
    let lineage = Lineage::new(client.clone(), apps.clone(), namespaces.clone());
    host.log_keeper.get_or_init(|| Arc::new(BuildLogs(client.clone())));
    let max_projects = bko_base::json::from_value(&host.settings["maxProjects"])?;
    let process = Process::Server { apps, namespaces, data, lease, clock: host.server.clock.clone() };
    let console = Console { max_projects, ..Console::new(client, process) };
    let part = Running { work: work.boxed(), projects: Some(Arc::new(lineage)), ..Running::new(console) };
    Ok(if host.settings["edge"] == true { bko_apps_gate::with_edge(part, host.server, host.registry) } else { part })
}

impl<K: Send + Sync + 'static> Watched<K> {
    fn start(client: &Client, cache: Cache<K>) -> (Self, BoxFuture<'static, ()>) {
        let (filled, is_filled) = watch::channel(false);
        let work = cache.watch(client, None).for_each(move |signal| {
            filled.send_modify(|filled| *filled |= signal == Signal::Filled);
            future::ready(())
        });
        (Self { cache, is_filled }, work.boxed())
    }

    async fn filled(&self, plural: &str) -> Outcome<&Cache<K>> {
        let mut is_filled = self.is_filled.clone();
        drop(tokio::time::timeout(FILL_TIMEOUT, is_filled.wait_for(|is| *is)).await);
        if !*self.is_filled.borrow() {
            let why = format!("the console has not been able to list the {plural} yet");
            return Err(because(Reason::Unavailable, why).hint("see `bko-install cluster check`"));
        }
        Ok(&self.cache)
    }
}

/// Of a preview. Only its namespace is believed, since a developer's kubeconfig can label an App.
fn parent(namespaces: &Cache<Namespace>, name: &str) -> Option<String> {
    preview::parent(&namespaces.get("", &project::namespace(name))?.metadata).map(str::to_owned)
}

impl Console {
    fn new(client: Client, process: Process) -> Self {
        let (listings, snapshots, installation, notifications, catalogue) = Default::default();
        Self { client, max_projects: None, catalogue, process, listings, snapshots, installation, notifications }
    }

    /// The way to the endpoints for somebody who has a kubeconfig.
    pub(crate) fn in_process(client: Client, app: Option<Context>) -> Transport {
        static ENDPOINTS: LazyLock<Vec<Endpoint>> = LazyLock::new(super::routes::endpoints);
        Transport::InProcess(&ENDPOINTS, Arc::new(Self::new(client, Process::CommandLine(app))))
    }

    /// All Apps.
    pub(crate) async fn apps(&self) -> Outcome<Vec<Arc<App>>> {
        Ok(match &self.process {
            Process::Server { apps, .. } => apps.filled("apps").await?.all(),
            Process::CommandLine(_) => inspect::apps(self.client.clone()).await?.into_iter().map(Arc::new).collect(),
        })
    }

    /// Whether a caller may view a project, which may be a preview.
    pub(crate) fn lets_view(&self, caller: &Caller, project: Option<&str>) -> bool {
        let Process::Server { namespaces, .. } = &self.process else { return caller.may(Right::View, project) };
        let parent = project.and_then(|name| parent(&namespaces.cache, name));
        match project.zip(parent) {
            Some((name, parent)) => bko_api::inheriting(caller.clone(), name, &parent).may(Right::View, project),
            None => caller.may(Right::View, project),
        }
    }

    /// All that holds data.
    pub(crate) async fn data(&self) -> Outcome<Objects> {
        let Process::Server { data, .. } = &self.process else { return Objects::read(&self.client, None).await };
        let mut objects = Objects { apps: self.apps().await?, data: Vec::new() };
        for (kind, watched) in DataKind::ALL.into_iter().zip(data) {
            objects.data.extend(watched.filled(&format!("{kind} objects")).await?.all());
        }
        Ok(objects)
    }

    /// Whether a controller keeps the statuses current.
    pub(crate) async fn controller(&self) -> Outcome<ControllerState> {
        let Process::Server { lease, clock, .. } = &self.process else {
            return ControllerState::read(&self.client).await;
        };
        Ok(ControllerState::of(lease.get(NAMESPACE, MANAGER).as_deref(), clock.now()))
    }

    /// What the installation backs up.
    pub(crate) async fn installation(&self) -> Arc<Installation> {
        self.installation.get(Box::pin(Installation::read(&self.client))).await
    }

    /// The notifier's ledger, or none if it cannot be read.
    pub(crate) async fn notifications(&self) -> Arc<Option<Ledger>> {
        let read = async {
            let maps = Api::<ConfigMap>::namespaced(self.client.clone(), NAMESPACE);
            let map = tokio::time::timeout(NOTIFICATIONS_TIMEOUT, maps.get(bko_apps_notify::NAME)).await.ok()?.ok()?;
            Some(Stored::from(map).ledger)
        };
        self.notifications.get(Box::pin(read)).await
    }

    /// The kept projects that a caller may see.
    pub(crate) async fn kept(&self, caller: &Caller) -> Outcome<Vec<KeptProject>> {
        let Process::Server { apps, namespaces, .. } = &self.process else {
            return kept::list(self.client.clone()).await;
        };
        let (apps, namespaces) = (apps.filled("apps").await?, namespaces.filled("namespaces").await?.all());
        let has_app = |namespace: &str, name: &str| apps.get(namespace, name).is_some();
        Ok(kept::among(namespaces.iter().map(Arc::as_ref), has_app, Some(caller)))
    }

    pub(crate) fn listing(&self, project: &str) -> Arc<Listing> {
        let mut all = lock(&self.listings);
        all.retain(|_, listing| listing.strong_count() > 0);
        let listing = all.get(project).and_then(Weak::upgrade).unwrap_or_default();
        all.insert(project.into(), Arc::downgrade(&listing));
        listing
    }
}

/// Who has signed in at the console. There is nobody for a kubeconfig.
pub(crate) fn signed_in(call: &Call) -> Option<&Caller> {
    let is_server = call.state::<Console>().is_ok_and(|console| matches!(console.process, Process::Server { .. }));
    is_server.then_some(&call.caller)
}

/// An app, which need not exist, on behalf of the caller. A command line shows its events as they come, so `events`
/// gets none there.
pub(crate) fn context(call: &Call, name: &str, events: impl Fn(Event) + Send + Sync + 'static) -> Outcome<Context> {
    let console = call.state::<Console>()?;
    if let Process::CommandLine(Some(own)) = &console.process {
        return Ok(call.version().map_or_else(|| own.clone(), |version| own.based_on(Some(version))));
    }
    let mut ctx = Context::new(console.client.clone(), name, events)?;
    ctx.rights = match signed_in(call) {
        Some(caller) if !caller.may(Right::Change, Some(name)) => Rights::Deployer,
        Some(caller) if !caller.may(Right::Manage, Some(name)) => Rights::Developer,
        _ => Rights::Admin,
    };
    Ok(ctx.acting_as(signed_in(call).map(|caller| caller.actor().into())).based_on(call.version()))
}

/// The project of the path, as all who look at it share it. It is at least as new as the watch's App.
pub(crate) async fn snapshot(call: &Call) -> Outcome<Arc<Snapshot>> {
    snapshot_with(call, |_| true).await
}

/// The same, but read anew unless the shared one is good enough.
pub(crate) async fn snapshot_with(call: &Call, is_good: impl Fn(&App) -> bool) -> Outcome<Arc<Snapshot>> {
    let (console, ctx) = (call.state::<Console>()?, context(call, call.parameter("project"), drop)?);
    let watched = match &console.process {
        Process::Server { apps, .. } => apps.cache.get(&ctx.namespace, &ctx.name),
        Process::CommandLine(_) => None,
    };
    let watched = watched.and_then(|app| app.resource_version());
    console.snapshots.get(&ctx, |app| app.resource_version() == watched && is_good(app)).await
}

/// The project of the path, once the console has its rights there.
pub(crate) async fn open(call: &Call, events: impl Fn(Event) + Send + Sync + 'static) -> Outcome<Context> {
    let ctx = context(call, call.parameter("project"), events)?;
    if signed_in(call).is_some() {
        rights::ensure(&ctx).await?;
    }
    Ok(ctx)
}
