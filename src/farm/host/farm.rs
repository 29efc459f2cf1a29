//! The provisioner of one host.
#![expect(clippy::disallowed_methods, reason = "shell: routes wait up to a deadline")]

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bko_base::arch::Arch;
use bko_core::certificate::derived::ClientPair;
use bko_farm_core::api::{BuildProjectSpec, S3CachePolicy, SecurityProfile, Tier};
use bko_farm_core::clones::{self, Load};
use bko_farm_core::cold_cache::scope::BucketKey;
use bko_farm_core::cold_cache::{self, ColdCache, Export, Purpose};
use bko_farm_core::health::DaemonState;
use bko_farm_core::key::{Project, ProjectKey, RepositoryIds};
use bko_farm_core::observation::{CompanionReport, Link};
use bko_farm_core::project::{self, Known};
use bko_farm_core::provisioner::project::{BuildKit, Detail, Owner, Page, Selection};
use bko_farm_core::provisioner::{BuildId, ProvisionError, Provisioner, Released};
use bko_farm_core::queue::{self, Position};
use bko_farm_core::status_ops::{Operation, Outcome};
use bko_farm_core::tenancy::{self, TenancyRefusal};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ResourceRequirements;
use tokio::time::{Instant, timeout_at};

use super::disk;
use super::generations;
use super::index::Live;
use super::record::StoredProject;
use super::shared::HostState;
use super::writer::{Change, WriteError};

/// The retry delay after a failed write to the store.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// The retry delay when no cache could make room on the disk.
const FULL_RETRY_AFTER: Duration = Duration::from_secs(30);

/// How new projects are made.
#[derive(Clone, Copy, Debug, Default)]
pub struct Terms {
    /// Whether untrusted builds run beside others, with nothing but a process between them.
    pub unisolated_forks: bool,
    /// Seconds between snapshots; none are taken at 0.
    pub snapshot_every: u32,
}

/// The farm.
#[derive(Debug)]
pub struct Farm {
    core: Arc<HostState>,
    terms: Terms,
}

/// The error for a project that was deleted. A retry creates it again.
fn gone(key: &ProjectKey) -> ProvisionError {
    let message = format!("project {key} was removed during the request");
    ProvisionError::Unavailable { message, retry_after: Duration::from_secs(1) }
}

/// The command that hands a cache to a repository with different ids.
fn accept(key: &ProjectKey) -> String {
    format!("bko-install accept {key}")
}

impl Farm {
    /// A provisioner over the state that the supervisors share.
    pub fn new(core: Arc<HostState>, terms: Terms) -> Self {
        Self { core, terms }
    }

    async fn submit(&self, key: &ProjectKey, change: Change) -> Result<Outcome, ProvisionError> {
        self.core.writer.submit(key.as_str(), change).await.map_err(|error| match error {
            WriteError::Gone => gone(key),
            WriteError::NoAddress => ProvisionError::Refused(error.to_string()),
            WriteError::Denied(denied) => denied.or_accept(&accept(key)).into(),
            WriteError::Store(_) | WriteError::Ended => self.unavailable(&error),
        })
    }

    /// Registers a build, if the farm and its disk can take one.
    async fn register(&self, key: &ProjectKey, begin: Operation) -> Result<Outcome, ProvisionError> {
        self.open()?;
        disk::before_build(&self.core, key.as_str())
            .await
            .map_err(|full| ProvisionError::Unavailable { message: full.to_string(), retry_after: FULL_RETRY_AFTER })?;
        match self.submit(key, Change::Apply(begin)).await? {
            Outcome::Saturated(inflight) => Err(ProvisionError::Saturated { inflight }),
            outcome => Ok(outcome),
        }
    }

    fn unavailable(&self, error: &WriteError) -> ProvisionError {
        let message = self.core.disk.describe(error);
        ProvisionError::Unavailable { message, retry_after: RETRY_AFTER }
    }

    /// Refuses new builds while the farm shuts down.
    fn open(&self) -> Result<(), ProvisionError> {
        if self.core.draining.is_cancelled() {
            let message = "the farm is shutting down".to_owned();
            return Err(ProvisionError::Unavailable { message, retry_after: Duration::from_secs(10) });
        }
        Ok(())
    }

    /// Refuses a project that this host cannot build.
    fn accept(&self, project: &Project, key: &ProjectKey) -> Result<(), ProvisionError> {
        if let Some(why) =
            self.core.runtime.refusal_of_forks().filter(|_| key.is_fork() && !self.terms.unisolated_forks)
        {
            return Err(ProvisionError::Forbidden(why.to_owned()));
        }
        let own = if cfg!(target_arch = "aarch64") { Arch::Arm64 } else { Arch::Amd64 };
        if project.arch != own {
            return Err(ProvisionError::Forbidden(format!("this host builds {own} only, not {}", project.arch)));
        }
        Ok(())
    }

    /// Checks that the existing project, if any, may serve this request. Returns the ids to pin it
    /// to.
    fn check(&self, project: &Project, key: &ProjectKey) -> Result<Option<RepositoryIds>, ProvisionError> {
        let Some(record) = self.core.index.get(key.as_str()) else { return Ok(None) };
        let there = &record.project;
        let checked = tenancy::check(project, there);
        let ids = checked.and_then(|()| tenancy::merged(project.ids.as_ref(), &there.metadata, key.as_str()));
        ids.map_err(|denied: TenancyRefusal| {
            tracing::warn!(
                project.key = key.as_str(),
                repo = project.repo.as_str(),
                why = denied.why.as_str(),
                "denied a project"
            );
            denied.or_accept(&accept(key)).into()
        })
    }

    /// Gives `view` what is known of a project and its daemon, and its endpoint.
    fn describe<T>(&self, record: &StoredProject, view: impl FnOnce(Known<'_>, String) -> T) -> T {
        let live = self.core.index.live(&record.project.spec.key);
        let told = live.as_ref().and_then(told);
        let ready = live.is_some_and(|live| live.state == DaemonState::Ready);
        view(Known { project: &record.project, ready, told: told.as_ref() }, self.core.endpoint_of(record))
    }

    fn spec(&self, project: &Project, key: &ProjectKey) -> BuildProjectSpec {
        let settings = &self.core.settings;
        let (idle, snapshot_every) =
            if key.is_fork() { (settings.fork_idle, 0) } else { (settings.idle, self.terms.snapshot_every) };
        BuildProjectSpec {
            key: key.to_string(),
            repo: project.repo.to_string(),
            name: project.name.clone(),
            target: project.target.clone(),
            arch: project.arch,
            storage_class: None,
            cache_volume_gi: settings.cache_volume_gi,
            tier: Tier::Warm,
            idle_timeout_sec: i32::try_from(idle.as_secs()).unwrap_or(i32::MAX),
            snapshot_every_sec: i32::try_from(snapshot_every).unwrap_or(i32::MAX),
            delete_snapshots_with_project: true,
            restore_from_snapshot: None,
            fanout: 0,
            s3_cache_policy: S3CachePolicy::default(),
            security_profile: SecurityProfile::default(),
            resources: ResourceRequirements::default(),
        }
    }
}

#[async_trait]
impl Provisioner for Farm {
    async fn ensure(&self, project: &Project) -> Result<ProjectKey, ProvisionError> {
        self.open()?;
        let key = project.key();
        self.accept(project, &key)?;
        // A fork begins with the cache of its project.
        self.check(project, &project.canonical_key())?;
        if self.core.index.get(key.as_str()).is_none() {
            self.submit(&key, Change::Create(Box::new(self.spec(project, &key)))).await?;
        }
        if let Some(ids) = self.check(project, &key)? {
            self.submit(&key, Change::Pin(ids)).await?;
        }
        Ok(key)
    }

    async fn touch(&self, key: &ProjectKey) -> Result<(), ProvisionError> {
        self.open()?;
        self.submit(key, Change::Apply(Operation::Touch)).await.map(drop)
    }

    async fn hold(&self, key: &ProjectKey) -> Result<(), ProvisionError> {
        self.submit(key, Change::Apply(Operation::Hold)).await.map(drop)
    }

    async fn begin(&self, key: &ProjectKey, build: &BuildId) -> Result<(), ProvisionError> {
        self.register(key, Operation::Begin { id: build.digest() }.by(build.caller())).await.map(drop)
    }

    async fn begin_unsaturated(&self, key: &ProjectKey, build: &BuildId) -> Result<(), ProvisionError> {
        self.register(key, Operation::BeginUnsaturated { id: build.digest() }.by(build.caller())).await.map(drop)
    }

    async fn renew(&self, key: &ProjectKey, build: &BuildId, previous: &BuildId) -> Result<bool, ProvisionError> {
        let renew = Operation::Renew { id: build.digest(), previous: previous.digest() };
        Ok(self.register(key, renew.by(build.caller())).await? == Outcome::Done)
    }

    fn clones(&self, key: &ProjectKey) -> Vec<Load> {
        let (index, settings) = (&self.core.index, &self.core.settings);
        let Some(parent) = index.get(key.as_str()) else { return Vec::new() };
        let load = |number| {
            let key = key.clone_number(number);
            let clone = index.get(key.as_str())?;
            let takes_builds =
                clones::takes_builds(&clone.project, &parent.project, settings.host_fanout) && self.ready(&key);
            Some(Load { key, inflight: clones::inflight(&clone.project, settings, Timestamp::now()), takes_builds })
        };
        // An earlier `up` may have allowed more.
        (1..=clones::MOST).filter_map(load).collect()
    }

    fn saturated(&self) -> usize {
        let (records, now) = (self.core.index.all(), Timestamp::now());
        records.iter().filter(|record| clones::is_saturated(&record.project, &self.core.settings, now)).count()
    }

    async fn end(&self, key: &ProjectKey, build: Option<&BuildId>) -> Result<Released, ProvisionError> {
        let operation = Operation::End { id: build.map(BuildId::digest) };
        match self.core.writer.submit(key.as_str(), Change::Apply(operation)).await {
            Ok(Outcome::Done) => Ok(Released::Entry),
            Ok(_) | Err(WriteError::Gone) => Ok(Released::Nothing),
            Err(error) => Err(self.unavailable(&error)),
        }
    }

    async fn owner(&self, key: &ProjectKey) -> Result<Option<Owner>, ProvisionError> {
        Ok(self.core.index.get(key.as_str()).map(|record| tenancy::owner(&record.project)))
    }

    fn ready(&self, key: &ProjectKey) -> bool {
        self.core.index.daemon(key.as_str()) == DaemonState::Ready
    }

    async fn wait_ready(&self, key: &ProjectKey, budget: Duration) -> Result<(), ProvisionError> {
        let deadline = Instant::now() + budget;
        let notify = self.core.index.listen(key.as_str());
        loop {
            let mut changed = std::pin::pin!(notify.notified());
            changed.as_mut().enable();
            // The project was deleted, and waiting will not bring it back.
            if self.core.index.get(key.as_str()).is_none() {
                return Err(gone(key));
            }
            let last = match self.core.index.daemon(key.as_str()) {
                DaemonState::Ready => return Ok(()),
                DaemonState::Failed(fault) => {
                    let reason = self.core.disk.describe(&fault);
                    return Err(ProvisionError::Failed { reason });
                }
                DaemonState::Troubled(fault, _) => fault.to_string(),
                DaemonState::Starting(why) => why,
            };
            if timeout_at(deadline, changed).await.is_err() {
                return Err(ProvisionError::NotReady { last: Some(last) });
            }
        }
    }

    fn position(&self, key: &ProjectKey) -> Option<Position> {
        let own = queue::ticket(&self.core.index.get(key.as_str())?.project)?;
        let all = self.core.index.all();
        Some(Position::of(own, all.iter().map(|record| &record.project), self.core.settings.max_cold_starts))
    }

    fn endpoint(&self, key: &ProjectKey) -> String {
        self.core.endpoint(key)
    }

    async fn client_pair(&self, key: &ProjectKey) -> Result<Option<ClientPair>, ProvisionError> {
        let pair = self.core.certificates.pair(key, self.core.settings.identity.certificate_lifetime);
        pair.map_err(|error| ProvisionError::Refused(crate::chain(&error)))
    }

    async fn cold_cache(&self, key: &ProjectKey, purpose: Purpose) -> Option<ColdCache> {
        let record = self.core.index.get(key.as_str());
        let project = record.as_ref().map(|record| &record.project);
        let (s3, export) = cold_cache::decide(key, project, purpose, &self.core.settings, Timestamp::now())?;
        let resets = generations::read(&self.core.common.layout);
        let resets = resets.inspect_err(|error| tracing::warn!(project.key = %key, %error, "no cold cache")).ok()?;
        let granted = export == Export::IfGranted
            && matches!(self.submit(key, Change::Apply(Operation::GrantExport)).await, Ok(Outcome::Done));
        let recorded = resets.get(key.as_str()).map(String::as_str);
        Some(ColdCache::new(s3, key, granted || export == Export::Yes).after_reset(None, recorded))
    }

    async fn bucket_key(&self) -> Result<BucketKey, String> {
        crate::bucket::key()
    }

    fn namespace(&self) -> &str {
        &self.core.settings.namespace
    }

    fn projects(&self, selection: &Selection<'_>) -> Page {
        let now = Timestamp::now();
        let mut taken = self.core.index.all();
        taken.retain(|record| {
            let project = &record.project;
            selection.takes(&project.spec.key, &tenancy::owner(project), project::phase(project))
        });
        let summary = |known: Known<'_>, endpoint| project::summary(known, endpoint, &self.core.settings, now);
        selection.page(taken, |record| &record.project.spec.key, |record| self.describe(record, summary))
    }

    fn project(&self, key: &ProjectKey) -> Option<Detail> {
        let record = self.core.index.get(key.as_str())?;
        Some(self.describe(&record, |known, endpoint| {
            project::detail(known, endpoint, &self.core.settings, Timestamp::now())
        }))
    }
}

/// What a daemon says of itself, as a companion would.
fn told(live: &Live) -> Option<CompanionReport> {
    let seen = live.observation.as_ref()?.borrow().clone();
    Some(CompanionReport {
        active: (seen.link == Link::Answering).then_some(seen.active),
        finished: seen.finished,
        cache: live.cache,
        cache_size: None,
        cache_reset: None,
        memory_bytes: None,
        buildkit: BuildKit { version: seen.identity.version, snapshotter: seen.identity.snapshotter },
    })
}
