//! Which values of a foreign file belong neither into `shpyrd.yaml` nor onto a terminal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use bko_base::mask::{Masker, variables};
use regex::Regex;

/// The last words of names that only configure what their other words say, such as `SESSION_DRIVER`.
const SETTINGS: &str = "AGE ALG ALGO ALGORITHM AUD AUDIENCE AUTHORITY BACKEND DISABLED DISK DOMAIN DRIVER ENABLED ENDPOINT \
    ENGINE EXP EXPIRATION EXPIRES EXPIRY FLOW FORMAT HANDLER HEADER ISSUER LENGTH LIFETIME LIMIT METHOD MINUTES MODE PORT PREFIX \
    PROVIDER PROVIDERS REALM RESOLVER ROLE ROLES SAMESITE SCOPE SCOPES SECONDS SECURE STORE STRATEGY TIMEOUT TRANSPORT TTL TYPE \
    URI URL";

/// The ends of names whose values are public or only identify something, however random they look.
const PUBLIC_ENDS: &str = "PUBLIC_KEY PUBKEY PUBLISHABLE_KEY CAPTCHA_SITE_KEY CAPTCHA_SITEKEY TURNSTILE_SITE_KEY PREFIX_KEY \
    PARTITION_KEY CLIENT_ID PROJECT_ID TENANT_ID";

/// With one of these words in its name, a number is an amount, as that of `MAX_TOKENS` is.
const AMOUNTS: &str = "BUDGET BYTES COST COUNT DAYS EXPIRES HOURS INTERVAL ITERATIONS LIMIT MAX MAXIMUM MIN MINIMUM MS NUM PER \
    RETRIES ROUNDS SECS SIZE THRESHOLD TOKENS VALIDITY WINDOW";

/// The ends of names whose values are secret, however short or plain they are.
const SECRET_ENDS: [&str; 8] = ["PASSWORD", "PASSWD", "PASSCODE", "_PASS", "_PWD", "SECRET", "PEPPER", "MNEMONIC"];

/// The ends of the names of keys, which are secret unless the value only says where the key is.
const KEY_ENDS: [&str; 6] = ["SECRET_KEY", "SECRETKEY", "KEY_BASE", "SIGNING_KEY", "JWT_KEY", "APP_KEY"];

/// The ends of the keys of a connection string that have its secret.
const SECRET_OPTIONS: [&str; 7] = ["PASSWORD", "PASSWD", "PWD", "SECRET", "ACCOUNTKEY", "ACCESSKEY", "APIKEY"];

/// The ends of words in the names of variables that may hold `USER:PASSWORD`.
const LOGINS: [&str; 8] = ["USER", "USERS", "ADMIN", "ADMINS", "LOGIN", "ACCOUNT", "ACCOUNTS", "AUTH"];

/// How the hashes of passwords begin.
const HASHES: [&str; 8] = ["$2a$", "$2b$", "$2y$", "$apr1$", "$argon2", "$pbkdf2", "$5$", "$6$"];

/// A password in a URL, or a part of a command, that is only the name of a variable.
#[expect(clippy::expect_used, reason = "a constant, which the tests use")]
static REFERENCE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"://(?:[^\s/@:]*:)?\$(?:\w+|\{\w+\}|\(\w+\))@").expect("it is valid"));

/// An incoming webhook of Slack, Discord or Teams. Whoever has its address can post.
#[expect(clippy::expect_used, reason = "a constant, which the tests use")]
static WEBHOOK: LazyLock<Regex> = LazyLock::new(|| {
    let forms = [
        r"hooks\.slack\.com/(?:services|workflows|triggers)/\w+/\w+/\w",
        r"(?:\w+\.)?discord(?:app)?\.com/api/(?:v\d+/)?webhooks/\d+/[\w-]",
        r"[\w.-]+\.office(?:365)?\.com/webhook(?:b2)?/\w",
        r"[\w.-]+\.(?:logic\.azure|api\.powerplatform)\.com\S*[?&]sig=[\w-]",
    ];
    Regex::new(&format!("://(?:{})", forms.join("|"))).expect("it is valid")
});

/// Whether a variable is a secret by its name or by its value.
pub(super) fn is_secret(name: &str, value: &str) -> bool {
    if WEBHOOK.is_match(value) {
        return true;
    }
    let upper = name.to_ascii_uppercase();
    let words = words(name);
    let spelt = words.join("_");
    if PUBLIC_ENDS.split_whitespace().any(|end| spelt.ends_with(end)) {
        return variables::is_credential("", value);
    }
    let is_path = value.starts_with('/') || value.starts_with("./");
    let is_setting = words.last().is_some_and(|last| SETTINGS.split(' ').any(|word| word == last.as_str()))
        // An address without a login, and the path of a file, are checked by their look alone.
        || (upper.ends_with("DSN") && value.contains("://") && !value.contains('@') && !value.contains("key="))
        || (is_path && [".json", ".pem", ".key", ".crt"].iter().any(|end| value.ends_with(end)));
    let is_amount = value.len() <= 10
        && value.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
        && words.iter().any(|word| AMOUNTS.split(' ').any(|known| known == word.as_str()));
    let is_random = |part: &&str| {
        part.len() >= 24
            && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=_-".contains(&byte))
            && part.bytes().any(|byte| byte.is_ascii_digit())
    };
    // The address of a webhook is all that it takes to call it.
    let name = if is_amount || (is_setting && !upper.contains("WEBHOOK")) { "" } else { name };
    (!is_switch(value) && has_secret_end(&upper))
        || (!is_empty_or_reference(value) && KEY_ENDS.iter().any(|end| spelt.replace("__", "_").ends_with(end)))
        || login_passwords(&upper, value).next().is_some()
        || HASHES.iter().any(|start| value.replace("$$", "$").contains(start))
        || has_bearer_token(value)
        || secret_options(value).next().is_some()
        || variables::is_credential(name, value)
        || !variables::secrets_of_urls(value).is_empty()
        || variables::secrets(name, value).iter().any(is_random)
}

/// The words of a name in capitals, as `JWT`, `EXPIRY` and `MINUTES` are of `Jwt__ExpiryMinutes`.
pub(super) fn words(name: &str) -> Vec<String> {
    let (mut spaced, mut follows_small) = (String::new(), false);
    for letter in name.chars() {
        spaced.extend((follows_small && letter.is_ascii_uppercase()).then_some('_'));
        spaced.push(letter.to_ascii_uppercase());
        follows_small = letter.is_ascii_lowercase();
    }
    spaced.split('_').map(str::to_owned).collect()
}

/// Whether any ordinary value would be a secret under this name.
pub(super) fn is_for_secret(name: &str) -> bool {
    // A path, so that the name of a secret's file does not count.
    is_secret(name, "any/value")
}

/// Whether a value holds no secret whatever its name: it is empty, a switch, or says where the secret is.
pub(super) fn is_empty_or_reference(value: &str) -> bool {
    let has_prefix = |prefixes: &[&str]| prefixes.iter().any(|prefix| value.starts_with(prefix));
    // A Base64 key may begin with a slash too.
    let is_path = has_prefix(&["/", "./", "../", "~/"]) && !value.contains(char::is_uppercase);
    let is_empty_json = ["[]", "{}", "[]}", "\"\"}"].iter().any(|end| value.ends_with(end)) && value.len() < 20;
    is_switch(value)
        || ["on", "off", "enabled", "disabled", "nil", "~", "user_provided"].contains(&value.to_lowercase().as_str())
        || is_path
        || is_empty_json
        || has_prefix(&["file:", "env:", "os.environ"])
}

fn is_switch(value: &str) -> bool {
    ["", "0", "1", "true", "false", "yes", "no", "null", "none"].contains(&value.to_lowercase().as_str())
}

fn has_bearer_token(value: &str) -> bool {
    let token = value.split_once("Bearer ").and_then(|(_, rest)| rest.split(' ').next());
    token.is_some_and(|token| !token.starts_with('$') && token.bytes().any(|byte| byte.is_ascii_digit()))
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

/// Whether a word looks generated: it changes between letters and digits, or to a capital, more often than a name.
fn looks_generated(word: &str) -> bool {
    let changes = word.as_bytes().windows(2).filter(|pair| {
        pair[0].is_ascii_digit() != pair[1].is_ascii_digit()
            || (pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase())
    });
    word.len() >= 12 && word.bytes().all(|byte| byte.is_ascii_alphanumeric()) && changes.count() >= 4
}

/// The passwords in `USER:PASSWORD`, or in a list of such pairs. The variable's name or the password's look tells.
fn login_passwords<'v>(name: &str, value: &'v str) -> impl Iterator<Item = &'v str> + use<'v> {
    let upper = name.to_ascii_uppercase();
    let last = upper.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '_');
    let is_for_login = LOGINS.iter().any(|end| last.ends_with(end));
    let is_image = upper.contains("IMAGE");
    let pairs = value.split([',', ';', ' ', '\n']).filter_map(|pair| pair.split_once(':'));
    pairs.filter_map(move |(user, password)| {
        // A URL, a digest, an address, or a user with a group as in `1000:1000` and `www-data:www-data`.
        let is_other = password.is_empty()
            || password.starts_with("//")
            || user.contains('/')
            || ["", "mailto", "sha256", "localhost"].contains(&user)
            || user.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
            || (user == password && ["www-data", "nobody", "node", "app"].contains(&user));
        (!is_other && !is_image && (is_for_login || looks_generated(password))).then_some(password)
    })
}

/// A shorter secret would be found in harmless texts.
const SHORTEST: usize = 6;

/// The secrets that the files have, by their first bytes, so that a search does not try each of them.
#[derive(Default)]
pub(super) struct Secrets(BTreeMap<Vec<u8>, BTreeSet<String>>);

impl Secrets {
    pub(super) fn add(&mut self, name: &str, value: &str) {
        // A password such as `postgres` is also a word of harmless commands and advice.
        let is_word = |text: &str| text.bytes().all(|byte| byte.is_ascii_lowercase() || b"_-".contains(&byte));
        let name = if has_secret_end(name) || WEBHOOK.is_match(value) { "SECRET" } else { name };
        let passwords = secret_options(value).chain(login_passwords(name, value));
        let parts = variables::secrets(name, value).into_iter().chain(passwords);
        for part in parts.filter(|part| part.len() >= SHORTEST && !is_word(part)) {
            self.0.entry(part.as_bytes()[..SHORTEST].to_vec()).or_default().insert(part.into());
        }
    }

    fn found_in<'s>(&'s self, text: &'s str) -> impl Iterator<Item = &'s String> {
        let starts = text.as_bytes().windows(SHORTEST).enumerate();
        starts.flat_map(move |(at, start)| {
            let candidates = self.0.get(start).into_iter().flatten();
            candidates.filter(move |secret| text.as_bytes()[at..].starts_with(secret.as_bytes()))
        })
    }

    /// Whether a text has one of these secrets, or anything in the form of a credential.
    pub(super) fn are_in(&self, text: &str) -> bool {
        self.found_in(text).next().is_some() || variables::is_credential("", &REFERENCE.replace_all(text, "://"))
    }

    pub(super) fn hide(&self, text: &str) -> String {
        if !self.are_in(text) {
            return text.into();
        }
        // One secret may be a part of another.
        let mut found = Vec::from_iter(self.found_in(text));
        found.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        Masker::new([]).text(&found.into_iter().fold(text.to_owned(), |text, secret| text.replace(secret, "***")))
    }
}
