//! Requests with very many cookies.
//!
//! Any app can set cookies for the domain that it shares with the console and with all other apps. So the console takes
//! as many as a browser keeps, and tells whoever sends more how to get rid of them.

use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use bko_api::{Problem, Reason, refusal};

use super::browser;
use super::pages::Page;
use crate::bodies;

/// Chromium keeps 180 cookies of 4 KiB for a site.
const COOKIES: usize = 768 << 10;
/// Of the address and all other headers, which may get into logs and the audit trail.
const REST: usize = 16 << 10;
/// After more cookies the connection is closed, or it would hold their memory for as long as Traefik uses it.
const KEPT_OPEN: usize = 32 << 10;
/// Traefik passes on a head of 1 MiB, and adds headers of its own. All of those get an answer with a reason.
pub(crate) const LONGEST_HEAD: usize = (1024 + 128) << 10;

/// Answers in place of the route if the head is beyond a limit.
pub(crate) async fn refuse(request: Request, next: Next) -> Response {
    let (cookies, rest) = sizes(&request);
    let mut answer = match excess(cookies, rest) {
        Some(problem) => explained(&problem, request),
        None => next.run(request).await,
    };
    if cookies > KEPT_OPEN {
        answer.headers_mut().entry(header::CONNECTION).or_insert(HeaderValue::from_static("close"));
    }
    answer
}

fn explained(problem: &Problem, request: Request) -> Response {
    let is_browser = browser::is_browser(request.headers());
    bodies::discard(request.into_body());
    let mut answer = if is_browser { Page::of(problem, ("", "")).into_response() } else { refusal(problem) };
    *answer.status_mut() = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
    answer
}

/// The bytes of the cookies, and of all else.
fn sizes(request: &Request) -> (usize, usize) {
    let (mut cookies, mut rest) = (0, request.uri().path_and_query().map_or(0, |path| path.as_str().len()));
    for (name, value) in request.headers() {
        if name == header::COOKIE {
            cookies += value.len();
        } else {
            rest += name.as_str().len() + value.len();
        }
    }
    (cookies, rest)
}

fn excess(cookies: usize, rest: usize) -> Option<Problem> {
    if cookies > COOKIES {
        let what = format!("the cookies of this request are larger than {} KiB", COOKIES >> 10);
        let fix = "delete this site's cookies in your browser's settings, and reload the page; if they come back, an app \
             sets them for the whole domain, so contact its team";
        return Some(Problem::new(Reason::TooLarge, what).hint(fix));
    }
    let what = format!("the URL and the headers of this request are larger than {} KiB", REST >> 10);
    (rest > REST).then(|| Problem::new(Reason::TooLarge, what).hint("shorten them; cookies do not count"))
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::body::{Body, to_bytes};
    use axum::middleware::from_fn;
    use tower::ServiceExt as _;

    use super::*;

    async fn answer(name: &str, bytes: usize, accept: &str) -> (u16, String) {
        let routes = Router::new().fallback(async || "served").layer(from_fn(refuse));
        let request = Request::builder().header(name, "x".repeat(bytes)).header("accept", accept);
        let answer = routes.oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
        let (status, body) = (answer.status().as_u16(), to_bytes(answer.into_body(), 1 << 16).await.unwrap());
        (status, String::from_utf8_lossy(&body).into_owned())
    }

    #[tokio::test]
    async fn all_cookies_of_a_browser_pass_and_more_get_a_page_with_the_fix() {
        assert_eq!(answer("cookie", 180 * (4096 + "=; ".len()), "text/html").await, (200, "served".into()));
        let (status, page) = answer("cookie", COOKIES + 1, "text/html").await;
        assert!(status == 431 && page.contains("<style>") && page.contains("cookies in your browser"), "{page}");
        let (status, json) = answer("user-agent", REST, "*/*").await;
        assert!(status == 431 && json.starts_with('{') && json.contains("larger than 16 KiB"), "{json}");
    }
}
