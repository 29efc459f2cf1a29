//! Signing in by the one-time link of `cluster dashboard`.
//!
//! Its code is the fragment, which a browser sends to no server. So no proxy logs it, and no preview uses it up: a
//! script puts it into a form, and a person presses the button.

use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bko_api::console::CREATE_ADMIN_LINK;
use bko_api::{Call, Caller, Endpoint, Outcome, Problem, Reason};
use bko_api_core::account::AdminLink;
use minijinja::{Value, context};
use sha2::{Digest as _, Sha256};

use super::pages::{Page, redirect};
use super::visit::{Visit, event, event_by};
use crate::admin_session::{LINK_SECONDS, SESSION_SECONDS};
use crate::console::Console;
use crate::credential::{SESSION_COOKIE, bearer, host};

const FORM: &str = include_str!("pages/link.html");
/// It also takes the code out of the address bar. A link that is pasted into an open tab loads no new page.
const SCRIPT: &str = "(onhashchange = () => { if (location.hash) { \
    document.getElementById('code').value = location.hash; document.getElementById('paste').hidden = true; \
    history.replaceState(null, '', location.pathname); } })();";

pub(super) fn endpoint() -> Endpoint {
    CREATE_ADMIN_LINK.serve(create)
}

/// A session that could make links would never end.
async fn create(call: Call) -> Outcome<AdminLink> {
    let Console { callers, .. } = &*call.state::<Console>()?;
    if !bearer(&call.headers).is_some_and(|token| callers.is_admin_token(token)) {
        let problem = Problem::new(Reason::Forbidden, "only the admin token can create this link");
        return Err(problem.hint("run `bko-install cluster dashboard`"));
    }
    let code = callers.admin_sessions.link(&callers.admin_token)?;
    Ok(AdminLink { path: format!("/auth/link#{code}"), expires_in_seconds: LINK_SECONDS })
}

pub(super) async fn form() -> Response {
    allow_script(Page::new("Open the dashboard", FORM, context! { script => script() }))
}

/// For a form with the elements `code` and `paste`.
pub(super) fn script() -> Value {
    Value::from_safe_string(SCRIPT.into())
}

/// The answer with a page that has [`script`].
pub(super) fn allow_script(page: Page) -> Response {
    let mut page = page.into_response();
    if let Some(policy) = page.headers_mut().get_mut(header::CONTENT_SECURITY_POLICY) {
        let script = format!("; script-src 'sha256-{}'", BASE64.encode(Sha256::digest(SCRIPT)));
        if let Ok(wider) = HeaderValue::from_bytes(&[policy.as_bytes(), script.as_bytes()].concat()) {
            *policy = wider;
        }
    }
    page
}

/// Without script, a person pastes the whole link.
pub(super) fn code(visit: &Visit) -> &str {
    visit.fields.get("code").rsplit('#').next().unwrap_or_default().trim()
}

pub(super) async fn sign_in(visit: Visit) -> Outcome<Response> {
    let code = code(&visit);
    let callers = &visit.console.callers;
    let session = callers.admin_sessions.redeem(code, &callers.admin_token, host(&visit.headers)).await;
    let event =
        if session.is_ok() { event_by("signIn", &Caller::admin(), "link") } else { event("signIn", "", "link") };
    visit.audit(event, session.as_ref().err()).await;
    Ok(redirect("/ui/", vec![visit.set_cookie(SESSION_COOKIE, &session?, SESSION_SECONDS)]))
}
