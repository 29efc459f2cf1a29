//! Which values of a foreign file belong neither into `shpyrd.yaml` nor onto a terminal.

use std::sync::LazyLock;

use bko_base::mask::{Masker, variables};
use regex::Regex;

/// The last words of names that only configure what their other words say, such as `SESSION_DRIVER`.
const SETTINGS: &str = "AGE ALGORITHM BACKEND DISABLED DOMAIN DRIVER ENABLED ENDPOINT ENGINE EXPIRATION EXPIRES EXPIRY \
    HEADER ISSUER LENGTH LIFETIME METHOD MINUTES MODE PORT PREFIX PROVIDER SAMESITE SECONDS SECURE STORE STRATEGY \
    TIMEOUT TTL TYPE URI URL";

/// A password in a URL, or a part of a command, that is only the name of a variable.
#[expect(clippy::expect_used, reason = "a constant, which the tests use")]
static REFERENCE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"://(?:[^\s/@:]*:)?\$(?:\w+|\{\w+\}|\(\w+\))@").expect("it is valid"));

/// Whether a variable's name or its value says so.
pub(super) fn is_secret(name: &str, value: &str) -> bool {
    let upper = name.to_ascii_uppercase();
    let is_setting = SETTINGS.split(' ').any(|word| upper.rsplit('_').next() == Some(word));
    let is_random = |part: &&str| {
        part.len() >= 24
            && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=_-".contains(&byte))
            && part.bytes().any(|byte| byte.is_ascii_digit())
    };
    // The address of a webhook is all that it takes to call it.
    let name = if is_setting && !upper.contains("WEBHOOK") { "" } else { name };
    let is_switch =
        ["", "0", "1", "true", "false", "yes", "no", "null", "none"].contains(&value.to_lowercase().as_str());
    (!is_switch && ["PASSWORD", "PASSWD", "_PASS", "SECRET"].iter().any(|end| upper.ends_with(end)))
        || variables::is_credential(name, value)
        || !variables::secrets_of_urls(value).is_empty()
        || variables::secrets(name, value).iter().any(is_random)
}

/// The secrets that the files have.
#[derive(Default)]
pub(super) struct Secrets(Vec<String>);

impl Secrets {
    pub(super) fn add(&mut self, name: &str, value: &str) {
        // A password such as `postgres` is also a word of harmless commands and advice.
        let is_word = |text: &str| text.bytes().all(|byte| byte.is_ascii_lowercase() || b"_-".contains(&byte));
        let parts = variables::secrets(name, value).into_iter();
        self.0.extend(parts.filter(|part| part.len() >= 6 && !is_word(part)).map(String::from));
    }

    /// Whether a text has one of them, or anything in the form of a credential.
    pub(super) fn are_in(&self, text: &str) -> bool {
        self.0.iter().any(|secret| text.contains(secret))
            || variables::is_credential("", &REFERENCE.replace_all(text, "://"))
    }

    pub(super) fn hide(&self, text: &str) -> String {
        if !self.are_in(text) {
            return text.into();
        }
        Masker::new([]).text(&self.0.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "***")))
    }
}
