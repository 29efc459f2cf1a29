//! Home with the steps for a new owner, rendered by the real frame from given answers.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use bko_api::{Caller, Outcome, Route};
use bko_api_core::rights::{Grant, Role};
use bko_dashboard::{Api, Visitor};
use bko_install::PARTS;
use futures::future::BoxFuture;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

const OPERATIONS: [&str; 4] = ["listProjects", "listOpenableApps", "createProject", "getSetupGuide"];
const HEADING: &str = "Finish setting up";
const WARNING: &str = "The loss of this server is not covered.";

/// An installation without apps.
struct Played {
    routes: Vec<Route>,
    role: Role,
    guide: Value,
}

impl Api for Played {
    fn route(&self, operation: &str) -> Option<&Route> {
        self.routes.iter().find(|route| route.id == operation)
    }

    fn visitor<'a>(&'a self, _: &'a Parts) -> BoxFuture<'a, Outcome<Visitor>> {
        let caller = Caller { grants: vec![Grant { role: self.role, project: None }], ..Caller::admin() };
        Box::pin(async { Ok(Visitor { caller, session: "session".into() }) })
    }

    fn call(&self, operation: &str, _: BTreeMap<String, String>, _: Request) -> BoxFuture<'static, Response> {
        let answer = if operation == "getSetupGuide" { self.guide.clone() } else { json!([]) };
        Box::pin(async { Json(answer).into_response() })
    }
}

async fn render(role: Role, guide: Value, path: &str, cookies: &str) -> String {
    let routes = PARTS.iter().flat_map(|part| (part.endpoints)()).map(|endpoint| endpoint.route);
    let api = Played { routes: routes.filter(|route| OPERATIONS.contains(&route.id)).collect(), role, guide };
    let site = bko_dashboard::router(Arc::new(api), bko_api_server::sections(PARTS), CancellationToken::new()).unwrap();
    let request = Request::builder().uri(path).header("cookie", cookies).body(Body::empty()).unwrap();
    let (head, body) = site.oneshot(request).await.unwrap().into_parts();
    let html = String::from_utf8(to_bytes(body, usize::MAX).await.unwrap().into()).unwrap();
    assert_eq!(head.status, 200, "{html}");
    html
}

fn unfinished() -> Value {
    json!({
        "serverLoss": "the loss of this server is not covered",
        "steps": [
            {"name": "domain", "title": "Domain", "state": "open", "detail": "A <b> reason.", "command": "do it"},
            {"name": "backup", "title": "Backup", "state": "open", "detail": "Why.", "page": "/backups/location"},
            {"name": "notifications", "title": "Channel", "state": "unknown", "detail": "It cannot be read."},
            {"name": "app", "title": "App", "state": "done"},
        ],
    })
}

fn assert_step_has(html: &str, name: &str, parts: &[&str]) {
    let start = html.find(&format!("id=\"setup-{name}\"")).unwrap_or_else(|| panic!("no step {name}: {html}"));
    let step = html[start..].split("</li>").next().unwrap();
    assert!(parts.iter().all(|part| step.contains(part)), "want {parts:?} in {step}");
}

#[tokio::test]
async fn only_an_owner_sees_each_step_with_its_state_and_its_way() {
    let html = render(Role::Owner, unfinished(), "/ui/", "").await;
    assert!(html.contains(WARNING) && html.contains("1 of 4 steps are done"), "{html}");
    assert_step_has(&html, "domain", &["To do", "A &lt;b&gt; reason.", "<code>do it</code>", "Skip"]);
    assert_step_has(&html, "backup", &["To do", "Choose a location"]);
    assert_step_has(&html, "notifications", &["Unknown", "It cannot be read."]);
    assert_step_has(&html, "app", &["Done"]);

    let html = render(Role::PlatformAdmin, unfinished(), "/ui/", "").await;
    assert!(!html.contains(HEADING), "{html}");
}

#[tokio::test]
async fn the_list_disappears_once_all_is_done_or_skipped_and_the_warning_stays() {
    let finished = json!({"serverLoss": null, "steps": [{"name": "app", "title": "App", "state": "done"}]});
    let html = render(Role::Owner, finished, "/ui/", "").await;
    assert!(!html.contains(HEADING) && !html.contains("outside backup"), "{html}");

    let html = render(Role::Owner, unfinished(), "/ui/", "theme=dark; dismissed-setup-domain=1").await;
    assert_step_has(&html, "domain", &["Skipped"]);
    assert!(!html.contains("<code>do it</code>"), "{html}");

    let all = "dismissed-setup-domain=1; dismissed-setup-backup=1; dismissed-setup-notifications=1";
    let html = render(Role::Owner, unfinished(), "/ui/", all).await;
    assert!(!html.contains(HEADING) && html.contains(WARNING), "{html}");
    let html = render(Role::Owner, unfinished(), "/ui/?all=setup", all).await;
    assert_step_has(&html, "domain", &["To do", "<code>do it</code>"]);
}
