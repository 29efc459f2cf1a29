//! Stores statuses and records Events, during a pass and after it. A status that stays is not written.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_delivery_core::api::{API_VERSION, MigrationStatus, MigrationSurvey};
use bko_delivery_core::migrations::status::{self, Reading};
use bko_delivery_core::migrations::{self, RUNNING, Step, WAITING_FOR_LOWER};
use bko_delivery_core::reconcile::events::Event;
use bko_runtime::queue::Key;
use bko_runtime::requests::Error;
use bko_sql_core::{Entry, Ledger, Migration, Problem, plan};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Resource as _;
use kube::api::DynamicObject;
use tokio_util::sync::CancellationToken;

use super::{Controller, lock};

/// Between two reports of a pass that goes on.
const TICK: Duration = Duration::from_secs(1);
/// The statuses that one such report writes. More would compete with the statements, and delay the last report.
const BRIEF: usize = 8;

/// The ledger, as far as a pass has come.
#[derive(Clone)]
pub(super) struct Progress {
    pub(super) ledger: Ledger,
    /// The rows that have carried out a decision. Later rows hide them in the ledger.
    pub(super) decided: Vec<Entry>,
}

impl Progress {
    pub(super) fn add(&mut self, row: &Entry) {
        self.ledger.add(row.clone());
        self.decided.extend(row.detail.decision.is_some().then(|| row.clone()));
    }
}

/// The objects of one database, as we last wrote them.
pub(super) struct Reporter<'a> {
    pub(super) controller: &'a Controller,
    pub(super) key: &'a Key,
    steps: Vec<Step>,
    /// By the name of the object that has asked.
    pub(super) surveys: BTreeMap<String, MigrationSurvey>,
}

impl<'a> Reporter<'a> {
    pub(super) fn new(controller: &'a Controller, key: &'a Key, steps: Vec<Step>) -> Self {
        Self { controller, key, steps, surveys: BTreeMap::new() }
    }

    /// Tells why the ledger cannot be read.
    pub(super) async fn unread(&mut self, problem: &Problem) -> Result<(), Error> {
        let now = self.controller.context.clock.now();
        self.store(self.steps.iter().map(|step| status::unread(step, problem, now)).enumerate().collect()).await
    }

    /// Warns of what the ledger has lost, before it runs again.
    pub(super) async fn behind(&self, ledger: &Ledger) {
        for step in &self.steps {
            if let Some(event) = status::behind(step, ledger) {
                self.tell(step, &event).await;
            }
        }
    }

    /// Shows the progress until the pass has ended.
    pub(super) async fn follow(&mut self, wanted: &[Migration], progress: &Mutex<Progress>, ended: &CancellationToken) {
        let running = Problem::new(RUNNING, "the controller is applying this migration");
        while tokio::time::timeout(TICK, ended.cancelled()).await.is_err() {
            let found = lock(progress).clone();
            let standings = plan::standings(wanted, &found.ledger, Some(&running));
            // The report at the end tries again, and tells a failure.
            let _ = self.show(&found, &standings, None).await;
        }
    }

    /// Stores what a pass has found. It has compared the hosts only when it has ended.
    pub(super) async fn show(
        &mut self,
        found: &Progress,
        standings: &[Result<(), Problem>],
        hosts: Option<&BTreeMap<String, String>>,
    ) -> Result<(), Error> {
        let now = self.controller.context.clock.now();
        let reading = Reading { steps: &self.steps, ledger: &found.ledger, decided: &found.decided, hosts, now };
        let mut statuses: Vec<_> = reading.statuses(standings).into_iter().enumerate().collect();
        for (at, status) in &mut statuses {
            status.survey = self.surveys.get(self.steps[*at].name()).cloned().or(status.survey.take());
        }
        statuses.retain(|(at, status)| self.steps[*at].status != *status);
        // First what starts a workload, and what tells of the migration whose turn it is. The answer to a refresh
        // comes last, since it says that all others are written.
        statuses.sort_by_key(|(at, status)| {
            let is_turn = standings[*at].as_ref().is_err_and(|problem| problem.reason != WAITING_FOR_LOWER);
            (
                status.refresh != self.steps[*at].status.refresh,
                status.complete.is_none() && status.survey == self.steps[*at].status.survey,
                !is_turn,
            )
        });
        statuses.truncate(if hosts.is_some() { usize::MAX } else { BRIEF });
        self.store(statuses).await
    }

    /// One object that cannot be written keeps no other from it.
    async fn store(&mut self, statuses: Vec<(usize, MigrationStatus)>) -> Result<(), Error> {
        let mut outcome = Ok(());
        for (at, status) in statuses {
            if self.steps[at].status != status {
                match Box::pin(self.write(&self.steps[at], status)).await {
                    Ok(stored) => self.steps[at] = stored,
                    Err(error @ Error::Failed(_)) => return Err(error),
                    Err(error) => outcome = Err(error),
                }
            }
        }
        outcome
    }

    async fn write(&self, old: &Step, status: MigrationStatus) -> Result<Step, Error> {
        let mut new = old.clone();
        Arc::make_mut(&mut new.body).status = status;
        let path = DynamicObject::url_path(&migrations::resource(old.engine), Some(old.namespace()));
        let stored = self.controller.context.requests().at(path).update_status(old.name(), &new).await?.metadata()?;
        if stored.resource_version != old.metadata.resource_version {
            self.controller.note(self.key, |notes| notes.replaced.insert(old.metadata.resource_version.clone()));
        }
        Arc::make_mut(&mut new.body).metadata.resource_version = stored.resource_version;
        for event in status::events(old, &new) {
            self.tell(old, &event).await;
        }
        Ok(new)
    }

    async fn tell(&self, step: &Step, event: &Event) {
        let object = ObjectReference {
            api_version: Some(API_VERSION.to_owned()),
            kind: Some(migrations::resource(step.engine).kind),
            namespace: step.metadata.namespace.clone(),
            name: step.metadata.name.clone(),
            uid: step.metadata.uid.clone(),
            ..ObjectReference::default()
        };
        Box::pin(self.controller.context.event(&object, event.warning, &event.reason, &event.message)).await;
    }
}
