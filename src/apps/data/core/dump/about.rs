//! What a dump's record says about it, in its field `about`. Pure.
//!
//! A proved dump has the fields of its [`Proof`] at the top. An unproved one has them below `unproved`, so that a release
//! which knows only proved dumps finds no proof, and neither restores it nor deletes another for it.

use serde::Deserialize as _;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::Proof;

/// The state of a dump that was restored into a scratch server and compared.
pub const PROVED: &str = "Proved";
/// The state of a dump that is whole and was read back, but whose proof has failed.
pub const UNPROVED: &str = "Unproved";

/// The record is not encrypted, so this shows nothing that the database holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct About {
    /// What was counted in the database.
    pub proof: Proof,
    /// Whether a scratch server had the same once the dump was restored into it.
    pub is_proved: bool,
    /// The [`key_id`] of the project's key that opens the dump. Older records name none.
    pub key: Option<String>,
    /// The operator's public keys of age, whose private keys open it too. Older records name none.
    pub recipients: Vec<String>,
    /// The settings of the database and its role: JSON, encrypted like the dump, in hex. Older records have none.
    pub settings: Option<String>,
}

/// What a record calls the key of this [`secret`](super::secret). It is not the public key, with which whoever can write
/// to the bucket could make a dump that the project opens.
pub fn key_id(secret: &str) -> String {
    hex::encode(&Sha256::digest(format!("key id {secret}"))[..8])
}

impl About {
    /// Reads the field `about` of a record, of a proved dump or an unproved one.
    pub fn parse(about: &Value) -> Result<Self, String> {
        let unproved = about.get("unproved");
        let text = |field: &str| about[field].as_str().map(String::from);
        Ok(Self {
            proof: Proof::parse(unproved.unwrap_or(about))?,
            is_proved: unproved.is_none(),
            key: text("key"),
            recipients: Vec::deserialize(&about["recipients"]).unwrap_or_default(),
            settings: text("settings"),
        })
    }

    /// The field `about` of its record.
    pub fn to_value(&self) -> Value {
        let mut about = if self.is_proved { json!(self.proof) } else { json!({"unproved": self.proof}) };
        about["key"] = json!(self.key);
        about["recipients"] = json!(self.recipients);
        about["settings"] = json!(self.settings);
        about
    }

    /// [`PROVED`] or [`UNPROVED`].
    pub fn state(&self) -> &'static str {
        if self.is_proved { PROVED } else { UNPROVED }
    }

    /// Whether the key of this [`secret`](super::secret) opens the dump. `None` if the record does not say.
    pub fn is_opened_by(&self, secret: &str) -> Option<bool> {
        self.key.as_ref().map(|key| *key == key_id(secret))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_without_a_key_is_proved_and_may_have_any_key() {
        let stored = json!({"format": 1, "version": 17, "tables": 1, "rows": 3, "counts": "ab"});
        let about = About::parse(&stored).unwrap();
        assert_eq!((about.state(), about.proof.rows, about.is_opened_by("ab")), (PROVED, 3, None));
    }

    #[test]
    fn only_the_record_of_a_proved_dump_passes_for_a_proof() {
        for is_proved in [true, false] {
            let proof = Proof { format: 1, rows: 3, ..Proof::default() };
            let (key, recipients) = (Some(key_id("ab")), vec!["age1operator".into()]);
            let about = About { proof, is_proved, key, recipients, settings: Some("00".into()) };
            assert_eq!(About::parse(&about.to_value()).as_ref(), Ok(&about));
            assert_eq!(Proof::parse(&about.to_value()).is_ok(), is_proved);
            assert_eq!(["ab", "cd"].map(|secret| about.is_opened_by(secret)), [Some(true), Some(false)]);
        }
    }
}
