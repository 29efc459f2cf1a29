//! The one result of a run, as text or JSON, and its exit code.

use bko_base::VERSION;
use bko_base::error::Problem;
use bko_core::upgrade::{Event, Kind};
use bko_engine::cli::exit::{self, Code, Failure};
use bko_engine::cli::{Global, Output, report};
use serde::Serialize;

use super::{Run, now};

/// Why a run has done nothing.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Idle {
    UpToDate,
    Off,
    Waiting,
}

#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Verdict {
    Idle(Idle),
    Event(Kind),
}

#[derive(Serialize)]
#[serde(tag = "event", rename = "upgrade")]
pub(super) struct Outcome {
    pub(super) result: Verdict,
    pub(super) from: String,
    pub(super) version: String,
    pub(super) message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) hint: Option<String>,
    /// `None` for success.
    #[serde(skip)]
    pub(super) code: Option<Code>,
}

impl From<Event> for Outcome {
    fn from(event: Event) -> Self {
        let Event { kind, from, version, message, hint, .. } = event;
        let code = match kind {
            Kind::Upgraded => None,
            Kind::Available => Some(Code::ChangesPending),
            Kind::Blocked | Kind::NeedsConsent => Some(Code::Refused),
            _ => Some(Code::Failed),
        };
        Self { result: Verdict::Event(kind), from, version, message, hint, code }
    }
}

impl Outcome {
    pub(super) fn idle(why: Idle, message: &str) -> Self {
        let (from, message) = (VERSION.to_owned(), message.to_owned());
        Self { result: Verdict::Idle(why), from, version: String::new(), message, hint: None, code: None }
    }

    /// There is a release, which this run leaves alone.
    pub(super) fn waiting(version: &str, why: &str) -> Self {
        let message = format!("release {version} is available, but {why}");
        Self { version: version.to_owned(), ..Self::idle(Idle::Waiting, &message) }
    }

    /// Takes the problem's exit code if that says more than the result: waiting may help, or something does not exist.
    pub(super) fn caused_by(self, problem: &Problem) -> Self {
        let code = Some(problem.exit_code()).filter(|code| matches!(code, Code::NotReady | Code::NotFound));
        Self { code: code.or(self.code), ..self }
    }

    pub(super) fn print(self, output: Output, global: &Global) -> Result<(), Failure> {
        if let Some(code) = self.code.filter(|code| *code != Code::ChangesPending) {
            report::complain(&format!("error: {}", self.message));
            return Err(Failure { code, ..exit::with_result(bko_base::json::to_value(&self), self.hint) });
        }
        let printed = match output {
            Output::Json => report::print_json(&self),
            Output::Text if global.quiet => Ok(()),
            Output::Text => report::print(&self.message),
        };
        self.code.map_or(printed, |code| Err(Failure::silent(code)))
    }
}

/// An event of this executable's version, at this time.
pub(super) fn event(kind: Kind, version: &str, message: &str, hint: Option<&str>) -> Event {
    Event::new(kind, VERSION, version, message, now()).hint(hint)
}

impl Run<'_> {
    /// Ends a run before its first change. The event is recorded if nobody watches the run, or the release is at fault.
    pub(super) async fn stop(&self, event: Event) -> Result<Outcome, Failure> {
        let is_release_at_fault = matches!(event.kind, Kind::Failed | Kind::Untrusted);
        if self.args.unattended || (is_release_at_fault && !self.args.check) {
            let recorded = self.store.update(|state| {
                state.record(event.clone());
                if event.kind == Kind::Failed {
                    state.mark_failed(&event.version);
                }
            });
            recorded.await?;
        }
        Ok(event.into())
    }
}

#[cfg(test)]
mod tests {
    use bko_base::error::Reason;

    use super::*;

    #[test]
    fn a_waiting_release_has_its_version_and_a_missing_one_its_exit_code() {
        let waiting = Outcome::waiting("0.3.5", "it has failed before");
        assert_eq!((waiting.version.as_str(), waiting.code), ("0.3.5", None));
        for (reason, code) in
            [(Reason::NotFound, Code::NotFound), (Reason::Unavailable, Code::NotReady), (Reason::Failed, Code::Refused)]
        {
            let blocked = Outcome::from(event(Kind::Blocked, "", "no", None));
            assert_eq!(blocked.caused_by(&Problem::new(reason, "no")).code, Some(code));
        }
    }
}
