//! What the console tells visitors: a page for a browser, and a line for any other client. Pure.

use std::sync::LazyLock;

use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{AppendHeaders, Html, IntoResponse as _, Response};
use base64::Engine as _;
use minijinja::{Environment, Value, context};
use sha2::{Digest as _, Sha256};

const TEMPLATE: &str = include_str!("pages/page.html");
const STYLE: &str = include_str!("pages/page.css");

/// Headers of every answer with a body. It comes from an app's host, so no cache may keep it in the app's place.
pub(crate) const ALWAYS: [(HeaderName, &str); 2] =
    [(header::CACHE_CONTROL, "no-store"), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")];

/// Allows nothing but the page's own style.
static POLICY: LazyLock<String> = LazyLock::new(|| {
    let hash = base64::engine::general_purpose::STANDARD.encode(Sha256::digest(STYLE));
    format!(
        "default-src 'none'; style-src 'sha256-{hash}'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    )
});

#[derive(Clone, Copy)]
pub(crate) struct Page {
    status: StatusCode,
    title: &'static str,
    text: &'static str,
    /// The seconds of `Retry-After`.
    retry: Option<u32>,
    /// Whether a browser loads the address again after those.
    reloads: bool,
}

pub(crate) const NOT_FOUND: Page = Page::new(StatusCode::NOT_FOUND, "Not found", "There is nothing at this address.");
pub(crate) const MAINTENANCE: Page =
    Page::unavailable(60, "Down for maintenance", "This app is being worked on. Please come back later.");
pub(crate) const WAKING: Page = Page {
    reloads: true,
    ..Page::unavailable(3, "Waking up", "This app was asleep and is starting. This page reloads until it is ready.")
};
pub(crate) const LATE: Page = Page::unavailable(
    30,
    "The app did not wake up",
    "The app was asleep, and no instance became ready in time. Its owner can see why with bko-install app info.",
);
pub(crate) const UNREACHABLE: Page = Page::unavailable(
    30,
    "The app did not wake up",
    "The app is asleep, and the platform cannot reach its cluster to start it. Please try again later.",
);
pub(crate) const CROWDED: Page =
    Page::unavailable(10, "Too many requests are waiting", "This app is waking up. Please try again in a moment.");
pub(crate) const UNKNOWN: Page =
    Page::unavailable(10, "No app has this address", "If it was added a moment ago, please try again.");

impl Page {
    const fn new(status: StatusCode, title: &'static str, text: &'static str) -> Self {
        Self { status, title, text, retry: None, reloads: false }
    }

    const fn unavailable(retry: u32, title: &'static str, text: &'static str) -> Self {
        Self { retry: Some(retry), ..Self::new(StatusCode::SERVICE_UNAVAILABLE, title, text) }
    }

    /// In the form that suits the client with these headers.
    pub(crate) fn answer(self, host: Option<&str>, request: &HeaderMap) -> Response {
        let retry = AppendHeaders(self.retry.map(|seconds| (header::RETRY_AFTER, seconds)));
        match is_browser(request).then(|| self.html(host)) {
            Some(Ok(html)) => {
                let policy = [(header::CONTENT_SECURITY_POLICY, POLICY.as_str())];
                (self.status, ALWAYS, retry, policy, Html(html)).into_response()
            }
            _ => (self.status, ALWAYS, retry, format!("{}. {}\n", self.title, self.text)).into_response(),
        }
    }

    fn html(self, host: Option<&str>) -> Result<String, minijinja::Error> {
        let (style, reload) = (Value::from_safe_string(STYLE.into()), self.retry.filter(|_| self.reloads));
        let values = context! { title => self.title, text => self.text, host, style, reload };
        // The name's ending turns escaping on.
        Environment::new().render_named_str("page.html", TEMPLATE, values)
    }
}

/// Whether the answer is shown to a person as a page. A script's request in a browser is not.
pub(crate) fn is_browser(request: &HeaderMap) -> bool {
    let mut accepted = request.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    accepted.any(|types| types.contains("text/html"))
        && request.get("sec-fetch-mode").is_none_or(|mode| mode == "navigate")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_escapes_its_text_and_has_the_style_that_its_policy_names() {
        let html = MAINTENANCE.html(Some("<b>&")).unwrap();
        assert!(html.contains("&lt;b&gt;&amp;") && !html.contains("<b>"), "{html}");
        assert!(html.contains(&format!("<style>{STYLE}</style>")), "{html}");
    }

    #[test]
    fn only_the_waking_page_reloads() {
        assert!(WAKING.html(None).unwrap().contains(r#"<meta http-equiv="refresh" content="3">"#));
        assert!(!LATE.html(None).unwrap().contains("refresh"));
    }
}
