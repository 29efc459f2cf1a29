//! What a look at a pod or a process finds.

use k8s_openapi::api::core::v1::Pod;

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
    pub(super) fn obstacle(reason: &'static str, message: String) -> Self {
        Self { problem: Problem::new(reason, message), hint: super::hints::of_reason(reason), pod: None }
    }

    /// A step of every rollout.
    pub(super) fn progress(message: String) -> Self {
        Problem::new(LATE, message).into()
    }

    /// As the end of a sentence. Only trouble follows a colon, by which the command line knows what to show.
    pub(super) fn after(&self, start: &str) -> String {
        format!("{start}{} {}", if self.is_trouble() { ":" } else { ", and" }, self.problem.message)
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
