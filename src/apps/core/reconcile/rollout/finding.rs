//! What a look at a pod or a process finds.

use k8s_openapi::api::core::v1::Pod;

use crate::api::{AppPhase, ProbeResult, ReadySubject};
use crate::reconcile::context::State;
use crate::validate::Problem;

/// The reason of all that is still waited for when the time is over.
pub(super) const LATE: &str = "DeadlineExceeded";

pub(super) enum Health<'a> {
    Complete,
    Waiting(Finding<'a>),
    Failing(Finding<'a>),
}

impl Health<'_> {
    /// Of several, the highest explains best why a release is not live.
    pub(super) fn rank(&self) -> u8 {
        match self {
            Self::Complete => 0,
            Self::Waiting(finding) => 1 + u8::from(finding.is_trouble()),
            Self::Failing(_) => 3,
        }
    }
}

/// What is waited for, or what is wrong.
pub(super) struct Finding<'a> {
    pub(super) problem: Problem,
    /// What to change or to type. Without it, the log or the reason decides.
    pub(super) hint: Option<String>,
    /// The pod whose log tells more.
    pub(super) pod: Option<&'a Pod>,
}

impl Finding<'_> {
    /// A finding with the usual hint for its reason, and no log to quote.
    pub(super) fn obstacle(problem: Problem) -> Self {
        Self { hint: super::hints::of_reason(problem.reason), problem, pod: None }
    }

    /// A step of every rollout.
    pub(super) fn progress(message: String) -> Self {
        Problem::new(LATE, message).into()
    }

    /// Adds a calmer wording for the progress of a deploy, for a delay that many good starts have too.
    pub(super) fn shown_as(mut self, detail: Option<String>, probe: Option<ProbeResult>) -> Self {
        let subject = self.problem.subject.get_or_insert_default();
        (subject.detail, subject.probe) = (detail, probe);
        self
    }

    /// The finding as fields of the App's status.
    pub(super) fn subject(&self) -> ReadySubject {
        let mut subject = self.problem.subject.as_deref().cloned().unwrap_or_default();
        subject.detail.get_or_insert_with(|| self.problem.message.clone());
        subject
    }

    /// The state of a rollout that waits for this. Its message begins with `start`, and only trouble has a subject.
    pub(super) fn state(&self, reason: &str, start: &str) -> State {
        let state = |joint| State::new(AppPhase::Deploying, reason, format!("{start}{joint} {}", self.problem.message));
        if self.is_trouble() { state(":").about(self.subject()) } else { state(", and") }
    }

    pub(super) fn is_trouble(&self) -> bool {
        self.hint.is_some() || self.pod.is_some()
    }
}

impl From<Problem> for Finding<'_> {
    fn from(problem: Problem) -> Self {
        Self { problem, hint: None, pod: None }
    }
}

pub(super) fn starts<'a>(name: &str) -> Health<'a> {
    Health::Waiting(Finding::progress(format!("{name} is starting")))
}
