//! What Git needs of the paths below `/git`: a token as the password, and refusals as plain text. IO: none.

use std::collections::BTreeMap;

use axum::body::{HttpBody as _, to_bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_api::{LONGEST_BODY, Problem, Reason};
use bko_base::printable::printable;

use crate::bodies;
use crate::credential::bearer;

/// Before a large push, Git tries its credential with a body of only this.
const PROBE: &str = "0000";

type Parameters = BTreeMap<String, String>;

/// Whether Git's protocol is spoken there, which is no part of the API's document.
pub(crate) fn is_path(path: &str) -> bool {
    path.starts_with("/git/")
}

/// Gives a request of Git to `dispatch` as any other. Those that precede each push do not reach the audit trail.
pub(crate) async fn answer<F: Future<Output = Response>>(
    mut parameters: Parameters,
    mut request: Request,
    dispatch: impl FnOnce(Parameters, Request) -> F,
) -> Response {
    // Only here, since a browser sends a password that it was once asked for with any page's request.
    if let Some(token) = password(request.headers()) {
        request.headers_mut().insert(header::AUTHORIZATION, token);
    }
    let has_token = bearer(request.headers()).is_some();
    if !has_token || request.body().size_hint().exact() == Some(PROBE.len() as u64) {
        bodies::discard(request.into_body());
        let nobody = Problem::new(Reason::Unauthenticated, "the request has no password");
        return if has_token { StatusCode::OK.into_response() } else { refusal(nobody) };
    }
    if let Some(project) = parameters.get_mut("project") {
        *project = project.strip_suffix(".git").unwrap_or(project.as_str()).to_owned();
    }
    let response = dispatch(parameters, request).await;
    if response.status().is_success() {
        return response;
    }
    let body = to_bytes(response.into_body(), LONGEST_BODY).await.unwrap_or_default();
    refusal(bko_base::json::from_slice(&body).unwrap_or_else(|error| Problem::new(Reason::Failed, error)))
}

/// The password of `Authorization: Basic`, as the same header with a bearer.
fn password(headers: &HeaderMap) -> Option<HeaderValue> {
    let (scheme, login) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let login = BASE64_STANDARD.decode(login.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let login = String::from_utf8_lossy(&login);
    let (_, password) = login.split_once(':').filter(|(_, password)| !password.is_empty())?;
    HeaderValue::try_from(format!("Bearer {password}")).ok()
}

/// Git shows an answer in plain text, and asks for a password only when it is challenged.
fn refusal(mut problem: Problem) -> Response {
    let status = StatusCode::from_u16(problem.reason.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut headers = HeaderMap::new();
    if problem.reason == Reason::Unauthenticated {
        problem = problem.hint("use a token as the password, with any user name; you can create one in the dashboard");
        headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"shpyrd\""));
    }
    // Who has no role is not told whether the app exists.
    let absent = (problem.reason == Reason::Forbidden)
        .then_some("a push does not create an app; if the app is new, create it first");
    let hint =
        String::from_iter(problem.hint.as_deref().into_iter().chain(absent).map(|hint| format!("hint: {hint}\n")));
    (status, headers, printable(&format!("error: {}\n{hint}", problem.error))).into_response()
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    /// The status, and the text. What is dispatched is refused with its project and its token.
    async fn answered(login: Option<&str>, body: &'static str) -> (u16, String) {
        let mut request = Request::builder().header(header::COOKIE, "shpyrd_session=a");
        if let Some(login) = login {
            request = request.header(header::AUTHORIZATION, format!("Basic {}", BASE64_STANDARD.encode(login)));
        }
        let dispatch = |parameters: Parameters, request: Request| async move {
            let seen = format!("{} {}", parameters["project"], bearer(request.headers()).unwrap());
            bko_api::refusal(&Problem::new(Reason::Forbidden, seen).hint("ask"))
        };
        let parameters = Parameters::from([("project".into(), "shop.git".into())]);
        let (head, body) = answer(parameters, request.body(Body::from(body)).unwrap(), dispatch).await.into_parts();
        assert_eq!(head.headers.contains_key(header::WWW_AUTHENTICATE), head.status == 401);
        (head.status.as_u16(), String::from_utf8_lossy(&to_bytes(body, 1000).await.unwrap()).into_owned())
    }

    #[tokio::test]
    async fn the_password_is_the_token_and_a_refusal_is_text() {
        let want =
            "error: shop a:b\nhint: ask\nhint: a push does not create an app; if the app is new, create it first\n";
        assert_eq!(answered(Some("ana:a:b"), "").await, (403, want.into()));
    }

    #[tokio::test]
    async fn neither_a_request_without_a_password_nor_a_probe_is_dispatched() {
        for login in [None, Some("ana:"), Some("ana:a\nb")] {
            assert_eq!(answered(login, PROBE).await.0, 401, "{login:?}");
        }
        assert_eq!(answered(Some("ana:a"), PROBE).await, (200, String::new()));
    }
}
