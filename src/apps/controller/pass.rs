//! One pass over one App: observe, plan, write. IO: the API server, and whoever answers a question.

mod affinity;
mod capacity;
mod observe;
pub(crate) mod wake;
mod write;

use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::api::App;
use bko_apps_core::reconcile::{self, Observed, Plan, Question, Settings};
use bko_base::names::RESTORING;
use bko_runtime::controller::PassError;
use bko_runtime::lock;
use bko_runtime::queue::{Key, Next};
use bko_runtime::requests::Error;
use jiff::Timestamp;
use kube::ResourceExt as _;

use crate::caches::is_project;
use crate::context::Context;
use crate::readings::Reading;

/// Between two tries in a project without access. Its Role cannot be watched.
const WHILE_DENIED: Duration = Duration::from_secs(3);
/// A plan that asks more questions is wrong.
const QUESTIONS: usize = 256;
/// Plans of one pass. After them other projects have their turn.
const PLANS: usize = 16;

type Planner = fn(&Observed, &Settings, Timestamp) -> Result<Plan, Box<Question>>;

/// Why a pass ended early.
enum Stop {
    /// The project's Role is missing.
    Denied,
    /// Somebody else wrote first, or a cache lags.
    Conflict,
    /// The API server will not take a write. The text is for the App's status.
    Refused { kind: String, message: String },
    /// Anything else. It may pass.
    Failed(String),
}

impl From<Error> for Stop {
    /// For a failed read.
    fn from(error: Error) -> Self {
        if error.code() == Some(403) { Self::Denied } else { Self::Failed(error.to_string()) }
    }
}

impl From<Stop> for PassError {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Failed(error) | Stop::Refused { message: error, .. } => Self::Failed(error),
            Stop::Conflict | Stop::Denied => Self::Conflict,
        }
    }
}

struct Pass<'a> {
    context: &'a Context,
    key: &'a Key,
    settings: Arc<Settings>,
    /// As it was read, or last written.
    app: App,
    /// Absent until it is read, and after a write that it cannot take in.
    reading: Option<Reading>,
}

pub(crate) async fn run(context: Arc<Context>, key: Key) -> Result<Next, PassError> {
    let reading = context.readings.take(&key);
    let app = match &reading {
        Some(reading) => Ok(Some(reading.observed.app.clone())),
        None => context.requests.of::<App>(Some(&key.namespace)).get::<App>(&key.name).await,
    };
    let next = match app {
        // The annotation's removal comes through the watch.
        Ok(Some(app)) if app.annotations().contains_key(RESTORING) => Ok(Next::Done),
        Ok(Some(app)) if app.metadata.deletion_timestamp.is_none() => {
            Pass { context: &context, key: &key, settings: context.environment.settings(), app, reading }.run().await
        }
        Err(error) => Err(PassError::Failed(error.to_string())),
        Ok(_) => gone(&context, &key).await,
    };
    context.metrics.passes.inc();
    next
}

/// Removes the route of an App that is gone. All else goes with its owner.
async fn gone(context: &Context, key: &Key) -> Result<Next, PassError> {
    context.projects.forget(key);
    context.reports.forget(key);
    lock(&context.failures).record_success(&key.to_string());
    context.notices.want(key, None);
    if !context.has_edge() || !is_project(key) {
        return Ok(Next::Done);
    }
    context.edge.forget(key);
    let mut pass = Pass { context, key, settings: context.environment.settings(), app: App::default(), reading: None };
    pass.write(&reconcile::gone(&context.caches.route(key))).await?;
    Ok(Next::Done)
}

impl Pass<'_> {
    async fn run(mut self) -> Result<Next, PassError> {
        let (context, key) = (self.context, self.key);
        if let Some(left) = context.projects.resting(key, &self.app) {
            return Ok(Next::After(left));
        }
        let outcome = self.reconcile().await;
        match &outcome {
            Ok(_) => lock(&context.failures).record_success(&key.to_string()),
            Err(Stop::Refused { .. }) => lock(&context.failures).record_refusal(&key.to_string()),
            Err(_) => lock(&context.failures).record_error(&key.to_string()),
        }
        match outcome {
            Ok(next) => Ok(next),
            Err(Stop::Failed(error)) => Err(PassError::Failed(error)),
            Err(Stop::Conflict) => {
                context.metrics.error("conflict");
                Err(PassError::Conflict)
            }
            Err(Stop::Denied) => {
                context.metrics.error("denied");
                if context.projects.deny(key) {
                    tracing::warn!(app = %key, "no access to a project");
                    context.queue_admitted();
                }
                let Key { namespace, name } = key;
                let fix = format!("run `bko-install app create {name}`");
                let message = format!("the controller has no permissions in the namespace \"{namespace}\": {fix}");
                self.refuse("NoAccess", None, &message).await;
                Ok(Next::After(WHILE_DENIED))
            }
            Err(Stop::Refused { kind, message }) => {
                context.metrics.error("refused");
                tracing::warn!(app = %key, error = message, "write refused, trying again");
                if !self.refuse("WriteRefused", Some(&kind), &message).await {
                    return Ok(Next::Retry);
                }
                Ok(Next::After(context.projects.rest(key, &self.app)))
            }
        }
    }

    /// Returns whether the App's status says so.
    async fn refuse(&mut self, reason: &str, kind: Option<&str>, message: &str) -> bool {
        let plan = reconcile::refused(&self.app, reason, kind, message, self.context.server.clock.now());
        let written = self.write(&plan).await;
        if let Err(Stop::Failed(error) | Stop::Refused { message: error, .. }) = &written {
            tracing::warn!(app = %self.key, error, "cannot write a status");
        }
        written.is_ok()
    }

    async fn reconcile(&mut self) -> Result<Next, Stop> {
        let mut is_busy = self.reading.is_some();
        if !is_busy {
            self.reading = Some(Reading::new(self.read().await?));
        }
        let begun = self.context.server.clock.now();
        for _ in 0..PLANS {
            let Some(mut reading) = self.reading.take() else { break };
            let plan = self.plan(&mut reading.observed, reconcile::plan).await?;
            self.drop_unasked(&reading.observed.answers, &plan);
            if plan.writes.is_empty() {
                let Context { projects, reports, server, queue, .. } = self.context;
                projects.settle(self.key);
                reports.follow(self.key, &reading.observed.answers, &server.client, queue);
                let notices = reconcile::notices(&reading.observed, &self.settings, self.context.server.clock.now());
                self.context.notices.want(self.key, notices);
                if is_busy || plan.again.is_some_and(|pause| pause <= Duration::from_secs(1)) {
                    self.context.readings.keep(self.key, reading);
                }
                return Ok(plan.again.into());
            }
            (self.reading, is_busy) = (Some(reading), true);
            self.write(&plan).await?;
            // Kubernetes has its work now, so the apps that still wait for theirs come first.
            if plan.writes.last().is_some_and(|write| write.kind() == "Deployment") {
                if let Some(reading) = self.reading.take() {
                    self.context.readings.keep(self.key, reading);
                }
                break;
            }
            let age = self.context.server.clock.now().duration_since(begun);
            if let Some(reading) = self.reading.as_mut().filter(|_| !observe::pods_outlast(&plan, age)) {
                reading.observed.answers.pods = None;
            }
        }
        Ok(Next::After(Duration::ZERO))
    }

    async fn plan(&self, observed: &mut Observed, planner: Planner) -> Result<Plan, Stop> {
        self.look_into_caches(observed);
        let mut kept_since = observed.answers.pods.is_some().then(|| self.context.server.clock.now());
        observed.capacity = None;
        for _ in 0..QUESTIONS {
            let now = self.context.server.clock.now();
            if kept_since.take_if(|since| now.duration_since(*since) >= observe::FRESH).is_some() {
                observed.answers.pods = None;
            }
            let is_queued = observed.answers.turn == Some(false);
            observed.builds_ahead = if is_queued { self.context.builds_ahead(self.key) } else { None };
            match planner(observed, &self.settings, now) {
                Ok(plan) if observed.capacity.is_some() => return Ok(plan),
                Ok(plan) => match capacity::read(&self.context.requests, observed, &plan).await? {
                    None => return Ok(plan),
                    found => observed.capacity = found,
                },
                Err(question) => self.answer(*question, observed).await?,
            }
        }
        Err(Stop::Failed(format!("planning did not finish after {QUESTIONS} lookups")))
    }
}
