//! The error that all layers share. Pure.
//!
//! A [`Problem`] has a reason, a message, a hint and an exit code, and is the body of the API's error answers. A
//! [`Failure`] is what a command returns: a problem or any other error, with its causes. Each converts into the other
//! without losing a field, so nobody reads a hint or a reason out of a message.

mod reason;

use std::fmt::Display;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::reason::{Code, Reason};

/// An error of the API.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema, thiserror::Error)]
#[error("{error}")]
pub struct Problem {
    /// What is wrong, for people. It holds nothing secret.
    pub error: String,
    /// The same for programs.
    pub reason: Reason,
    /// How to mend it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// The names that a program needs to follow the hint, such as the add-ons that `switchTo` lacks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// The exit code, if it is not that of the reason. It is not sent: a client of the console goes by the reason.
    #[serde(skip)]
    pub code: Option<Code>,
}

impl Problem {
    /// One without a hint.
    pub fn new(reason: Reason, error: impl Display) -> Self {
        Self { error: error.to_string(), reason, hint: None, names: Vec::new(), code: None }
    }

    /// The same with a hint.
    #[must_use]
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// What a command ends with.
    pub fn exit_code(&self) -> Code {
        self.code.unwrap_or(self.reason.exit_code())
    }

    /// Message and hint in one line, for a status or a log that has no field for the hint.
    pub fn line(&self) -> String {
        self.hint.iter().fold(self.error.clone(), |error, hint| format!("{error}; hint: {hint}"))
    }
}

/// A command that did not succeed: its code, and, unless the output already says it all, an error with a hint.
#[derive(Debug)]
pub struct Failure {
    /// The exit code.
    pub code: Code,
    /// What went wrong; printed as `error: …` and its causes.
    pub error: Option<anyhow::Error>,
    /// How to mend it; printed as `hint: …`.
    pub hint: Option<String>,
}

impl Failure {
    /// A failure with an error to print. It has the hint of a [`Problem`] among the causes.
    pub fn new(code: Code, error: impl Into<anyhow::Error>) -> Self {
        let failure = Self { code, error: Some(error.into()), hint: None };
        Self { hint: failure.cause().and_then(|problem| problem.hint.clone()), ..failure }
    }

    /// An exit code alone.
    pub fn silent(code: Code) -> Self {
        Self { code, error: None, hint: None }
    }

    /// Adds how to mend it.
    #[must_use]
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// The problem among its causes, if there is one.
    pub fn cause(&self) -> Option<&Problem> {
        problems(self.error.as_ref()?).next()
    }

    /// Why it has failed. The reason always agrees with the exit code.
    pub fn reason(&self) -> Reason {
        let stated = self.cause().map(|problem| problem.reason);
        stated.filter(|reason| reason.exit_code() == self.code).unwrap_or(self.code.reason())
    }

    /// The same as a problem, whose message has all causes.
    pub fn into_problem(self) -> Problem {
        let Problem { reason, hint, names, .. } = self.cause().cloned().unwrap_or(Problem::new(self.code.reason(), ""));
        let error = self.error.map_or_else(|| "the operation failed".into(), |error| format!("{error:#}"));
        let code = Some(self.code).filter(|code| *code != reason.exit_code());
        Problem { error, reason, hint: self.hint.or(hint), names, code }
    }
}

impl<E: Into<anyhow::Error>> From<E> for Failure {
    fn from(error: E) -> Self {
        let failure = Self::new(Code::Failed, error);
        Self { code: failure.cause().map_or(Code::Failed, Problem::exit_code), ..failure }
    }
}

/// An error with a hint, for code that returns `anyhow::Error`. A [`Failure`] finds the hint below any context.
pub fn hinted(message: impl Display, hint: &str) -> Problem {
    Problem::new(Reason::Failed, message).hint(hint)
}

/// An error with its causes and its hint in one line, for a status or a log that has no field for the hint.
pub fn one_line(error: &anyhow::Error) -> String {
    let hint = problems(error).find_map(|problem| problem.hint.clone());
    Problem { hint, ..Problem::new(Reason::Failed, format!("{error:#}")) }.line()
}

/// The problems among an error's causes. `chain` hides the type of a context, so the error itself is asked first.
fn problems(error: &anyhow::Error) -> impl Iterator<Item = &Problem> {
    error.downcast_ref::<Problem>().into_iter().chain(error.chain().filter_map(|cause| cause.downcast_ref::<Problem>()))
}

/// A failure with exit code 1.
pub fn failed(message: impl Display) -> Failure {
    Failure::new(Code::Failed, anyhow::anyhow!("{message}"))
}

/// A failure with a reason for programs, and with that reason's exit code.
pub fn because(reason: Reason, message: impl Display) -> Failure {
    Problem::new(reason, message).into()
}

/// Wrong input: exit code 2.
pub fn usage(message: impl Display) -> Failure {
    Failure { code: Code::Usage, ..failed(message) }
}

/// A wait that has not ended, or a server that does not answer: exit code 4.
pub fn not_ready(message: impl Display) -> Failure {
    Failure { code: Code::NotReady, ..failed(message) }
}

/// The present state does not allow it: exit code 5.
pub fn refused(message: impl Display) -> Failure {
    Failure { code: Code::Refused, ..failed(message) }
}

#[cfg(test)]
mod tests {
    use anyhow::Context as _;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_problem_keeps_reason_hint_and_exit_code_as_a_failure_and_under_a_context() {
        let problem = because(Reason::Refused, "nothing is deployed").hint("deploy").into_problem();
        assert_eq!((problem.reason, problem.exit_code()), (Reason::Refused, Code::Refused));
        assert_eq!(Failure::from(problem.clone()).into_problem(), problem);
        let below = Failure::from(Err::<(), _>(problem).context("cannot roll back").unwrap_err()).into_problem();
        assert_eq!(below.line(), "cannot roll back: nothing is deployed; hint: deploy");
        assert_eq!(below.reason, Reason::Refused);
    }

    #[test]
    fn a_code_that_is_set_on_purpose_decides_the_reason() {
        let failure = Failure { code: Code::Forbidden, ..because(Reason::Unavailable, "no") };
        assert_eq!(failure.reason(), Reason::Forbidden);
        assert_eq!(Failure::from(failure.into_problem()).code, Code::Forbidden);
        assert_eq!(because(Reason::TooMany, "later").reason(), Reason::TooMany);
    }

    #[test]
    fn one_line_has_the_hint_of_a_cause() {
        let error = anyhow::Error::from(hinted("the disk is full", "enlarge it")).context("cannot save");
        assert_eq!(one_line(&error), "cannot save: the disk is full; hint: enlarge it");
    }

    #[test]
    fn a_context_can_carry_the_hint() {
        let full = Err::<(), _>(std::io::Error::other("full")).context(hinted("cannot write", "enlarge it"));
        let error = full.context("cannot save").unwrap_err();
        assert_eq!(one_line(&error), "cannot save: cannot write: full; hint: enlarge it");
        let absent = None::<()>.context(hinted("no key", "set one")).unwrap_err();
        assert_eq!(Failure::from(absent).hint.as_deref(), Some("set one"));
    }

    #[test]
    fn over_the_wire_the_reason_decides_the_exit_code() {
        let sent = json!(because(Reason::Refused, "no").into_problem());
        assert_eq!(sent, json!({"error": "no", "reason": "Refused"}));
        assert_eq!(crate::json::from_value::<Problem>(&sent).unwrap().exit_code(), Code::Refused);
        assert_eq!(usage("no").into_problem(), Problem::new(Reason::Invalid, "no"));
    }
}
