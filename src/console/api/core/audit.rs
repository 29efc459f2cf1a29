//! The audit trail. Each entry holds the hash of the one before, so a changed or missing entry shows.

use bko_base::printable;
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::page::LONGEST_PAGE;

/// The outcome of what has succeeded.
pub const OK: &str = "ok";
/// Of each text of an entry, in characters. The rest is cut off.
pub const LONGEST_FIELD: usize = 512;

/// What has happened. A text that does not apply is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct AuditEvent {
    /// When.
    #[schemars(with = "String")]
    pub time: Timestamp,
    /// Who: an email address, or `admin token`.
    pub actor: String,
    /// How that was shown: `admin-token`, `session` or `token`.
    pub credential: String,
    /// What, such as `deploy`.
    pub action: String,
    /// On what.
    pub object: String,
    /// In which project.
    pub project: String,
    /// From which address.
    pub source: String,
    /// `ok`, or the reason of the error, such as `Forbidden`.
    pub outcome: String,
    /// The uuid of the person's token that was used.
    #[serde(default, rename = "tokenId")]
    pub token_id: String,
    /// That token's name.
    #[serde(default, rename = "tokenName")]
    pub token_name: String,
}

/// An event in its place in the trail.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct AuditEntry {
    /// Its number. They count from 1, without gaps.
    pub sequence: i64,
    /// What has happened.
    #[serde(flatten)]
    pub event: AuditEvent,
    /// The hash of the entry before. The first has an empty one.
    pub previous: String,
    /// SHA-256 of all the above.
    pub hash: String,
}

/// Which entries are wanted. The newest come first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AuditQuery {
    /// Only those of this actor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// Only those of this action.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action: Option<String>,
    /// Only those in this project.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
    /// Only those with this outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<String>,
    /// Only those of the token with this uuid.
    #[serde(default, rename = "tokenId", skip_serializing_if = "Option::is_none")]
    pub token_id: Option<String>,
    /// Only those from this time on, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub since: Option<Timestamp>,
    /// The `next` of the page before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// The most entries, 100 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = LONGEST_PAGE))]
    pub limit: Option<u32>,
}

/// How far the chain of hashes is whole.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AuditCheck {
    /// How many entries are in order, from the first on.
    pub entries: i64,
    /// The hash of the last of these. Kept elsewhere, it shows later that none of them has been rewritten.
    pub hash: String,
    /// The first entry that is changed or missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broken_at: Option<i64>,
}

impl AuditEntry {
    /// The entry that follows the one with this number and hash. Its texts are made printable lines.
    pub fn after(sequence: i64, hash: &str, event: &AuditEvent) -> Self {
        let [actor, credential, action, object, project, source, outcome] =
            event.texts().map(|text| printable::line(text, LONGEST_FIELD));
        let [token_id, token_name] = [&event.token_id, &event.token_name].map(|it| printable::line(it, LONGEST_FIELD));
        // The database keeps no nanoseconds.
        let time = Timestamp::from_microsecond(event.time.as_microsecond()).unwrap_or_default();
        let event =
            AuditEvent { time, actor, credential, action, object, project, source, outcome, token_id, token_name };
        let entry = Self { sequence: sequence + 1, event, previous: hash.to_owned(), hash: String::new() };
        Self { hash: entry.digest(), ..entry }
    }

    /// Stored trails depend on this form. An entry without a token has no lines for one, as in earlier releases.
    fn digest(&self) -> String {
        let start = format!("{}\n{}\n{}", self.previous, self.sequence, self.event.time.as_microsecond());
        let token = match (self.event.token_id.as_str(), self.event.token_name.as_str()) {
            ("", "") => String::new(),
            (id, name) => format!("{id}\n{name}\n"),
        };
        hex::encode(Sha256::digest(format!("{start}\n{}\n{token}", self.event.texts().join("\n"))))
    }
}

impl AuditEvent {
    fn texts(&self) -> [&str; 7] {
        [&self.actor, &self.credential, &self.action, &self.object, &self.project, &self.source, &self.outcome]
            .map(String::as_str)
    }
}

impl AuditCheck {
    /// Takes the next entries, up to the first that does not fit.
    pub fn follow(&mut self, entries: &[AuditEntry]) {
        for entry in entries {
            if entry.sequence != self.entries + 1 || entry.previous != self.hash || entry.hash != entry.digest() {
                self.broken_at = Some(self.entries + 1);
                return;
            }
            self.entries = entry.sequence;
            self.hash.clone_from(&entry.hash);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chain() -> Vec<AuditEntry> {
        let time = Timestamp::new(1, 2999).unwrap();
        let event = AuditEvent { time, actor: "a\n\0b".into(), outcome: OK.into(), ..AuditEvent::default() };
        let next = |last: &AuditEntry| Some(AuditEntry::after(last.sequence, &last.hash, &event));
        std::iter::successors(Some(AuditEntry::after(0, "", &event)), next).take(3).collect()
    }

    fn broken_at(entries: &[AuditEntry]) -> Option<i64> {
        let mut check = AuditCheck::default();
        check.follow(entries);
        check.broken_at
    }

    #[test]
    fn the_form_of_the_hash_is_fixed() {
        let first = chain().remove(0);
        assert_eq!(first.event.actor, "a \u{fffd}b");
        assert_eq!(first.hash, "9aa0e08e95e7e223ffdd80879cb5ab8d4295e4fd02bd18d2bbb758572a562af8");
    }

    #[test]
    fn the_hash_covers_the_token() {
        let event = AuditEvent { token_id: "12".into(), token_name: "ci".into(), ..AuditEvent::default() };
        let entry = AuditEntry::after(0, "", &event);
        assert_eq!(entry.hash, "534b4f1bbcbbb34e72fa3711c723e5c566c805a04fdfa039c87a9557df527543");
        for (id, name) in [("13", "ci"), ("12", "laptop"), ("", "")] {
            let event = AuditEvent { token_id: id.into(), token_name: name.into(), ..event.clone() };
            assert_eq!(broken_at(&[AuditEntry { event, ..entry.clone() }]), Some(1));
        }
    }

    #[test]
    fn a_changed_missing_or_rehashed_entry_shows() {
        let mut entries = chain();
        assert_eq!(broken_at(&entries), None);
        assert_eq!(broken_at(&[entries[0].clone(), entries[2].clone()]), Some(2));
        entries[1].event.outcome = "Forbidden".into();
        assert_eq!(broken_at(&entries), Some(2));
        entries[1].hash = entries[1].digest();
        assert_eq!(broken_at(&entries), Some(3));
    }
}
