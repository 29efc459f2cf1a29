//! The routes of a dashboard whose API is played.

use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::{Body, to_bytes};
use bko_api::{Call, Need, Operation};
use futures::stream;
use tower::ServiceExt as _;

use super::*;

const ORIGIN: (&str, &str) = ("origin", "http://127.0.0.1:8082");

struct World {
    dashboard: Dashboard,
    _folder: tempfile::TempDir,
}

async fn count(call: Call) -> Outcome<usize> {
    Ok(call.state::<AtomicUsize>()?.fetch_add(1, Ordering::SeqCst))
}

impl World {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let config = Config {
            endpoints: vec![
                Operation::post("/api/{a}", "count", Need::Nothing).serve(count),
                Operation::get("/api/{a}", "lines", Need::Nothing)
                    .stream(|_: Call| async { Outcome::Ok(stream::pending::<u8>()) }),
            ],
            state: Arc::new(AtomicUsize::new(0)),
            sections: Vec::new(),
            address: ([127, 0, 0, 1], 8082).into(),
            sessions: folder.path().join("sessions"),
            command: "get <a> link".into(),
        };
        Self { dashboard: Dashboard::new(config, CancellationToken::new()).unwrap(), _folder: folder }
    }

    async fn send(&self, line: &str, headers: &[(&'static str, &str)], form: &str) -> Response {
        let (method, path) = line.split_once(' ').unwrap();
        let mut request = Request::builder().method(method).uri(path).body(Body::from(form.to_owned())).unwrap();
        for (name, value) in [("host", "127.0.0.1:8082")].iter().chain(headers) {
            request.headers_mut().insert(*name, value.parse().unwrap());
        }
        self.dashboard.routes.clone().oneshot(request).await.unwrap()
    }

    /// The form of a new link.
    fn code(&self) -> String {
        self.dashboard.link().unwrap().strip_prefix("http://127.0.0.1:8082/auth/link?").unwrap().into()
    }

    async fn session(&self) -> String {
        cookie(&self.send("POST /auth/link", &[ORIGIN], &self.code()).await)
    }
}

fn cookie(response: &Response) -> String {
    response.headers()["set-cookie"].to_str().unwrap().split(';').next().unwrap().into()
}

async fn text(response: Response) -> String {
    String::from_utf8(to_bytes(response.into_body(), usize::MAX).await.unwrap().into()).unwrap()
}

#[tokio::test]
async fn a_link_outlasts_a_preview_works_once_and_leads_to_the_page_that_was_wanted() {
    let world = World::new();
    assert_eq!(world.send("GET /ui/a", &[], "").await.headers()["location"], "./../auth/signin?next=%2Fui%2Fa");
    let explained = world.send("GET /auth/signin?next=%2Fui%2Fa", &[], "").await;
    let (next, code) = (cookie(&explained), world.code());
    assert!(text(explained).await.contains("get &lt;a&gt; link"));
    let previewed = world.send(&format!("GET /auth/link?{code}"), &[], "").await;
    assert!(!previewed.headers().contains_key("set-cookie") && text(previewed).await.contains(&code["code=".len()..]));

    let entered = world.send("POST /auth/link", &[ORIGIN, ("cookie", &next)], &code).await;
    assert_eq!(entered.headers()["location"], "/ui/a");
    let set = entered.headers()["set-cookie"].to_str().unwrap();
    assert!(set.starts_with("bko_session_8082=") && set.ends_with("HttpOnly; SameSite=Lax"), "{set}");
    assert_eq!(world.send("GET /ui/", &[("cookie", &cookie(&entered))], "").await.status(), 200);
    assert_eq!(world.send("POST /auth/link", &[ORIGIN], &code).await.status(), 401);
}

#[tokio::test]
async fn a_change_needs_a_session_a_loopback_name_and_the_own_origin() {
    let world = World::new();
    let session = world.session().await;
    let session = ("cookie", session.as_str());
    for (headers, status) in [
        (&[ORIGIN][..], 401),
        (&[session], 403),
        (&[session, ("origin", "http://127.0.0.1:3000")], 403),
        (&[session, ORIGIN, ("sec-fetch-site", "same-site")], 403),
        (&[session, ("host", "rebound.test:8082"), ("sec-fetch-site", "same-origin")], 403),
    ] {
        assert_eq!(world.send("POST /api/a", headers, "").await.status(), status, "{headers:?}");
    }
    assert_eq!(world.send("GET /auth/signin", &[("host", "127.0.0.1.rebound.test")], "").await.status(), 403);
    assert_eq!(text(world.send("POST /api/a", &[session, ORIGIN], "").await).await, "0");
}

#[tokio::test]
async fn streams_are_limited_and_end_with_their_session() {
    let (world, mut open) = (World::new(), Vec::new());
    let (first, second) = (world.session().await, world.session().await);
    for _ in 0..dispatch::STREAMS {
        open.push(world.send("GET /api/a", &[("cookie", &first)], "").await);
    }
    assert_eq!(world.send("GET /api/a", &[("cookie", &second)], "").await.status(), 429);
    world.send("POST /auth/signout", &[ORIGIN, ("cookie", &first)], "").await;
    assert!(to_bytes(open.remove(0).into_body(), 100).await.is_err());
    assert_eq!(world.send("GET /api/a", &[("cookie", &first)], "").await.status(), 401);
    assert_eq!(world.send("GET /api/a", &[("cookie", &second)], "").await.status(), 200);
}
