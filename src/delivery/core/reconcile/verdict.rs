//! How one step of a pass came out. Conditions, the phase and Events are made of it.

use crate::api::Phase;

/// The reason of every wait that needs nobody's attention, apart from the first pull.
pub(crate) const PROGRESSING: &str = "Progressing";

/// The three states of kstatus.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It holds.
    Ready,
    /// It may come to hold with this spec.
    Reconciling,
    /// Somebody must change something.
    Stalled,
}

/// A state with its explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// Whether it holds.
    pub state: State,
    /// The object's phase, if this step is the last.
    pub phase: Phase,
    /// For programs.
    pub reason: &'static str,
    /// For people.
    pub message: String,
}

impl Verdict {
    /// It holds.
    pub fn ready(reason: &'static str, message: impl Into<String>) -> Self {
        Self { state: State::Ready, phase: Phase::Ready, reason, message: message.into() }
    }

    /// It waits for what the message names.
    pub fn waiting(reason: &'static str, message: impl Into<String>) -> Self {
        Self { state: State::Reconciling, phase: Phase::Pending, reason, message: message.into() }
    }

    /// It has failed.
    pub fn stalled(reason: &'static str, message: impl Into<String>) -> Self {
        Self { state: State::Stalled, phase: Phase::Failed, reason, message: message.into() }
    }

    /// The same in another phase.
    #[must_use]
    pub fn during(self, phase: Phase) -> Self {
        Self { phase, ..self }
    }
}
