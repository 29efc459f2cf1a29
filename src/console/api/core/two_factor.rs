//! Two-factor authentication: its wire types, and the two kinds of code that a person can type.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::problem::{Problem, Reason};
use crate::valid::{LONGEST_PASSWORD, Secret};

/// How many recovery codes a person gets at once.
pub const RECOVERY_CODES: usize = 10;
/// Characters of a recovery code. Each has five random bits, so a fast hash of the code cannot be reversed.
pub const RECOVERY_CODE_LENGTH: usize = 16;
/// Digits of an authenticator app's code.
pub const DIGITS: u8 = 6;
/// Leaves out i, l, o and u, which are easily misread.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
/// The longest code that is accepted as it is typed, with spaces and hyphens.
const LONGEST_CODE: usize = 64;

/// The state of a person's two-factor authentication.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TwoFactor {
    /// Whether signing in with the password also needs a code.
    pub enabled: bool,
    /// When it was enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub enabled_at: Option<Timestamp>,
    /// How many recovery codes are unused.
    pub recovery_codes_left: u32,
    /// Whether an owner requires it of everybody who has a password.
    pub required: bool,
}

/// The request to begin setting up an authenticator app.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TwoFactorStart {
    /// The caller's current password.
    #[schemars(length(max = LONGEST_PASSWORD))]
    pub password: Secret,
}

/// A new key for an authenticator app. It has no effect until a code confirms it. Every field reveals the key.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TwoFactorSetup {
    /// The key in Base32, for TOTP with SHA-1, six digits and steps of 30 seconds.
    pub key: Secret,
    /// The key as an `otpauth://` URI.
    pub uri: Secret,
    /// The dark modules of that URI's QR code, as the data of an SVG path.
    pub qr_path: Secret,
    /// The width and height of the QR code in modules, including its margin.
    pub qr_size: u32,
}

/// The request that completes a setup.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TwoFactorConfirmation {
    /// The code that the authenticator app shows for the new key.
    #[schemars(length(max = LONGEST_CODE))]
    pub code: Secret,
}

/// Both factors, which a session must present again to change the second one.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TwoFactorProof {
    /// The caller's current password.
    #[schemars(length(max = LONGEST_PASSWORD))]
    pub password: Secret,
    /// A code from the authenticator app, or a recovery code.
    #[schemars(length(max = LONGEST_CODE))]
    pub code: Secret,
}

/// The factors that a person has, which a session must present again to see the recovery file.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reauthentication {
    /// The caller's current password.
    #[schemars(length(max = LONGEST_PASSWORD))]
    pub password: Secret,
    /// A code from the authenticator app, or a recovery code, if two-factor authentication is on.
    #[schemars(length(max = LONGEST_CODE))]
    pub code: Option<Secret>,
}

/// The file that restores the installation on a new server.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryFile {
    /// A name to save it under.
    pub file_name: String,
    /// Its contents, with the private key that opens all backups.
    pub text: Secret,
}

impl RecoveryFile {
    /// A file with this name and these contents.
    pub fn new(file_name: &str, text: String) -> Self {
        Self { file_name: file_name.into(), text: Secret(text) }
    }
}

/// New recovery codes. They are shown only this once.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryCodes {
    /// Each replaces a code from the authenticator app once.
    pub recovery_codes: Vec<Secret>,
}

/// Whether two-factor authentication is required.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TwoFactorPolicy {
    /// If true, the sessions of a person who has a password and no second factor can only set one up.
    pub required: bool,
}

/// A code that a person has typed, in lower case and without spaces or hyphens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Code {
    /// From an authenticator app.
    Totp(Secret),
    /// A recovery code.
    Recovery(Secret),
}

impl Code {
    /// Tells the two kinds apart by their form.
    ///
    /// # Errors
    /// When the text is of neither kind. The error does not quote it.
    pub fn parse(typed: &str) -> Result<Self, Problem> {
        let mut code = typed.to_ascii_lowercase();
        code.retain(|letter| !letter.is_whitespace() && letter != '-');
        if typed.len() <= LONGEST_CODE {
            if code.len() == usize::from(DIGITS) && code.bytes().all(|byte| byte.is_ascii_digit()) {
                return Ok(Self::Totp(Secret(code)));
            }
            // Somebody who reads a code from paper may take these digits for letters.
            let code = code.replace('o', "0").replace(['i', 'l'], "1");
            if code.len() == RECOVERY_CODE_LENGTH && code.bytes().all(|byte| ALPHABET.contains(&byte)) {
                return Ok(Self::Recovery(Secret(code)));
            }
        }
        let error = "the code must be the 6 digits from your authenticator app, or a recovery code of 16 characters";
        Err(Problem::new(Reason::Invalid, error))
    }
}

/// Turns random bytes into a recovery code such as `7k2m-q9xd-04bv-hs3e`.
pub fn recovery_code(random: [u8; RECOVERY_CODE_LENGTH]) -> Secret {
    let letters = random.map(|byte| char::from(ALPHABET[usize::from(byte) % ALPHABET.len()]));
    Secret(Vec::from_iter(letters.chunks(4).map(String::from_iter)).join("-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_is_read_however_it_is_spaced_or_capitalised() {
        assert_eq!(Code::parse(" 012 345\n"), Ok(Code::Totp(Secret("012345".into()))));
        let shown = recovery_code([0, 1, 33, 255, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21]);
        assert_eq!(shown.0, "011z-abcd-efgh-jkmn");
        for typed in [shown.0.as_str(), "OIlZ ABCD EFGH JKMN"] {
            assert_eq!(Code::parse(typed), Ok(Code::Recovery(Secret("011zabcdefghjkmn".into()))));
        }
    }

    #[test]
    fn any_other_text_is_refused() {
        let padded = format!("123456{}", " ".repeat(LONGEST_CODE));
        for typed in ["", "12345", "1234567", "+12345", "12345o", "１２", "uuuu-uuuu-uuuu-uuuu", &padded] {
            assert_eq!(Code::parse(typed).unwrap_err().reason, Reason::Invalid, "{typed}");
        }
    }
}
