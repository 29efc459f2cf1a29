//! The routes over an API server that is played, with a watch that reports only what a test tells it.

use std::convert::Infallible;
use std::sync::Mutex;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{Method, Request};
use bko_apps_core::edge::{NAMESPACE, SITE_OF_LABEL, annotation, route_name};
use bko_runtime::lock;
use bko_runtime::requests::Requests;
use k8s_openapi::api::networking::v1::Ingress;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tower::ServiceExt as _;

use super::*;
use crate::gate::MOST_HELD;

const HOST: &str = "shop.example.test";
const WAKE: &str = "/edge/wake";
const LAST: &str = "/edge/wake?last=true";
const BROWSER: (&str, &str) = ("accept", "text/html,*/*;q=0.8");
/// An answer of the API server is so long on its way.
const LATENCY: Duration = Duration::from_millis(10);

/// The API server, with one Ingress.
#[derive(Default)]
struct Api {
    sleep: Option<String>,
    version: u32,
    reads: usize,
    patches: usize,
    is_down: bool,
}

impl Api {
    fn ingress(&self) -> Value {
        let mut annotations = json!({annotation::RESUMING: "page"});
        self.sleep.iter().for_each(|state| annotations[annotation::SLEEP] = json!(state));
        let version = self.version.to_string();
        let metadata = json!({"name": route_name("shop"), "resourceVersion": version, "annotations": annotations});
        json!({"metadata": metadata, "spec": {"rules": [{"host": HOST}]}})
    }

    fn answer(&mut self, method: &Method, body: &[u8]) -> (u16, Value) {
        if self.is_down {
            return (503, json!("down"));
        }
        if method == Method::GET {
            self.reads += 1;
            return (200, self.ingress());
        }
        self.patches += 1;
        let metadata = bko_base::json::from_slice::<Value>(body).unwrap()["metadata"].take();
        if metadata["resourceVersion"] != json!(self.version.to_string()) {
            return (409, json!("conflict"));
        }
        self.set(metadata["annotations"][annotation::SLEEP].as_str());
        (200, self.ingress())
    }

    fn set(&mut self, sleep: Option<&str>) {
        (self.sleep, self.version) = (sleep.map(String::from), self.version + 1);
    }
}

struct World {
    api: Arc<Mutex<Api>>,
    console: Console,
    router: Router,
}

type Answer = (u16, HeaderMap, String);

impl World {
    /// The watch has reported this state.
    fn new(state: Option<&str>) -> Self {
        let world = Self::unwatched(state);
        world.report();
        world
    }

    fn unwatched(state: Option<&str>) -> Self {
        let api = Arc::new(Mutex::new(Api { sleep: state.map(String::from), ..Api::default() }));
        let served = Arc::clone(&api);
        let service = tower::service_fn(move |request: Request<kube::client::Body>| {
            let (api, (head, body)) = (Arc::clone(&served), request.into_parts());
            async move {
                let body = body.collect_bytes().await.unwrap();
                let (code, json) = lock(&api).answer(&head.method, &body);
                sleep(LATENCY).await;
                let body = kube::client::Body::from(json.to_string().into_bytes());
                Ok::<_, Infallible>(Response::builder().status(code).body(body).unwrap())
            }
        });
        let ingresses = Requests::new(kube::Client::new(service, NAMESPACE), "test").of::<Ingress>(Some(NAMESPACE));
        let metrics = Metrics::default();
        let waker = Arc::new(Waker::new(ingresses, metrics.clone()));
        let console = Console { waker, account: Account::default(), metrics };
        Self { api, router: router(console.clone()), console }
    }

    fn report(&self) {
        let ingress: Ingress = bko_base::json::from_value(&lock(&self.api).ingress()).unwrap();
        self.console.waker.observe(Some(&ingress), Some(&ingress));
    }

    fn set(&self, state: Option<&str>) {
        lock(&self.api).set(state);
    }

    fn state(&self) -> String {
        lock(&self.api).sleep.clone().unwrap_or_default()
    }

    fn get(&self, path: &str, headers: &[(&'static str, &str)]) -> JoinHandle<Answer> {
        let mut request = Request::get(path).body(Body::empty()).unwrap();
        for (name, value) in [("host", "console.bko-console.svc"), ("x-forwarded-host", HOST)].iter().chain(headers) {
            request.headers_mut().insert(*name, value.parse().unwrap());
        }
        let answer = self.router.clone().oneshot(request);
        tokio::spawn(async move {
            let (head, body) = answer.await.unwrap().into_parts();
            let body = to_bytes(body, usize::MAX).await.unwrap();
            (head.status.as_u16(), head.headers, String::from_utf8(body.into()).unwrap())
        })
    }

    async fn status(&self, path: &str, headers: &[(&'static str, &str)]) -> u16 {
        self.get(path, headers).await.unwrap().0
    }
}

async fn a_while() {
    sleep(Duration::from_secs(1)).await;
}

#[tokio::test(start_paused = true)]
async fn a_thousand_requests_wake_once_and_pass_when_the_check_is_off() {
    let world = World::new(Some("asleep"));
    let held = Vec::from_iter((0..1000).map(|_| world.get(LAST, &[])));
    a_while().await;
    assert!(world.state() == "waking" && !held.iter().any(JoinHandle::is_finished));
    world.set(None);
    world.report();
    for request in held {
        assert_eq!(request.await.unwrap().0, 200);
    }
    let api = lock(&world.api);
    assert_eq!((api.patches, world.console.metrics.wakes.get()), (1, 1));
    assert!(api.reads <= 4, "{} reads", api.reads);
}

#[tokio::test(start_paused = true)]
async fn a_request_to_a_site_wakes_its_app_and_waits_for_it() {
    let (world, host) = (World::new(Some("asleep")), "admin--shop.example.test");
    let site =
        json!({"metadata": {"name": "site", "labels": {SITE_OF_LABEL: "shop"}}, "spec": {"rules": [{"host": host}]}});
    world.console.waker.observe(None, Some(&bko_base::json::from_value(&site).unwrap()));
    let held = world.get(LAST, &[("x-forwarded-host", host)]);
    a_while().await;
    assert!(world.state() == "waking" && !held.is_finished());
    world.set(None);
    world.report();
    assert_eq!(held.await.unwrap().0, 200);
}

#[tokio::test(start_paused = true)]
async fn the_checks_of_one_chain_pass_at_once_and_further_ones_are_paced() {
    let world = World::new(Some("awake"));
    let check = async |count: usize| {
        for _ in 0..count {
            assert_eq!(world.status(WAKE, &[]).await, 200);
        }
    };
    timeout(7 * LATENCY, check(6)).await.unwrap();
    assert_eq!(lock(&world.api).reads, 6);

    // However long nobody has asked, a second has room for 50 reads and the early ones.
    sleep(Duration::from_secs(60)).await;
    timeout(Duration::from_secs(1), check(100)).await.unwrap_err();
    let reads = lock(&world.api).reads - 6;
    assert!((54..=56).contains(&reads), "{reads} reads");
}

#[tokio::test(start_paused = true)]
async fn a_stale_cache_lets_nothing_pass_and_holds_nothing_for_good() {
    for cached in [None, Some("awake"), Some("drowsy")] {
        let world = World::new(cached);
        world.set(Some("asleep"));
        let request = world.get(LAST, &[]);
        a_while().await;
        assert!(world.state() == "waking" && !request.is_finished(), "{cached:?}");
        world.set(None);
        assert_eq!(request.await.unwrap().0, 200);
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_that_began_before_a_request_does_not_answer_it() {
    let world = World::new(None);
    let early = world.get(LAST, &[]);
    sleep(LATENCY / 2).await;
    world.set(Some("asleep"));
    let late = world.get(LAST, &[]);
    a_while().await;
    assert!(early.is_finished() && !late.is_finished());
}

#[tokio::test(start_paused = true)]
async fn a_request_keeps_a_drowsy_app_awake_unless_the_controller_comes_first() {
    let world = World::new(Some("drowsy"));
    assert_eq!((world.status(LAST, &[]).await, &*world.state()), (200, "awake"));

    let world = World::new(Some("drowsy"));
    let request = world.get(LAST, &[]);
    sleep(LATENCY / 2).await;
    world.set(Some("asleep"));
    a_while().await;
    assert!(world.state() == "waking" && !request.is_finished());
    assert_eq!(lock(&world.api).patches, 2);
}

#[tokio::test(start_paused = true)]
async fn only_the_last_check_refuses_and_it_says_why() {
    let world = World::new(Some("asleep"));
    assert_eq!(world.status(WAKE, &[]).await, 200);
    let (status, headers, text) = world.get(LAST, &[]).await.unwrap();
    assert!(
        status == 503 && headers.contains_key("retry-after") && text.contains("no instance became ready"),
        "{text}"
    );
    lock(&world.api).is_down = true;
    let (status, _, text) = world.get(LAST, &[]).await.unwrap();
    assert!(status == 503 && text.contains("cannot reach its cluster"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn without_the_api_server_the_last_known_state_decides() {
    let world = World::new(Some("awake"));
    lock(&world.api).is_down = true;
    assert_eq!(world.status(LAST, &[]).await, 200);

    // The console has read of a sleep that its watch has not reported.
    let world = World::new(None);
    world.set(Some("asleep"));
    world.status(WAKE, &[]).await;
    lock(&world.api).is_down = true;
    assert_eq!(world.status(LAST, &[]).await, 503);
}

#[tokio::test(start_paused = true)]
async fn a_browser_gets_a_page_while_forms_and_scripts_are_held() {
    let world = World::new(Some("asleep"));
    let (status, headers, html) = world.get(WAKE, &[BROWSER, ("x-forwarded-method", "GET")]).await.unwrap();
    assert!(status == 503 && html.contains("http-equiv=\"refresh\"") && world.state() == "waking", "{html}");
    assert!(headers["retry-after"] == "3" && headers["cache-control"] == "no-store");
    assert!(headers["content-security-policy"].to_str().unwrap().starts_with("default-src 'none'"));
    let others = [("x-forwarded-method", "POST"), ("sec-fetch-mode", "cors"), ("accept", "*/*")];
    let held = others.map(|other| world.get(WAKE, &[BROWSER, other]));
    a_while().await;
    assert!(!held.iter().any(JoinHandle::is_finished));
}

#[tokio::test(start_paused = true)]
async fn a_host_is_found_in_any_spelling_and_when_the_watch_is_late() {
    let world = World::unwatched(None);
    let request = world.get(LAST, &[("x-forwarded-host", "Shop.Example.TEST.:8443")]);
    a_while().await;
    assert!(!request.is_finished());
    world.report();
    assert_eq!(request.await.unwrap().0, 200);
    assert_eq!(world.status(WAKE, &[("x-forwarded-host", "other.example.test")]).await, 503);
}

#[tokio::test(start_paused = true)]
async fn one_app_holds_only_so_many_requests() {
    let world = World::new(Some("asleep"));
    let held = Vec::from_iter((0..=MOST_HELD).map(|_| world.get(WAKE, &[])));
    a_while().await;
    let refused = Vec::from_iter(held.into_iter().filter(JoinHandle::is_finished));
    let answers = futures::future::try_join_all(refused).await.unwrap();
    assert!(matches!(&answers[..], [(503, _, text)] if text.starts_with("Too many")), "{answers:?}");
}

#[tokio::test(start_paused = true)]
async fn the_checks_are_not_for_visitors_of_the_console() {
    let world = World::new(Some("asleep"));
    for path in [WAKE, "/edge/maintenance"] {
        assert_eq!(world.status(path, &[("host", HOST)]).await, 404);
    }
    assert_eq!(world.state(), "asleep");
    let (status, headers, text) = world.get("/edge/maintenance", &[]).await.unwrap();
    assert!(status == 503 && text.starts_with("Down for maintenance."), "{text}");
    assert_eq!(headers["content-type"], "text/plain; charset=utf-8");
}

#[tokio::test(start_paused = true)]
async fn a_challenge_is_answered_for_a_token_and_an_account() {
    let (world, path) = (World::new(None), |token: &str| format!("/.well-known/acme-challenge/{token}"));
    assert_eq!(world.status(&path("a-B_1"), &[]).await, 404);
    let map = json!({"metadata": {}, "data": {"thumbprint": "print"}});
    world.console.account.observe(Some(bko_base::json::from_value(&map).unwrap()));
    let (status, headers, text) = world.get(&path("a-B_1"), &[BROWSER]).await.unwrap();
    assert!(status == 200 && text == "a-B_1.print" && headers["content-type"] == "text/plain", "{text}");
    for token in ["", "%3Cb%3E", "a.b", "a/b", "a%0A", &"a".repeat(256)] {
        assert_eq!(world.status(&path(token), &[]).await, 404, "{token}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_challenge_of_cert_manager_gets_its_own_answer_while_it_is_open() {
    let (world, open) = (World::new(None), json!({"open": "open.theirs"}).to_string());
    for (data, want) in [
        (json!({"challenges": open}), [Some("open.theirs"), None]),
        (json!({"challenges": open, "thumbprint": "ours"}), [Some("open.theirs"), Some("other.ours")]),
        (json!({"challenges": "{", "thumbprint": "ours"}), [Some("open.ours"), Some("other.ours")]),
        (json!({}), [None, None]),
    ] {
        world
            .console
            .account
            .observe(Some(bko_base::json::from_value(&json!({"metadata": {}, "data": data})).unwrap()));
        for (token, want) in ["open", "other"].into_iter().zip(want) {
            let (status, _, text) = world.get(&format!("/.well-known/acme-challenge/{token}"), &[]).await.unwrap();
            assert_eq!((status == 200).then_some(text.as_str()), want, "{token} with {data}");
        }
    }
}
