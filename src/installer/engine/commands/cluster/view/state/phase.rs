//! What is awaited once everything is installed. Pure.

use std::time::Duration;

use bko_base::object::ObjectId;

use crate::cli::screen::line::{Line, Mark};
use crate::cluster::Phase;

/// Every phase that had to be waited for, in order.
#[derive(Debug, Default)]
pub(super) struct Phases(Vec<Awaited>);

#[derive(Debug)]
struct Awaited {
    phase: Phase,
    object: ObjectId,
    why: String,
    began: Duration,
    done: Option<Duration>,
}

impl Phases {
    pub(super) fn wait(&mut self, phase: Phase, object: &ObjectId, why: &str, at: Duration) {
        match self.open(object) {
            Some(awaited) => why.clone_into(&mut awaited.why),
            None => self.0.push(Awaited { phase, object: object.clone(), why: why.to_owned(), began: at, done: None }),
        }
    }

    pub(super) fn finish(&mut self, object: &ObjectId, at: Duration) {
        if let Some(awaited) = self.open(object) {
            awaited.done = Some(at);
        }
    }

    fn open(&mut self, object: &ObjectId) -> Option<&mut Awaited> {
        self.0.iter_mut().find(|awaited| awaited.object == *object && awaited.done.is_none())
    }

    pub(super) fn lines(&self, at: Duration, has_ended: bool) -> Vec<Line> {
        let line = |Awaited { phase, object, why, began, done }: &Awaited| {
            let (text, time) = (format!("{phase} of {object}"), Some(done.unwrap_or(at).saturating_sub(*began)));
            match done {
                Some(_) => Line::head(Mark::Ready, text, time),
                None => {
                    Line::head(if has_ended { Mark::Failed } else { Mark::Waiting }, text, time).because(why.clone())
                }
            }
        };
        self.0.iter().map(line).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_phase_has_one_line_with_its_latest_reason() {
        let (mut phases, object) = (Phases::default(), ObjectId::core("Service", Some("n"), "s"));
        phases.wait(Phase::Address, &object, "none yet", Duration::ZERO);
        phases.finish(&object, Duration::ZERO);
        phases.wait(Phase::Dns, &object, "no record", Duration::ZERO);
        phases.wait(Phase::Dns, &object, "leads elsewhere", Duration::ZERO);
        let lines: Vec<_> =
            phases.lines(Duration::ZERO, false).into_iter().flat_map(|line| line.drawn(80, false)).collect();
        assert_eq!(lines.len(), 2, "{lines:?}");
        assert!(lines[0].starts_with("✓ the address of Service n/s  "), "{lines:?}");
        assert!(lines[1].starts_with("… the DNS records of Service n/s: leads elsewhere"), "{lines:?}");
    }
}
