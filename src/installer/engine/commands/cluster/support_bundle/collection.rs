//! What the collectors return, and the time that they get. IO: reads the clock.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;
use tokio::time::Instant;

use crate::cluster::{Cluster, RequestError};

/// How long the checks may take after their deadline to delete the pods that they have created.
const CLEANUP: Duration = Duration::from_secs(15);

/// The content of a file before it is masked.
pub(super) enum Content {
    Json(Value),
    Text(String),
}

/// Something that the bundle lacks.
#[derive(Serialize)]
pub(super) struct Absence {
    what: String,
    cause: String,
}

/// Everything that was collected. It has no `Debug`, because nothing in it is masked yet.
#[derive(Default)]
pub(super) struct Collection {
    /// By path within the archive.
    pub(super) files: BTreeMap<String, Content>,
    /// What should be there, but could not be collected.
    pub(super) gaps: Vec<Absence>,
    /// What is left out on purpose.
    pub(super) excluded: Vec<Absence>,
}

impl Collection {
    pub(super) fn add_json(&mut self, path: impl Into<String>, content: Value) {
        self.files.insert(path.into(), Content::Json(content));
    }

    pub(super) fn add_text(&mut self, path: String, content: String) {
        self.files.insert(path, Content::Text(content));
    }

    pub(super) fn gap(&mut self, what: impl Into<String>, cause: impl Into<String>) {
        self.gaps.push(Absence { what: what.into(), cause: cause.into() });
    }

    pub(super) fn exclude(&mut self, what: String, cause: &str) {
        self.excluded.push(Absence { what, cause: cause.into() });
    }
}

/// An error with its causes, on one line.
pub(super) fn describe(error: impl Into<anyhow::Error>) -> String {
    format!("{:#}", error.into())
}

/// The time limits of the whole command.
pub(super) struct Schedule {
    cluster: Cluster,
    end: Instant,
    step_timeout: Duration,
}

impl Schedule {
    pub(super) fn new(cluster: &Cluster, timeout: Duration, step_timeout: Duration) -> Self {
        Self { cluster: cluster.clone(), end: now() + timeout, step_timeout }
    }

    /// Begins a step.
    pub(super) fn step(&self) -> Step {
        let end = self.end.min(now() + self.step_timeout);
        Step { cluster: self.cluster.until(end), end, request_timeout: self.step_timeout / 4 }
    }
}

/// The time limits of one step.
pub(super) struct Step {
    /// Its deadline is the end of the step.
    pub(super) cluster: Cluster,
    end: Instant,
    request_timeout: Duration,
}

impl Step {
    /// The cluster for one list or log, so that a request that hangs leaves time for the others.
    pub(super) fn for_request(&self) -> Cluster {
        self.cluster.until(self.end.min(now() + self.request_timeout))
    }

    /// The limits for awaiting work that cleans up after the step's deadline or an interruption.
    pub(super) fn with_cleanup(&self) -> Cluster {
        self.cluster.for_cleanup().until(self.end + CLEANUP)
    }
}

/// Awaits requests until the cluster's deadline or an interruption. The error is the cause of a gap.
pub(super) async fn in_time<T>(
    cluster: &Cluster,
    what: &str,
    requests: impl Future<Output = Result<T, RequestError>>,
) -> Result<T, String> {
    cluster.within_limits(what, requests).await.map_err(describe)?.map_err(describe)
}

#[expect(clippy::disallowed_methods, reason = "the deadlines of the steps are set here")]
fn now() -> Instant {
    Instant::now()
}
