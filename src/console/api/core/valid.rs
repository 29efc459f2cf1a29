//! What an email address, a name and a password may be. No error quotes the text, which may be a password in the
//! wrong field.

use std::fmt::{self, Display};

use bko_base::{dns, printable};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::problem::{Problem, Reason};

/// Of an email address, in characters.
pub const LONGEST_EMAIL: usize = 254;
/// Of the name of a person, a token or a machine, in characters.
pub const LONGEST_NAME: usize = 100;
/// Of a description, of a provider's group and of any other line, in characters.
pub const LONGEST_LINE: usize = 256;
/// Of a password, in characters.
pub const SHORTEST_PASSWORD: usize = 12;
/// Of a password, in characters.
pub const LONGEST_PASSWORD: usize = 256;

/// A password or a credential. `Debug` does not show it.
#[derive(Clone, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(transparent)]
#[schemars(inline)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

fn want(field: &str, what: impl Display) -> Problem {
    Problem::new(Reason::Invalid, format!("{field}: expected {what}"))
}

/// An email address, in lower case. It is ASCII, so it fits into a header and no other letters look like it.
///
/// # Errors
/// When it is none.
pub fn email(text: &str) -> Result<String, Problem> {
    let email = text.to_ascii_lowercase();
    let is_local = |c: char| c.is_ascii_alphanumeric() || ".!#$%&'*+/=?^_`{|}~-".contains(c);
    let fits = |(local, domain): (&str, &str)| !local.is_empty() && local.chars().all(is_local) && dns::is_name(domain);
    if email.len() <= LONGEST_EMAIL && email.split_once('@').is_some_and(fits) {
        return Ok(email);
    }
    Err(want("email", format!("an address such as ada@example.org, of at most {LONGEST_EMAIL} ASCII characters")))
}

/// One line of text, which may be empty.
///
/// # Errors
/// When it is too long, or has a character that a terminal obeys.
pub fn line(field: &str, text: &str, longest: usize) -> Result<(), Problem> {
    let is_plain = |c: char| !c.is_control() && printable::printable(c.encode_utf8(&mut [0; 4])).starts_with(c);
    if text.chars().count() <= longest && text.chars().all(is_plain) {
        return Ok(());
    }
    Err(want(field, format!("at most {longest} characters, and no control character")))
}

/// One line of text that is not blank.
///
/// # Errors
/// When it is blank, or no [`line()`].
pub fn filled(field: &str, text: &str, longest: usize) -> Result<(), Problem> {
    if text.trim().is_empty() { Err(want(field, "a text that is not blank")) } else { line(field, text, longest) }
}

/// The name of a team or of a project.
///
/// # Errors
/// When it is no DNS label.
pub fn label(field: &str, text: &str) -> Result<(), Problem> {
    if dns::is_label(text) {
        return Ok(());
    }
    Err(want(field, "1 to 63 lower-case letters, digits or hyphens, with no hyphen at either end"))
}

/// A new password.
///
/// # Errors
/// When it is too short or too long, or has a control character.
pub fn password(Secret(text): &Secret) -> Result<(), Problem> {
    if (SHORTEST_PASSWORD..=LONGEST_PASSWORD).contains(&text.chars().count()) && !text.chars().any(char::is_control) {
        return Ok(());
    }
    Err(want("password", format!("{SHORTEST_PASSWORD} to {LONGEST_PASSWORD} characters, and no control character")))
}

/// A number from 1 to `most`.
///
/// # Errors
/// When it is out of that range.
pub fn number(field: &str, value: u32, most: u32) -> Result<u32, Problem> {
    if (1..=most).contains(&value) { Ok(value) } else { Err(want(field, format!("a number from 1 to {most}"))) }
}

/// Whether a text is a uuid, spelled with its dashes.
pub fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && text.chars().all(|c| c == '-' || c.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_email_address_has_one_spelling() {
        assert_eq!(email("Ada.L+ci@Example.ORG").as_deref(), Ok("ada.l+ci@example.org"));
        let long = format!("{}@example.org", "a".repeat(243));
        // U+212A is the Kelvin sign, whose lower case is "k".
        for bad in ["", "ada", "@x.org", "a@", "a@b@c", " a@x.org", "a\0@x.org", "a,b@x.org", "\u{212a}@x.org", &long] {
            assert_eq!(email(bad).unwrap_err().reason, Reason::Invalid, "{bad:?}");
        }
    }

    #[test]
    fn a_line_has_nothing_that_a_terminal_obeys() {
        assert_eq!(line("name", "Zoë <b>", 7), Ok(()));
        for bad in ["a\0", "a\n", "a\t", "\u{1b}[31m", "\u{202e}a", "12345678"] {
            assert!(line("name", bad, 7).unwrap_err().error.starts_with("name: expected at most 7"), "{bad:?}");
        }
        assert!(line("name", " ", 7).is_ok() && filled("name", " ", 7).is_err());
    }

    #[test]
    fn a_password_is_measured_in_characters_and_never_shown() {
        let fits = [11, 12, 256, 257].map(|length| password(&Secret("é".repeat(length))).is_ok());
        assert_eq!(fits, [false, true, true, false]);
        let secret = Secret("hunter2-hunter2\n".into());
        assert!(!format!("{secret:?} {:?}", password(&secret).unwrap_err()).contains("hunter2"));
    }
}
