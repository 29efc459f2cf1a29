//! Why an installation did not succeed. No IO.

use bko_base::object::ObjectId;
use bko_core::certificate::issue::IssueError;
use bko_core::plan::{PlanError, PruneGuard};

use super::adopt::AdoptError;
use super::preflight::PreflightRefusal;
use crate::cluster::RequestError;
use crate::cluster::lock::LockError;
use crate::cluster::record::RecordError;
use crate::cluster::wait::WaitError;
use crate::image::PushError;

/// Why an installation did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum InstallError {
    /// What there is cannot be seen, or the API server refuses what is to be.
    #[error("{}", joined(.0))]
    Observe(Vec<RequestError>),
    /// A live Secret cannot be read.
    #[error("Secret {secret}: {why}")]
    ReadSecret {
        /// `namespace/name`.
        secret: String,
        /// Why.
        why: String,
    },
    /// Certificates cannot be made.
    #[error(transparent)]
    Certificates(IssueError),
    /// The operating system gives no random numbers.
    #[error("cannot generate a random value")]
    Random(#[source] getrandom::Error),
    /// A defect of the planner.
    #[error("cannot plan")]
    Plan(#[source] PlanError),
    /// The record.
    #[error(transparent)]
    Record(RecordError),
    /// The lock.
    #[error(transparent)]
    Lock(LockError),
    /// The cluster is not fit for it; nothing was written.
    #[error(transparent)]
    Preflight(Box<PreflightRefusal>),
    /// Our image cannot be pushed; nothing was written.
    #[error(transparent)]
    Push(PushError),
    /// A node cannot pull an image; the installation is as it was.
    #[error("node \"{node}\" cannot pull image \"{image}\", so the installation was not changed: {why}")]
    Pull {
        /// The node that tried.
        node: String,
        /// The reference.
        image: String,
        /// The kubelet's words.
        why: String,
    },
    /// A request failed.
    #[error(transparent)]
    Apply(RequestError),
    /// Something is not ready.
    #[error(transparent)]
    Wait(WaitError),
    /// All objects are ready, but a family finds that the installation cannot work.
    #[error("all objects are ready, but {0}")]
    Unusable(String),
    /// A family cannot undo its own state.
    #[error("{0:#}")]
    Undo(anyhow::Error),
    /// The run failed between its first change and its prune.
    #[error(transparent)]
    HalfApplied(Box<HalfApplied>),
    /// Something needs consent.
    #[error("{}", list_guards(.0))]
    NeedsConsent(Vec<(Option<ObjectId>, PruneGuard)>),
    /// Something could not be deleted; it stays recorded.
    #[error("{}", undeleted(.0))]
    Undeleted(Vec<(ObjectId, RequestError)>),
    /// There is nothing to roll back to, or to remove.
    #[error("{0}")]
    Nothing(String),
    /// The revision is of a release before the previous one.
    #[error(
        "revision {revision} is of version {version}, but a rollback goes back only to the previous release, {}",
        bko_core::plan::PREVIOUS_RELEASE
    )]
    RevisionTooOld {
        /// Its number.
        revision: u32,
        /// The version that rendered its objects.
        version: String,
    },
    /// A Secret that an earlier revision needs is gone.
    #[error("Secret {0} of that revision no longer exists")]
    LostSecret(String),
    /// A namespace would be pruned with a family's data in it.
    #[error("this would delete namespace \"{namespace}\" with the {data} in it")]
    HoldsData {
        /// What the family calls its data.
        data: &'static str,
        /// The namespace.
        namespace: String,
    },
    /// Work runs that would be cut.
    #[error("{} {work} run: {}", objects.len(), objects.join(", "))]
    InUse {
        /// What its family calls it.
        work: &'static str,
        /// The custom resources that have some.
        objects: Vec<String>,
        /// What lets it end.
        advice: &'static str,
    },
    /// A predecessor's release.
    #[error(transparent)]
    Adopt(AdoptError),
}

/// A failure after the first change, and what was done about it.
#[derive(Debug)]
pub struct HalfApplied {
    /// Why the run failed.
    pub cause: InstallError,
    /// The state that the installation is left in.
    pub aftermath: Aftermath,
    /// The workload that failed the run, if it was not ready before the run either.
    pub unready_before: Option<ObjectId>,
}

impl std::fmt::Display for HalfApplied {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Display::fmt(&self.cause, f)
    }
}

impl std::error::Error for HalfApplied {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        std::error::Error::source(&self.cause)
    }
}

/// The state that a failed run leaves the installation in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aftermath {
    /// The run's changes stay, because there is no revision to return to.
    Stays,
    /// The run's changes stay on request.
    Kept {
        /// The last good revision.
        revision: u32,
    },
    /// The installation is back at the last good revision.
    Returned {
        /// The last good revision.
        revision: u32,
    },
    /// The return did not finish.
    ReturnFailed {
        /// The last good revision.
        revision: u32,
        /// Whether Ctrl-C stopped it.
        is_interrupted: bool,
    },
}

impl InstallError {
    /// Marks the error as one after the first change.
    pub(super) fn half_applied(self) -> Self {
        Self::HalfApplied(Box::new(HalfApplied { cause: self, aftermath: Aftermath::Stays, unready_before: None }))
    }
}

fn list_guards(guards: &[(Option<ObjectId>, PruneGuard)]) -> String {
    let lines = guards.iter().map(|(object, guard)| format!("\n  {}", guard.sentence(object.as_ref())));
    format!("these deletions need confirmation:{}", lines.collect::<String>())
}

fn undeleted(failed: &[(ObjectId, RequestError)]) -> String {
    let lines = failed.iter().map(|(object, error)| format!("\n  {object}: {error}"));
    format!(
        "{} of the objects could not be deleted, and remain in the installation record:{}",
        failed.len(),
        lines.collect::<String>()
    )
}

fn joined(errors: &[RequestError]) -> String {
    match errors {
        [one] => one.to_string(),
        many => {
            let lines = many.iter().map(|error| format!("\n  {error}"));
            format!("{} problems block the run:{}", many.len(), lines.collect::<String>())
        }
    }
}
