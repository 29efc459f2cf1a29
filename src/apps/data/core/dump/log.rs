//! The write-ahead log of a database and its bases in the place for backups: where they lie, and their names. Pure.
//!
//! ```text
//! logs/NAMESPACE/TAG/DATABASE/bases/20260301-020000.tar.zst.age         pg_basebackup's tar
//! logs/NAMESPACE/TAG/DATABASE/bases/20260301-020000.tar.zst.age.json    its record, with the Base
//! logs/NAMESPACE/TAG/DATABASE/CHAIN/SEGMENT-FROM-TO-TIME.zst.age        a Piece of the log
//! ```
//!
//! A position is a byte of the log, which PostgreSQL calls an LSN. A chain is the log that one replication slot has held.

mod stored;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::stored::{Replay, Span, Stored};

/// The version of a [`Base`], and of a [`Chain`] with its pieces.
pub const FORMAT: u32 = 1;
/// The bytes of one file of the log.
pub const SEGMENT: u64 = 16 << 20;
/// The folder of the bases.
pub const BASES: &str = "bases";
/// How the file of a base ends.
pub const BASE: &str = ".tar.zst.age";
/// The role that reads the log. It has `REPLICATION`, and is a member of `pg_read_all_stats`.
pub(crate) const STREAMER: &str = "bko_log";
/// How the names of our replication slots begin.
pub const SLOT_PREFIX: &str = "bko_log_";

const PIECE: &str = ".zst.age";
/// So many segments share the middle part of their names.
const SEGMENTS: u64 = (1 << 32) / SEGMENT;

/// The folder of a database's log below the place's prefix, with a slash at its end.
pub fn folder(namespace: &str, seed: &[u8], database: &str) -> String {
    super::folder(namespace, seed, database).replacen("databases/", "logs/", 1)
}

/// Where the segment with this position begins.
pub fn segment_start(position: u64) -> u64 {
    position - position % SEGMENT
}

/// What PostgreSQL calls the segment with this position.
pub fn segment_name(timeline: u32, position: u64) -> String {
    format!("{timeline:08X}{:08X}{:08X}", position / SEGMENT / SEGMENTS, position / SEGMENT % SEGMENTS)
}

/// Where the segment of this name begins.
pub fn segment_position(name: &str) -> Option<u64> {
    let part = |at: usize| u32::from_str_radix(name.get(at..at + 8)?, 16).ok();
    let position = (u64::from(part(8)?) << 32).checked_add(u64::from(part(16)?) * SEGMENT)?;
    (segment_name(part(0)?, position) == name).then_some(position)
}

/// A position as PostgreSQL writes it, such as `1/2000028`.
pub fn lsn(position: u64) -> String {
    format!("{:X}/{:X}", position >> 32, position & 0xFFFF_FFFF)
}

/// The position that [`lsn`] has written.
pub fn position(lsn: &str) -> Option<u64> {
    let (high, low) = lsn.split_once('/')?;
    let half = |digits| u32::from_str_radix(digits, 16).ok().map(u64::from);
    Some((half(high)? << 32) | half(low)?)
}

/// One history of one server, so that the logs of two never mix. Chains sort by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct Chain {
    /// When its slot was made, in whole seconds.
    pub begun: Timestamp,
    /// The server's system identifier.
    pub system: u64,
    /// The server's timeline.
    pub timeline: u32,
}

impl Chain {
    /// The name of its folder.
    pub fn name(&self) -> String {
        format!("v{FORMAT}-{}-{}-{}", super::name(self.begun), self.system, self.timeline)
    }

    /// The name of its slot.
    pub fn slot(&self) -> String {
        format!("{SLOT_PREFIX}{}", self.name().replace('-', "_"))
    }

    /// The chain in the folder of this name. `None` for a folder that is none of ours.
    ///
    /// # Errors
    /// A later release has written it.
    pub fn parse(name: &str) -> Result<Option<Self>, String> {
        let Some((format, rest)) = name.strip_prefix('v').and_then(|rest| rest.split_once('-')) else {
            return Ok(None);
        };
        if let Some(format) = format.parse().ok().filter(|format| *format > u64::from(FORMAT)) {
            return Err(super::later_format(format, FORMAT).line());
        }
        let read = || {
            let mut parts = rest.rsplitn(3, '-');
            let (timeline, system) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
            Some(Self { begun: super::begun(parts.next()?)?, system, timeline })
        };
        Ok(read().filter(|chain| chain.name() == name))
    }

    /// The chain of the slot of this name.
    pub fn of_slot(slot: &str) -> Option<Self> {
        Self::parse(&slot.strip_prefix(SLOT_PREFIX)?.replace('_', "-")).ok()?
    }
}

impl TryFrom<String> for Chain {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        Self::parse(&name)?.ok_or_else(|| "the file does not identify a log chain".into())
    }
}

impl From<Chain> for String {
    fn from(chain: Chain) -> Self {
        chain.name()
    }
}

/// Some bytes of one segment. An empty piece says that the log has not grown. Pieces sort by their end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Piece {
    /// The position after its last byte.
    pub to: u64,
    /// The log up to there has every commit that was acknowledged before this time, which is in whole seconds.
    pub until: Timestamp,
    /// The position of its first byte.
    pub from: u64,
}

impl Piece {
    /// How many bytes it has.
    pub fn bytes(&self) -> u64 {
        self.to - self.from
    }

    /// The name of its object.
    pub fn name(&self, timeline: u32) -> String {
        let (segment, from) = (segment_name(timeline, self.from), self.from % SEGMENT);
        format!("{segment}-{from:08}-{:08}-{}{PIECE}", from + self.bytes(), super::name(self.until))
    }

    /// The piece in the object of this name.
    pub fn parse(name: &str, timeline: u32) -> Option<Self> {
        let mut parts = name.strip_suffix(PIECE)?.splitn(4, '-');
        let start = segment_position(parts.next()?)?;
        let mut offset = || start.checked_add(parts.next()?.parse().ok().filter(|offset| *offset <= SEGMENT)?);
        let (from, to) = (offset()?, offset()?);
        let piece = Self { from, to, until: super::begun(parts.next()?)? };
        (from <= to && piece.name(timeline) == name).then_some(piece)
    }
}

/// What the record of a base says about it, in its field `about`. That is not encrypted.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Base {
    /// [`FORMAT`].
    pub format: u32,
    /// As that of a dump.
    pub name: String,
    /// The major version of the server. No other can replay its log.
    pub version: u32,
    /// The log that belongs to it.
    pub chain: Chain,
    /// The first position that it needs.
    pub start: u64,
    /// With the log up to this position, it can return to `at`.
    pub end: u64,
    /// The earliest time that it can return to, in whole seconds.
    pub at: Timestamp,
    /// The size of its tar.
    pub bytes: u64,
    /// Whether a scratch server has started from it, and replayed the stored log.
    pub is_proved: bool,
    /// The `at` of the base before it, if the log from that one to this one could not be replayed.
    pub fails_since: Option<Timestamp>,
    /// The [`key_id`](super::key_id) of the project's key that opens it.
    pub key: String,
    /// The operator's public keys of age, whose private keys open it too.
    pub recipients: Vec<String>,
}

impl Base {
    /// Reads the field `about` of its record.
    ///
    /// # Errors
    /// A later release has written it, or it is damaged.
    pub fn parse(about: &Value) -> Result<Self, String> {
        match about["format"].as_u64() {
            Some(format) if format > u64::from(FORMAT) => Err(super::later_format(format, FORMAT).line()),
            _ => {
                Self::deserialize(about).map_err(|error| format!("the record does not describe a base backup: {error}"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn positions_and_segments_are_written_as_postgresql_does() {
        let at = position("1A/FF000028").unwrap();
        assert_eq!((lsn(at).as_str(), segment_name(2, at).as_str()), ("1A/FF000028", "000000020000001A000000FF"));
        assert_eq!(segment_position("000000020000001A000000FF"), Some(at - 0x28));
        let others = ["000000020000001A00000100", "000000020000001a000000ff", "00000002.history", ""];
        assert_eq!(others.map(segment_position), [None; 4]);
        assert_eq!(folder("app-shop", b"abc", "db"), "logs/app-shop/ba7816bf8f01cfea/db/");
    }

    #[test]
    fn a_piece_has_one_name() {
        let name = "000000010000000000000003-00000040-16777216-20260301-020000.zst.age";
        let piece = Piece::parse(name, 1).unwrap();
        assert_eq!((piece.from, piece.to), (3 * SEGMENT + 40, 4 * SEGMENT));
        assert_eq!((piece.until.to_string().as_str(), Piece::parse(name, 2)), ("2026-03-01T02:00:00Z", None));
        for (part, other) in [("16777216", "16777217"), ("16777216", "00000039"), ("00000040", "40"), (".age", "")] {
            assert_eq!(Piece::parse(&name.replace(part, other), 1), None, "{other}");
        }
    }

    #[test]
    fn a_chain_is_named_by_its_slot_and_a_later_format_is_refused() {
        let chain = Chain::of_slot("bko_log_v1_20260301_020000_18446744073709551615_1").unwrap();
        assert_eq!(chain.name(), "v1-20260301-020000-18446744073709551615-1");
        assert_eq!((Chain::of_slot(&chain.slot()), Chain::parse(BASES)), (Some(chain), Ok(None)));
        assert!(Chain::parse("v2-anything").unwrap_err().contains("has format 2"));
        assert!(Base::parse(&json!({"format": 2})).unwrap_err().contains("has format 2"));
        assert!(Base::parse(&json!({"format": 1})).unwrap_err().contains("does not describe a base backup"));
    }
}
