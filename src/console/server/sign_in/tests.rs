//! The pages and the check of a console that has no database, with one app that is played.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::Request;
use axum::response::Response;
use bko_api::{Outcome, Part, Running, Site, Sites};
use bko_runtime::server::Server;
use prometheus_client::registry::Registry;
use tower::ServiceExt as _;

use crate::server::{Config, Started, start};
use crate::settings::Settings;

const BROWSER: [(&str, &str); 2] = [("accept", "text/html"), ("x-forwarded-method", "GET")];

struct Shop;

impl Sites for Shop {
    fn site(&self, host: &str) -> Outcome<Option<Site>> {
        Ok((host == "shop.test").then(|| Site { project: "shop".into() }))
    }
}

fn console() -> Started {
    let silent = |_: Request<kube::client::Body>| std::future::pending::<Result<Response, Infallible>>();
    let server = Server::new(kube::Client::new(tower::service_fn(silent), "default"), None);
    let settings = Settings::parse(r#"{"url": "https://shpyrd.test", "passwords": true, "parts": {"played": {}}}"#);
    let config = Config { settings: settings.unwrap(), key: vec![7; 32], database_url_file: None };
    let part = Part {
        pages: &[],
        family: "played",
        endpoints: Vec::new,
        start: |_| Ok(Running { sites: Some(Arc::new(Shop)), ..Running::new(()) }),
    };
    start(&server, config, &[part], &mut Registry::default()).unwrap()
}

async fn send(routes: Router, method: &str, uri: &str, headers: &[(&str, &str)]) -> Response {
    let request = Request::builder().method(method).uri(uri);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    routes.oneshot(request.body(Body::empty()).unwrap()).await.unwrap()
}

/// Each time of another replica.
async fn check(mode: &str, uri: &str, headers: &[(&str, &str)]) -> Response {
    let headers = [headers, &[("x-forwarded-host", "Shop.test:8443"), ("x-forwarded-uri", uri)]].concat();
    send(console().edge, "GET", &format!("/edge/auth?mode={mode}"), &headers).await
}

fn header<'a>(answer: &'a Response, name: &str) -> &'a str {
    super::browser::text(answer.headers(), name)
}

async fn body(answer: Response) -> String {
    String::from_utf8(to_bytes(answer.into_body(), 1 << 16).await.unwrap().to_vec()).unwrap()
}

/// The address of the page at which a stranger to the app is asked to sign in.
async fn sign_in_for_the_app() -> String {
    let sent = check("authenticated", "/", &BROWSER).await;
    let path = header(&sent, "location").strip_prefix("https://shpyrd.test").unwrap();
    header(&send(console().visitors, "GET", path, &[]).await, "location").to_owned()
}

#[tokio::test]
async fn the_form_names_the_app_that_has_asked_and_no_other() {
    let address = sign_in_for_the_app().await;
    let (path, form) = address.split_once('?').unwrap();
    for (form, is_named) in [(form.to_owned(), true), (format!("{form}AAAA"), false), (String::new(), false)] {
        let request = Request::post(path).header("origin", "https://shpyrd.test").body(Body::from(form));
        let page = body(console().visitors.oneshot(request.unwrap()).await.unwrap()).await;
        assert!(page.contains("<form") && page.contains("<strong>shop</strong> at shop.test") == is_named, "{page}");
    }
}

#[tokio::test]
async fn only_operators_are_told_why_the_database_is_away() {
    let cookie = ("cookie", "__Host-shpyrd_edge=1");
    for answer in [
        check("authenticated", "/", &[cookie]).await,
        check("authenticated", "/", &[cookie, BROWSER[0]]).await,
        send(console().visitors, "GET", &sign_in_for_the_app().await, &[]).await,
    ] {
        assert_eq!(answer.status(), 503);
        let said = body(answer).await;
        assert!(
            said.contains("in a few minutes") && !said.contains("database") && !said.contains("kubeconfig"),
            "{said}"
        );
    }
    let page = body(send(console().visitors, "GET", "/auth/signin", &[]).await).await;
    assert!(page.contains("console.database.enabled"), "{page}");
}

#[tokio::test]
async fn a_closed_app_lets_nobody_in_whom_it_cannot_name() {
    for (mode, headers, status) in [
        ("authenticated", &[("authorization", "Bearer own")][..], 401),
        ("misspelt", &[], 401),
        ("authenticated", &[("accept", "text/html"), ("x-forwarded-method", "POST")], 401),
        ("authenticated", &[("cookie", "__Host-shpyrd_edge=1")], 503),
        ("authenticated", &[("x-shpyrd-token", "shp_1_2")], 503),
        ("authenticated", &[("x-forwarded-host", "other.test")], 503),
    ] {
        assert_eq!(check(mode, "/?mode=identified", headers).await.status(), status, "{mode} {headers:?}");
    }
}

#[tokio::test]
async fn a_browser_is_marked_and_sent_to_the_console_where_any_replica_goes_on() {
    let sent = check("authenticated", "/cart?a=b", &BROWSER).await;
    assert!(sent.status() == 303 && header(&sent, "set-cookie").starts_with("__Host-shpyrd_state="), "{sent:?}");
    let path = header(&sent, "location").strip_prefix("https://shpyrd.test").unwrap();
    let asked = send(console().visitors, "GET", path, &[]).await;
    assert!(header(&asked, "location").starts_with("/auth/signin?next=%2Fauth%2Fapp%3Frequest%3D"), "{asked:?}");
    assert_eq!(send(console().visitors, "GET", &format!("{path}AAAA"), &[]).await.status(), 400);
    let unmarked = check("authenticated", "/.shpyrd/callback?code=1", &BROWSER).await;
    assert!(unmarked.status() == 401 && header(&unmarked, "set-cookie").is_empty(), "{unmarked:?}");
}

#[tokio::test]
async fn without_the_database_an_open_app_gets_what_is_its_own_and_nothing_of_ours() {
    for (sent, passed) in [("Bearer own", "Bearer own"), ("Bearer shp_1_2", "")] {
        let answer =
            check("identified", "/", &[("cookie", "__Host-shpyrd_edge=1; a=b"), ("authorization", sent)]).await;
        assert_eq!(answer.status(), 200);
        assert_eq!(["cookie", "authorization", "x-shpyrd-user"].map(|name| header(&answer, name)), ["a=b", passed, ""]);
    }
    assert_eq!(check("identified", "/.shpyrd/other", &[]).await.status(), 404);
}

#[tokio::test]
async fn only_the_consoles_own_forms_are_taken() {
    for path in ["/auth/signin", "/auth/two-factor", "/auth/link", "/auth/owner", "/auth/signout", "/auth/device"] {
        for (origin, is_refused) in [("https://shop.test", true), ("null", true), ("https://shpyrd.test", false)] {
            let answer = send(console().visitors, "POST", path, &[("origin", origin)]).await;
            assert_eq!(answer.status() == 403, is_refused, "{path} {origin}");
        }
    }
}
