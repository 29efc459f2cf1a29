//! One run: what its steps share, and how each is timed and recorded. Shell.
#![expect(clippy::disallowed_methods, reason = "the shell reads the clock")]

use std::cell::RefCell;
use std::time::Duration;

use bko_apps::ops::Context;
use bko_apps_core::config::Config;
use bko_backup_cluster::Installation;
use bko_base::elapsed;
use bko_base::error::{Failure, Reason, because, failed};
use bko_base::mask::Masker;
use bko_engine::cli::{Global, connect, report};
use kube::Client;
use tokio::time::{Instant, sleep};

use super::obstacles::{Lookout, Watched};
use super::report::{About, Report, Step, Verdict};
use super::{Outcome, VerifyArgs};

/// How long a network plugin may take to learn of a new pod. Until then, kube-router does not filter the pod's
/// traffic, and other pods' policies refuse it.
pub(super) const POLICY_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct Trial<'a> {
    pub(super) args: &'a VerifyArgs,
    pub(super) global: &'a Global,
    pub(super) client: Client,
    pub(super) installation: Installation,
    /// That of the installation's record.
    pub(super) namespace: String,
    steps: RefCell<Vec<Step>>,
}

pub(super) fn now() -> Instant {
    Instant::now()
}

/// Tries again each second, and gives the last failure once the time is over.
pub(super) async fn persist<T>(patience: Duration, attempt: impl AsyncFn() -> Outcome<T>) -> Outcome<T> {
    let start = now();
    loop {
        match attempt().await {
            Err(_) if start.elapsed() < patience => sleep(Duration::from_secs(1)).await,
            outcome => return outcome,
        }
    }
}

impl<'a> Trial<'a> {
    pub(super) async fn begin(args: &'a VerifyArgs, global: &'a Global) -> Outcome<Self> {
        let client = connect::connect(global).await?;
        let Some((installation, namespace)) = Installation::installed(&client, global, &args.installation).await?
        else {
            let hint = "run `bko-install cluster init`, on one server with `--profile server`, or choose another cluster with --context";
            return Err(because(Reason::NotFound, "nothing is installed in this cluster").hint(hint));
        };
        Ok(Self { args, global, client, installation, namespace, steps: RefCell::default() })
    }

    pub(super) fn has(&self, family: &str) -> bool {
        self.installation.rendered.families.contains(family)
    }

    pub(super) fn tries(&self, family: &str) -> bool {
        self.has(family) && (self.args.only.is_empty() || self.args.only.iter().any(|only| only == family))
    }

    /// For the operations of apps. Their progress shows with `--verbose`.
    pub(super) fn context(&self, app: &str) -> Outcome<Context> {
        let (global, masker) = (self.global.clone(), Masker::new([]));
        Context::new(self.client.clone(), app, move |event| {
            if global.verbose > 0 {
                report::message(&global, &masker.text(&event.to_string()));
            }
        })
    }

    /// The settings of apps.
    pub(super) async fn config(&self) -> Outcome<Config> {
        self.context("verify")?.config().await
    }

    /// Does the work, unless one of the watched pods is stuck or the time runs out. Returns whether it has passed.
    pub(super) async fn step(
        &self,
        name: &'static str,
        watched: &[Watched],
        work: impl Future<Output = Outcome<String>>,
    ) -> bool {
        let (start, mut lookout) = (now(), Lookout::new(&self.client, watched));
        // The waits of operations have the same limit, and say more.
        let limit = self.args.timeout + Duration::from_secs(3);
        let outcome = tokio::select! {
            outcome = Box::pin(work) => Some(outcome),
            stuck = lookout.stuck() => Some(Err(stuck)),
            () = sleep(limit) => None,
        };
        let late = || {
            failed(format!("the step did not finish within {}", elapsed::two_units(self.args.timeout)))
                .hint("--verbose shows the step's progress, and --timeout gives it more time")
        };
        let step = match outcome.unwrap_or_else(|| Err(late())) {
            Ok(message) => Step::new(name, Verdict::Ok, &message, None),
            Err(failure) => {
                let problem = failure.into_problem();
                let message = lookout.explain(problem.error);
                Step::new(name, Verdict::Fail, &message, problem.hint.as_deref())
            }
        };
        let has_passed = step.verdict == Verdict::Ok;
        self.record(step, start);
        has_passed
    }

    /// Whether all these steps have passed. Otherwise the step `name` is skipped.
    pub(super) fn needs(&self, name: &'static str, earlier: &[&str]) -> bool {
        let lacking = earlier.iter().find(|earlier| !self.has_passed(earlier));
        lacking.iter().for_each(|lacking| self.skip(name, &format!("requires the step {lacking}"), None));
        lacking.is_none()
    }

    pub(super) fn has_passed(&self, name: &str) -> bool {
        self.steps.borrow().iter().any(|step| step.step == name && step.verdict == Verdict::Ok)
    }

    pub(super) fn skip(&self, name: &'static str, why: &str, hint: Option<&str>) {
        self.record(Step::new(name, Verdict::Skip, why, hint), now());
    }

    pub(super) fn warn(&self, name: &'static str, failure: Failure) {
        let problem = failure.into_problem();
        self.record(Step::new(name, Verdict::Warn, &problem.error, problem.hint.as_deref()), now());
    }

    fn record(&self, mut step: Step, start: Instant) {
        step.seconds = start.elapsed().as_secs();
        report::message(self.global, step.head().trim_end());
        self.steps.borrow_mut().push(step);
    }

    pub(super) fn report(&self, about: About, interrupted: bool) -> Report {
        Report::new(about, self.steps.take(), interrupted)
    }
}
