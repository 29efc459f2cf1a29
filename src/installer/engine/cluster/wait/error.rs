//! Why waiting ended without success, down to the pod that explains it. No IO.

use bko_base::object::ObjectId;
use bko_base::readiness::{FailingPod, Why};

use crate::cluster::RequestError;

/// Why waiting ended without success.
#[derive(Debug, thiserror::Error)]
pub enum WaitError {
    /// An object is not ready.
    #[error("{0}")]
    NotReady(Box<NotReady>),
    /// A request failed.
    #[error("cannot wait for {object}")]
    Watch {
        /// The object.
        object: Box<ObjectId>,
        /// The cause.
        source: Box<kube::runtime::watcher::Error>,
    },
    /// The kind cannot be looked up.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The run was interrupted.
    #[error("interrupted")]
    Interrupted,
}

/// An object that is not ready, down to the root cause.
#[derive(Debug)]
pub struct NotReady {
    /// The object.
    pub object: ObjectId,
    /// What its rule says.
    pub why: String,
    /// The pod that explains it.
    pub culprit: Option<FailingPod>,
    /// The last lines that the pod wrote.
    pub lines: Vec<String>,
    /// The last warnings about it.
    pub events: Vec<String>,
    /// Whether the deadline passed; otherwise waiting is of no use.
    pub timed_out: bool,
}

impl NotReady {
    /// The image that cannot be pulled, if that is the cause.
    pub(crate) fn missing_image(&self) -> Option<&str> {
        match &self.culprit.as_ref()?.trouble.why {
            Why::Image(image) | Why::ImagePending(image) => Some(image),
            _ => None,
        }
    }

    /// The command that shows more about the cause.
    pub(crate) fn next_command(&self) -> String {
        let ObjectId { kind, group, namespace, name, .. } = &self.object;
        let kind = kind.to_lowercase();
        match (&self.culprit, namespace) {
            (Some(FailingPod { namespace, pod, .. }), _) => format!("kubectl -n {namespace} describe pod {pod}"),
            (None, Some(namespace)) if group.is_empty() => format!("kubectl -n {namespace} describe {kind} {name}"),
            (None, Some(namespace)) => format!("kubectl -n {namespace} describe {kind}.{group} {name}"),
            (None, None) if group.is_empty() => format!("kubectl describe {kind} {name}"),
            (None, None) => format!("kubectl describe {kind}.{group} {name}"),
        }
    }
}

/// Object → pod → container → last events → last lines.
impl std::fmt::Display for NotReady {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let how = if self.timed_out { "is not ready in time" } else { "will not become ready" };
        write!(f, "{} {how}: {}", self.object, self.why)?;
        if let Some(culprit) = &self.culprit {
            write!(f, "\n  pod \"{}\": {}", culprit.pod, culprit.trouble.describe())?;
            culprit.others.iter().try_for_each(|pod| write!(f, "\n  pod \"{pod}\" is not ready either"))?;
        }
        self.events.iter().try_for_each(|event| write!(f, "\n  event: {event}"))?;
        self.lines.iter().try_for_each(|line| write!(f, "\n  log: {line}"))
    }
}
