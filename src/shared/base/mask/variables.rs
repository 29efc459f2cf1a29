//! Which values of variables are secret, by their names and their looks. Pure.

use jiff::Timestamp;

use super::{SHORTEST, has_credential};

/// A name that contains one of these is that of a secret.
const SECRET_PARTS: [&str; 8] = ["SECRET", "TOKEN", "PASSW", "PASSPHRASE", "CREDENTIAL", "NETRC", "NPMRC", "WEBHOOK"];

/// So is one that has one of these words, or a word that ends in `KEY` or `PASS`.
const SECRET_WORDS: &str = "AUTH BEARER CERT COOKIE CREDS DSN JWT KEYS OTP PAT PIN PRIVATE PW PWD SALT SESSION";

/// The last words of names whose values tell what is built.
const PUBLIC_WORDS: &str = "ARCH BASE BRANCH CHECKSUM COMMIT DATE DIGEST DIR EPOCH FLAGS HASH HOST IMAGE LDFLAGS NAME \
    PACKAGES PATH PLATFORM REF REGISTRY RELEASE REPO REV REVISION SHA SHA256 SYNTAX TAG TARGET TIME USER VER VERSION";

/// After the name of a secret, these say where it is or which tool reads it.
const POINTER_WORDS: &str = "DIR FILE PATH VER VERSION";

/// Values that switch something, whatever their name.
const SWITCHES: [&str; 7] = ["true", "false", "none", "null", "enabled", "disabled", "default"];

/// The parts of a value that are hidden wherever they appear.
pub fn secrets<'a>(name: &str, value: &'a str) -> Vec<&'a str> {
    let mut found = secrets_of_urls(value);
    if is_named_secret(name) && !(ends_in(POINTER_WORDS, name) && is_plain(value)) {
        found.push(value);
    } else if !ends_in(PUBLIC_WORDS, name) {
        found.extend(words_of(value).filter(|word| !word.contains("://") && is_opaque(word)));
    }
    found.retain(|secret| can_be_secret(secret));
    found
}

/// Passwords, and the random parts of paths and queries, as webhooks and signed links have them.
pub fn secrets_of_urls(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for (_, url) in words_of(text).filter_map(|word| word.split_once("://")) {
        // What follows `#` is a Git revision.
        let (authority, path) = url.split('#').next().and_then(|url| url.split_once('/')).unwrap_or((url, ""));
        // A password with a slash in it ends the authority early, and leaves a port that is none.
        let port = authority.split_once(':').filter(|_| !authority.starts_with('[')).map(|(_, port)| port);
        let is_cut = port.is_some_and(|port| port.parse::<u16>().is_err());
        if let Some((userinfo, _)) = authority.rsplit_once('@').or_else(|| url.split_once('@').filter(|_| is_cut)) {
            found.extend(userinfo.split_once(':').map(|(_, password)| password));
            found.extend(userinfo.split(':').next().filter(|user| is_opaque(user)));
        }
        found.extend(path.split(['/', '?', '&', '=']).filter(|part| part.len() >= 20 && is_random(part)));
    }
    found
}

/// Whether a variable is surely a secret. It is stricter than masking, which may guess.
pub fn is_credential(name: &str, value: &str) -> bool {
    // `SECRET_KEY_BASE` is Rails' master secret.
    let is_public = (ends_in(PUBLIC_WORDS, name) && !name.ends_with("KEY_BASE"))
        || (ends_in(POINTER_WORDS, name) && is_plain(value))
        || words(name).iter().any(|word| word == "PUBLIC");
    (is_named_secret(name) && !is_public && can_be_secret(value)) || has_credential(value)
}

/// A URL in JSON ends at its quote.
fn words_of(value: &str) -> impl Iterator<Item = &str> {
    value.split_whitespace().flat_map(|word| {
        let has_url = word.contains("://");
        word.split(move |letter| has_url && letter == '"')
    })
}

fn words(name: &str) -> Vec<String> {
    name.split(|letter: char| !letter.is_ascii_alphanumeric()).map(str::to_ascii_uppercase).collect()
}

fn is_named_secret(name: &str) -> bool {
    words(name).iter().any(|word| {
        word.ends_with("KEY")
            || word.ends_with("PASS")
            || is_among(SECRET_WORDS, word)
            || SECRET_PARTS.iter().any(|part| word.contains(part))
    })
}

fn ends_in(list: &str, name: &str) -> bool {
    words(name).last().is_some_and(|word| is_among(list, word))
}

fn is_among(list: &str, word: &str) -> bool {
    list.split(' ').any(|known| known == word)
}

/// Whether a value is long enough for a secret, and no switch.
pub fn can_be_secret(value: &str) -> bool {
    value.len() >= SHORTEST && !SWITCHES.iter().any(|switch| switch.eq_ignore_ascii_case(value))
}

/// Whether a word is neither short nor plain.
fn is_opaque(word: &str) -> bool {
    (word.len() >= 20 || (word.len() >= 8 && is_mixed(word))) && !is_plain(word)
}

/// Whether it is a time, a version, a host, a path, an image or a switch, or a list of such.
fn is_plain(word: &str) -> bool {
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let is_item = |item: &str| {
        let is_version = item.trim_start_matches('v').split_once('.').is_some_and(|(major, _)| is_number(major));
        let is_dotted = item.rsplit_once('.').is_some_and(|(_, last)| !is_mixed(last)) && !item.contains(':');
        let has_form = is_version || is_dotted || item.contains('/') || item.starts_with("--") || item == "localhost";
        let is_assignment = item.split_once('=').is_some_and(|(_, value)| !is_number(value));
        // A version may end in `-SNAPSHOT` or `-RC1`.
        let is_readable = is_readable(item) || (is_version && is_readable(&item.to_ascii_lowercase()));
        has_form && is_readable && !is_assignment && !item.contains('@')
    };
    word.parse::<Timestamp>().is_ok() || word.split(',').all(is_item)
}

/// Whether it is made of words and short numbers in small letters.
fn is_readable(text: &str) -> bool {
    let mut runs = text.split(|letter: char| !letter.is_ascii_alphanumeric());
    !text.bytes().any(|byte| byte.is_ascii_uppercase())
        && runs.all(|run| run.len() < 12 || run.bytes().all(|byte| byte.is_ascii_alphabetic()))
}

fn is_mixed(word: &str) -> bool {
    word.bytes().any(|byte| byte.is_ascii_digit()) && word.bytes().any(|byte| byte.is_ascii_alphabetic())
}

/// The name of a file has a dot.
fn is_random(part: &str) -> bool {
    is_mixed(part) && !part.contains('.') && !is_readable(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_secret_by_its_name_or_its_look() {
        let none: &[&str] = &[];
        for (name, value, want, leaks) in [
            ("NPM_TOKEN", "abcd", &["abcd"][..], true),
            ("apiKey", "two words", &["two words"], true),
            ("db-pass", "hunter", &["hunter"], true),
            ("NEXT_PUBLIC_KEY", "abcd", &["abcd"], false),
            ("FOO", "hunter22", &["hunter22"], false),
            ("FOO", "-x correct-horse-battery", &["correct-horse-battery"], false),
            ("HTTP_PROXY", "http://me:hunter@proxy:3128", &["hunter"], true),
            ("HTTP_PROXY", "http://me:hun/ter@proxy:3128", &["hun/ter"], true),
            ("MIRROR", "http://localhost:4873/@acme/a", none, false),
            ("HOOK", "https://example.org/a/T0123456789abcdefghij?x=1", &["T0123456789abcdefghij"], false),
            ("DBPASS", "hunter", &["hunter"], true),
            ("SECRET_KEY_BASE", "hunter", &["hunter"], true),
            ("ENV_FILE", "REJfUEFTUz1odW50ZXIy", &["REJfUEFTUz1odW50ZXIy"], false),
            ("DOT_ENV", "A=1\nDB=pa/ss22.x", &["DB=pa/ss22.x"], false),
            ("KEY_FILE", "hunter", &["hunter"], true),
            ("CONFIG", r#"{"a":"https://example.org","b":"hunter22"}"#, &["hunter22"], false),
            ("FOO", "a1B2/c3D4/e5F6", &["a1B2/c3D4/e5F6"], false),
            ("FOO", "me.you:hunter22", &["me.you:hunter22"], false),
            ("FOO", "1.0123456789abcdef", &["1.0123456789abcdef"], false),
            ("TOKEN_FILE", "/run/secrets/token", none, false),
            ("CERT_MANAGER_VERSION", "v1.14.0", none, false),
            ("TARGETPLATFORM", "linux/arm64", none, false),
            ("BUILDER", "docker.io/library/golang:1.22", none, false),
            ("NODE_OPTIONS", "--max-old-space-size=4096", none, false),
            ("NO_PROXY", "localhost,127.0.0.1,.svc.cluster.local", none, false),
            ("CREATED", "2030-01-01T00:00:00Z", none, false),
            ("PYTHON", "python3.12", none, false),
            ("GIT_HASH", "0a1b2c3d", none, false),
            ("HOME_PAGE", "https://example.org/team/payment-service-v2-api", none, false),
            ("VERSION", "1", none, false),
            ("USE_AUTH", "true", none, false),
            ("TOKEN", "", none, false),
            ("FLAVOUR", "production", none, false),
            ("NODE", "20.1-alpine", none, false),
            ("BASE_IMAGE", "example.org/library/node:20-alpine", none, false),
            ("GOPRIVATE", "example.org", none, false),
            ("SOURCE", "ssh://git@example.org/tool-1.2.3-linux-amd64.git", none, false),
        ] {
            assert_eq!((&secrets(name, value)[..], is_credential(name, value)), (want, leaks), "{name}={value}");
        }
    }
}
