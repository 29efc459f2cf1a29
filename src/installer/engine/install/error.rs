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
    /// A node cannot pull our image; the installation is as it was.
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

fn list_guards(guards: &[(Option<ObjectId>, PruneGuard)]) -> String {
    let lines = guards.iter().map(|(object, guard)| match object {
        Some(object) => format!("\n  {object} {guard}"),
        None => format!("\n  {guard}"),
    });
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
