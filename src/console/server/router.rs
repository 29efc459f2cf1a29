//! The paths of the visitors' listener, and what every answer there has.

use std::collections::BTreeMap;
use std::net::Ipv6Addr;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use axum::Router;
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{RawPathParams, Request};
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use bko_api::console::LOGOUT;
use bko_api::{Problem, Reason, refusal};
use bko_api_core::version::{self, Version};
use bko_base::network::Networks;
use bko_runtime::http::Arrival;
use futures::FutureExt as _;

use crate::credential::Source;
use crate::dispatch::{Dispatcher, Served, panicked};
use crate::sign_in::oversize;
use crate::{bodies, git};

/// An answer keeps those that it has set itself.
const HEADERS: [(HeaderName, &str); 5] = [
    (header::CACHE_CONTROL, "no-store"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::X_FRAME_OPTIONS, "DENY"),
    // With `no-referrer` a browser would not name the origin of a form.
    (header::REFERRER_POLICY, "same-origin"),
    (header::CONTENT_SECURITY_POLICY, "default-src 'none'; frame-ancestors 'none'"),
];

/// The endpoints, and the pages beside them.
pub(crate) fn visitors(dispatcher: &Arc<Dispatcher>, all: Vec<Arc<Served>>, pages: Router) -> Router {
    let mut paths = BTreeMap::<&str, Vec<Arc<Served>>>::new();
    for served in all {
        paths.entry(served.endpoint.route.path).or_default().push(served);
    }
    let mut router = pages.method_not_allowed_fallback(async || wrong_method());
    for (path, methods) in paths {
        let dispatcher = Arc::clone(dispatcher);
        router = router.route(path, any(move |parameters, request| choose(dispatcher, methods, parameters, request)));
    }
    router
        .fallback(async || not_found())
        .layer(from_fn(check_version))
        .layer(from_fn(oversize::refuse))
        .layer(from_fn(complete))
}

/// Gives every request its [`Source`].
pub(crate) fn with_source(router: Router, is_behind_edge: bool, proxies: &Networks) -> Router {
    let proxies = Arc::new(proxies.clone());
    router.layer(from_fn(move |mut request: Request, next: Next| {
        let peer = request.extensions().get::<Arrival>().map_or(Ipv6Addr::UNSPECIFIED.into(), |it| it.peer.ip());
        let source = Source::of(request.headers(), peer, is_behind_edge, &proxies);
        request.extensions_mut().insert(source);
        next.run(request)
    }))
}

async fn choose(
    dispatcher: Arc<Dispatcher>,
    methods: Vec<Arc<Served>>,
    parameters: Result<RawPathParams, RawPathParamsRejection>,
    request: Request,
) -> Response {
    let Some(served) = methods.iter().find(|served| served.endpoint.route.method == request.method()) else {
        bodies::discard(request.into_body());
        let allowed = Vec::from_iter(methods.iter().map(|served| served.endpoint.route.method.as_str()));
        return ([(header::ALLOW, allowed.join(", "))], wrong_method()).into_response();
    };
    let Ok(parameters) = parameters else {
        return refusal(&Problem::new(Reason::Invalid, "the path is not valid UTF-8"));
    };
    let parameters = parameters.iter().map(|(name, value)| (name.into(), value.into())).collect();
    let (is_of_git, served) = (git::is_path(served.endpoint.route.path), Arc::clone(served));
    let dispatch = move |parameters, request| dispatcher.answer(served, parameters, request);
    if is_of_git { git::answer(parameters, request, dispatch).await } else { dispatch(parameters, request).await }
}

fn wrong_method() -> Response {
    refusal(
        &Problem::new(Reason::MethodNotAllowed, "this path does not support this HTTP method")
            .hint("the Allow header lists the supported methods"),
    )
}

fn not_found() -> Response {
    refusal(&Problem::new(Reason::NotFound, "there is no such path").hint("/api/openapi.json lists all paths"))
}

/// The version of the command line that calls the API. Other clients have none.
fn client_version(request: &Request) -> Option<Version> {
    let agent = request.headers().get(header::USER_AGENT)?.to_str().ok()?;
    Version::of_user_agent(agent).filter(|_| request.uri().path().starts_with("/api/"))
}

/// Refuses a command line of another version before anything is changed. Only its sign-out is always accepted.
async fn check_version(request: Request, next: Next) -> Response {
    let client = client_version(&request).filter(|_| request.uri().path() != LOGOUT.route.path);
    if let Some(Err(problem)) = client.map(|client| version::check(client, Version::own())) {
        bodies::discard(request.into_body());
        return refusal(&problem);
    }
    next.run(request).await
}

async fn complete(request: Request, next: Next) -> Response {
    let own_version = client_version(&request).map(|_| [(version::HEADER, Version::own().to_string())]);
    let answered = AssertUnwindSafe(next.run(request)).catch_unwind().await;
    let mut response = answered.unwrap_or_else(|_| refusal(&panicked()));
    let due = match response.status() {
        StatusCode::UNAUTHORIZED => Some((header::WWW_AUTHENTICATE, "Bearer realm=\"shpyrd\"")),
        StatusCode::TOO_MANY_REQUESTS => Some((header::RETRY_AFTER, "30")),
        StatusCode::SERVICE_UNAVAILABLE => Some((header::RETRY_AFTER, "5")),
        _ => None,
    };
    for (name, value) in HEADERS.into_iter().chain(due) {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    (own_version, response).into_response()
}
