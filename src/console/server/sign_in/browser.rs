//! What a browser sends, and how far it is believed: cookies, forms and the way back. Pure.

use std::collections::BTreeMap;

use axum::http::{HeaderMap, HeaderValue, header};
use url::form_urlencoded;

/// At the console, and followed by an id: a sign-in that is under way at the provider.
pub(super) const OIDC: &str = "__Host-shpyrd_oidc_";
/// At the console: a browser in which somebody has signed in with a password.
pub(super) const KNOWN: &str = "__Host-shpyrd_known";
/// At the console: a sign-in whose password was right, and that waits for its code.
pub(super) const SECOND_STEP: &str = "__Host-shpyrd_second_step";
/// At an app: the browser that was sent to the console.
pub(super) const STATE: &str = "__Host-shpyrd_state";
/// At an app: the visitor.
pub(super) const EDGE: &str = "__Host-shpyrd_edge";

/// The value of `Set-Cookie`. With no seconds, it removes the cookie.
pub(super) fn set_cookie(name: &str, value: &str, seconds: i64) -> String {
    let secure = if name.starts_with("__Host-") { "; Secure" } else { "" };
    format!("{name}={value}; Max-Age={seconds}; Path=/; HttpOnly; SameSite=Lax{secure}")
}

fn cookies(request: &HeaderMap) -> impl Iterator<Item = &[u8]> {
    let lines = request.get_all(header::COOKIE).into_iter();
    lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';')).map(<[u8]>::trim_ascii)
}

/// In the order in which they are sent, which is the oldest first.
pub(super) fn cookie_names(request: &HeaderMap) -> impl Iterator<Item = &str> {
    cookies(request).filter_map(|pair| Some(str::from_utf8(pair).ok()?.split_once('=')?.0))
}

/// The header `Cookie` without ours, if any is left. An app's cookies need not be text.
pub(super) fn foreign_cookies(request: &HeaderMap) -> Option<HeaderValue> {
    let is_foreign = |pair: &&[u8]| !pair.is_empty() && !pair.starts_with(b"__Host-shpyrd_");
    let foreign: Vec<_> = cookies(request).filter(is_foreign).collect();
    HeaderValue::from_bytes(&foreign.join(&b"; "[..])).ok().filter(|line| !line.is_empty())
}

/// A header that is text. Empty if it is missing.
pub(super) fn text<'a>(request: &'a HeaderMap, name: &str) -> &'a str {
    request.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Whether the answer is shown to a person as a page. A script's request in a browser is not.
pub(super) fn is_browser(request: &HeaderMap) -> bool {
    text(request, "accept").contains("text/html") && matches!(text(request, "sec-fetch-mode"), "" | "navigate")
}

/// The path to go on to, if it stays on this host and has at most `longest` bytes. Otherwise `/`.
pub(super) fn local_path(next: &str, longest: usize) -> String {
    // A browser reads a backslash as a slash, and drops tabs and line breaks.
    let escaped = |byte: u8| match byte {
        b'!'..=b'~' if !b"\\\"".contains(&byte) => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    let path: String = next.bytes().map(escaped).collect();
    if path.starts_with('/') && !path.starts_with("//") && path.len() <= longest { path } else { "/".into() }
}

/// The fields of a query or a form.
pub(super) struct Fields(BTreeMap<String, String>);

impl Fields {
    pub(super) fn parse(encoded: &[u8]) -> Self {
        Self(form_urlencoded::parse(encoded).into_owned().collect())
    }

    /// Empty if it is missing.
    pub(super) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }
}

/// A query or a form with these fields.
pub(super) fn encode(fields: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(headers: &[(&str, &str)]) -> HeaderMap {
        headers
            .iter()
            .map(|(name, value)| (name.parse().unwrap(), HeaderValue::from_bytes(value.as_bytes()).unwrap()))
            .collect()
    }

    #[test]
    fn a_cookie_has_what_its_prefix_demands() {
        assert_eq!(set_cookie(EDGE, "v", 9), "__Host-shpyrd_edge=v; Max-Age=9; Path=/; HttpOnly; SameSite=Lax; Secure");
        assert!(!set_cookie("shpyrd_session", "v", 9).contains("Secure"));
    }

    #[test]
    fn an_app_keeps_its_own_cookies_and_gets_none_of_ours() {
        let sent = request(&[("cookie", "a=é; __Host-shpyrd_edge=x"), ("cookie", "__Host-shpyrd_state=y;b=\"2\"")]);
        assert_eq!(foreign_cookies(&sent).unwrap().as_bytes(), "a=é; b=\"2\"".as_bytes());
        assert_eq!(foreign_cookies(&request(&[("cookie", "__Host-shpyrd_edge=x")])), None);
    }

    #[test]
    fn the_way_back_never_leaves_the_host() {
        let base = url::Url::parse("https://shpyrd.test/auth/signin").unwrap();
        for next in ["//other.test", "/\\other.test", "/\t/other.test", "https://other.test", "@other.test", ""] {
            assert_eq!(base.join(&local_path(next, 99)).unwrap().origin(), base.origin(), "{next}");
        }
        assert_eq!(local_path("/a%20b/é?c=d&e", 99), "/a%20b/%C3%A9?c=d&e");
        assert_eq!(local_path("/long", 4), "/");
    }
}
