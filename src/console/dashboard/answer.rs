//! What every answer of the dashboard has: its policy, and compression. Pure.

use std::io::Write as _;

use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bko_api::Problem;
use flate2::Compression;
use flate2::write::GzEncoder;

pub(crate) const HTML: &str = "text/html; charset=utf-8";

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

const HEADERS: [(HeaderName, &str); 4] = [
    (header::CONTENT_SECURITY_POLICY, POLICY),
    (header::CACHE_CONTROL, "no-store"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    // With `no-referrer` a browser would not name the origin of a form.
    (header::REFERRER_POLICY, "same-origin"),
];

/// Adds the headers that an answer has not set itself.
pub(crate) fn complete(mut response: Response) -> Response {
    for (name, value) in HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// xterm.js writes its colours and sizes into `style` elements and attributes, and takes no nonce. The rest of the
/// policy stays, so a style can still load nothing from another host.
pub(crate) fn allow_inline_styles(mut response: Response) -> Response {
    let policy = POLICY.replace("style-src 'self'", "style-src 'self' 'unsafe-inline'");
    response.headers_mut().extend(HeaderValue::try_from(policy).map(|it| (header::CONTENT_SECURITY_POLICY, it)));
    response
}

/// A text, compressed if the request allows it.
pub(crate) fn text(request: &HeaderMap, media: &'static str, text: String) -> Response {
    let headers = [(header::CONTENT_TYPE, media), (header::VARY, "Accept-Encoding")];
    let accepted = request.get(header::ACCEPT_ENCODING).and_then(|it| it.to_str().ok()).unwrap_or_default();
    let compressed = accepted.split(',').any(|coding| coding.trim() == "gzip").then(|| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(text.as_bytes()).and_then(|()| encoder.finish())
    });
    match compressed {
        Some(Ok(bytes)) => (headers, [(header::CONTENT_ENCODING, "gzip")], bytes).into_response(),
        _ => (headers, text).into_response(),
    }
}

pub(crate) fn status(problem: &Problem) -> StatusCode {
    StatusCode::from_u16(problem.reason.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

pub(crate) fn redirect(location: &str) -> Response {
    (StatusCode::SEE_OTHER, [(header::LOCATION, location)]).into_response()
}
