//! Which values of a foreign file belong neither into `shpyrd.yaml` nor onto a terminal.

use std::sync::LazyLock;

use bko_base::mask::{Masker, variables};
use regex::Regex;

/// The last words of names that only configure what their other words say, such as `SESSION_DRIVER`.
const SETTINGS: &str = "AGE ALGORITHM BACKEND DISABLED DOMAIN DRIVER ENABLED ENDPOINT ENGINE EXPIRATION EXPIRES EXPIRY \
    HEADER ISSUER LENGTH LIFETIME METHOD MINUTES MODE PORT PREFIX PROVIDER SAMESITE SECONDS SECURE STORE STRATEGY \
    TIMEOUT TTL TYPE URI URL";

/// With one of these words in its name, a number is an amount, as that of `MAX_TOKENS` is.
const AMOUNTS: &str = "BUDGET BYTES COST COUNT DAYS HOURS INTERVAL ITERATIONS LIMIT MAX MAXIMUM MIN MINIMUM MS NUM PER \
    RETRIES ROUNDS SECS SIZE THRESHOLD TOKENS VALIDITY WINDOW";

/// The ends of names whose values are secret, however short or plain they are.
const SECRET_ENDS: [&str; 8] = ["PASSWORD", "PASSWD", "PASSCODE", "_PASS", "_PWD", "SECRET", "PEPPER", "MNEMONIC"];

/// The ends of the keys of a connection string that have its secret.
const SECRET_OPTIONS: [&str; 7] = ["PASSWORD", "PASSWD", "PWD", "SECRET", "ACCOUNTKEY", "ACCESSKEY", "APIKEY"];

/// A password in a URL, or a part of a command, that is only the name of a variable.
#[expect(clippy::expect_used, reason = "a constant, which the tests use")]
static REFERENCE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"://(?:[^\s/@:]*:)?\$(?:\w+|\{\w+\}|\(\w+\))@").expect("it is valid"));

/// Whether a variable's name or its value says so.
pub(super) fn is_secret(name: &str, value: &str) -> bool {
    let upper = name.to_ascii_uppercase();
    let is_setting = SETTINGS.split(' ').any(|word| upper.rsplit('_').next() == Some(word));
    let is_amount = value.len() <= 10
        && value.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
        && upper.split('_').any(|word| AMOUNTS.split(' ').any(|known| known == word));
    let is_random = |part: &&str| {
        part.len() >= 24
            && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=_-".contains(&byte))
            && part.bytes().any(|byte| byte.is_ascii_digit())
    };
    // The address of a webhook is all that it takes to call it.
    let name = if is_amount || (is_setting && !upper.contains("WEBHOOK")) { "" } else { name };
    (!is_switch(value) && has_secret_end(&upper))
        || secret_options(value).next().is_some()
        || variables::is_credential(name, value)
        || !variables::secrets_of_urls(value).is_empty()
        || variables::secrets(name, value).iter().any(is_random)
}

/// Whether any ordinary value would be a secret under this name.
pub(super) fn is_for_secret(name: &str) -> bool {
    // A path, so that the name of a secret's file does not count.
    is_secret(name, "any/value")
}

fn is_switch(value: &str) -> bool {
    ["", "0", "1", "true", "false", "yes", "no", "null", "none"].contains(&value.to_lowercase().as_str())
}

fn has_secret_end(name: &str) -> bool {
    SECRET_ENDS.iter().any(|end| name.to_ascii_uppercase().ends_with(end))
}

/// The passwords in a text such as `Server=db;Uid=sa;Pwd=WORD`.
fn secret_options(text: &str) -> impl Iterator<Item = &str> {
    let pairs = text.split(';').chain(text.split([';', ',', '&', '?', ' '])).filter_map(|pair| pair.split_once('='));
    pairs.filter_map(|(key, value)| {
        let (key, value) = (key.trim().to_ascii_uppercase(), value.trim());
        let is_literal = !is_switch(value) && !value.starts_with(['$', '/']);
        (is_literal && SECRET_OPTIONS.iter().any(|end| key.ends_with(end))).then_some(value)
    })
}

/// The secrets that the files have.
#[derive(Default)]
pub(super) struct Secrets(Vec<String>);

impl Secrets {
    pub(super) fn add(&mut self, name: &str, value: &str) {
        // A password such as `postgres` is also a word of harmless commands and advice.
        let is_word = |text: &str| text.bytes().all(|byte| byte.is_ascii_lowercase() || b"_-".contains(&byte));
        let name = if has_secret_end(name) { "SECRET" } else { name };
        let parts = variables::secrets(name, value).into_iter().chain(secret_options(value));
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
