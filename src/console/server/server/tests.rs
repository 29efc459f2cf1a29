//! The visitors' routes of a console that has no database, with a part that is played.

use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::{Body, to_bytes};
use axum::http::Request;
use axum::response::Response;
use bko_api::need::DEVELOPER;
use bko_api::{Call, Endpoint, LONGEST_BODY, Operation, Outcome, Problem, Reason, Running};
use bko_api_core::version::Version;
use bko_runtime::http_client::USER_AGENT;
use futures::stream;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use tokio::time::sleep;
use tower::ServiceExt as _;

use super::*;

const TOKEN: &str = "the admin token of these tests";
const PART: Part =
    Part { family: "played", endpoints: played, pages: &[], start: |_| Ok(Running::new(AtomicUsize::new(0))) };

fn played() -> Vec<Endpoint> {
    vec![
        Operation::get("/api/{project}/count", "read", DEVELOPER).serve(read),
        Operation::post("/api/{project}/count", "count", DEVELOPER).serve(count),
        Operation::get("/api/{project}/panic", "panic", DEVELOPER).serve(fail),
        Operation::get("/api/{project}/lines", "lines", DEVELOPER)
            .stream(|_: Call| async { Outcome::Ok(stream::pending::<u8>()) }),
    ]
}

async fn read(call: Call) -> Outcome<usize> {
    Ok(call.state::<AtomicUsize>()?.load(Ordering::SeqCst))
}

async fn count(call: Call) -> Outcome<usize> {
    sleep(Duration::from_secs(2)).await;
    Ok(call.state::<AtomicUsize>()?.fetch_add(1, Ordering::SeqCst))
}

async fn fail(_: Call) -> Outcome<usize> {
    panic!("as it is played")
}

struct World {
    server: Server,
    started: Started,
}

impl World {
    fn new() -> Self {
        let silent = |_: Request<kube::client::Body>| future::pending::<Result<Response<Body>, Infallible>>();
        let server = Server::new(kube::Client::new(tower::service_fn(silent), "default"), None);
        let settings = r#"{"parts": {"played": {}}, "limits": {"streamsPerCaller": 1, "failuresPerMinute": 2}}"#;
        let config = Config { settings: Settings::parse(settings).unwrap(), key: vec![7; 32], database_url_file: None };
        let started = start(&server, config, &[PART], &mut Registry::default()).unwrap();
        let world = Self { server, started };
        world.set(&["token"]);
        world
    }

    /// The Secret has the token under these keys.
    fn set(&self, keys: &[&str]) {
        let data = keys.iter().map(|key| ((*key).to_owned(), ByteString(TOKEN.into()))).collect();
        self.started.console.callers.admin_token.observe(Some(Secret { data: Some(data), ..Secret::default() }));
    }

    async fn send(&self, line: &str, token: &str, body: Vec<u8>) -> Response {
        let (method, path) = line.split_once(' ').unwrap();
        let request = Request::builder().method(method).uri(path).header("x-shpyrd-token", token);
        self.started.visitors.clone().oneshot(request.body(Body::from(body)).unwrap()).await.unwrap()
    }

    async fn ask(&self, line: &str) -> Response {
        self.send(line, TOKEN, Vec::new()).await
    }
}

async fn reason(response: Response) -> Reason {
    assert_eq!(response.headers()["cache-control"], "no-store");
    let status = response.status();
    let problem: Problem = bko_base::json::from_slice(&to_bytes(response.into_body(), 1000).await.unwrap()).unwrap();
    assert_eq!(status, problem.reason.status());
    problem.reason
}

#[tokio::test(start_paused = true)]
async fn every_failure_is_a_problem() {
    let world = World::new();
    for (line, wanted) in [
        ("GET /nothing", Reason::NotFound),
        ("PUT /", Reason::MethodNotAllowed),
        ("GET /api/Shop/count", Reason::Invalid),
        ("GET /api/%ff/count", Reason::Invalid),
        ("GET /api/shop/panic", Reason::Failed),
        ("GET /api/teams", Reason::DatabaseUnavailable),
    ] {
        assert_eq!(reason(world.ask(line).await).await, wanted, "{line}");
    }
    assert_eq!(world.ask("PUT /api/shop/count").await.headers()["allow"], "GET, POST");
    let long = world.send("POST /api/teams", TOKEN, vec![b' '; LONGEST_BODY + 1]).await;
    assert_eq!(reason(long).await, Reason::TooLarge);
}

#[tokio::test(start_paused = true)]
async fn a_command_line_of_another_version_changes_nothing() {
    let world = World::new();
    let post = async |path: &str, agent: &str| {
        let request = Request::post(path).header("x-shpyrd-token", TOKEN).header("user-agent", agent);
        world.started.visitors.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap()
    };
    for (path, agent) in [("/api/shop/count", "bko-install/0.2.0"), ("/api/later", "bko-install/99.0.0")] {
        let response = post(path, agent).await;
        assert_eq!(response.headers()["bko-version"], Version::own().to_string().as_str());
        assert_eq!(reason(response).await, Reason::Refused, "{agent}");
    }
    for (before, agent) in [("0", USER_AGENT), ("1", "curl/8.5.0")] {
        let response = post("/api/shop/count", agent).await;
        assert_eq!(response.headers().contains_key("bko-version"), agent == USER_AGENT);
        assert_eq!(to_bytes(response.into_body(), 1000).await.unwrap(), before, "{agent}");
    }
}

#[tokio::test(start_paused = true)]
async fn wrong_tokens_are_slowed_down_and_do_not_lock_the_admin_out() {
    let world = World::new();
    for (wanted, header) in [(401, "www-authenticate"), (401, "www-authenticate"), (429, "retry-after")] {
        let response = world.send("GET /api/me", "wrong", Vec::new()).await;
        assert!(response.status() == wanted && response.headers().contains_key(header), "{response:?}");
    }
    assert_eq!(world.ask("GET /api/me").await.status(), 200);
    // A person's token is still looked up.
    assert_eq!(reason(world.send("GET /api/me", "shp_1_2", Vec::new()).await).await, Reason::DatabaseUnavailable);
}

#[tokio::test(start_paused = true)]
async fn a_change_is_finished_after_its_client_has_hung_up() {
    let world = World::new();
    assert!(timeout(Duration::from_secs(1), world.ask("POST /api/shop/count")).await.is_err());
    sleep(Duration::from_secs(2)).await;
    assert_eq!(to_bytes(world.ask("GET /api/shop/count").await.into_body(), 10).await.unwrap(), "1");
}

#[tokio::test(start_paused = true)]
async fn a_stream_holds_its_place_until_its_credential_ends_or_the_console_does() {
    let (world, line) = (World::new(), "GET /api/shop/lines");
    let is_cut = async |stream: Response| {
        let ended = timeout(Duration::from_secs(5), to_bytes(stream.into_body(), 1000)).await;
        matches!(ended, Ok(Err(_)))
    };
    let first = world.ask(line).await;
    sleep(Duration::from_secs(60)).await;
    assert_eq!(reason(world.ask(line).await).await, Reason::TooMany);
    world.set(&["token", "disabled"]);
    assert!(is_cut(first).await);
    assert_eq!(reason(world.ask(line).await).await, Reason::Unauthenticated);

    world.set(&["token"]);
    let second = world.ask(line).await;
    assert_eq!(second.status(), 200);
    world.server.shutdown.closing.cancel();
    assert!(is_cut(second).await);
}

#[tokio::test(start_paused = true)]
async fn a_browser_that_is_not_signed_in_is_led_to_the_sign_in_and_has_made_no_attempt() {
    let world = World::new();
    assert_eq!(world.ask("GET /").await.headers()["location"], "/ui/");
    for number in 0..5 {
        let request = Request::get("/ui/teams?q=a").header("cookie", format!("__Host-shpyrd_session=ended{number}"));
        let response = world.started.visitors.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
        assert_eq!(response.headers()["location"], "./../auth/signin?next=%2Fui%2Fteams%3Fq%3Da");
    }
    assert_eq!(world.send("GET /api/me", "wrong", Vec::new()).await.status(), 401);
}
