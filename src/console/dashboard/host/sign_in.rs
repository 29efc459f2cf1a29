//! The pages that let the owner in and out. A link only shows a button, so that no preview uses it up.

use std::sync::Arc;

use axum::Router;
use axum::extract::{DefaultBodyLimit, RawQuery, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{AppendHeaders, Html, IntoResponse as _, Response};
use axum::routing::get;
use bko_api::refusal;
use minijinja::context;

use super::request::{self, NEXT, SESSION, cookie, set_cookie};
use super::sessions::{self, Sessions, now};
use crate::address::Address;
use crate::answer::redirect;
use crate::catalogue::Catalogue;
use crate::visit::own_fault;

/// In bytes.
const LONGEST_FORM: usize = 1024;

struct Door {
    sessions: Arc<Sessions>,
    catalogue: Catalogue,
    command: String,
}

type Shared = State<Arc<Door>>;

pub(super) fn routes(sessions: Arc<Sessions>, command: String) -> anyhow::Result<Router> {
    Ok(Router::new()
        .route("/", get(async || redirect("/ui/")))
        .route("/auth/signin", get(explain))
        .route("/auth/link", get(offer).post(sign_in))
        .route("/auth/signout", get(ask).post(sign_out))
        .layer(DefaultBodyLimit::max(LONGEST_FORM))
        .with_state(Arc::new(Door { sessions, catalogue: Catalogue::load(&[])?, command })))
}

impl Door {
    /// `value` is the code of a link, or the page that was wanted.
    fn page(&self, step: &str, value: &str) -> Response {
        let assets = format!("/ui/assets/{}", self.catalogue.hash);
        let values = context! { step, value, assets, command => self.command.as_str() };
        let html = self.catalogue.templates.get_template("door.html").and_then(|template| template.render(values));
        html.map_or_else(|error| refusal(&own_fault(error)), |html| Html(html).into_response())
    }

    fn knows(&self, headers: &HeaderMap) -> bool {
        self.sessions.has(cookie(SESSION, headers), now())
    }
}

fn field(encoded: &str, name: &str) -> String {
    Address::new("", encoded).query.remove(name).unwrap_or_default()
}

/// The link opens in another tab, so a cookie keeps the page that was wanted.
async fn explain(State(door): Shared, RawQuery(query): RawQuery, headers: HeaderMap) -> Response {
    let next = field(&query.unwrap_or_default(), "next");
    let next = request::page(&next);
    if door.knows(&headers) {
        return redirect(next);
    }
    let keep = set_cookie(NEXT, &headers, next, sessions::LINK.as_secs());
    ([(header::SET_COOKIE, keep)], door.page("explain", next)).into_response()
}

async fn offer(State(door): Shared, RawQuery(query): RawQuery) -> Response {
    door.page("offer", &field(&query.unwrap_or_default(), "code"))
}

async fn sign_in(State(door): Shared, headers: HeaderMap, form: String) -> Response {
    let next = request::page(cookie(NEXT, &headers));
    let secret = match door.sessions.redeem(&field(&form, "code"), now()).await {
        Ok(secret) => secret,
        // Such as the link of the greeting, opened once more.
        Err(_) if door.knows(&headers) => return redirect(next),
        Err(_) => return (StatusCode::UNAUTHORIZED, door.page("spent", next)).into_response(),
    };
    door.sessions.end(cookie(SESSION, &headers)).await;
    tracing::info!("a browser has signed in to the dashboard");
    let cookies =
        [set_cookie(SESSION, &headers, &secret, sessions::SESSION.as_secs()), set_cookie(NEXT, &headers, "", 0)];
    (AppendHeaders(cookies.map(|cookie| (header::SET_COOKIE, cookie))), redirect(next)).into_response()
}

async fn ask(State(door): Shared, headers: HeaderMap) -> Response {
    door.page(if door.knows(&headers) { "leave" } else { "left" }, "/ui/")
}

async fn sign_out(State(door): Shared, headers: HeaderMap) -> Response {
    door.sessions.end(cookie(SESSION, &headers)).await;
    ([(header::SET_COOKIE, set_cookie(SESSION, &headers, "", 0))], redirect("/auth/signout")).into_response()
}
