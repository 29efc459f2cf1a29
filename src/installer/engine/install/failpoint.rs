//! The identity of a run, and the points where a test kills it.

use std::cell::Cell;
use std::str::FromStr;

use bko_base::object::Runlevel;

/// Where the process kills itself, as a crash would.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failpoint {
    /// When the intent is recorded.
    Intent,
    /// When so many objects are written.
    Apply(usize),
    /// When a level is ready; after the last one, before the outcome.
    Level(Runlevel),
    /// When the return after a failure has recorded its intent.
    Return,
}

/// Why a text is no stop point.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("\"{0}\" is not a stop point: expected intent, apply:N, level:rcN or return")]
pub struct ParseStopPoint(String);

impl FromStr for Failpoint {
    type Err = ParseStopPoint;

    fn from_str(s: &str) -> Result<Self, Self::Err> {
        let point = match s.split_once(':') {
            None if s == "intent" => Some(Self::Intent),
            None if s == "return" => Some(Self::Return),
            Some(("apply", count)) => count.parse().ok().map(Self::Apply),
            Some(("level", name)) => Runlevel::ALL.into_iter().find(|l| l.to_string() == name).map(Self::Level),
            _ => None,
        };
        point.ok_or_else(|| ParseStopPoint(s.to_owned()))
    }
}

/// Kills the process if this is where it shall stop.
pub(super) fn stop_at(wanted: Option<Failpoint>, here: Failpoint) {
    if wanted == Some(here) {
        // Nothing is left to do when the signal cannot be sent: the run goes on,
        // and the test that asked for it fails.
        let _ = rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL);
    }
}

/// Counts written objects down to the stop point.
pub(super) struct Countdown {
    wanted: Option<Failpoint>,
    written: Cell<usize>,
}

impl Countdown {
    pub(super) fn new(wanted: Option<Failpoint>) -> Self {
        Self { wanted, written: Cell::new(0) }
    }

    pub(super) fn tick(&self) {
        self.written.set(self.written.get() + 1);
        stop_at(self.wanted, Failpoint::Apply(self.written.get()));
    }
}

/// The lock holder's name: host and process id, so that a person can find it, and a random part,
/// because both can recur.
#[expect(clippy::disallowed_methods, reason = "the holder of a lock names itself")]
pub(super) fn identity() -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let host = if host.trim().is_empty() { "unknown host" } else { host.trim() };
    let mut random = [0; 4];
    // Without randomness the process id alone must do.
    let _ = getrandom::fill(&mut random);
    format!("{host}, process {}, {}", std::process::id(), hex::encode(random))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stop_points_are_read_or_refused() {
        assert_eq!("intent".parse(), Ok(Failpoint::Intent));
        assert_eq!("return".parse(), Ok(Failpoint::Return));
        assert_eq!("apply:3".parse(), Ok(Failpoint::Apply(3)));
        assert_eq!("level:rc4".parse(), Ok(Failpoint::Level(Runlevel::Rc4)));
        for text in ["", "intent:1", "apply", "apply:x", "level:rc5", "level:"] {
            assert!(text.parse::<Failpoint>().is_err(), "{text}");
        }
    }
}
