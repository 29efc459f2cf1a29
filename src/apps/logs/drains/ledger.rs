//! What a receiver has taken, and what is wrong: all that a drain's status says. Pure, but for its metrics.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use bko_apps_core::api::{DrainStatus, READY};
use bko_base::{condition, printable};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::buffer::Batch;
use crate::metrics::Series;
use crate::position::{self, Positions};

const ACTIVE: &str = "Active";

/// Why a drain is failing. It holds no path, no header and nothing of an answer's body, which may repeat them.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Trouble {
    pub(crate) reason: &'static str,
    pub(crate) message: String,
    /// The receiver took the connection and ended it early. It may be going down, or object to a record.
    pub(crate) is_cut_off: bool,
    /// The receiver has refused so many records, which it does not name, and taken the others.
    pub(crate) refused_part: Option<usize>,
}

impl Trouble {
    pub(crate) const ADDRESS_REFUSED: &str = "AddressRefused";
    /// The receiver will never take these very lines.
    pub(crate) const LINES_REFUSED: &str = "LinesRefused";
    pub(crate) const UNAUTHORIZED: &str = "Unauthorized";

    pub(crate) fn new(reason: &'static str, message: impl Display) -> Self {
        Self { reason, message: printable::line(&message.to_string(), 500), is_cut_off: false, refused_part: None }
    }
}

impl Display for Trouble {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl std::error::Error for Trouble {}

/// Who has a trouble. The status shows that of the first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Drain,
    Receiver,
    Pod(String),
}

pub(crate) struct Ledger {
    status: DrainStatus,
    /// None while the stored ones are not understood, so that they stay.
    positions: Option<Positions>,
    troubles: BTreeMap<Part, Trouble>,
    is_proven: bool,
    series: Series,
    /// Whether the status has changed since it was asked for, and whether that should be seen at once.
    pub(crate) is_changed: bool,
    pub(crate) is_urgent: bool,
}

impl Ledger {
    /// Goes on from a stored status.
    pub(crate) fn new(mut status: DrainStatus, generation: Option<i64>, series: Series) -> Self {
        let is_proven = status.observed_generation == generation && status.phase.as_deref() == Some(ACTIVE);
        status.observed_generation = generation;
        let troubles = BTreeMap::new();
        Self { status, positions: None, troubles, is_proven, series, is_changed: true, is_urgent: true }
    }

    /// The stored positions, which it keeps from now on.
    pub(crate) fn open(&mut self) -> Result<Positions, Trouble> {
        let stored = self.status.positions.as_deref().map(position::read).transpose();
        let stored = stored.map_err(|why| Trouble::new("UnknownPositions", why))?;
        Ok(self.positions.insert(stored.unwrap_or_default()).clone())
    }

    pub(crate) fn set(&mut self, part: Part, trouble: Option<Trouble>) {
        let reason = |ledger: &Self| ledger.troubles.values().next().map(|trouble| trouble.reason);
        let before = reason(self);
        let old = match trouble.clone() {
            Some(trouble) => self.troubles.insert(part, trouble),
            None => self.troubles.remove(&part),
        };
        self.is_changed |= old != trouble;
        self.is_urgent |= before != reason(self);
        self.series.failing.set((!self.troubles.is_empty()).into());
    }

    pub(crate) fn last_gap_at(&self) -> Option<Timestamp> {
        self.status.last_gap_at.as_ref().map(|time| time.0)
    }

    pub(crate) fn count_error(&mut self) {
        self.status.errors += 1;
        self.series.errors.inc();
        self.is_changed = true;
    }

    /// The receiver has taken a batch, but for the lines whose refusal is among its gaps.
    pub(crate) fn commit(&mut self, batch: &mut Batch, lines: usize, now: Timestamp) {
        self.status.sent += lines as i64;
        self.status.gaps += batch.gaps.len() as i64;
        self.series.lines.inc_by(lines as u64);
        self.series.gaps.inc_by(batch.gaps.len() as u64);
        self.is_changed = true;
        if batch.count() > 0 {
            self.status.last_delivery_at = Some(Time(now));
            self.is_urgent |= !std::mem::replace(&mut self.is_proven, true);
        }
        if let Some(gap) = batch.gaps.pop() {
            (self.status.last_gap, self.status.last_gap_at) = (Some(gap), Some(Time(now)));
        }
        let positions = self.positions.get_or_insert_default();
        for (pod, position) in std::mem::take(&mut batch.positions) {
            // The pod of a run is soon gone. A stored position that lags behind its end would be a gap after a kill.
            self.is_urgent |= position.as_ref().is_none_or(|position| position.is_done || position.is_at_end);
            match position {
                Some(position) => positions.insert(pod, position),
                None => positions.remove(&pod),
            };
        }
    }

    pub(crate) fn status(&mut self, now: Timestamp) -> DrainStatus {
        (self.is_changed, self.is_urgent) = (false, false);
        let (phase, reason, message) = match self.troubles.values().next() {
            Some(trouble) => ("Failing", trouble.reason, trouble.message.as_str()),
            None if self.is_proven => (ACTIVE, "Delivering", "the receiver is accepting lines"),
            None => ("Pending", "Waiting", "the receiver has not accepted a line yet"),
        };
        let ready = condition::new(READY, phase == ACTIVE, reason, message, self.status.observed_generation, now);
        condition::set(&mut self.status.conditions, ready);
        self.status.phase = Some(phase.into());
        self.status.positions = self.positions.as_ref().map(position::write).or(self.status.positions.take());
        self.status.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::{Encoder, Format};
    use crate::metrics::Metrics;
    use crate::position::{Origin, Position};

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    fn ledger(status: DrainStatus, generation: i64) -> Ledger {
        Ledger::new(status, Some(generation), Metrics::default().of("app-shop", "a"))
    }

    #[test]
    fn a_drain_is_active_only_by_a_delivery_to_its_present_receiver() {
        let (mut first, mut batch) = (ledger(DrainStatus::default(), 1), Batch::new(Format::Json));
        batch.positions.insert("u".into(), Some(Position::default()));
        first.commit(&mut batch, 0, NOW);
        assert_eq!(first.status(NOW).phase.unwrap(), "Pending");
        batch.push(&Encoder::new(Format::Json, "shop", &Origin::default(), false), NOW, b"a");
        first.commit(&mut batch, 1, NOW);
        let stored = first.status(NOW);
        assert_eq!((stored.phase.as_deref(), stored.sent), (Some(ACTIVE), 1));
        let mut again = ledger(stored.clone(), 1);
        assert!(again.open().unwrap().contains_key("u") && again.status(NOW) == stored);
        assert_eq!(ledger(stored, 2).status(NOW).phase.unwrap(), "Pending");
    }

    #[test]
    fn the_end_of_a_run_is_stored_at_once() {
        let (mut ledger, mut batch) = (ledger(DrainStatus::default(), 1), Batch::new(Format::Json));
        let done = Position { is_done: true, ..Position::default() };
        for (position, is_urgent) in [(Some(Position::default()), false), (Some(done), true), (None, true)] {
            ledger.status(NOW);
            batch.positions.insert("u".into(), position);
            ledger.commit(&mut batch, 0, NOW);
            assert_eq!(ledger.is_urgent, is_urgent);
        }
    }

    #[test]
    fn the_positions_of_a_later_release_stay() {
        let positions = Some(r#"{"version":2}"#.to_owned());
        let mut ledger = ledger(DrainStatus { positions: positions.clone(), ..DrainStatus::default() }, 1);
        let trouble = ledger.open().err();
        ledger.set(Part::Drain, trouble);
        let status = ledger.status(NOW);
        assert_eq!((status.phase.as_deref(), status.positions), (Some("Failing"), positions));
    }
}
