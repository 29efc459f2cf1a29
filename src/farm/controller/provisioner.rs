//! The build farm as a [`Provisioner`]: a `BuildProject` per key, its status
//! for what is in flight, and the controller's daemon behind it.
#![expect(clippy::disallowed_methods, reason = "shell: budgets run on the monotonic clock")]

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bko_core::certificate::derived::ClientPair;
use bko_farm_core::api::{BuildProject, BuildProjectSpec};
use bko_farm_core::build::pod::COMPANION_PORT;
use bko_farm_core::clones::{self, Load};
use bko_farm_core::cold_cache::scope::BucketKey;
use bko_farm_core::cold_cache::{ColdCache, Purpose};
use bko_farm_core::discard;
use bko_farm_core::events::DaemonEvent;
use bko_farm_core::health::DaemonState;
use bko_farm_core::install::caches;
use bko_farm_core::key::{Project, ProjectKey};
use bko_farm_core::project::{self, Known};
use bko_farm_core::provisioner::project::{Detail, Owner, Page, Selection};
use bko_farm_core::provisioner::{BuildId, ProvisionError, Provisioner, Released};
use bko_farm_core::queue::{self, Position};
use bko_farm_core::settings::Settings;
use bko_farm_core::snapshot;
use bko_farm_core::status_ops::{Operation, Outcome};
use bko_farm_core::tenancy::{self, TenancyRefusal};
use bko_farm_core::validate::servable;
use bko_runtime::backoff::Backoff;
use bko_runtime::lock;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DynamicObject, ListParams, Patch};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::caches::Caches;
use super::caches::snapshots::Unknown;
use super::companion_poller::CompanionPoller;
use super::generations::Generations;
use super::notify::Notifier;
use super::requests::{describe, passes, patch_params, post_params};
use super::writer::{WriteError, Writer};

/// Keeps daemons through the API server.
pub struct Farm {
    api: Api<BuildProject>,
    view: Arc<Caches>,
    writer: Arc<Writer>,
    figures: Arc<CompanionPoller>,
    settings: Arc<Settings>,
    notifier: Notifier,
    generations: Generations,
    /// Projects that are being made, and their repositories: the caches do not have them yet.
    making: Mutex<HashMap<String, String>>,
    /// Turns to create a project.
    creating: Semaphore,
    /// When each project last got an Event about a denied build.
    told: Mutex<HashMap<String, Instant>>,
    /// How long an API outage is waited out before the caller gets an error.
    budget: Duration,
}

/// When to try again after an outage of the API server.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// How many projects are created at once. Each request under way has a connection of its own, which
/// costs this process and the API server a handshake and memory.
const CREATING: usize = 16;

/// Least time from one Event about a denied build to the next about the same project.
const TELL_AGAIN: Duration = Duration::from_secs(60);

/// A project that is being made.
struct Making<'a> {
    farm: &'a Farm,
    key: String,
}

impl Drop for Making<'_> {
    fn drop(&mut self) {
        lock(&self.farm.making).remove(&self.key);
    }
}

/// The error for a project that was deleted. A retry creates it again.
fn gone(key: &ProjectKey) -> ProvisionError {
    let message = format!("project {key} was deleted during the request");
    ProvisionError::Unavailable { message, retry_after: Duration::from_secs(1) }
}

impl Farm {
    /// A provisioner over the given caches. `budget` bounds every call.
    pub fn new(
        client: Client,
        view: Arc<Caches>,
        writer: Arc<Writer>,
        figures: Arc<CompanionPoller>,
        settings: Arc<Settings>,
        budget: Duration,
    ) -> Self {
        let api = Api::namespaced(client.clone(), &settings.namespace);
        let generations = Generations::new(client.clone(), &settings.namespace);
        let (making, told) = (Mutex::default(), Mutex::default());
        Self {
            api,
            view,
            writer,
            figures,
            settings,
            notifier: Notifier::start(client),
            generations,
            making,
            creating: Semaphore::new(CREATING),
            told,
            budget,
        }
    }

    /// Where the project's daemon is reached, and whether it takes builds now.
    fn state(&self, project: &BuildProject) -> (String, bool) {
        match project.name_any().parse() {
            Ok(key) => (endpoint(&key, &self.settings), self.ready(&key)),
            Err(_) => (String::new(), false),
        }
    }

    /// Adds a full cache to the reason of a failed route. A full cache alone refuses no route: the
    /// figure may be old, and a cached build needs little room.
    fn explain(&self, key: &ProjectKey, reason: String) -> String {
        let room = self.project(key).and_then(|detail| detail.summary.cache);
        caches::explain(reason, key, room, &self.settings.namespace)
    }

    async fn submit(&self, key: &ProjectKey, operation: Operation) -> Result<Outcome, ProvisionError> {
        self.writer.submit(key.as_str(), operation, self.budget).await.map_err(|error| match error {
            WriteError::Gone => gone(key),
            WriteError::Unavailable(_) => {
                ProvisionError::Unavailable { message: error.to_string(), retry_after: RETRY_AFTER }
            }
            WriteError::Refused(_) => ProvisionError::Refused(error.to_string()),
        })
    }

    /// Waits a moment for a new replica's first list: a project that begins empty stays so.
    async fn snapshots(&self, key: &ProjectKey) -> Vec<snapshot::Snapshot> {
        let deadline = Instant::now() + self.budget.min(Duration::from_secs(10));
        loop {
            match self.view.snapshots(key.as_str()) {
                Err(Unknown::Unread) if !self.settings.snapshots.class.is_empty() && Instant::now() < deadline => {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
                known => return known.unwrap_or_default(),
            }
        }
    }

    /// Whether the API server says that a snapshot is gone or being deleted.
    async fn is_deleted(&self, name: &str) -> Result<bool, ProvisionError> {
        let (client, kind) = (self.api.clone().into_client(), snapshot::object::resource());
        let snapshots = Api::<DynamicObject>::namespaced_with(client, &self.settings.namespace, &kind);
        match snapshots.list(&ListParams::default().fields(&format!("metadata.name={name}"))).await {
            Ok(listed) => Ok(listed.iter().all(|it| it.name_any() != name || it.metadata.deletion_timestamp.is_some())),
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(true),
            Err(error) => Err(ProvisionError::Unavailable { message: describe(&error), retry_after: RETRY_AFTER }),
        }
    }

    /// Creates the project, unless somebody else just has; returns what there is.
    async fn create(&self, project: &Project, key: &ProjectKey) -> Result<Arc<BuildProject>, ProvisionError> {
        let _making = self.reserve(project, key)?;
        let mut object = BuildProject::new(key.as_str(), self.spec(project, key));
        object.metadata.annotations = project.ids.as_ref().map(|ids| tenancy::annotations(ids).collect());
        // A claim that outlived its project is newer than any snapshot of it.
        if key.is_fork() || self.view.claim(key).is_none_or(|claim| claim.metadata.deletion_timestamp.is_some()) {
            let canonical = project.canonical_key();
            let mut snapshots = self.snapshots(&canonical).await;
            // The watch may not show yet that `rm` has deleted them. For a fork, the controller checks that.
            if !key.is_fork()
                && let Some(last) = snapshot::last(&object, &snapshots)
                && self.is_deleted(&last.name).await?
            {
                snapshots.clear();
            }
            snapshot::seed(&mut object, self.view.project(canonical.as_str()).as_deref(), &snapshots, &self.settings);
        }
        let deadline = Instant::now() + self.budget;
        let Ok(_turn) = timeout_at(deadline, self.creating.acquire()).await else {
            let message = "the API server is still busy with other new projects".to_owned();
            return Err(ProvisionError::Unavailable { message, retry_after: RETRY_AFTER });
        };
        // Another route to the same project may have had its turn before.
        if let Some(there) = self.view.project(key.as_str()) {
            return Ok(there);
        }
        let mut backoff = Backoff::new(Duration::from_millis(25), Duration::from_secs(1));
        loop {
            let error = match self.view.learn(self.api.create(&post_params(), &object)).await {
                Ok(created) => return Ok(Arc::new(created)),
                Err(kube::Error::Api(status)) if status.is_already_exists() => {
                    return self.read(key).await?.ok_or_else(|| gone(key));
                }
                Err(error) => error,
            };
            if !passes(&error) {
                return Err(ProvisionError::Refused(refusal(&error)));
            }
            let pause = backoff.next_pause();
            if Instant::now() + pause > deadline {
                return Err(ProvisionError::Unavailable { message: describe(&error), retry_after: RETRY_AFTER });
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// The project as the API server has it.
    async fn read(&self, key: &ProjectKey) -> Result<Option<Arc<BuildProject>>, ProvisionError> {
        match self.view.learn(self.api.get_opt(key.as_str())).await {
            Ok(there) => Ok(there.map(Arc::new)),
            Err(error) => Err(ProvisionError::Unavailable { message: describe(&error), retry_after: RETRY_AFTER }),
        }
    }

    /// Reserves a place in the repository's quota of projects until the value is dropped. Projects
    /// that other replicas create meanwhile are not counted.
    fn reserve(&self, project: &Project, key: &ProjectKey) -> Result<Making<'_>, ProvisionError> {
        // A project enters the view before it leaves `making`, so the view is read under the lock.
        let mut making = lock(&self.making);
        let known = self.view.projects().state();
        let known = known.iter().map(|there| (there.spec.key.as_str(), there.spec.repo.as_str()));
        let all = known.chain(making.iter().map(|(key, repo)| (key.as_str(), repo.as_str())));
        tenancy::room(all, key, &project.repo, self.settings.max_projects_per_repository)?;
        making.insert(key.to_string(), project.repo.to_string());
        Ok(Making { farm: self, key: key.to_string() })
    }

    /// Checks that an existing project may serve this request.
    fn check(&self, project: &Project, there: &BuildProject) -> Result<(), ProvisionError> {
        // The placeholder of an orphaned cache matches no request, and is about to be deleted.
        if there.spec.repo.is_empty() && discard::blocks_builds(there) {
            return Err(ProvisionError::Discarding);
        }
        tenancy::check(project, there).map_err(|denied| self.deny(there, denied))
    }

    /// Publishes the denial as an Event on the project, at most once a minute.
    fn deny(&self, there: &BuildProject, denied: TenancyRefusal) -> ProvisionError {
        let (key, now) = (there.name_any(), Instant::now());
        let denied = denied.or_accept(&format!("bko-install accept {key} --namespace {}", self.settings.namespace));
        let mut told = lock(&self.told);
        told.retain(|_, at| now.duration_since(*at) < TELL_AGAIN);
        if let Entry::Vacant(entry) = told.entry(key) {
            entry.insert(now);
            self.notifier.publish(there, DaemonEvent::Denied(denied.clone()));
        }
        denied.into()
    }

    /// Notes the repository's ids on a project that does not have them: the first use decides.
    async fn pin(&self, project: &Project, mut there: Arc<BuildProject>) -> Result<(), ProvisionError> {
        let key = project.key();
        let merged = |there: &BuildProject| {
            tenancy::merged(project.ids.as_ref(), &there.metadata, key.as_str())
                .map_err(|denied| self.deny(there, denied))
        };
        while let Some(ids) = merged(&there)? {
            let annotations: serde_json::Map<_, _> =
                tenancy::annotations(&ids).map(|(name, id)| (name, id.into())).collect();
            let version = &there.metadata.resource_version;
            let patch = json!({"metadata": {"resourceVersion": version, "annotations": annotations}});
            match self.view.learn(self.api.patch(key.as_str(), &patch_params(), &Patch::Merge(patch))).await {
                Ok(_) => return Ok(()),
                // Somebody was faster, perhaps with other ids.
                Err(kube::Error::Api(status)) if status.is_conflict() => {
                    let read = self.read(&key).await?;
                    there = read.ok_or_else(|| gone(&key))?;
                }
                Err(error) if passes(&error) => {
                    return Err(ProvisionError::Unavailable { message: describe(&error), retry_after: RETRY_AFTER });
                }
                Err(error) => return Err(ProvisionError::Refused(refusal(&error))),
            }
        }
        Ok(())
    }

    /// The specification of a new project. A fork takes storage, size and
    /// confinement from the project that it belongs to.
    fn spec(&self, project: &Project, key: &ProjectKey) -> BuildProjectSpec {
        let parent = key.is_fork().then(|| self.view.project(project.canonical_key().as_str())).flatten();
        let parent = parent.as_ref().map(|p| &p.spec);
        let seed = self.settings.project_defaults.seed(project);
        let idle = if key.is_fork() { self.settings.fork_idle } else { self.settings.idle };
        BuildProjectSpec {
            key: key.to_string(),
            repo: project.repo.to_string(),
            name: project.name.clone(),
            target: project.target.clone(),
            arch: project.arch,
            storage_class: parent.map_or_else(|| self.settings.storage_class.clone(), |p| p.storage_class.clone()),
            cache_volume_gi: parent
                .map_or_else(|| seed.cache_volume_gi.unwrap_or(self.settings.cache_volume_gi), |p| p.cache_volume_gi),
            tier: seed.tier.unwrap_or_default(),
            idle_timeout_sec: seed
                .idle_timeout_sec
                .unwrap_or_else(|| i32::try_from(idle.as_secs()).unwrap_or(i32::MAX)),
            snapshot_every_sec: if key.is_fork() { 0 } else { self.settings.snapshots.every_seconds },
            delete_snapshots_with_project: false,
            restore_from_snapshot: None,
            fanout: 0,
            s3_cache_policy: seed.s3_cache.unwrap_or_default(),
            security_profile: parent.map_or(self.settings.security_profile, |p| p.security_profile),
            resources: parent.map_or(seed.resources, |p| p.resources.clone()),
        }
    }
}

#[async_trait]
impl Provisioner for Farm {
    async fn ensure(&self, project: &Project) -> Result<ProjectKey, ProvisionError> {
        let key = project.key();
        // This can never work with the farm's settings, so a retry would not help.
        servable(project.arch, &self.settings).map_err(|why| ProvisionError::Forbidden(why.to_string()))?;
        // A fork begins with what its project has.
        let canonical = project.canonical_key();
        let canonical = match self.view.project(canonical.as_str()) {
            None if project.untrusted && !self.view.is_synced() => self.read(&canonical).await?,
            known => known,
        };
        if let Some(canonical) = canonical {
            self.check(project, &canonical)?;
        }
        let there = match self.view.project(key.as_str()) {
            Some(there) => there,
            None => self.create(project, &key).await?,
        };
        self.check(project, &there)?;
        self.pin(project, there).await?;
        Ok(key)
    }

    async fn touch(&self, key: &ProjectKey) -> Result<(), ProvisionError> {
        self.submit(key, Operation::Touch).await.map(|_| ())
    }

    async fn hold(&self, key: &ProjectKey) -> Result<(), ProvisionError> {
        self.submit(key, Operation::Hold).await.map(|_| ())
    }

    async fn begin(&self, key: &ProjectKey, build: &BuildId) -> Result<(), ProvisionError> {
        match self.submit(key, Operation::Begin { id: build.digest() }.by(build.caller())).await? {
            Outcome::Saturated(inflight) => Err(ProvisionError::Saturated { inflight }),
            Outcome::Discarding => Err(ProvisionError::Discarding),
            _ => Ok(()),
        }
    }

    async fn begin_unsaturated(&self, key: &ProjectKey, build: &BuildId) -> Result<(), ProvisionError> {
        match self.submit(key, Operation::BeginUnsaturated { id: build.digest() }.by(build.caller())).await? {
            Outcome::Saturated(inflight) => Err(ProvisionError::Saturated { inflight }),
            Outcome::Discarding => Err(ProvisionError::Discarding),
            _ => Ok(()),
        }
    }

    async fn renew(&self, key: &ProjectKey, build: &BuildId, previous: &BuildId) -> Result<bool, ProvisionError> {
        let renew = Operation::Renew { id: build.digest(), previous: previous.digest() };
        match self.submit(key, renew.by(build.caller())).await? {
            Outcome::Saturated(inflight) => Err(ProvisionError::Saturated { inflight }),
            outcome => Ok(outcome == Outcome::Done),
        }
    }

    fn clones(&self, key: &ProjectKey) -> Vec<Load> {
        let Some(project) = self.view.project(key.as_str()) else { return Vec::new() };
        let load = |number| {
            let key = key.clone_number(number);
            let clone = self.view.project(key.as_str())?;
            let takes_builds =
                clones::takes_builds(&clone, &project, clones::fanout(&project.spec)) && self.ready(&key);
            Some(Load {
                key,
                inflight: clones::inflight(&clone, &self.settings, self.settings.clock.now()),
                takes_builds,
            })
        };
        clones::numbers(&project).filter_map(load).collect()
    }

    fn saturated(&self) -> usize {
        let now = self.settings.clock.now();
        self.view.projects().state().iter().filter(|project| clones::is_saturated(project, &self.settings, now)).count()
    }

    async fn end(&self, key: &ProjectKey, build: Option<&BuildId>) -> Result<Released, ProvisionError> {
        let operation = Operation::End { id: build.map(BuildId::digest) };
        match self.writer.submit(key.as_str(), operation, self.budget).await {
            Ok(Outcome::Done) => Ok(Released::Entry),
            Ok(_) | Err(WriteError::Gone) => Ok(Released::Nothing),
            Err(error @ WriteError::Unavailable(_)) => {
                Err(ProvisionError::Unavailable { message: error.to_string(), retry_after: RETRY_AFTER })
            }
            Err(error @ WriteError::Refused(_)) => Err(ProvisionError::Refused(error.to_string())),
        }
    }

    async fn owner(&self, key: &ProjectKey) -> Result<Option<Owner>, ProvisionError> {
        if let Some(project) = self.view.project(key.as_str()) {
            return Ok(Some(tenancy::owner(&project)));
        }
        // Another replica may have made it just now.
        match self.api.get_opt(key.as_str()).await {
            Ok(project) => Ok(project.as_ref().map(tenancy::owner)),
            Err(error) => Err(ProvisionError::Unavailable { message: describe(&error), retry_after: RETRY_AFTER }),
        }
    }

    fn ready(&self, key: &ProjectKey) -> bool {
        self.view.daemon(key) == DaemonState::Ready
    }

    async fn wait_ready(&self, key: &ProjectKey, budget: Duration) -> Result<(), ProvisionError> {
        let (came, begun) = (self.settings.clock.now(), Instant::now());
        let deadline = begun + budget;
        let notify = self.view.listen(key.as_str());
        // A route that comes after the announcement waits for the kubelet. It may be the one retry of a client that
        // was answered early, and was refused because it dials the Service instead of the gateway.
        let is_late = self.view.is_announced(key);
        loop {
            let mut changed = std::pin::pin!(notify.notified());
            changed.as_mut().enable();
            let (last, tolerate_for) = match self.view.daemon(key) {
                DaemonState::Ready => return Ok(()),
                DaemonState::Failed(fault) => match fault.may_be_mended(came, begun.elapsed()) {
                    Some(left) => (fault.to_string(), Some(left)),
                    None => return Err(ProvisionError::Failed { reason: self.explain(key, fault.to_string()) }),
                },
                DaemonState::Troubled(fault, left) => (fault.to_string(), left),
                DaemonState::Starting(_) if !is_late && self.view.is_announced(key) => return Ok(()),
                DaemonState::Starting(why) => (why, None),
            };
            // A fault that is waited for too long becomes a failure without any change.
            let look_again = tolerate_for.map_or(deadline, |left| deadline.min(Instant::now() + left));
            if timeout_at(look_again, changed).await.is_err() && Instant::now() >= deadline {
                return Err(ProvisionError::NotReady { last: Some(self.explain(key, last)) });
            }
        }
    }

    fn position(&self, key: &ProjectKey) -> Option<Position> {
        let own = queue::ticket(&*self.view.project(key.as_str())?)?;
        Some(Position::of(own, self.view.projects().state().iter().map(|p| &**p), self.settings.max_cold_starts))
    }

    fn endpoint(&self, key: &ProjectKey) -> String {
        endpoint(key, &self.settings)
    }

    async fn client_pair(&self, key: &ProjectKey) -> Result<Option<ClientPair>, ProvisionError> {
        super::seeds::client_pair(&self.view, key, &self.settings).await
    }

    async fn cold_cache(&self, key: &ProjectKey, purpose: Purpose) -> Option<ColdCache> {
        super::export_grant::offer(&self.view, &self.writer, &self.generations, &self.settings, key, purpose).await
    }

    async fn bucket_key(&self) -> Result<BucketKey, String> {
        let name = self.settings.cold_cache.as_ref().map(|s3| s3.creds_secret.as_str()).filter(|name| !name.is_empty());
        let name = name.ok_or("s3.credsSecret is not set")?;
        let secrets = Api::<Secret>::namespaced(self.api.clone().into_client(), &self.settings.namespace);
        let data = secrets.get(name).await.map_err(|error| describe(&error))?.data.unwrap_or_default();
        let key = BucketKey::from_variables(|variable| String::from_utf8(data.get(variable)?.0.clone()).ok());
        key.map_err(|why| format!("Secret \"{name}\": {why}"))
    }

    async fn verify_isolation(&self, key: &ProjectKey) -> Result<(), ProvisionError> {
        if !key.is_fork() || !self.settings.requires_network_policies {
            return Ok(());
        }
        let address = self.view.pod(key).and_then(|pod| pod.status.pod_ip.as_ref()?.parse().ok());
        super::isolation::verify(address, COMPANION_PORT, self.settings.port).await
    }

    fn namespace(&self) -> &str {
        &self.settings.namespace
    }

    fn is_synced(&self) -> bool {
        self.view.is_synced()
    }

    fn projects(&self, selection: &Selection<'_>) -> Page {
        let now = self.settings.clock.now();
        let mut taken = self.view.projects().state();
        taken.retain(|p| {
            let key = p.metadata.name.as_deref().unwrap_or_default();
            selection.takes(key, &tenancy::owner(p), project::phase(p))
        });
        selection.page(
            taken,
            |p| p.metadata.name.as_deref().unwrap_or_default(),
            |p| {
                let (endpoint, ready) = self.state(p);
                let told = self.figures.of(&p.name_any());
                project::summary(Known { project: p, ready, told: told.as_deref() }, endpoint, &self.settings, now)
            },
        )
    }

    fn project(&self, key: &ProjectKey) -> Option<Detail> {
        let found = self.view.project(key.as_str())?;
        let (endpoint, ready) = self.state(&found);
        let told = self.figures.of(key.as_str());
        let known = Known { project: &found, ready, told: told.as_deref() };
        Some(project::detail(known, endpoint, &self.settings, self.settings.clock.now()))
    }
}

/// Where clients reach a daemon: through the gateway when there is one.
pub fn endpoint(key: &ProjectKey, settings: &Settings) -> String {
    match &settings.gateway {
        Some((domain, port)) => key.gateway_endpoint(domain, *port),
        None => key.in_cluster_endpoint(&settings.namespace, settings.port),
    }
}

/// The API server answers a plain 404 when it does not know the type at all.
fn refusal(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) if status.code == 404 && status.message.contains("page not found") => {
            "the BuildProject CRD is not installed in the cluster; run `bko-install cluster init`".to_owned()
        }
        error => describe(error),
    }
}
