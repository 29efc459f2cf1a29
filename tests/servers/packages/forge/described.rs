//! GitHub and GitLab, as stand-ins that hold every request against the vendor's description.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use bko_forge::{Cache, Guard, Kind, Repository, State};
use bko_testkit::service::{Service, finish, program};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::{archived, checks, numbers, open, status};

const TOKEN: &str = "canary-token";
/// Its quota is two requests.
const SCARCE_TOKEN: &str = "canary-scarce";

struct StandIn(Service);

impl StandIn {
    fn start() -> Self {
        let mut service = Service::reserve([127, 0, 0, 1]).unwrap();
        let mut python = Command::new("/usr/bin/python3");
        python.arg(service.write("server.py", include_str!("server.py")).unwrap());
        python.arg(service.address().port().to_string()).arg(program("github-openapi-24.0.0.json").get_program());
        service.start(&python).unwrap();
        Self(service)
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}/{path}", self.0.address())
    }

    fn state(&self) -> Value {
        let state = finish(Command::new("curl").args(["-sS", "--noproxy", "*", &self.url("state")])).unwrap();
        serde_json::from_str(&state).unwrap()
    }
}

impl Drop for StandIn {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.0.log());
        }
    }
}

#[tokio::test]
async fn requests_follow_the_openapi_of_github() {
    let wanted = ["bko/shop Success", "ci Success", "test Pending"];
    all_is_asked_of(Kind::GitHub, &wanted, &["pending", "pending", "error", "success"]).await;
}

#[tokio::test]
async fn requests_follow_the_documentation_of_gitlab() {
    all_is_asked_of(Kind::GitLab, &["bko/shop Success", "ci Success"], &["pending", "canceled", "success"]).await;
}

async fn all_is_asked_of(kind: Kind, wanted: &[&str], states: &[&str]) {
    let server = StandIn::start();
    let repository = &open(kind, &server.url("team/shop.git"), TOKEN).await;
    let [base, middle, head, of_fork] = ["a", "b", "c", "2"].map(|digit| digit.repeat(40));
    assert_eq!(repository.default_branch().await.unwrap(), "main");

    // A page holds one request, so the first is beyond those that are read. The third is closed.
    assert_eq!(numbers(repository, &[]).await, [2, 4, 5]);
    assert_eq!(numbers(repository, &[1, 3, 4, 9]).await, [1, 2, 4, 5]);
    let [own, fork] = [repository.request(1).await, repository.request(2).await].map(|it| it.unwrap().unwrap());
    assert_eq!((own.from_fork, fork.from_fork, &fork.head, &*fork.branch), (false, true, &of_fork, "topic-2"));
    assert_eq!(repository.changed_by(1).await.unwrap().unwrap(), ["api/b", "web/new", "web/old"]);
    assert_eq!(archived(repository, &of_fork, 1000).await.unwrap(), of_fork);

    let commit = repository.commit(&of_fork).await.unwrap();
    assert_eq!((&commit.id, &*commit.subject, &*commit.author), (&of_fork, "Subject", "Ada"));

    let forward = repository.compare(&base, &head).await.unwrap().unwrap();
    assert_eq!(forward.commits.iter().map(|commit| &commit.id).collect::<Vec<_>>(), [&head, &middle]);
    assert_eq!((forward.total, &*forward.commits[0].subject), (2, "Subject"));
    assert_eq!(forward.paths.unwrap(), ["api/b", "web/new", "web/old"]);
    let forced = repository.compare(&of_fork, &head).await.unwrap().unwrap();
    assert_eq!((forced.is_forward, forced.paths), (false, None));
    assert_eq!(repository.compare(&"0".repeat(40), &head).await, Ok(None));

    let long = "x".repeat(500);
    let steps = [(State::Pending, "waits"), (State::Pending, &*long), (State::Cancelled, ""), (State::Success, "live")];
    for (state, description) in steps.into_iter().flat_map(|step| [step, step]) {
        repository.set_status(&head, &status(state, description)).await.unwrap();
    }
    assert_eq!(checks(repository, &head).await, wanted);
    for markdown in ["builds", "live", "live"] {
        repository.comment(1, "key", markdown).await.unwrap();
    }
    for secret in ["old", "new"] {
        repository.register_hook("https://console.example/hook", secret).await.unwrap();
    }
    let state = server.state();
    let column = |list: &str, field: &str| -> Value {
        state[list].as_array().unwrap().iter().map(|item| item[field].clone()).collect()
    };
    assert_eq!(column("statuses", "state"), json!([&["pending", "success"][..], states].concat()));
    assert_eq!(column("comments", "edits"), json!([0, 1]));
    assert_eq!(column("hooks", "secret"), json!(["of another", "new"]));

    repository.set_status(&of_fork, &status(State::Success, "live")).await.unwrap();
    repository.remove_hook("https://console.example/hook").await.unwrap();
    assert_eq!(server.state()["hooks"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn of_a_bad_answer_a_tenant_learns_the_status_alone() {
    let server = StandIn::start();
    for (name, token, words, is_temporary) in [
        ("shop", "expired", "the token is wrong or has expired", false),
        ("moved", TOKEN, "301 Moved Permanently", false),
        ("page", TOKEN, "does not respond like a GitHub server", false),
        ("huge", TOKEN, "more than 8 MiB", false),
        ("down", TOKEN, "503 Service Unavailable", true),
        ("limited", TOKEN, "limits requests", true),
        ("secondary", TOKEN, "limits requests", true),
    ] {
        let repository = open(Kind::GitHub, &server.url(&format!("team/{name}")), token).await;
        let trouble = repository.open_requests(&[1]).await.unwrap_err();
        assert!(trouble.to_string().contains(words) && !format!("{trouble:?}").contains("canary"), "{trouble}");
        assert_eq!(trouble.is_temporary, is_temporary, "{name}");
    }
    let page = open(Kind::GitHub, &server.url("team/page"), TOKEN).await;
    assert!(archived(&page, &"a".repeat(40), 1000).await.unwrap_err().message.contains("does not respond like"));
    assert_eq!(server.state()["followed"], 0);

    let closed = Repository::open(Kind::GitHub, &server.url("team/shop"), TOKEN, b"", &Guard::default()).await;
    assert!(closed.is_err_and(|trouble| trouble.hint.contains("apps.credentials.allowedNetworks")));
}

#[tokio::test]
async fn answers_and_rate_limits_are_shared_only_by_one_token() {
    let (server, second) = (StandIn::start(), Arc::new(AtomicI64::new(0)));
    let shown = second.clone();
    let cache = Arc::new(Cache::with_clock(move || Timestamp::from_second(shown.load(Ordering::SeqCst)).unwrap()));
    let url = server.url("team/shop");
    let shop = async |kind: Kind, token: &str| open(kind, &url, token).await.with_cache(cache.clone());
    for token in [TOKEN, TOKEN, SCARCE_TOKEN, SCARCE_TOKEN] {
        assert_eq!(shop(Kind::GitHub, token).await.default_branch().await.unwrap(), "main");
    }
    assert_eq!(server.state()["used"], json!({TOKEN: 1, SCARCE_TOKEN: 1}));
    assert!(shop(Kind::GitHub, "expired").await.default_branch().await.is_err());

    // This request is the last of the quota. After it, one is sent only when the forge's half hour is over.
    shop(Kind::GitHub, SCARCE_TOKEN).await.request(1).await.unwrap();
    let commit = "a".repeat(40);
    for (kind, now, requests, until) in
        [(Kind::GitHub, 1700, 5, "T00:30"), (Kind::GitHub, 1830, 6, "T01:00"), (Kind::GitLab, 3690, 7, "T01:31")]
    {
        second.store(now, Ordering::SeqCst);
        let repository = shop(kind, SCARCE_TOKEN).await;
        let trouble = repository.compare(&commit, &commit).await.unwrap_err();
        assert!(trouble.is_rate_limit() && trouble.message.contains(until), "{trouble}");
        assert_eq!(archived(&repository, &commit, 1000).await, Err(trouble));
        assert_eq!(server.state()["requests"], requests);
    }
    shop(Kind::GitHub, TOKEN).await.default_branch().await.unwrap();
}

#[tokio::test]
async fn an_advisory_status_joins_a_pipeline_of_gitlab_only_as_a_success() {
    let (server, commit) = (StandIn::start(), "b".repeat(40));
    let gitlab = open(Kind::GitLab, &server.url("team/shop"), TOKEN).await;
    for state in [State::Pending, State::Failure] {
        gitlab.set_advisory_status(&commit, &status(state, "")).await.unwrap();
    }
    assert!(checks(&gitlab, &commit).await.is_empty());

    for state in [State::Success, State::Failure] {
        gitlab.set_advisory_status(&commit, &status(state, "")).await.unwrap();
    }
    assert_eq!(checks(&gitlab, &commit).await, ["bko/shop Success"]);

    let (github, commit) = (open(Kind::GitHub, &server.url("team/shop"), TOKEN).await, "a".repeat(40));
    github.set_advisory_status(&commit, &status(State::Failure, "")).await.unwrap();
    assert_eq!(checks(&github, &commit).await[0], "bko/shop Failure");
}
