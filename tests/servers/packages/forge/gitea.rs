//! A real Gitea, and real Git.

use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use anyhow::{Context as _, ensure};
use bko_forge::{Kind, Repository, Request, State, is_signed};
use bko_testkit::gitea::{Gitea, PASSWORD, USER};
use bko_testkit::service::finish;
use bko_testkit::{DEADLINE, eventually};
use http::{HeaderMap, HeaderName};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::{archived, checks, numbers, open, status};

static GITEA: LazyLock<Gitea> =
    LazyLock::new(|| Gitea::start_calling(Ipv4Addr::LOCALHOST, "127.0.0.1", Path::new("/dev/null")).unwrap());

/// Gitea learns of a push in the background.
async fn api(method: &str, path: &str, body: Value) -> Value {
    let call = async || {
        let (status, answer) = GITEA.api(method, path, body.clone()).await?;
        ensure!(status < 300, "{status} {answer}");
        Ok(answer)
    };
    eventually(&format!("{method} {path}"), call).await.unwrap()
}

/// A private repository with one commit, and its clone.
struct Hosted {
    folder: TempDir,
    name: &'static str,
    /// With a token that has only the scopes that the manual names.
    repository: Repository,
}

impl Hosted {
    async fn new(name: &'static str) -> Self {
        api("POST", "user/repos", json!({"name": name, "private": true, "default_branch": "main"})).await;
        let repository = with_scopes(name, &["write:repository", "write:issue"]).await;
        let hosted = Self { folder: tempfile::tempdir().unwrap(), name, repository };
        hosted.sh(&format!(
            "git init -qb main; git config user.name Ada; git config user.email ada@example.com
             git remote add origin {}; echo old >old; git add .; git commit -qm begin; git push -q origin main",
            remote(USER, name)
        ));
        hosted.api("GET", "pulls", Value::Null).await;
        hosted
    }

    fn sh(&self, script: &str) -> String {
        let mut sh = Command::new("sh");
        sh.args(["-ec", script]).current_dir(self.folder.path()).env("GIT_CONFIG_GLOBAL", "/dev/null");
        finish(&mut sh).unwrap().trim().to_owned()
    }

    /// Commits what a script changes, pushes it, and returns the hash.
    fn push(&self, script: &str, subject: &str, whither: &str) -> String {
        self.sh(&format!("{script}; git add -A; git commit -qm {subject} -m body; git push -qf {whither}"));
        self.sh("git rev-parse HEAD")
    }

    async fn api(&self, method: &str, path: &str, body: Value) -> Value {
        api(method, &format!("repos/{USER}/{}/{path}", self.name), body).await
    }

    async fn propose(&self, head: &str) {
        self.api("POST", "pulls", json!({"head": head, "base": "main", "title": "<b>new</b>"})).await;
    }

    async fn request(&self, number: u64) -> Request {
        let look = async || self.repository.request(number).await?.context("not open");
        eventually("the request is open", look).await.unwrap()
    }
}

fn remote(owner: &str, name: &str) -> String {
    format!("http://{USER}:{PASSWORD}@{}/{owner}/{name}.git", GITEA.host())
}

async fn with_scopes(name: &str, scopes: &[&str]) -> Repository {
    let token = json!({"name": format!("{name} {scopes:?}"), "scopes": scopes});
    let token = api("POST", &format!("users/{USER}/tokens"), token).await;
    open(Kind::Gitea, &format!("{}/{USER}/{name}.git", GITEA.url()), token["sha1"].as_str().unwrap()).await
}

#[tokio::test]
async fn requests_tell_their_heads_and_whether_a_stranger_wrote_them() {
    let hosted = Hosted::new("requests").await;
    let repository = &hosted.repository;
    assert_eq!(repository.default_branch().await.unwrap(), "main");
    api("POST", "orgs", json!({"username": "strangers"})).await;
    hosted.api("POST", "forks", json!({"organization": "strangers"})).await;

    let branch = "a$(id)<b>`|";
    let own = hosted.push("git mv old new", "own", &format!("origin 'HEAD:refs/heads/{branch}'"));
    hosted.propose(branch).await;
    let to_fork = format!("{} HEAD:refs/heads/theirs", remote("strangers", "requests"));
    let theirs = hosted.push("echo of-the-fork >added", "theirs", &to_fork);
    hosted.propose("strangers:theirs").await;
    let branchless = hosted.push("touch more", "agit", "origin HEAD:refs/for/main/topic");
    hosted.request(3).await;

    let open = repository.open_requests(&[]).await.unwrap();
    let seen: Vec<_> = open.iter().map(|request| (request.number, &request.head, request.from_fork)).collect();
    assert_eq!(seen, [(1, &own, false), (2, &theirs, true), (3, &branchless, true)]);
    let first = &open[0];
    assert_eq!([&first.branch, &first.base, &first.title, &first.author], [branch, "main", "<b>new</b>", USER]);
    assert_eq!(repository.changed_by(1).await.unwrap().unwrap(), ["new", "old"]);

    let files = archived(repository, &theirs, 1 << 20).await.unwrap();
    assert!(files.contains("requests/added") && files.contains("of-the-fork"));
    let trouble = archived(repository, &theirs, 10).await.unwrap_err();
    assert!(trouble.message.contains("more than 10 bytes") && !trouble.is_temporary, "{trouble}");
    repository.set_status(&theirs, &status(State::Success, "live")).await.unwrap();
    assert_eq!(checks(repository, &theirs).await, ["bko/shop Success"]);

    hosted.api("PATCH", "pulls/1", json!({"state": "closed"})).await;
    assert_eq!(numbers(repository, &[1, 2, 99]).await, [2, 3]);

    // Gitea answers 404 for a repository that it hides, which must not read as "all are closed".
    let hidden = super::open(Kind::Gitea, &format!("{}/{USER}/requests", GITEA.url()), "").await;
    assert!(hidden.open_requests(&[2]).await.is_err() && hidden.request(2).await.is_err());
}

#[tokio::test]
#[ignore = "make test-full PART=variants"]
async fn in_variants_paths_between_commits_are_known_unless_history_was_rewritten() {
    let hosted = Hosted::new("commits").await;
    let first = hosted.sh("git rev-parse HEAD");
    let second = hosted.push("mkdir web; git mv old 'web/n ü'", "second", "origin main");
    let third = hosted.push("touch third", "third", "origin main");
    let compare = async |base: &str, head: &str| hosted.repository.compare(base, head).await.unwrap();

    let forward = compare(&first, &third).await.unwrap();
    let commits: Vec<_> = forward.commits.iter().map(|it| (&it.id, &*it.subject, &*it.author)).collect();
    assert_eq!((commits, forward.total), (vec![(&third, "third", "Ada"), (&second, "second", "Ada")], 2));
    assert_eq!(forward.commits[0].time.to_string(), hosted.sh("git log -1 --format=%ct"));
    assert_eq!(hosted.repository.commit(&third).await.unwrap(), forward.commits[0]);
    assert_eq!(forward.paths.unwrap(), ["old", "third", "web/n ü"]);
    assert_eq!(compare(&third, &third).await.unwrap().paths, Some(Vec::new()));

    let rewritten = hosted.push("git reset -q --hard HEAD~; touch other", "other", "origin main");
    for head in [&rewritten, &first] {
        let found = compare(&third, head).await.unwrap();
        assert_eq!((found.is_forward, found.paths), (false, None));
    }
    assert_eq!(compare(&"1".repeat(40), &rewritten).await, None);

    let merge = "git switch -qc side HEAD~; touch side; git add .; git commit -qm side; git switch -q main
                 git merge -q --no-ff --no-commit side; touch only-in-the-merge";
    let merged = hosted.push(merge, "merge", "origin main");
    assert_eq!(compare(&rewritten, &merged).await.unwrap().paths.unwrap(), ["only-in-the-merge", "side"]);
}

#[tokio::test]
#[ignore = "make test-full PART=variants"]
async fn in_variants_a_status_and_the_comment_are_written_once_for_each_change() {
    let hosted = Hosted::new("results").await;
    let (repository, head) = (&hosted.repository, hosted.push("touch new", "new", "origin HEAD:refs/heads/topic"));
    assert!(checks(repository, &head).await.is_empty());
    for (state, description) in [(State::Pending, "builds"), (State::Pending, "builds"), (State::Failure, "a\nb")] {
        repository.set_status(&head, &status(state, description)).await.unwrap();
    }
    let written = hosted.api("GET", &format!("statuses/{head}?sort=oldest"), Value::Null).await;
    let mut written: Vec<_> = written.as_array().unwrap().iter().map(|it| it["description"].as_str()).collect();
    written.sort();
    assert_eq!(written, [Some("a b"), Some("builds")]);

    // More than a page holds.
    for job in 0..51 {
        hosted
            .api("POST", &format!("statuses/{head}"), json!({"context": format!("ci/{job}"), "state": "pending"}))
            .await;
    }
    let all = checks(repository, &head).await;
    assert_eq!((all.len(), &*all[0], &*all[1]), (52, "bko/shop Failure", "ci/0 Pending"));

    hosted.propose("topic").await;
    repository.comment(1, "key", "builds").await.unwrap();
    let ours = hosted.api("GET", "issues/1/comments", Value::Null).await[0]["body"].clone();
    hosted.api("POST", "issues/1/comments", json!({"body": ours})).await;
    for (key, markdown) in [("key", "live"), ("key", "live\n"), ("of another app", "sleeps")] {
        repository.comment(1, key, markdown).await.unwrap();
    }
    let comments = hosted.api("GET", "issues/1/comments", Value::Null).await;
    let said = comments.as_array().unwrap().iter().map(|it| it["body"].as_str().unwrap().lines().last().unwrap());
    assert_eq!(said.collect::<Vec<_>>(), ["live", "builds", "sleeps"]);

    let trouble = with_scopes("results", &["write:repository"]).await.comment(1, "key", "gone").await.unwrap_err();
    assert_eq!((&*trouble.hint, trouble.is_temporary), ("the token needs the scope \"write:issue\"", false));
}

/// The next webhook of this event, whose signature is checked on the way.
async fn delivered(listener: &TcpListener, event: &str) {
    loop {
        let mut stream = BufReader::new(listener.accept().await.unwrap().0);
        let (mut headers, mut line) = (HeaderMap::new(), String::new());
        while stream.read_line(&mut line).await.unwrap() > "\r\n".len() {
            if let Some((name, value)) = line.trim_end().split_once(": ") {
                headers.insert(name.parse::<HeaderName>().unwrap(), value.parse().unwrap());
            }
            line.clear();
        }
        let mut body = vec![0; headers["content-length"].to_str().unwrap().parse().unwrap()];
        stream.read_exact(&mut body).await.unwrap();
        stream.write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n").await.unwrap();
        assert!(is_signed("new", &headers, &body) && !is_signed("old", &headers, &body), "{headers:?}");
        if headers["x-gitea-event"] == event {
            return;
        }
    }
}

#[tokio::test]
#[ignore = "make test-full PART=variants"]
async fn in_variants_the_webhook_is_signed_with_its_newest_secret_and_leaves_others_alone() {
    let hosted = Hosted::new("hooks").await;
    let (repository, listener) = (&hosted.repository, TcpListener::bind("127.0.0.1:0").await.unwrap());
    let url = format!("http://{}/api/hooks/shop", listener.local_addr().unwrap());
    let other = json!({"url": format!("{url}-other"), "content_type": "json"});
    hosted.api("POST", "hooks", json!({"type": "gitea", "active": false, "config": other})).await;
    // The first push may still be on its way, so the old secret is on a hook that is never called.
    let old = json!({"url": url, "content_type": "json", "secret": "old"});
    hosted.api("POST", "hooks", json!({"type": "gitea", "active": false, "config": old})).await;
    repository.register_hook(&url, "new").await.unwrap();
    let count = async || hosted.api("GET", "hooks", Value::Null).await.as_array().unwrap().len();
    assert_eq!(count().await, 2);

    let arrives = async |event: &str| tokio::time::timeout(DEADLINE, delivered(&listener, event)).await.expect(event);
    let head = hosted.push("touch new", "new", "origin HEAD:refs/heads/topic");
    arrives("push").await;
    hosted.propose("topic").await;
    arrives("pull_request").await;
    repository.set_status(&head, &status(State::Success, "live")).await.unwrap();
    arrives("status").await;

    for _ in 0..2 {
        repository.remove_hook(&url).await.unwrap();
        assert_eq!(count().await, 1);
    }
}
