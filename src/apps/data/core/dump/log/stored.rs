//! What follows from the bases and pieces that a place holds of one database: the times that it can return to, what a
//! restore needs, and what may go. Pure.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Base, Chain, Piece, segment_start};
use crate::dump::key_id;

/// The log of one database, with that of earlier databases of its name.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Stored {
    /// The pieces of each chain, sorted.
    pub chains: BTreeMap<Chain, Vec<Piece>>,
    /// The bases that were read back, proved or not.
    pub bases: Vec<Base>,
}

/// A database can return to any time in it. Both ends are whole seconds, and belong to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Span {
    /// The earliest.
    pub from: Timestamp,
    /// The latest.
    pub to: Timestamp,
    /// The major version of PostgreSQL that replays it.
    pub version: u32,
}

/// A base with the log that follows it.
#[derive(Clone, Debug, PartialEq)]
pub struct Replay<'a> {
    /// Where it begins.
    pub base: &'a Base,
    /// They leave no byte out, and each reaches further than those before it.
    pub pieces: Vec<Piece>,
    /// The position that they reach.
    pub end: u64,
    /// They have every commit that was acknowledged before this time.
    pub until: Timestamp,
}

impl Stored {
    /// Without the bases that the key of this [`secret`](crate::dump::secret) does not open.
    #[must_use]
    pub fn opened_by(mut self, secret: &str) -> Self {
        self.bases.retain(|base| base.key == key_id(secret));
        self
    }

    /// The log after `base` up to the first piece that is `enough`, or else to its first gap or its end. `None` if that
    /// is too short for the base to be of use.
    pub fn follow<'a>(&self, base: &'a Base, enough: impl Fn(&Piece) -> bool) -> Option<Replay<'a>> {
        let mut replay = Replay { base, pieces: Vec::new(), end: segment_start(base.start), until: base.at };
        for piece in self.chains.get(&base.chain)? {
            // One that leaves a gap may lie within a later one that does not.
            if !(piece.from..=piece.to).contains(&replay.end) {
                continue;
            }
            if piece.to > replay.end {
                while replay.pieces.pop_if(|within| within.from >= piece.from).is_some() {}
                replay.pieces.push(*piece);
            }
            (replay.end, replay.until) = (piece.to, replay.until.max(piece.until));
            if replay.end >= base.end && enough(piece) {
                break;
            }
        }
        (replay.end >= base.end).then_some(replay)
    }

    /// The times that proved bases can return to, the oldest first. Between two spans lies a gap.
    pub fn spans(&self) -> Vec<Span> {
        let span = |base: &Base| {
            let later = self.bases.iter().filter(|other| other.chain == base.chain);
            let failures = later.filter_map(|other| other.fails_since).filter(|since| *since >= base.at);
            let to = failures.fold(self.follow(base, |_| false)?.until, Timestamp::min);
            Some(Span { from: base.at, to, version: base.version })
        };
        let mut spans = Vec::from_iter(self.bases.iter().filter(|base| base.is_proved).filter_map(span));
        spans.sort_by_key(|span| span.from);
        spans.dedup_by(|next, span| {
            let is_joined = next.from <= span.to && next.version == span.version;
            span.to = if is_joined { span.to.max(next.to) } else { span.to };
            is_joined
        });
        spans
    }

    /// What comes closest to a time, or to the present. Of two bases that come as close, it takes the proved one, and
    /// then the newer one. It falls short if its `until` is before that time.
    pub fn choose(&self, not_after: Option<Timestamp>) -> Option<Replay<'_>> {
        let latest = not_after.unwrap_or(Timestamp::MAX);
        let bases = self.bases.iter().filter(|base| base.at <= latest);
        let replays = bases.filter_map(|base| self.follow(base, |piece| piece.until >= latest));
        replays.max_by_key(|replay| (replay.until.min(latest), replay.base.is_proved, replay.base.at))
    }

    /// How far the log of the server before that of `base` reaches. A server that began on an empty disk has another
    /// system identifier.
    pub fn predecessor_until(&self, base: &Base) -> Option<Timestamp> {
        let earlier = self.bases.iter().filter(|other| other.chain.system != base.chain.system && other.at < base.at);
        earlier.filter_map(|other| Some(self.follow(other, |_| false)?.until)).max()
    }

    fn newest(&self) -> Option<(&Chain, &Piece)> {
        let ends = self.chains.iter().filter_map(|(chain, pieces)| Some((chain, pieces.last()?)));
        ends.max_by_key(|(chain, piece)| (piece.until.max(chain.begun), **chain))
    }

    /// The time that the newest log reaches, with or without a base.
    pub fn until(&self) -> Option<Timestamp> {
        self.newest().map(|(chain, piece)| piece.until.max(chain.begun))
    }

    /// Whether no base leads to the newest log, proved or not: there is none yet, or a gap lies between them.
    pub fn wants_base(&self) -> bool {
        self.newest().is_some_and(|(chain, last)| {
            let own = self.bases.iter().filter(|base| base.chain == *chain);
            !own.filter_map(|base| self.follow(base, |_| false)).any(|replay| replay.end == last.to)
        })
    }

    /// The pieces that no base needs. `proved` is the chain of a base that was just proved; one that began later may
    /// still get its first.
    pub fn expired<'a>(&'a self, proved: &'a Chain) -> impl Iterator<Item = (&'a Chain, &'a Piece)> {
        self.chains.iter().flat_map(move |(chain, pieces)| {
            let starts = self.bases.iter().filter(|base| base.chain == *chain).map(|base| segment_start(base.start));
            let first = starts.min().unwrap_or(if chain.begun < proved.begun { u64::MAX } else { 0 });
            pieces.iter().filter(move |piece| piece.from < first).map(move |piece| (chain, piece))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::{FORMAT, SEGMENT};
    use super::*;

    /// Positions are in quarters of a segment here.
    const UNIT: u64 = SEGMENT / 4;

    fn time(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn chain(begun: i64) -> Chain {
        Chain { begun: time(begun), system: 7, timeline: 1 }
    }

    fn base(begun: i64, start: u64, at: i64) -> Base {
        Base {
            format: FORMAT,
            name: at.to_string(),
            version: 17,
            chain: chain(begun),
            start: start * UNIT + 40,
            end: (start + 1) * UNIT,
            at: time(at),
            bytes: 1,
            is_proved: true,
            fails_since: None,
            key: key_id("ab"),
            recipients: Vec::new(),
        }
    }

    /// Each piece is its chain, its two positions and its time.
    fn stored(pieces: &[(i64, u64, u64, i64)], bases: Vec<Base>) -> Stored {
        let mut chains = BTreeMap::<_, Vec<_>>::new();
        for &(begun, from, to, until) in pieces {
            chains.entry(chain(begun)).or_default().push(Piece {
                from: from * UNIT,
                to: to * UNIT,
                until: time(until),
            });
        }
        chains.values_mut().for_each(|pieces| pieces.sort());
        Stored { chains, bases }
    }

    fn spans(stored: &Stored) -> Vec<(i64, i64)> {
        stored.spans().iter().map(|span| (span.from.as_second(), span.to.as_second())).collect()
    }

    fn chosen(stored: &Stored, not_after: Option<i64>) -> Option<(i64, Vec<u64>, i64)> {
        let Replay { base, pieces, until, .. } = stored.choose(not_after.map(time))?;
        Some((base.at.as_second(), pieces.iter().map(|piece| piece.to / UNIT).collect(), until.as_second()))
    }

    const WHOLE: [(i64, u64, u64, i64); 5] =
        [(1, 0, 4, 20), (1, 4, 8, 30), (1, 8, 12, 40), (1, 12, 13, 50), (1, 13, 13, 60)];

    #[test]
    fn a_span_runs_from_the_first_proved_base_to_the_last_sign_of_life() {
        let mut all = stored(&WHOLE, vec![base(1, 8, 35), base(1, 0, 10)]);
        assert_eq!((spans(&all), all.wants_base(), all.until()), (vec![(10, 60)], false, Some(time(60))));
        assert_eq!(chosen(&all, None), Some((35, vec![12, 13], 60)));
        assert_eq!(chosen(&all, Some(30)), Some((10, vec![4, 8], 30)));
        assert_eq!(chosen(&all, Some(9)), None);
        assert!(all.clone().opened_by("cd").spans().is_empty() && all.clone().opened_by("ab") == all);

        all.bases[0].is_proved = false;
        assert_eq!(chosen(&all, None).unwrap().0, 10);
        all.bases[1].is_proved = false;
        assert_eq!((spans(&all), all.wants_base(), chosen(&all, None).unwrap().0), (vec![], false, 35));
    }

    #[test]
    fn a_missing_piece_or_a_new_chain_is_a_gap_until_a_base_follows() {
        let holed = [WHOLE[0], WHOLE[2], WHOLE[3]];
        let renewed = [WHOLE[0], (25, 8, 12, 40), (25, 12, 13, 50)];
        for (pieces, begun) in [(holed, 1), (renewed, 25)] {
            let mut all = stored(&pieces, vec![base(1, 0, 10)]);
            assert_eq!((spans(&all), all.wants_base()), (vec![(10, 20)], true));
            all.bases.push(base(begun, 8, 35));
            assert_eq!((spans(&all), all.wants_base()), (vec![(10, 20), (35, 50)], false));
            assert_eq!(chosen(&all, Some(30)), Some((10, vec![4], 20)));
        }
        assert!(!Stored::default().wants_base());
        assert_eq!(spans(&stored(&[(1, 0, 0, 20)], vec![base(1, 0, 10)])), [], "a base without its own log");
    }

    #[test]
    fn a_log_that_could_not_be_replayed_is_a_gap() {
        let failed = Base { fails_since: Some(time(25)), ..base(1, 8, 35) };
        assert_eq!(spans(&stored(&WHOLE, vec![base(1, 0, 10), base(1, 4, 25), failed])), [(10, 25), (35, 60)]);
    }

    #[test]
    fn a_server_that_began_empty_has_a_predecessor() {
        let mut all = stored(&WHOLE, vec![base(1, 0, 10), base(1, 8, 35)]);
        assert_eq!(all.predecessor_until(&all.bases[1]), None);
        all.bases.push(Base { chain: Chain { system: 8, ..chain(70) }, ..base(70, 0, 75) });
        assert_eq!(all.predecessor_until(&all.bases[2]), Some(time(60)));
    }

    #[test]
    fn pieces_within_another_are_not_needed() {
        let left = [(1, 0, 1, 11), (1, 2, 3, 13), (1, 0, 4, 20), (1, 4, 6, 21), (1, 6, 7, 22)];
        assert_eq!(chosen(&stored(&left, vec![base(1, 0, 10)]), None), Some((10, vec![4, 6, 7], 22)));
    }

    #[test]
    fn only_the_log_before_every_base_expires() {
        let pieces = [&WHOLE[..], &[(0, 0, 4, 1), (70, 20, 24, 80)]].concat();
        let all = stored(&pieces, vec![base(1, 8, 35), Base { is_proved: false, ..base(1, 5, 25) }]);
        let proved = chain(1);
        let gone = all.expired(&proved).map(|(chain, piece)| (chain.begun.as_second(), piece.to / UNIT));
        assert_eq!(Vec::from_iter(gone), [(0, 4), (1, 4)]);
    }
}
