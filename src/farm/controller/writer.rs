//! The one way to write a project's status: operations for one project are gathered while a write
//! is under way, and go out together in the next one. A conflict reads the object again and decides
//! again; nothing is ever lost.
#![expect(clippy::disallowed_methods, reason = "shell: operations are dated when they are applied")]

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_base::names::CONTROLLER_MANAGER;
use bko_farm_core::api::BuildProject;
use bko_farm_core::health::DaemonState;
use bko_farm_core::settings::Settings;
use bko_farm_core::status::{Facts, Report};
use bko_farm_core::status_ops::{self, Operation, Outcome};
use bko_farm_core::validate::validate;
use bko_runtime::backoff::Backoff;
use bko_runtime::lock;
use jiff::Timestamp;
use kube::api::Patch;
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::caches::Caches;
use super::provisioner::endpoint;
use super::requests::{describe, passes, patch_params, post_params};

/// Why an operation did not take effect.
#[derive(Clone, Debug, thiserror::Error)]
pub enum WriteError {
    /// The project does not exist (any more).
    #[error("no such project")]
    Gone,
    /// The API server gave no answer in time, or only transient errors.
    #[error("write project status: {0}")]
    Unavailable(String),
    /// The API server refused.
    #[error("write project status: {0}")]
    Refused(String),
}

type StatusWriteResult = Result<Outcome, WriteError>;

struct QueuedOperation {
    operation: Operation,
    deadline: Instant,
    answer: oneshot::Sender<StatusWriteResult>,
}

/// Writes statuses of projects.
pub struct Writer {
    api: Api<BuildProject>,
    view: Arc<Caches>,
    settings: Arc<Settings>,
    /// Waiting operations per key; a key is here while a task commits for it.
    lanes: Mutex<HashMap<String, Vec<QueuedOperation>>>,
}

/// After a write of this many operations, the next waits up to this long for as many. A write costs the API
/// server about the same whatever it holds, and those who were just answered often come back at once.
const CROWD: usize = 16;
const GATHER: Duration = Duration::from_millis(10);

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(25), Duration::from_secs(1));

impl Writer {
    /// A writer for the projects of one namespace.
    pub fn new(client: Client, view: Arc<Caches>, settings: Arc<Settings>) -> Arc<Self> {
        let api = Api::namespaced(client, &settings.namespace);
        Arc::new(Self { api, view, settings, lanes: Mutex::default() })
    }

    /// Applies one operation and returns when its effect is persisted. Dropping
    /// the future does not take the operation back.
    ///
    /// # Errors
    /// See [`WriteError`]; the operation has then had no effect, or, when the
    /// answer was lost, may have had.
    pub async fn submit(self: &Arc<Self>, key: &str, operation: Operation, budget: Duration) -> StatusWriteResult {
        let (answer, received) = oneshot::channel();
        let entry = QueuedOperation { operation, deadline: Instant::now() + budget, answer };
        let first = {
            let mut lanes = lock(&self.lanes);
            if let Some(lane) = lanes.get_mut(key) {
                lane.push(entry);
                false
            } else {
                lanes.insert(key.to_owned(), vec![entry]);
                true
            }
        };
        if first {
            tokio::spawn(self.clone().drain(key.to_owned()));
        }
        received.await.unwrap_or_else(|_| Err(WriteError::Unavailable("the writer ended".to_owned())))
    }

    async fn drain(self: Arc<Self>, key: String) {
        loop {
            let batch = {
                let mut lanes = lock(&self.lanes);
                match lanes.get_mut(&key).map(std::mem::take) {
                    Some(batch) if !batch.is_empty() => batch,
                    _ => {
                        lanes.remove(&key);
                        return;
                    }
                }
            };
            let answered = batch.len();
            self.commit(&key, batch).await;
            if answered >= CROWD {
                self.gather(&key, answered).await;
            }
        }
    }

    /// Waits until `more` further operations are queued, for at most [`GATHER`].
    async fn gather(&self, key: &str, more: usize) {
        let queued = || lock(&self.lanes).get(key).map_or(0, Vec::len);
        let (enough, deadline) = (queued() + more, Instant::now() + GATHER);
        while queued() < enough && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    async fn commit(&self, key: &str, mut batch: Vec<QueuedOperation>) {
        let mut known = self.view.project(key);
        let mut fresh = false;
        let mut backoff = BACKOFF;
        loop {
            let Some(project) = &known else {
                if fresh {
                    return answer_all(batch, &Err(WriteError::Gone));
                }
                (known, fresh) = match self.read(key, &mut batch, &mut backoff).await {
                    Some(read) => (read, true),
                    None => return,
                };
                continue;
            };
            let mut next = (**project).clone();
            // A write without them leaves them as they are, and is half as long.
            next.metadata.managed_fields = None;
            let now = self.settings.clock.now();
            let outcomes: Vec<_> =
                batch.iter().map(|e| status_ops::apply(&mut next, &e.operation, &self.settings, now)).collect();
            // The entry to release, or the route that a wake needs, may have been written by another replica just now.
            let missed = batch.iter().zip(&outcomes).any(|(e, o)| misses(&e.operation, *o));
            if missed && !fresh {
                known = None;
                continue;
            }
            if project.status.is_none() {
                report_first_start(&mut next, &self.settings, now);
            }
            if next.status == project.status {
                return answer_each(batch, &outcomes);
            }
            match self.view.learn(self.api.replace_status(key, &post_params(), &next)).await {
                Ok(written) => {
                    // Until then, the patch would compete with the requests that start the daemon.
                    let ends_a_build = batch.iter().any(|e| matches!(e.operation, Operation::End { .. }));
                    answer_each(batch, &outcomes);
                    if ends_a_build {
                        self.stop_tracking(key, &written).await;
                    }
                    return;
                }
                Err(kube::Error::Api(status)) if status.is_conflict() => {}
                Err(kube::Error::Api(status)) if status.is_not_found() => {
                    return answer_all(batch, &Err(WriteError::Gone));
                }
                Err(error) if passes(&error) => batch = wait(batch, &error, &mut backoff).await,
                Err(error) => return answer_all(batch, &Err(WriteError::Refused(describe(&error)))),
            }
            if batch.is_empty() {
                return;
            }
            (known, fresh) = (None, false);
        }
    }

    /// Clears the `managedFields` of a project that nobody else has written. Keeping them is almost half of what
    /// a write of the status costs the API server, and it keeps none until somebody applies the object.
    async fn stop_tracking(&self, key: &str, project: &BuildProject) {
        let managers = project.managed_fields();
        if managers.is_empty() || managers.iter().any(|entry| entry.manager.as_deref() != Some(CONTROLLER_MANAGER)) {
            return;
        }
        // With the version, this cannot erase a manager that has come since.
        let version = &project.metadata.resource_version;
        let patch = Patch::Merge(json!({"metadata": {"resourceVersion": version, "managedFields": [{}]}}));
        if let Err(error) = self.view.learn(self.api.patch(key, &patch_params(), &patch)).await {
            tracing::debug!(
                project.key = key,
                error = describe(&error),
                "managedFields stay until the next build ends"
            );
        }
    }

    /// Reads the project from the API server, however long that may take
    /// within the deadlines. `None`: nobody is left who waits for it.
    async fn read(
        &self,
        key: &str,
        batch: &mut Vec<QueuedOperation>,
        backoff: &mut Backoff,
    ) -> Option<Option<Arc<BuildProject>>> {
        loop {
            match self.view.learn(self.api.get_opt(key)).await {
                Ok(project) => return Some(project.map(Arc::new)),
                Err(error) if passes(&error) => {
                    *batch = wait(std::mem::take(batch), &error, backoff).await;
                    if batch.is_empty() {
                        return None;
                    }
                }
                Err(error) => {
                    answer_all(std::mem::take(batch), &Err(WriteError::Refused(describe(&error))));
                    return None;
                }
            }
        }
    }
}

/// Adds to a first status with a build what the leader is about to report, which then costs no write. The leader
/// corrects it if the daemon has to queue or is refused.
fn report_first_start(project: &mut BuildProject, settings: &Settings, now: Timestamp) {
    let is_due = project.status.as_ref().is_some_and(|status| status.phase.is_none() && !status.inflight.is_empty());
    let Some(key) = validate(project).ok().filter(|_| is_due).map(|valid| valid.key) else { return };
    let daemon = DaemonState::Starting(String::new());
    let facts = Facts { replicas: 1, daemon: &daemon, roll_held: false, base: None, volume: None };
    let report = Report::new(facts, endpoint(&key, settings), project.metadata.generation.unwrap_or(0));
    status_ops::apply(project, &Operation::Report(Box::new(report)), settings, now);
}

fn misses(operation: &Operation, outcome: Outcome) -> bool {
    let released = matches!(operation, Operation::End { .. }) && outcome == Outcome::Nothing;
    let unknown = is_renewal(operation) && outcome == Outcome::Nothing;
    released || unknown || outcome == Outcome::Forgotten
}

fn is_renewal(operation: &Operation) -> bool {
    match operation {
        Operation::By(inner, _) => is_renewal(inner),
        other => matches!(other, Operation::Renew { .. }),
    }
}

fn answer_each(batch: Vec<QueuedOperation>, outcomes: &[Outcome]) {
    for (entry, outcome) in batch.into_iter().zip(outcomes) {
        // A caller that has gone does not want its answer.
        let _ = entry.answer.send(Ok(*outcome));
    }
}

fn answer_all(batch: Vec<QueuedOperation>, answer: &StatusWriteResult) {
    for entry in batch {
        let _ = entry.answer.send(answer.clone());
    }
}

/// Waits a little, and answers those whose budget is used up.
async fn wait(batch: Vec<QueuedOperation>, error: &kube::Error, backoff: &mut Backoff) -> Vec<QueuedOperation> {
    tokio::time::sleep(backoff.next_pause()).await;
    let now = Instant::now();
    let (late, left): (Vec<_>, Vec<_>) = batch.into_iter().partition(|entry| entry.deadline <= now);
    answer_all(late, &Err(WriteError::Unavailable(describe(error))));
    left
}

#[cfg(test)]
mod tests {
    use bko_farm_core::api::Phase;

    use super::*;
    use crate::fixture::project;

    const KEY: &str = "p41bd34a2227aca39";

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    fn report(replicas: i32, settings: &Settings) -> Operation {
        let daemon = DaemonState::Starting("waiting for the pod".into());
        let facts = Facts { replicas, daemon: &daemon, roll_held: false, base: None, volume: None };
        Operation::Report(Box::new(Report::new(facts, endpoint(&KEY.parse().unwrap(), settings), 0)))
    }

    #[test]
    fn the_leaders_first_report_adds_nothing_to_the_status_of_a_first_build() {
        let (mut new, settings) = (project(KEY, &[0], Some(0)), Settings::default());
        report_first_start(&mut new, &settings, at(0));
        let first = new.status.clone();
        assert_eq!(new.status_or_default().phase, Some(Phase::Scaling));
        status_ops::apply(&mut new, &report(1, &settings), &settings, at(2));
        assert_eq!(new.status, first);
    }

    #[test]
    fn no_start_is_reported_without_a_build_or_a_valid_key_or_over_a_report() {
        let (mut reported, settings) = (project(KEY, &[0], Some(0)), Settings::default());
        status_ops::apply(&mut reported, &report(0, &settings), &settings, at(0));
        for mut new in [project(KEY, &[], Some(0)), project("No Key", &[0], Some(0)), reported] {
            let before = new.status.clone();
            report_first_start(&mut new, &settings, at(0));
            assert_eq!(new.status, before);
        }
    }
}
