//! The frame over an API that is played, for a developer of the project `shop`.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use axum::Json;
use axum::body::to_bytes;
use axum::http::request::Parts;
use bko_api::{Caller, Folder, Need, Right, Route};
use bko_api_core::rights::{Grant, Role};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use serde_json::json;
use tower::ServiceExt as _;

use super::*;
use crate::Visitor;

static PAGES: Folder =
    ("src/console/dashboard/site/pages", include_dir::include_dir!("$CARGO_MANIFEST_DIR/site/pages"));

struct Played {
    routes: Vec<Route>,
    calls: Mutex<Vec<String>>,
}

impl Api for Played {
    fn route(&self, operation: &str) -> Option<&Route> {
        self.routes.iter().find(|route| route.id == operation)
    }

    fn visitor<'a>(&'a self, head: &'a Parts) -> BoxFuture<'a, Outcome<Visitor>> {
        // The visitor with the cookie "demoted" loses the role with the first call.
        let is_demoted = head.headers.get(header::COOKIE).is_some_and(|cookie| cookie == "demoted");
        let role = if is_demoted && !self.calls.lock().unwrap().is_empty() { Role::Viewer } else { Role::Developer };
        let grants = vec![Grant { role, project: Some("shop".into()) }];
        let session = head.headers.get(header::COOKIE).map(|cookie| cookie.to_str().unwrap().to_owned());
        if session.as_deref() == Some("unchecked") {
            return std::future::ready(Err(Problem::new(Reason::DatabaseUnavailable, "the database is away"))).boxed();
        }
        let visitor = session.map(|session| Visitor { caller: Caller { grants, ..Caller::admin() }, session });
        std::future::ready(visitor.ok_or_else(|| Problem::new(Reason::Unauthenticated, "who"))).boxed()
    }

    fn call(&self, operation: &str, _: BTreeMap<String, String>, request: Request) -> BoxFuture<'static, Response> {
        if operation == "full" {
            return std::future::ready(refusal(&Problem::new(Reason::TooMany, "no room"))).boxed();
        }
        let mut all = self.calls.lock().unwrap();
        all.push(operation.into());
        let (calls, is_stream, (head, body)) = (all.len(), operation == "count", request.into_parts());
        if operation == "order" {
            return order(calls, body).boxed();
        }
        Box::pin(async move {
            if is_stream {
                let after: u32 = head.uri.query().map_or(0, |query| query["after=".len()..].parse().unwrap());
                let lines = String::from_iter((after + 1..=3).map(|number| format!("{number}\n")));
                return ([(header::CONTENT_TYPE, "application/x-ndjson")], lines).into_response();
            }
            let body = String::from_utf8(to_bytes(body, 1000).await.unwrap().into()).unwrap();
            let version = head.headers.get(header::IF_MATCH).map(|it| it.to_str().unwrap());
            Json(json!({"query": head.uri.query(), "body": body, "version": version, "calls": calls})).into_response()
        })
    }

    fn refused(&self, route: &Route, path: &BTreeMap<String, String>, _: &Parts, _: &Caller) -> BoxFuture<'_, ()> {
        self.calls.lock().unwrap().push(format!("refused {} in {}", route.id, path["project"]));
        Box::pin(async {})
    }
}

/// It takes a second, refuses a count of 0, and warns of any other.
async fn order(calls: usize, body: Body) -> Response {
    tokio::time::sleep(Duration::from_secs(1)).await;
    if to_bytes(body, 1000).await.unwrap() == r#"{"count":0}"# {
        let problem = Problem::new(Reason::Invalid, "count: expected at least 1");
        return refusal(&problem.hint("pass --none, or order more"));
    }
    Json(json!({"calls": calls, "events": [{"warning": "the <b> is late"}]})).into_response()
}

struct Browser(Router, Arc<Played>);

impl Browser {
    fn new() -> Self {
        let routes = vec![
            Route::new(Method::GET, "/api/echo", "echo", Need::SignIn),
            Route::new(Method::GET, "/api/count", "count", Need::SignIn),
            Route::new(Method::GET, "/api/full", "full", Need::SignIn),
            Route::new(Method::GET, "/api/secret", "secret", Need::Platform(Right::ViewPlatform)),
            Route::new(Method::POST, "/api/{project}", "grow", Need::Project(Right::Change)),
            Route::new(Method::POST, "/api/{project}/orders", "order", Need::Project(Right::Change)),
        ];
        let api = Arc::new(Played { routes, calls: Mutex::default() });
        Self(router(api.clone(), vec![("played", &PAGES)], CancellationToken::new()).unwrap(), api)
    }

    /// The status, and the location or else the body.
    async fn ask(&self, path: &str, headers: &[(&str, &str)], form: &str) -> (u16, String) {
        let request = Request::builder().method(if form.is_empty() { "GET" } else { "POST" }).uri(path);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let response = self.0.clone().oneshot(request.body(Body::from(form.to_owned())).unwrap()).await.unwrap();
        let (head, body) = response.into_parts();
        let body = String::from_utf8(to_bytes(body, usize::MAX).await.unwrap().into()).unwrap();
        (head.status.as_u16(), head.headers.get(header::LOCATION).map_or(body, |to| to.to_str().unwrap().into()))
    }

    /// The body that the form of a newly opened page sends.
    async fn filled(&self, path: &str, fields: &str) -> String {
        let page = self.ask(path, ME, "").await.1;
        let token = page.split(r#"name="form-token" value=""#).nth(1).unwrap().split('"').next().unwrap();
        format!("form-token={token}&{fields}")
    }

    fn calls(&self) -> Vec<String> {
        std::mem::take(&mut self.1.calls.lock().unwrap())
    }
}

const ME: &[(&str, &str)] = &[("cookie", "mine")];

#[tokio::test]
async fn a_page_asks_only_for_what_its_visitor_may_see() {
    let browser = Browser::new();
    assert_eq!(
        browser.ask("/ui/things?q=a", &[], "").await,
        (303, "./../auth/signin?next=%2Fui%2Fthings%3Fq%3Da".into())
    );
    assert_eq!(browser.ask("/ui/", ME, "").await, (303, "./things".into()));
    assert_eq!(browser.ask("/ui/off", ME, "").await.0, 404);
    assert_eq!(browser.ask("/ui/things/other/grow", ME, "").await.0, 403);
    assert!(browser.ask("/ui/things?q=a&other=b", ME, "").await.1.starts_with("q=a;;;"));
    assert_eq!(browser.calls(), ["refused grow in other", "echo"]);
}

#[tokio::test]
async fn a_form_acts_only_with_its_token_and_with_fields_that_can_be_read() {
    const PATH: &str = "/ui/things/shop/grow";
    let browser = Browser::new();
    let page = browser.ask(PATH, ME, "").await.1;
    let form = |fields| format!("form-token={}&{fields}", page.rsplit(';').next().unwrap());
    assert_eq!(browser.ask(PATH, &[("cookie", "another's")], &form("name=shop")).await.0, 403);
    for (fields, error) in [("name=x", ";;type its name;"), ("name=shop&count=1.5", ";;count: expected a whole number")]
    {
        let (status, page) = browser.ask(PATH, ME, &form(fields)).await;
        assert!(status == 400 && page.starts_with(error), "{page}");
    }
    assert!(browser.calls().is_empty());
    let (_, location) = browser.ask(PATH, ME, &form("name=shop&count=2&note=a%0D%0A%22&version=7")).await;
    let sent = Address::new("/", location.strip_prefix("../../things?").unwrap()).query;
    assert_eq!([&sent["sent"], &sent["version"]], [r#"{"count":2,"note":"a\n\""}"#, "7"]);
}

#[tokio::test]
async fn a_dismissal_becomes_a_cookie_only_if_its_key_is_a_plain_name() {
    let browser = Browser::new();
    let dismiss = async |key: &str| {
        let form = browser.filled("/ui/things/shop/order", &format!("back=/things&key={key}")).await;
        let request = Request::builder().method("POST").uri("/ui/dismiss").header("cookie", "mine");
        let answer = browser.0.clone().oneshot(request.body(Body::from(form)).unwrap()).await.unwrap();
        let cookie = answer.headers().get(header::SET_COOKIE).map(|cookie| cookie.to_str().unwrap().to_owned());
        (answer.status().as_u16(), cookie)
    };
    let cookie = "dismissed-a-tip=1; Path=/; Max-Age=31536000; SameSite=Lax; HttpOnly";
    assert_eq!(dismiss("a-tip").await, (303, Some(cookie.to_owned())));
    for key in ["", "a%3Bb", "a".repeat(64).as_str()] {
        assert_eq!(dismiss(key).await, (400, None), "{key}");
    }
}

#[tokio::test]
async fn events_go_on_after_the_last_one_that_the_browser_has_and_end_with_done() {
    let headers = [ME[0], ("accept", "text/event-stream"), ("last-event-id", "1")];
    let (_, events) = Browser::new().ask("/ui/things", &headers, "").await;
    assert!(events.contains("event: lines\ndata: 2,3\nid: 3\n") && events.contains("event: page\n"), "{events}");
    assert!(events.ends_with("event: done\ndata: done\n\n"), "{events}");
}

#[tokio::test]
async fn only_the_page_of_a_terminal_allows_inline_styles_and_it_calls_nothing() {
    let browser = Browser::new();
    let policy = async |path| {
        let request = Request::builder().uri(path).header("cookie", "mine").body(Body::empty()).unwrap();
        let answer = browser.0.clone().oneshot(request).await.unwrap();
        (answer.status().as_u16(), answer.headers()[header::CONTENT_SECURITY_POLICY].to_str().unwrap().to_owned())
    };
    let (_, strict) = policy("/ui/things/shop/grow").await;
    assert!(strict.contains("script-src 'self';") && !strict.contains("unsafe"), "{strict}");
    let relaxed = strict.replace("style-src 'self';", "style-src 'self' 'unsafe-inline';");
    assert_ne!(relaxed, strict);
    assert_eq!(policy("/ui/things/shop/terminal").await, (200, relaxed));
    assert_eq!(policy("/ui/things/other/terminal").await, (403, strict));
    assert_eq!(browser.calls(), ["refused grow in other"]);
}

const EVENTS: (&str, &str) = ("accept", "text/event-stream");

#[tokio::test]
async fn a_live_page_stops_offering_what_its_visitor_may_no_longer_do() {
    let (_, events) = Browser::new().ask("/ui/things/shop/rights", &[("cookie", "demoted"), EVENTS], "").await;
    let data = Vec::from_iter(events.lines().filter_map(|line| line.strip_prefix("data: ")));
    assert_eq!(data, ["true", "false", "done"]);
}

#[tokio::test]
async fn a_browser_beyond_the_limit_of_streams_is_told_to_wait_a_minute() {
    let (_, events) = Browser::new().ask("/ui/flood", &[ME[0], EVENTS], "").await;
    assert!(events.contains("event: stale\ndata: no room\n") && events.contains("60000\n"), "{events}");
}

#[tokio::test]
async fn another_site_may_link_to_a_page_but_not_load_it() {
    let browser = Browser::new();
    let from = |site, place| [ME[0], ("sec-fetch-site", site), ("sec-fetch-dest", place)];
    for place in ["image", "iframe", "empty"] {
        assert_eq!(browser.ask("/ui/things", &from("same-site", place), "").await.0, 403, "{place}");
    }
    assert!(browser.calls().is_empty());
    for (site, place) in [("same-site", "document"), ("cross-site", "document"), ("same-origin", "empty")] {
        assert_eq!(browser.ask("/ui/things", &from(site, place), "").await.0, 200, "{site}");
    }
}

#[tokio::test]
async fn a_new_order_keeps_the_search_and_begins_at_the_first_row() {
    let (_, page) = Browser::new().ask("/ui/table?q=a&after=m&page=2", ME, "").await;
    assert!(page.contains(r#"href="./table?q=a&amp;sort=name""#), "{page}");
}

const ORDER: &str = "/ui/things/shop/order";

#[tokio::test(start_paused = true)]
async fn a_second_click_and_a_reload_lead_to_the_first_result() {
    let browser = Browser::new();
    let form = browser.filled(ORDER, "amount=2").await;
    // The second click cancels the first request.
    tokio::time::timeout(Duration::from_millis(150), browser.ask(ORDER, ME, &form)).await.unwrap_err();
    let (status, location) = browser.ask(ORDER, ME, &form).await;
    assert!(status == 303 && location.contains("/order?number=1&"), "{location}");
    assert_eq!(browser.ask(ORDER, ME, &form).await, (303, location));
    let (_, anew) = browser.ask(ORDER, ME, &browser.filled(ORDER, "amount=2").await).await;
    assert!(anew.contains("/order?number=2&"), "{anew}");
    assert_eq!(browser.calls(), ["order", "order"]);
}

#[tokio::test(start_paused = true)]
async fn warnings_cross_the_redirect_only_for_their_own_session() {
    let browser = Browser::new();
    let (_, location) = browser.ask(ORDER, ME, &browser.filled(ORDER, "amount=2").await).await;
    assert!(!location.contains("late"), "{location}");
    let next = format!("/ui/{}", location.trim_start_matches("../"));
    let (_, page) = browser.ask(&next, ME, "").await;
    assert!(page.contains("The &lt;b&gt; is late.") && !page.contains("receipt="), "{page}");
    let (status, page) = browser.ask(&next, &[("cookie", "another's")], "").await;
    assert!(status == 200 && !page.contains("is late"), "{page}");
}

#[tokio::test(start_paused = true)]
async fn an_answer_is_shown_once_and_its_warnings_again() {
    let (browser, path) = (Browser::new(), format!("{ORDER}?stay=true"));
    let form = browser.filled(&path, "amount=2").await;
    let (_, first) = browser.ask(&path, ME, &form).await;
    assert!(first.contains("Secret 1") && first.contains("is late"), "{first}");
    let (status, again) = browser.ask(&path, ME, &form).await;
    assert!(status == 200 && again.contains("already sent") && again.contains("is late"), "{again}");
    assert!(!again.contains("Secret"), "{again}");
    assert_eq!(browser.calls(), ["order"]);
}

#[tokio::test(start_paused = true)]
async fn a_refused_form_names_its_own_label_keeps_its_input_and_can_be_sent_again() {
    let browser = Browser::new();
    let form = browser.filled(ORDER, "amount=0&pin=canary").await;
    for _ in 0..2 {
        let (status, page) = browser.ask(ORDER, ME, &form).await;
        let parts = ["“How many” needs at least 1.", "<p>Order more.</p>", r#"value="0""#, r#"aria-invalid="true""#];
        assert!(status == 400 && parts.into_iter().all(|part| page.contains(part)), "{page}");
        assert!(!page.contains("canary") && !page.contains("--none"), "{page}");
    }
    let (status, page) = browser.ask(ORDER, ME, &browser.filled(ORDER, "amount=7&form-edit=").await).await;
    assert!(status == 200 && page.contains(r#"value="7""#), "{page}");
    assert_eq!(browser.calls(), ["order", "order"]);
}

#[tokio::test]
async fn without_its_database_a_page_is_styled_and_offers_another_try() {
    let (status, page) = Browser::new().ask("/ui/things?q=a", &[("cookie", "unchecked")], "").await;
    let parts = ["The database is away.", "/style.css", r#"href="./things?q=a">Try again"#];
    assert!(status == 503 && parts.into_iter().all(|part| page.contains(part)), "{page}");
}
