//! Hides the forms of secrets that `bko_base::mask` leaves, because ordinary output needs them to stay readable. Pure.

use bko_base::mask::variables;

pub(super) const MASK: &str = "***";

/// The beginning of a private key of age.
pub(super) const AGE_KEY: &str = "AGE-SECRET-KEY-";

/// A line of PEM has 64 characters, and a log may begin in the middle of a key.
const SHORTEST_BASE64: usize = 60;

/// In a URL that has one of these, the path is the credential.
const HOOKS: [&str; 10] =
    ["hooks.", "/hooks/", "webhook", "heartbeat", "ping.", "/ping/", "/api/push/", "ntfy.", "cronitor.", "telegram."];

/// Hides keys of age, long Base64, the queries of URLs, and the paths of webhooks and heartbeats.
pub(super) fn hide(text: &str) -> String {
    let text = replace_words(text, |letter| !letter.is_whitespace() && !"\"'<>\\".contains(letter), hide_in_word);
    replace_words(&text, |letter| letter.is_ascii_alphanumeric() || "+/".contains(letter), hide_base64)
}

/// Replaces each run of letters for which `replacement` has a text.
fn replace_words(text: &str, is_letter: fn(char) -> bool, replacement: fn(&str) -> Option<String>) -> String {
    let mut replaced = String::with_capacity(text.len());
    for piece in text.split_inclusive(|letter| !is_letter(letter)) {
        let word = piece.trim_end_matches(|letter| !is_letter(letter));
        replaced.push_str(replacement(word).as_deref().unwrap_or(word));
        replaced.push_str(&piece[word.len()..]);
    }
    replaced
}

fn hide_in_word(word: &str) -> Option<String> {
    if let Some((before, _)) = word.split_once(AGE_KEY) {
        return Some(format!("{before}{MASK}"));
    }
    let (scheme, url) = word.split_once("://")?;
    if let Some((host, _)) = url.split_once('/').filter(|_| HOOKS.iter().any(|hook| url.contains(hook))) {
        return Some(format!("{scheme}://{host}/{MASK}"));
    }
    let url = url.split_once('?').map_or_else(|| word.to_owned(), |(url, _)| format!("{scheme}://{url}?{MASK}"));
    let secrets = variables::secrets_of_urls(word).into_iter().filter(|secret| variables::can_be_secret(secret));
    Some(secrets.fold(url, |url, secret| url.replace(secret, MASK)))
}

/// Digests and paths have no capital letters, and stay.
fn hide_base64(word: &str) -> Option<String> {
    let has = |class: fn(&u8) -> bool| word.as_bytes().iter().any(class);
    let is_base64 = word.len() >= SHORTEST_BASE64 && has(u8::is_ascii_uppercase) && has(u8::is_ascii_lowercase);
    is_base64.then(|| MASK.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_queries_and_hooks_are_hidden() {
        for (text, want) in [
            ("key=AGE-SECRET-KEY-1QQQ é", "key=*** é"),
            (r#"{"url":"https://hooks.slack.com/services/T0/B0/x"}"#, r#"{"url":"https://hooks.slack.com/***"}"#),
            ("get https://hc-ping.com/abc failed", "get https://hc-ping.com/*** failed"),
            ("https://example.org/a?code=1\nnext", "https://example.org/a?***\nnext"),
            ("https://example.org/T0123456789abcdefghij/x", "https://example.org/***/x"),
        ] {
            assert_eq!(hide(text), want);
        }
        assert_eq!(hide(&format!("12:00 {}\n", "MIIe".repeat(16))), "12:00 ***\n");
    }

    #[test]
    fn digests_and_ordinary_addresses_stay() {
        let text = format!("example.org/a@sha256:{}  https://10.0.0.1:6443/api/v1/pods\n", "0a".repeat(32));
        assert_eq!(hide(&text), text);
    }
}
