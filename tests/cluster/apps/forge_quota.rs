//! What ten apps of one repository cost at GitHub. The controller is real, and GitHub is played.
//!
//! Time is counted in polls: an app that waits for checks reads them four times a minute, so the test makes it read as
//! often for each minute that it plays. The test also stands in for the console, with its real filter of webhooks.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Result, ensure};
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use bko_apps_core::api::{App, annotation};
use bko_apps_core::connection::webhook_concerns;
use bko_apps_core::credentials::{self, CredentialKind, Login};
use bko_testkit::{Cluster, Test, eventually, test};
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use bko_testkit::apps::project::{Project, text, token};

const APPS: usize = 10;
const HOURLY_QUOTA: usize = 5000;
const POLLS_PER_MINUTE: usize = 4;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    // Their builds take the only turn.
    vec![
        test!(ten_waiting_apps_use_under_a_fifth_of_the_quota).variant().serial(),
        test!(ten_waiting_apps_with_ten_tokens_use_under_a_fifth_of_the_quota)
            .serial()
            .variant()
            .limit(Duration::from_secs(900)),
    ]
}

async fn ten_waiting_apps_use_under_a_fifth_of_the_quota(cluster: Arc<Cluster>) -> Result<()> {
    Box::pin(measure(&cluster, 1, 5)).await
}

async fn ten_waiting_apps_with_ten_tokens_use_under_a_fifth_of_the_quota(cluster: Arc<Cluster>) -> Result<()> {
    Box::pin(measure(&cluster, APPS, 60)).await
}

/// All tokens belong to one user, so they share a quota.
#[derive(Default)]
struct GitHub {
    head: String,
    changed_file: &'static str,
    running_check: usize,
    is_limited: bool,
    /// Reads of the branch, with which each poll begins. They use Git's protocol, which is outside the quota.
    polls: usize,
    charged: usize,
    not_modified: usize,
}

impl GitHub {
    fn push(&mut self, digit: &str, file: &'static str) {
        (self.head, self.changed_file) = (digit.repeat(40), file);
    }

    fn answer(&mut self, method: &Method, path: &str, headers: &HeaderMap) -> Response {
        if path.ends_with("/info/refs") {
            self.polls += 1;
            return format!("001e# service=git-upload-pack\n0000003d{} refs/heads/main\n0000", self.head)
                .into_response();
        }
        if self.is_limited {
            return (StatusCode::FORBIDDEN, [("retry-after", "1")]).into_response();
        }
        let body = if path.ends_with("/check-runs") {
            json!({"check_runs": [{"name": format!("job-{}", self.running_check), "status": "in_progress"}]})
        } else if path.contains("/compare/") {
            json!({"status": "ahead", "commits": [], "files": [{"filename": self.changed_file}]})
        } else {
            json!({"statuses": []})
        };
        let token = headers["authorization"].to_str().unwrap();
        let etag = format!("W/\"{}\"", hex::encode(Sha256::digest(format!("{token}{body}"))));
        if *method == Method::GET && headers.get("if-none-match").is_some_and(|sent| sent == etag.as_str()) {
            self.not_modified += 1;
            return StatusCode::NOT_MODIFIED.into_response();
        }
        self.charged += 1;
        ([("etag", etag)], body.to_string()).into_response()
    }
}

async fn measure(cluster: &Cluster, tokens: usize, minutes: usize) -> Result<()> {
    let github = Arc::new(Mutex::new(GitHub { head: "a".repeat(40), ..GitHub::default() }));
    let served = github.clone();
    let answer = move |method: Method, uri: Uri, headers: HeaderMap, _body: String| {
        std::future::ready(served.lock().unwrap().answer(&method, uri.path(), &headers))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/team/all.git", listener.local_addr()?);
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
    let mut apps = Vec::new();
    for number in 0..APPS {
        apps.push(Project::create(cluster, &format!("quota{tokens}x{number}")).await?);
    }
    let story = async {
        for (number, app) in apps.iter().enumerate() {
            connect(app, &url, format!("canary-{}", number % tokens)).await?;
        }
        wait_for_checks(&github, &apps, minutes).await?;
        let GitHub { charged, not_modified, .. } = *github.lock().unwrap();
        let hourly = charged * 60 / minutes;
        eprintln!(
            "{APPS} apps with {tokens} token(s) use {hourly} of {HOURLY_QUOTA} requests an hour \
             ({charged} charged and {not_modified} free in {minutes} played minutes)"
        );
        ensure!(hourly < HOURLY_QUOTA / 5, "the apps use {hourly} requests an hour");
        push_at_the_limit(&github, &apps).await
    };
    let outcome = Box::pin(story).await;
    for app in &apps {
        app.delete("App", &app.name).await?;
    }
    outcome
}

async fn connect(app: &Project, url: &str, token: String) -> Result<()> {
    let (kind, server, mut secret) = (CredentialKind::Git, credentials::origin(url), Secret::default());
    credentials::write(&mut secret, &[Login { kind, server, username: "u".into(), token, set_at: None, set_by: None }]);
    app.put("Secret", credentials::SECRET, json!(secret)).await?;
    let source = json!({"git": {"url": url, "revision": "main"}, "subPath": "web"});
    let connection = json!({"forge": "github", "url": url, "branch": "main", "waitForChecks": true});
    app.deploy(json!({"source": source, "connection": connection})).await?;
    app.until("App", &app.name, "/status/latestBuild", json!(1)).await.map(drop)
}

/// Each minute one check ends and the next begins, and three webhooks report something else.
async fn wait_for_checks(github: &Mutex<GitHub>, apps: &[Project], minutes: usize) -> Result<()> {
    github.lock().unwrap().push("b", "web/index.js");
    all_say(apps, "\"job-0\"").await?;
    let completed = |digit: &str| json!({"check_run": {"head_sha": digit.repeat(40), "status": "completed"}});
    let webhooks = [
        ("check_run", completed("b")),
        ("check_run", completed("f")),
        ("push", json!({"ref": "refs/heads/topic"})),
        ("status", json!({"sha": "b".repeat(40), "context": "bko/other", "state": "success"})),
    ];
    for minute in 1..=minutes {
        for _ in 0..POLLS_PER_MINUTE {
            poll(github, apps).await?;
        }
        github.lock().unwrap().running_check = minute;
        for app in apps {
            deliver(app, &webhooks).await?;
        }
        all_say(apps, &format!("\"job-{minute}\"")).await?;
    }
    Ok(())
}

/// A push that changes no app waits for the end of the limit, and builds nothing.
async fn push_at_the_limit(github: &Mutex<GitHub>, apps: &[Project]) -> Result<()> {
    github.lock().unwrap().is_limited = true;
    github.lock().unwrap().push("c", "README.md");
    all_say(apps, "cannot list the changes of commit ccccccc yet: rate limit: 127.0.0.1 limits requests").await?;
    github.lock().unwrap().is_limited = false;
    all_say(apps, "the commit does not change the app's files").await
}

async fn poll(github: &Mutex<GitHub>, apps: &[Project]) -> Result<()> {
    let wanted = github.lock().unwrap().polls + APPS;
    for app in apps {
        notify(app).await?;
    }
    let look = async || {
        ensure!(github.lock().unwrap().polls >= wanted, "some have not");
        Ok(())
    };
    eventually("the apps have polled", look).await
}

async fn deliver(app: &Project, webhooks: &[(&str, Value)]) -> Result<()> {
    let stored: App = serde_json::from_value(app.get("App", &app.name).await?)?;
    for (event, body) in webhooks {
        if webhook_concerns(&stored, event, body.to_string().as_bytes()) {
            notify(app).await?;
        }
    }
    Ok(())
}

/// Makes the controller read the branch and its checks now.
async fn notify(app: &Project) -> Result<()> {
    let patch = json!({"metadata": {"annotations": {annotation::NOTIFIED_AT: token()}}});
    app.patch("App", &app.name, patch).await.map(drop)
}

async fn all_say(apps: &[Project], words: &str) -> Result<()> {
    for app in apps {
        let look = async || {
            let status = app.get("App", &app.name).await?["status"].take();
            ensure!(text(&status["connection"]["message"]).contains(words) && status["latestBuild"] == 1, "{status}");
            Ok(())
        };
        app.explained(eventually(&format!("{} says {words}", app.name), look).await)?;
    }
    Ok(())
}
