//! Turns a project key into a running, addressable daemon.
//!
//! In: projects and builds. Out: endpoints and project summaries. IO: none here; implementations do
//! their own.
//!
//! The routing API is written against this trait alone. Implementations: the build farm on
//! Kubernetes, and one host without Kubernetes.

pub mod project;

use std::time::Duration;

use async_trait::async_trait;
use bko_core::certificate::derived::ClientPair;

use crate::callers::Caller;
use crate::clones::Load;
use crate::cold_cache::scope::BucketKey;
use crate::cold_cache::{ColdCache, Purpose};
use crate::key::{Project, ProjectKey};
use crate::queue::Position;
use project::{Detail, Owner, Page, Selection};

/// One build, as its client holds it: 16 lower-case hex digits. Only its hash
/// is ever stored, so that a reader of the store can release nothing.
#[derive(Clone, Eq)]
pub struct BuildId(String, Option<Caller>);

/// Whoever releases a build names the same one as the caller that it was drawn for.
impl PartialEq for BuildId {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

/// Not 16 hex digits.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("malformed buildId")]
pub struct MalformedBuildId;

impl BuildId {
    /// A new random identifier.
    ///
    /// # Errors
    /// When the system has no randomness.
    #[expect(clippy::disallowed_methods, reason = "an identifier that nobody can guess")]
    pub fn random() -> Result<Self, getrandom::Error> {
        let mut bytes = [0; 8];
        getrandom::fill(&mut bytes)?;
        Ok(Self(hex::encode(bytes), None))
    }

    /// What the client sent. Upper case is well formed but names no entry.
    ///
    /// # Errors
    /// [`MalformedBuildId`] unless it is 16 hex digits.
    pub fn parse(s: &str) -> Result<Self, MalformedBuildId> {
        if s.len() == 16 && s.bytes().all(|b| b.is_ascii_hexdigit()) {
            Ok(Self(s.to_owned(), None))
        } else {
            Err(MalformedBuildId)
        }
    }

    /// Notes who gets this identifier.
    #[must_use]
    pub fn drawn_for(self, caller: Caller) -> Self {
        Self(self.0, Some(caller))
    }

    /// Who it was drawn for.
    pub fn caller(&self) -> Option<&Caller> {
        self.1.as_ref()
    }

    /// The identifier itself, for the client's answer only.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// SHA-256 of the identifier as hex: what is stored.
    pub fn digest(&self) -> String {
        use sha2::{Digest, Sha256};
        hex::encode(Sha256::digest(self.0.as_bytes()))
    }
}

impl std::fmt::Debug for BuildId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("BuildId(…)")
    }
}

/// What `end` found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Released {
    /// An entry was there and is gone.
    Entry,
    /// No entry matched; nothing was written.
    Nothing,
}

/// Why a build does not get a project that others may get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TenancyReason {
    /// Its key is that of another project.
    Contested,
    /// Its repository's ids differ from those that the project is pinned to.
    OtherIds,
    /// Its repository has as many projects as it may have.
    TooManyProjects,
    /// Its repository has as many forks as it may have at once.
    TooManyForks,
}

impl TenancyReason {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Contested, Self::OtherIds, Self::TooManyProjects, Self::TooManyForks];

    /// As metrics call it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Contested => "contested",
            Self::OtherIds => "other_ids",
            Self::TooManyProjects => "too_many_projects",
            Self::TooManyForks => "too_many_forks",
        }
    }
}

/// Why a project could not be provisioned.
#[derive(Debug, thiserror::Error)]
pub enum ProvisionError {
    /// The store of projects refused for a reason that waiting does not cure.
    #[error("{0}")]
    Refused(String),
    /// The caller may not have this.
    #[error("{0}")]
    Forbidden(String),
    /// An ownership or quota rule refuses it.
    #[error("{message}")]
    Denied {
        /// Which rule.
        why: TenancyReason,
        /// Outward message.
        message: String,
    },
    /// The store of projects did not answer within the budget.
    #[error("{message}")]
    Unavailable {
        /// Outward message.
        message: String,
        /// When to try again.
        retry_after: Duration,
    },
    /// The daemon did not become ready in time.
    #[error("timed out waiting for Ready replica")]
    NotReady {
        /// What it was last waiting for, for example `Pending: unbound PersistentVolumeClaim`.
        last: Option<String>,
    },
    /// More builds in flight than a project may have.
    #[error("project saturated: {inflight} builds in flight")]
    Saturated {
        /// How many are registered.
        inflight: usize,
    },
    /// The project's cache is being deleted. The build can be registered after that.
    #[error("the project's cache is being deleted; new builds start when its running builds have finished")]
    Discarding,
    /// The daemon cannot start until somebody mends something.
    #[error("{reason}")]
    Failed {
        /// The root cause.
        reason: String,
    },
}

/// Keeps one daemon per project key. All methods may be called concurrently,
/// also for one key: two first calls start one daemon.
#[async_trait]
pub trait Provisioner: Send + Sync + 'static {
    /// Makes the project exist, and, if it is new, wanted: a newborn counts as just used. An
    /// existing project's settings are left alone; it is used only if it matches the request.
    async fn ensure(&self, project: &Project) -> Result<ProjectKey, ProvisionError>;

    /// Counts the project as used now, so that its daemon runs for one idle
    /// period, and starts when it is at zero. Registers no build.
    async fn touch(&self, key: &ProjectKey) -> Result<(), ProvisionError>;

    /// Keeps the daemon wanted, and so in the cold-start queue, for longer than any
    /// [`retry_after`](Position::retry_after), whatever its idle time.
    async fn hold(&self, key: &ProjectKey) -> Result<(), ProvisionError>;

    /// Registers a build. When this returns `Ok`, the entry is persisted.
    async fn begin(&self, key: &ProjectKey, build: &BuildId) -> Result<(), ProvisionError>;

    /// Registers a build unless the daemon is saturated, which is [`ProvisionError::Saturated`].
    /// Only called for a project with [`clones`](Self::clones).
    async fn begin_unsaturated(&self, key: &ProjectKey, build: &BuildId) -> Result<(), ProvisionError> {
        self.begin(key, build).await
    }

    /// Registers `build` as the successor of `previous`, even while a reset waits for running builds. Returns false,
    /// and registers nothing, if this daemon has no such build to renew.
    async fn renew(&self, _key: &ProjectKey, _build: &BuildId, _previous: &BuildId) -> Result<bool, ProvisionError> {
        Ok(false)
    }

    /// The clones of a project by number, retiring ones included. Answers from memory.
    fn clones(&self, _key: &ProjectKey) -> Vec<Load> {
        Vec::new()
    }

    /// How many daemons are saturated. Answers from memory.
    fn saturated(&self) -> usize {
        0
    }

    /// Releases a build: the named one, or, without a name, the oldest expired
    /// entry, else the oldest. Releasing twice, or an unknown key, is
    /// [`Released::Nothing`] and writes nothing.
    async fn end(&self, key: &ProjectKey, build: Option<&BuildId>) -> Result<Released, ProvisionError>;

    /// The owner of a project; `None` if there is no such project. An uncertain answer is an error,
    /// never `None`.
    async fn owner(&self, key: &ProjectKey) -> Result<Option<Owner>, ProvisionError>;

    /// Whether the daemon can take a build now. Answers from memory.
    fn ready(&self, key: &ProjectKey) -> bool;

    /// Returns as soon as the daemon can take a build.
    async fn wait_ready(&self, key: &ProjectKey, budget: Duration) -> Result<(), ProvisionError>;

    /// The daemon's place in the cold-start queue, if it waits there. Answers from memory.
    fn position(&self, key: &ProjectKey) -> Option<Position>;

    /// Where clients reach the daemon, for example `tcp://buildkitd-p….svc:1234`.
    fn endpoint(&self, key: &ProjectKey) -> String;

    /// Refuses a ready daemon that is not as isolated as its builds must be.
    async fn verify_isolation(&self, _key: &ProjectKey) -> Result<(), ProvisionError> {
        Ok(())
    }

    /// A client certificate for exactly this ready daemon; `None` if it accepts the shared one.
    async fn client_pair(&self, _key: &ProjectKey) -> Result<Option<ClientPair>, ProvisionError> {
        Ok(None)
    }

    /// The daemon's cold cache, if it has one. It never fails a call: a build whose export grant cannot be stored
    /// only imports.
    async fn cold_cache(&self, _key: &ProjectKey, _purpose: Purpose) -> Option<ColdCache> {
        None
    }

    /// The key of the cold cache's bucket, with which credentials for single projects are requested.
    async fn bucket_key(&self) -> Result<BucketKey, String> {
        Err("the bucket has no key".to_owned())
    }

    /// The namespace that the daemon lives in, as `/route` reports it.
    fn namespace(&self) -> &str;

    /// Whether it knows all projects that there are.
    fn is_synced(&self) -> bool {
        true
    }

    /// One page of the projects that are asked for. Answers from memory.
    fn projects(&self, selection: &Selection<'_>) -> Page;

    /// All that is known of one project. Answers from memory.
    fn project(&self, key: &ProjectKey) -> Option<Detail>;
}
