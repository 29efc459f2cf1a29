//! Finds the secrets in the text of a mounted file of settings. Pure.

use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;

use super::super::template;
use crate::import::secret::{is_empty_or_reference, is_secret, words};

/// The last words of the names of secret settings.
const SECRET_WORDS: &str = "PASSWORD PASSWD PASSPHRASE PASS PWD REQUIREPASS SECRET TOKEN SALT PEPPER APIKEY SECRETKEY";
/// A `key` is a secret after one of these words, or if its value looks random.
const KEY_KINDS: &str = "ADMIN API APP AUTH ENCRYPTION JWT MASTER PRIVATE SECRET SESSION SIGNING";
/// Before `pass` or `token`, these words make an address of nginx or a price.
const OTHER_KINDS: &str = "PROXY FASTCGI UWSGI SCGI GRPC MEMCACHED PER";
/// The extensions of pages and data, which hold no settings.
const CONTENT_EXTENSIONS: &str = "css csv htm html map md po sql svg";
/// In these files, a value without quotes is an expression.
const CODE_EXTENSIONS: &str = "cjs ex exs go js jsx lua mjs php py rb ts tsx vue";

/// `name: "value"`, `'name' => 'value'`, `define('NAME', 'value')` and `<name>value</name>`, anywhere in a line.
#[expect(clippy::expect_used, reason = "a constant, which the tests use")]
static DELIMITED: LazyLock<Regex> = LazyLock::new(|| {
    let name = r#"(?:define\(\s*["'](\w+)["']\s*,|([A-Za-z_][\w.-]*)["']?\]?\s*(?:=>|[:=])|^\s*([A-Za-z_][\w.-]*)\s)"#;
    let value = r#"\s*(?:"((?:[^"\\]|\\.)*)"|'([^']*)')"#;
    Regex::new(&format!(r"{name}{value}|<([A-Za-z_][\w.-]*)>([^<]+)</")).expect("it is valid")
});

/// A line such as `name: value`, `NAME=value` or `name value;`.
#[expect(clippy::expect_used, reason = "a constant, which the tests use")]
static BARE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"^\s*(?:-\s+|export\s+)?([A-Za-z_][\w.-]*)(?:\s*[:=]\s*|\s+)([^\s"'=:]\S*?);?(?:\s+#.*)?\s*$"#)
        .expect("it is valid")
});

/// A line that begins a section: `[name]`, `name:`, `"name": {` or `<name>`.
#[expect(clippy::expect_used, reason = "a constant, which the tests use")]
static SECTION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"^\s*[\["'<]*([A-Za-z_][\w.-]*)["']?\s*(?:\]+|>|:|(?:=>|[:=])?\s*[{\[])\s*$"#).expect("it is valid")
});

pub(in crate::import::compose::stack) struct Secret {
    /// The setting after its section, as the name of a variable: `MAIL_PASSWORD`.
    pub(super) key: String,
    /// Its value, with the defaults of its variables.
    pub(super) text: String,
    /// Where the value is in the file's template.
    pub(super) range: Range<usize>,
}

fn is_among(list: &str, word: &str) -> bool {
    list.split(' ').any(|known| known == word)
}

fn variable_name(name: &str) -> String {
    let words = words(&name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_"));
    Vec::from_iter(words.into_iter().filter(|word| !word.is_empty())).join("_")
}

/// It is stricter than the check of variables, because files have many settings with words such as `key` or `auth`.
fn is_secret_setting(key: &str, text: &str) -> bool {
    let mut backwards = key.trim_end_matches("_BASE").trim_end_matches("_HASH").rsplit('_');
    let (last, before) = (backwards.next().unwrap_or_default(), backwards.next().unwrap_or_default());
    let is_named = match last {
        "KEY" => is_among(KEY_KINDS, before) || (is_secret(key, text) && is_secret("", text)),
        "PASS" | "TOKEN" => !is_among(OTHER_KINDS, before),
        _ => is_among(SECRET_WORDS, last),
    };
    let authority = text.split_once("://").and_then(|(_, rest)| rest.split('/').next());
    let has_login = authority.and_then(|it| it.split_once('@')).is_some_and(|(login, _)| login.contains(':'));
    let is_hash = text.starts_with('$') && text.matches('$').count() >= 3 && !text.contains(['{', '(']);
    // The program, its template engine or YAML fills these in.
    let is_filled_in = (text.starts_with(['$', '%', '<', '{', '[', '!', '*', '&', '|', '>', '`']) && !is_hash)
        || ["${", "{{", ":$", "#{", "env("].iter().any(|mark| text.contains(mark));
    let is_sentence = text.starts_with(char::is_uppercase) && text.contains(' ');
    (has_login || (is_named && authority.is_none())) && !is_filled_in && !is_sentence && !is_empty_or_reference(text)
}

/// The names of the settings in a line, each with the place of its value.
fn settings(line: &str, is_code: bool) -> Vec<(&str, Range<usize>)> {
    let mut found = Vec::from_iter(DELIMITED.captures_iter(line));
    if found.is_empty() && !is_code {
        found.extend(BARE.captures(line));
    }
    let pairs = found.iter().filter_map(|groups| {
        let mut matched = groups.iter().skip(1).flatten();
        Some((matched.next()?.as_str(), matched.next()?.range()))
    });
    pairs.collect()
}

/// The secrets that the template of the file at `path` writes out, in their order.
pub(in crate::import::compose::stack) fn secrets(path: &str, content: &str) -> Vec<Secret> {
    let extension = path.rsplit_once('.').map_or("", |(_, extension)| extension);
    if is_among(CONTENT_EXTENSIONS, extension) || ["/locale", "/i18n", "/lang/"].iter().any(|it| path.contains(it)) {
        return Vec::new();
    }
    // Each open section has its indentation. One in brackets has none, and lasts until the next one in brackets.
    let mut sections = Vec::<(Option<usize>, &str)>::new();
    let (mut found, mut end) = (Vec::new(), 0);
    for line in content.split_inclusive('\n') {
        let (start, trimmed) = (end, line.trim_start());
        end += line.len();
        if trimmed.is_empty() || ["#", ";", "//", "/*", "*", "<!--"].iter().any(|mark| trimmed.starts_with(mark)) {
            continue;
        }
        let section = SECTION.captures(line).and_then(|groups| groups.get(1));
        let indentation = (section.is_none() || !trimmed.starts_with('[')).then_some(line.len() - trimmed.len());
        sections.retain(|(outer, _)| *outer < indentation);
        sections.extend(section.map(|name| (indentation, name.as_str())));
        for (name, range) in settings(line, is_among(CODE_EXTENSIONS, extension)) {
            let key = variable_name(&format!("{}_{name}", sections.last().map_or("", |(_, name)| *name)));
            if let Some(text) = template::plain(&line[range.clone()]).filter(|text| is_secret_setting(&key, text)) {
                found.push(Secret { key, text, range: start + range.start..start + range.end });
            }
        }
    }
    found
}
