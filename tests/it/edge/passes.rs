//! The edge's memory of a sign-in: stock Traefik with the rendered middlewares, before a played console and app.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::{ConnectInfo, RawQuery, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use bko_apps_core::edge::provided;
use bko_testkit::tools::Tools;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::sync::Barrier;

use super::file;
use crate::apps::{apps, body};
use crate::{reserved, until};

/// What the console leaves to the edge of the two seconds in which a lost role must be refused.
const LIFETIME: Duration = Duration::from_millis(500);
const ANA: (&str, &str) = ("cookie", "session=ana");
const CROWD: usize = 16;
const SHOWN: &str = "shown";

struct Console {
    connections: Mutex<BTreeSet<SocketAddr>>,
    /// Holds the questions about `/together` until a crowd has come.
    together: Barrier,
    questions: AtomicUsize,
    refuses: AtomicBool,
}

/// Names a visitor by the host and the credential, and leaves the app the cookies after the first.
async fn check(
    State(console): State<Arc<Console>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    RawQuery(mode): RawQuery,
    headers: HeaderMap,
) -> Response {
    console.questions.fetch_add(1, Ordering::SeqCst);
    console.connections.lock().unwrap().insert(peer);
    if headers["x-forwarded-uri"] == "/together" {
        console.together.wait().await;
    }
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap());
    let shown = text("x-shpyrd-token").or_else(|| text("authorization")).or_else(|| text("cookie"));
    match shown {
        _ if text("x-forwarded-uri") == Some("/.shpyrd/logout") => StatusCode::GONE.into_response(),
        Some(shown) if !console.refuses.load(Ordering::SeqCst) => {
            let (credential, own) = shown.split_once("; ").unzip();
            let user = format!("{} {}", text("x-forwarded-host").unwrap(), credential.unwrap_or(shown));
            ([("x-shpyrd-user", user)], own.map(|own| [("cookie", own)]), ()).into_response()
        }
        _ if mode.as_deref() == Some("mode=identified") => StatusCode::OK.into_response(),
        _ => StatusCode::FORBIDDEN.into_response(),
    }
}

/// The headers that name or prove a visitor, and those with the value [`SHOWN`].
async fn app(headers: HeaderMap) -> Json<BTreeMap<String, String>> {
    let counts = |name: &str| name.contains("shpyrd") || ["cookie", "authorization"].contains(&name);
    let seen = headers.iter().filter(|(name, value)| counts(name.as_str()) || value.as_bytes() == SHOWN.as_bytes());
    Json(seen.map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned())).collect())
}

struct Edge {
    console: Arc<Console>,
    client: reqwest::Client,
    address: SocketAddr,
    _traefik: Child,
    _folder: tempfile::TempDir,
}

impl Edge {
    /// `shop` and `blog` are hosts of one closed route, `open` is `identified`, and `public` is a public site.
    async fn start() -> Self {
        let console = Arc::new(Console {
            connections: Mutex::default(),
            together: Barrier::new(CROWD),
            questions: AtomicUsize::new(0),
            refuses: AtomicBool::new(false),
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let played = format!("http://{}", listener.local_addr().unwrap());
        let routes = Router::new().route("/edge/auth", get(check)).fallback(app).with_state(Arc::clone(&console));
        tokio::spawn(async { axum::serve(listener, routes.into_make_service_with_connect_info::<SocketAddr>()).await });

        let (rendered, folder, (_held, address)) = (apps(&[]), tempfile::tempdir().unwrap(), reserved());
        for (name, module) in [("request-headers-v1", "requestheaders"), ("passes-v2", "passes")] {
            let source = folder.path().join("plugins-local/src/shpyrd.io").join(module);
            std::fs::create_dir_all(&source).unwrap();
            for (name, text) in body(&rendered, &format!("ConfigMap bko-apps-edge/{name}"))["data"].as_object().unwrap()
            {
                std::fs::write(source.join(name), text.as_str().unwrap()).unwrap();
            }
        }
        let router =
            |rule: &str, access: &str| json!({"rule": rule, "middlewares": ["strip", access], "service": "app"});
        let http = json!({
            "middlewares": file(&rendered, "dynamic.yaml")["http"]["middlewares"],
            "routers": {
                "closed": router("Host(`shop`) || Host(`blog`)", provided::AUTHENTICATED),
                "open": router("Host(`open`)", provided::IDENTIFIED),
                "public": router("Host(`public`)", provided::RECALL),
            },
            "services": {"app": {"loadBalancer": {"servers": [{"url": played}]}}},
        });
        let dynamic = json!({"http": http}).to_string().replace("http://console.bko-console.svc", &played);
        let own = file(&rendered, "static.yaml");
        let settings = json!({
            "global": own["global"], "log": own["log"], "experimental": own["experimental"],
            "entryPoints": {"web": {"address": address.to_string()}},
            "providers": {"file": {"filename": "dynamic.yaml", "watch": false}},
        });
        std::fs::write(folder.path().join("dynamic.yaml"), dynamic).unwrap();
        std::fs::write(folder.path().join("static.yaml"), settings.to_string()).unwrap();
        let mut command = Command::from(Tools::locate(&["traefik"]).unwrap().command("traefik"));
        command.arg("--configFile=static.yaml").current_dir(folder.path()).env_clear().kill_on_drop(true);

        let client = bko_runtime::http_client::tls::config(&[]).unwrap();
        let client = bko_runtime::http_client::builder(client, bko_runtime::http_client::Proxy::Never).build().unwrap();
        let edge = Self { console, client, address, _traefik: command.spawn().unwrap(), _folder: folder };
        until("Traefik refuses a stranger", async || edge.ask("shop", "/", &[]).await == 403).await;
        edge
    }

    /// What the app has seen, or else the status.
    async fn ask(&self, host: &str, path: &str, headers: &[(&str, &str)]) -> Value {
        let request = self.client.get(format!("http://{}{path}", self.address)).header("host", host);
        match headers.iter().fold(request, |request, (name, value)| request.header(*name, *value)).send().await {
            Ok(answer) if answer.status() == 200 => answer.json().await.unwrap(),
            Ok(answer) => json!(answer.status().as_u16()),
            Err(error) => json!(error.to_string()),
        }
    }

    /// How many of twenty equal requests the console is asked about. Each must get this answer.
    async fn questions(&self, host: &str, path: &str, headers: &[(&str, &str)], want: Value) -> usize {
        let before = self.console.questions.load(Ordering::SeqCst);
        for _ in 0..20 {
            assert_eq!(self.ask(host, path, headers).await, want, "{host}{path}");
        }
        self.console.questions.load(Ordering::SeqCst) - before
    }
}

#[tokio::test]
#[ignore = "needs root and Traefik; run make test"]
async fn a_pass_is_repeated_only_for_its_host_and_credentials_and_not_for_long() {
    let edge = Edge::start().await;
    let named = |user: &str| json!({"x-shpyrd-user": user});
    let claiming = [ANA, ("x-shpyrd-user", "otto"), ("x_shpyrd_user", "otto"), ("X.Shpyrd.Roles", "owner")];
    for (host, headers, want) in [
        ("shop", &[ANA][..], named("shop session=ana")),
        ("shop", &claiming, named("shop session=ana")),
        ("blog", &[ANA], named("blog session=ana")),
        ("open", &[ANA], named("open session=ana")),
        ("shop", &[ANA, ("authorization", "one")], named("shop one")),
        ("shop", &[ANA, ("authorization", "one"), ("x-shpyrd-token", "two")], named("shop two")),
        ("shop", &[("cookie", "session=ana; a=b")], json!({"x-shpyrd-user": "shop session=ana", "cookie": "a=b"})),
    ] {
        assert!(edge.questions(host, "/", headers, want).await < 20, "{host} {headers:?}");
    }

    let long = format!("/{}", "x".repeat(8192));
    assert_eq!(edge.questions("shop", &long, &[ANA], named("shop session=ana")).await, 20);
    assert_eq!(edge.questions("shop", "/", &[], json!(403)).await, 20);
    assert_eq!(edge.questions("open", "/", &[], json!({})).await, 20);
    assert_eq!(edge.ask("shop", "/", &[ANA]).await, named("shop session=ana"));
    assert_eq!(edge.questions("shop", "/.shpyrd/logout", &[ANA], json!(410)).await, 20);

    let visit = async |cookie: String| {
        edge.questions("shop", "/", &[("cookie", &cookie)], named(&format!("shop {cookie}"))).await
    };
    join_all((0..CROWD).map(|number| visit(format!("session={number}")))).await;

    assert_eq!(edge.ask("shop", "/", &[ANA]).await, named("shop session=ana"));
    edge.console.refuses.store(true, Ordering::SeqCst);
    tokio::time::sleep(LIFETIME).await;
    assert_eq!(edge.ask("shop", "/", &[ANA]).await, 403);
}

#[tokio::test]
#[ignore = "needs root and Traefik; run make test"]
async fn for_an_app_with_a_sign_in_no_punctuation_disguises_a_removed_header() {
    let edge = Edge::start().await;
    let dynamic = file(&apps(&[]), "dynamic.yaml");
    let listed = dynamic["http"]["middlewares"]["strip"]["headers"]["customRequestHeaders"].as_object().unwrap();
    let mut names = BTreeSet::from_iter(listed.keys().map(|name| name.to_lowercase().replace(['-', '_', '.'], "~")));
    for mark in "!#$%&'*+^`|~".chars() {
        names.extend([format!("X{mark}Shpyrd_User"), format!("X-Shpyrd{mark}Roles")]);
    }
    names.extend(["api_key", "x~own"].map(String::from));
    let anonymous = Vec::from_iter(names.iter().map(|name| (name.as_str(), SHOWN)));
    let signed_in = [anonymous.as_slice(), &[ANA]].concat();

    let mut want = json!({"api_key": SHOWN, "x~own": SHOWN});
    assert_eq!(edge.ask("open", "/", &anonymous).await, want);
    assert_eq!(edge.questions("public", "/", &anonymous, want.clone()).await, 0);
    want["x-shpyrd-user"] = json!("shop session=ana");
    // Some of these are checked, and the others have a pass.
    assert!(edge.questions("shop", "/", &signed_in, want).await < 20);
}

#[tokio::test]
#[ignore = "needs root and Traefik; run make test"]
async fn questions_at_the_same_time_keep_their_connections() {
    let edge = Edge::start().await;
    for _ in 0..5 {
        assert_eq!(join_all((0..CROWD).map(|_| edge.ask("shop", "/together", &[]))).await, [403; CROWD]);
    }
    let connections = edge.console.connections.lock().unwrap().len();
    assert!(connections < 2 * CROWD, "{connections}");
}
