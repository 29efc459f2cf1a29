//! What a user is told of a package in a cell.
//!
//! In: the tree's pin, the PackageDeployment, and what its namespace shows. Out: a [`Row`]. IO: none.

pub mod causes;
pub mod request;
pub mod text;

use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde::Serialize;

use crate::api::{PackageDeployment, Phase, Run, RunStatus, condition};
use crate::reconcile::{history, pull};
use crate::tree::Pin;

/// A package in a cell.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    /// Name of the PackageDeployment.
    pub name: String,
    /// Its namespace.
    pub namespace: String,
    /// Name of the package.
    pub package: String,
    /// Known only from a tree.
    pub environment: Option<String>,
    /// Absent if the object names none.
    pub cell: Option<String>,
    /// The wanted version.
    pub version: String,
    /// The digest in the tree, else in the spec, else the one that the version was resolved to.
    pub wanted: Option<String>,
    /// The last digest whose signature the cluster has verified.
    pub verified: Option<String>,
    /// Who has signed that.
    pub signer: Option<String>,
    /// What its namespace shows.
    #[serde(flatten)]
    pub activity: Activity,
    /// In one word.
    pub state: State,
    /// Whether the wanted version is ready.
    pub ready: bool,
    /// The newest run.
    pub last_run: Option<Run>,
    /// Why it is not ready, and what else needs attention.
    pub notes: Vec<String>,
}

/// What pods and CronJobs show.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Activity {
    /// The digests that pods run now. `None` if that is not known.
    pub running: Option<BTreeSet<String>>,
    /// The schedule's next start.
    pub next_run: Option<Timestamp>,
    /// Whether the schedule is suspended.
    pub suspended: bool,
}

/// How a package stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub enum State {
    /// The cluster was not read.
    #[default]
    Unknown,
    /// The cluster does not have what the tree has.
    OutOfSync,
    /// It went while it was watched.
    Removed,
    /// What the controller says.
    #[serde(untagged)]
    Phase(Phase),
}

/// A condition, unless it is of an earlier spec.
pub fn current<'a>(object: &'a PackageDeployment, type_: &str) -> Option<&'a Condition> {
    let status = object.status.as_ref().filter(|status| status.observed_generation == object.metadata.generation)?;
    condition::find(&status.conditions, type_)
}

impl Row {
    /// What the cluster alone tells.
    pub fn of(object: &PackageDeployment, activity: Activity) -> Self {
        let (package, status) = (&object.spec.package, object.status.clone().unwrap_or_default());
        let resolved = status.resolved.unwrap_or_default();
        let ready = current(object, condition::READY);
        Self {
            name: object.metadata.name.clone().unwrap_or_default(),
            namespace: object.metadata.namespace.clone().unwrap_or_default(),
            package: package.name.clone(),
            environment: None,
            cell: object.spec.cell.clone().filter(|cell| !cell.is_empty()),
            version: package.version.clone(),
            wanted: pull::pinned(object).map(str::to_owned),
            verified: resolved.signer.is_some().then_some(resolved.digest),
            signer: resolved.signer,
            activity,
            state: State::Phase(ready.and(status.phase).unwrap_or_default()),
            ready: ready.is_some_and(|ready| ready.status == "True"),
            last_run: status.last_run,
            notes: why_not(object).into_iter().chain(open_runs(object)).collect(),
        }
    }

    /// Holds the row against what the tree wants.
    pub fn want(&mut self, pin: Pin) {
        let differs = self.version != pin.version || (pin.digest.is_some() && pin.digest != self.wanted);
        if differs && matches!(self.state, State::Phase(_)) {
            let digest = text::short(self.wanted.as_deref());
            self.notes
                .insert(0, format!("the cluster has {} ({digest}), which differs from the GitOps tree", self.version));
            (self.state, self.ready, self.wanted) = (State::OutOfSync, false, None);
        }
        self.version = pin.version;
        self.wanted = pin.digest.or(self.wanted.take());
    }
}

/// Why an object is not ready, or runs without a trusted signature.
fn why_not(object: &PackageDeployment) -> Option<String> {
    let Some(ready) = current(object, condition::READY) else {
        return Some("the controller has not processed this spec yet".to_owned());
    };
    let unmet =
        [Some(ready), current(object, condition::VERIFIED)].into_iter().flatten().find(|one| one.status != "True")?;
    Some(format!("{}: {}", unmet.reason, unmet.message))
}

/// The runs that go on and need attention: those that retry, and those of another version.
fn open_runs(object: &PackageDeployment) -> Vec<String> {
    let Some(status) = &object.status else { return Vec::new() };
    let namespace = status.namespace.as_ref().or(object.metadata.namespace.as_ref()).map_or("", String::as_str);
    let mut notes = Vec::new();
    for run @ Run { id, version, .. } in status.history.iter().filter(|run| run.status == RunStatus::Running) {
        if run.is_of_another(&object.spec.package.version) {
            notes.push(format!(
                "Job {id:?} of version {version} is still running; `kubectl -n {namespace} delete job {id}` stops it"
            ));
        }
        notes.extend(history::attempts(run).map(|attempts| format!("Job {id:?}: {attempts}")));
    }
    notes
}

/// The rows that are new, changed or gone.
pub fn changes(before: &[Row], after: &[Row]) -> Vec<Row> {
    let key = |row: &Row| (row.environment.clone(), row.namespace.clone(), row.name.clone());
    let mut old: std::collections::BTreeMap<_, _> = before.iter().map(|row| (key(row), row)).collect();
    let mut changed: Vec<Row> = after.iter().filter(|row| old.remove(&key(row)) != Some(row)).cloned().collect();
    let gone = |row: &Row| Row {
        state: State::Removed,
        ready: false,
        activity: Activity::default(),
        notes: Vec::new(),
        ..row.clone()
    };
    changed.extend(old.into_values().map(gone));
    changed
}

#[cfg(test)]
mod tests;
