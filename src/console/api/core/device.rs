//! The command line's sign-in: it shows a code, a person confirms that in a browser, and it polls until then.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::valid::{LONGEST_NAME, Secret};

/// How long a code lasts.
pub const CODE_SECONDS: u32 = 600;
/// How long the command line waits between two polls.
pub const POLL_SECONDS: u32 = 2;
/// The letters of a user code. Without vowels they spell no word.
pub const ALPHABET: &[u8; 20] = b"BCDFGHJKLMNPQRSTVWXZ";

/// Asks for a code.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeviceStart {
    /// The name of the machine, which the person is shown.
    #[serde(default)]
    #[schemars(length(max = LONGEST_NAME))]
    pub name: String,
}

/// The codes of one sign-in.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeviceCode {
    /// What the command line polls with.
    pub device_code: Secret,
    /// What the person confirms, such as `BCDF-GHJK`.
    pub user_code: String,
    /// Where. It is only a path if the console does not know its public address.
    pub verification_uri: String,
    /// The seconds until the codes end.
    pub expires_in: u32,
    /// The seconds between two polls.
    pub interval: u32,
}

/// Asks whether the code is confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DevicePoll {
    /// As it was given.
    pub device_code: Secret,
}

/// What has become of a code.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(tag = "status", rename_all = "kebab-case")]
pub enum DeviceStatus {
    /// Nobody has decided yet.
    Pending,
    /// The person has refused it.
    Denied,
    /// It has ended, has been used, or never was.
    Expired,
    /// The person has confirmed it. This is told once.
    #[serde(rename_all = "camelCase")]
    Approved {
        /// The session, to send as `Authorization: Bearer`.
        token: Secret,
        /// Whose it is.
        email: String,
        /// When it ends.
        #[schemars(with = "String")]
        expires_at: Timestamp,
    },
}

/// A user code as it is shown, from what a person has typed in any case, with or without the dash.
pub fn user_code(typed: &str) -> Option<String> {
    let letters = typed.to_ascii_uppercase().replace(['-', ' '], "");
    let is_code = letters.len() == 8 && letters.bytes().all(|letter| ALPHABET.contains(&letter));
    is_code.then(|| format!("{}-{}", &letters[..4], &letters[4..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_code_is_read_as_people_type_it() {
        assert_eq!(user_code(" bcdf ghjk").as_deref(), Some("BCDF-GHJK"));
        assert_eq!(["BCDF-GHJ", "BCDF-GHJA", "BCDéGHJ"].map(user_code), [None, None, None]);
    }
}
