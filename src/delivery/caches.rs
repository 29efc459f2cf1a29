//! What a role watches during one term as leader.
//!
//! In: watches. Out: cached objects, and where the server has access. IO: the watches.

pub(crate) mod secrets;

use std::sync::Arc;

use bko_delivery_core::api::{Cell, DataSet, PackageDeployment, Store, label};
use bko_delivery_core::migrations::{self, Body, Engine, Step};
use bko_delivery_core::rights::Access;
use bko_runtime::watches::{self, Cache, Metadata, Signal, Source, Watch};
use futures::StreamExt as _;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use kube::core::ObjectMeta;
use kube::{Client, ResourceExt as _};
use tokio_util::sync::CancellationToken;

use self::secrets::Secrets;
use crate::access::{self, Grants};

type Select<'a> = dyn Fn(&Cache<Body>) -> Vec<Arc<Body>> + 'a;

/// A part of the server with an election and caches of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// PackageDeployments, Stores, DataSets and Cells.
    Packages,
    /// Migrations of both kinds.
    Migrations,
}

/// Our own kinds in the whole cluster, and the others in the namespaces where access is granted.
pub struct Caches {
    /// All PackageDeployments.
    pub packages: Cache<PackageDeployment>,
    /// All Cells.
    pub cells: Cache<Cell>,
    /// All Stores.
    pub stores: Cache<Store>,
    /// All DataSets.
    pub data_sets: Cache<DataSet>,
    /// All migrations.
    pub migrations: [(Engine, Cache<Body>); 2],
    /// Our Jobs.
    pub jobs: Cache<Job>,
    /// Our CronJobs.
    pub cron_jobs: Cache<CronJob>,
    /// Our pods.
    pub pods: Cache<Pod>,
    /// Our Deployments.
    pub deployments: Cache<Deployment>,
    /// Deployments that follow a semantic package, indexed by its name.
    pub cubes: Cache<Deployment>,
    /// Our ConfigMaps.
    pub config_maps: Cache<Metadata>,
    /// All Secrets, with our own annotations only.
    pub secrets: Cache<Metadata>,
    pub(crate) grants: Grants,
    pub(crate) store_secrets: Secrets,
    filled: CancellationToken,
    role: Role,
}

impl Caches {
    /// Empty caches. Those that the role does not read stay empty.
    pub fn new(role: Role) -> Self {
        let selector = format!("{}={}", label::MANAGED_BY, label::CONTROLLER);
        let ours = |all| Source { labels: Some(selector.clone()), index: Some(label::DEPLOYMENT), ..all };
        let metadata = |all| Source { metadata_only: true, trim: without_content, ..ours(all) };
        let cubes = Source { labels: Some(label::CUBE.into()), index: Some(label::CUBE), ..Source::of::<Deployment>() };
        let steps = |engine| Source { index: Some(label::DEPLOYMENT), ..Source::new(migrations::resource(engine)) };
        Self {
            role,
            migrations: migrations::ENGINES.map(|engine| (engine, Cache::new(steps(engine)))),
            packages: Cache::new(Source::of::<PackageDeployment>()),
            cells: Cache::new(Source::of::<Cell>()),
            stores: Cache::new(Source::of::<Store>()),
            data_sets: Cache::new(Source::of::<DataSet>()),
            jobs: Cache::new(ours(Source::of::<Job>())),
            cron_jobs: Cache::new(ours(Source::of::<CronJob>())),
            pods: Cache::new(ours(Source::of::<Pod>())),
            deployments: Cache::new(ours(Source::of::<Deployment>())),
            cubes: Cache::new(cubes),
            config_maps: Cache::new(metadata(Source::of::<ConfigMap>())),
            secrets: Cache::new(Source { labels: None, ..metadata(Source::of::<Secret>()) }),
            grants: Grants::default(),
            store_secrets: Secrets::default(),
            filled: CancellationToken::new(),
        }
    }
}

/// `kubectl apply` and other tools keep a copy of a Secret's data in an annotation.
fn without_content(metadata: &mut ObjectMeta) {
    metadata.managed_fields = None;
    if let Some(annotations) = &mut metadata.annotations {
        annotations.retain(|name, _| name.starts_with(bko_delivery_core::api::GROUP));
    }
}

impl Caches {
    /// Whether the server can work in a namespace. Unless it can, the caches say nothing of that namespace.
    pub fn access(&self, namespace: &str) -> Access {
        self.grants.get(namespace).unwrap_or_else(|| match self.claim_on(namespace) {
            None => Access::no_cell(namespace),
            Some((_, denied @ Access::Denied(_))) => denied,
            Some(_) => Access::Pending,
        })
    }

    /// The same by way of a Cell. A second Cell that names a granted namespace gets nothing by that.
    pub(crate) fn cell_access(&self, cell: &Cell) -> Access {
        match self.grants.of_cell(cell) {
            Access::Granted => self.access(&cell.spec.namespace),
            other => other,
        }
    }

    /// Calls `listener` with each namespace whose access has changed, for as long as `owner` lives.
    pub(crate) fn on_access<T: Send + Sync + 'static>(&self, owner: &Arc<T>, listener: fn(&T, &str)) {
        let owner = Arc::downgrade(owner);
        self.grants.listen(Arc::new(move |namespace| owner.upgrade().iter().for_each(|it| listener(it, namespace))));
    }

    /// Has the rights in a namespace reviewed soon. It is called after a 403.
    pub(crate) fn recheck(&self, namespace: &str) {
        self.grants.recheck(namespace);
    }

    /// Waits until our own kinds are listed.
    pub async fn filled(&self) {
        self.filled.cancelled().await;
    }

    /// Keeps the caches until it is dropped.
    pub async fn follow(&self, client: &Client) {
        let mut watches = vec![self.cells.watch(client, None), self.stores.watch(client, None)];
        watches.extend(self.migrations.iter().map(|(_, cache)| cache.watch(client, None)));
        if self.role == Role::Packages {
            watches.extend([self.packages.watch(client, None), self.data_sets.watch(client, None)]);
        }
        let mut watch = watches::merge(watches);
        let own = async {
            while let Some(signal) = watch.next().await {
                if signal == Signal::Filled {
                    self.filled.cancel();
                }
            }
        };
        futures::join!(access::follow_cells(self, client), own);
    }

    /// What `select` finds among the migrations of both kinds.
    pub fn steps(&self, select: &Select<'_>) -> Vec<Step> {
        let found = self.migrations.iter().map(|(engine, cache)| (*engine, select(cache)));
        found.flat_map(|(engine, all)| all.into_iter().map(move |body| Step { engine, body })).collect()
    }

    /// The name of a Cell that claims this namespace, and whether it is granted to it. A denied one comes last.
    pub(crate) fn claim_on(&self, namespace: &str) -> Option<(String, Access)> {
        let cells = self.cells.all().into_iter().filter(|cell| cell.spec.namespace == namespace);
        let claims = cells.map(|cell| (cell.name_any(), self.grants.of_cell(&cell)));
        claims.min_by_key(|(_, access)| matches!(access, Access::Denied(_)))
    }

    pub(crate) fn watches(&self, client: &Client, namespace: &str) -> Vec<Watch> {
        let namespace = Some(namespace);
        if self.role == Role::Migrations {
            return vec![self.secrets.watch(client, namespace)];
        }
        vec![
            self.jobs.watch(client, namespace),
            self.cron_jobs.watch(client, namespace),
            self.pods.watch(client, namespace),
            self.deployments.watch(client, namespace),
            self.cubes.watch(client, namespace),
            self.config_maps.watch(client, namespace),
            self.secrets.watch(client, namespace),
        ]
    }
}
