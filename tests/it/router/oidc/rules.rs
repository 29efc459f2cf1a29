//! What an identity may do: one repository, its forks, and no more.

use std::net::{IpAddr, SocketAddr};

use axum::body::Body;
use axum::http::Request;
use bko_farm::route::{Arrival, Auth, Config, RateLimit, Secret};
use bko_farm_core::identity::config::Sources;
use bko_farm_core::key::Project;
use bko_farm_core::provisioner::ProvisionError;
use bko_testkit::issuer::{Issuer, Key, now};
use serde_json::{Value, json};
use tokio::time::Instant;
use tower::ServiceExt;

use super::{Api, patient, providers, why};
use crate::router::memory::Step;
use crate::router::{SHOP, SHOP_KEY, call, open, tokens};

struct Jobs {
    issuer: Issuer,
    key: Key,
}

impl Jobs {
    async fn new() -> Self {
        let key = Key::curve("k1", "ES256");
        Self { issuer: Issuer::start(&[&key]).await, key }
    }

    fn token(&self, others: &Value) -> String {
        self.key.token(&self.issuer.claims(others))
    }

    fn sources(&self) -> Sources {
        providers(&json!([self.issuer.provider("github")]))
    }

    async fn api(&self, config: Config, sources: Sources) -> Api {
        let api = Api::with(config, sources, patient()).await;
        api.until_known(&self.issuer.url).await;
        api
    }
}

fn complete(key: &str, id: &Value) -> String {
    json!({"key": key, "buildId": id}).to_string()
}

#[tokio::test]
async fn the_tokens_repository_counts_and_the_bodys_does_not() {
    let jobs = Jobs::new().await;
    let api = jobs.api(open(), jobs.sources()).await;
    let push = jobs.token(&json!({}));
    for body in [
        r#"{"repo":"github.com/victim/secret","arch":"amd64"}"#,
        r#"{"arch":"amd64"}"#,
        r#"{"repo":"not a \u0001 repo","arch":"amd64"}"#,
        r#"{"repo":"github.com/acme/shop","arch":"amd64","untrusted":false}"#,
    ] {
        for path in ["/route", "/prewarm"] {
            assert_eq!(api.post(path, &push, body).await.json()["key"], SHOP_KEY, "{path} {body}");
        }
    }
    assert_eq!(api.memory.seen().projects.keys().collect::<Vec<_>>(), [SHOP_KEY], "no victim is even created");
    let answer = api.post("/route", &push, r#"{"repo":7,"arch":"amd64"}"#).await;
    assert_eq!(
        (answer.status.as_u16(), answer.body.as_str()),
        (400, "bad request: repo must be a string, not a number\n")
    );
}

#[tokio::test]
async fn code_of_a_pull_request_gets_a_fork_of_its_own() {
    let jobs = Jobs::new().await;
    let api = jobs.api(open(), jobs.sources()).await;
    let trusting = Sources { trust_events: vec!["issue_comment".to_owned()], ..jobs.sources() };
    let trusting = jobs.api(open(), trusting).await;
    let trusted_body = r#"{"arch":"amd64","untrusted":false}"#;
    let fork = |number: &str| format!("fork{number}{SHOP_KEY}");
    for (claims, body, want) in [
        (json!({"event_name": null}), trusted_body, fork("")),
        (json!({"ref": "refs/pull/7/merge", "event_name": "pull_request"}), trusted_body, fork("7-")),
        (json!({"ref": "refs/pull/8/merge", "event_name": "pull_request"}), trusted_body, fork("8-")),
        (json!({"ref": "refs/pull/x/merge"}), trusted_body, fork("")),
        (json!({"event_name": "pull_request_target"}), trusted_body, fork("")),
        (json!({"event_name": "issue_comment"}), trusted_body, fork("")),
        (json!({"event_name": "workflow_run"}), trusted_body, fork("")),
        (json!({"ref": null}), trusted_body, fork("")),
        (json!({}), r#"{"arch":"amd64","untrusted":true}"#, fork("")),
        (json!({}), trusted_body, SHOP_KEY.to_owned()),
    ] {
        assert_eq!(api.post("/route", &jobs.token(&claims), body).await.json()["key"], want, "{claims} {body}");
    }
    let comment = jobs.token(&json!({"event_name": "issue_comment"}));
    assert_eq!(trusting.post("/route", &comment, trusted_body).await.json()["key"], SHOP_KEY);
}

#[tokio::test]
async fn unreviewed_code_neither_wakes_the_project_nor_learns_of_it() {
    let jobs = Jobs::new().await;
    let Auth { token, .. } = tokens().auth;
    let api = jobs.api(Config { auth: Auth { token, ..Auth::default() }, ..open() }, jobs.sources()).await;
    let pull = jobs.token(&json!({"ref": "refs/pull/9/merge", "event_name": "pull_request"}));
    let fork = format!("fork9-{SHOP_KEY}");
    // Its own fork, and nothing of the project: not even that there is none.
    let untrusted = r#"{"repo":"github.com/acme/shop","arch":"amd64","untrusted":true}"#;
    for (token, body, key) in [
        (pull.as_str(), SHOP, fork.clone()),
        (pull.as_str(), r#"{"arch":"amd64","untrusted":false}"#, fork.clone()),
        ("s3cret", untrusted, format!("fork{SHOP_KEY}")),
    ] {
        let prewarmed = api.post("/prewarm", token, body).await;
        assert_eq!((prewarmed.status.as_u16(), &prewarmed.json()["key"]), (202, &json!(key)), "{body}");
        assert!(!prewarmed.body.contains(&format!("buildkitd-{SHOP_KEY}")), "{}", prewarmed.body);
    }
    assert!(!api.memory.seen().projects.contains_key(SHOP_KEY), "the project is not even made");
    let complete_canonical = complete(SHOP_KEY, &json!("0123456789abcdef"));
    assert_eq!(api.post("/complete", &pull, &complete_canonical).await.status, 403, "no such project yet");

    let own = jobs.token(&json!({}));
    assert_eq!(api.route(&own).await.json()["key"], SHOP_KEY);
    let before = api.memory.seen().projects[SHOP_KEY].touched;
    assert_eq!(api.post("/prewarm", &pull, SHOP).await.json()["key"], json!(fork));
    assert_eq!(api.memory.seen().projects[SHOP_KEY].touched, before);
    assert_eq!(api.memory.seen().projects[&fork].touched, 3);
    assert_eq!(api.post("/complete", &pull, &complete_canonical).await.status, 403, "and now");

    let get = async |path: &str, token: &str| {
        let bearer = format!("Bearer {token}");
        call(&api.router, "GET", path, &[("authorization", &bearer)], "").await
    };
    let keys = async |token: &str| {
        let page = get("/projects", token).await.json();
        page["projects"].as_array().unwrap().iter().map(|p| p["key"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    let shared = format!("fork{SHOP_KEY}");
    assert_eq!(keys(&pull).await, [fork.clone(), shared.clone()]);
    assert_eq!(keys(&own).await, [fork.clone(), shared.clone(), SHOP_KEY.to_owned()]);
    let other = jobs.token(&json!({"ref": "refs/pull/8/merge"}));
    assert_eq!(keys(&other).await, [shared], "nor of another pull request");
    for (token, key, status) in
        [(&pull, SHOP_KEY, 404), (&pull, fork.as_str(), 200), (&other, fork.as_str(), 404), (&own, SHOP_KEY, 200)]
    {
        assert_eq!(get(&format!("/projects/{key}"), token).await.status, status, "{key}");
    }

    // Where forks are not isolated there is nothing for it.
    api.memory.fail(Step::Ensure, || ProvisionError::Forbidden("untrusted builds are not isolated here".to_owned()));
    for path in ["/prewarm", "/route"] {
        let refused = api.post(path, &pull, SHOP).await;
        assert_eq!((refused.status.as_u16(), refused.body.as_str()), (403, "untrusted builds are not isolated here\n"));
    }
}

#[tokio::test]
async fn an_event_that_nobody_has_listed_is_untrusted() {
    let jobs = Jobs::new().await;
    let api = jobs.api(open(), jobs.sources()).await;
    let exempt = Sources { trust_events: vec!["deployment".to_owned()], ..jobs.sources() };
    let exempt = jobs.api(open(), exempt).await;
    let fork = format!("fork{SHOP_KEY}");
    for event in [json!(null), json!(["push"]), json!(7), json!(""), json!("issues"), json!("discussion_comment")] {
        // The issuer takes a claim away that is null here; as a text it stays.
        let answer = api.route(&jobs.token(&json!({"event_name": event}))).await;
        assert_eq!(answer.json()["key"], json!(fork), "{event}");
    }
    for event in ["push", "workflow_dispatch", "schedule", "release", "merge_group", "repository_dispatch", "create"] {
        let answer = api.route(&jobs.token(&json!({"event_name": event}))).await;
        assert_eq!(answer.json()["key"], SHOP_KEY, "{event}");
    }
    let deployment = jobs.token(&json!({"event_name": "deployment"}));
    assert_eq!(api.route(&deployment).await.json()["key"], json!(fork));
    assert_eq!(exempt.route(&deployment).await.json()["key"], SHOP_KEY);
}

#[tokio::test]
async fn what_the_allowlist_saw_is_what_becomes_the_key() {
    let jobs = Jobs::new().await;
    let provider = json!({
        "type": "acme", "issuer": jobs.issuer.url, "host": "git.acme.example", "repoClaim": "repository",
        "caFile": jobs.issuer.ca_file.path(),
    });
    let api = jobs.api(open(), providers(&json!([provider]))).await;
    let mut allowing = provider;
    allowing["allowNonAscii"] = true.into();
    let allowing = jobs.api(open(), providers(&json!([allowing]))).await;
    let token = |repo: &str| jobs.token(&json!({"repository": repo}));
    let kit = api.route(&token("team/kit")).await.json()["key"].clone();
    assert_eq!(kit, Project::new("git.acme.example/team/kit", "", "", "amd64", false).unwrap().key().as_str());
    for repo in ["team/\u{212a}it", "team/kit.git", "team/kit.git.git", "team/kit/.git", "team/k\u{131}t"] {
        for (api, allows) in [(&api, false), (&allowing, repo.ends_with("\u{131}t"))] {
            let answer = api.route(&token(repo)).await;
            assert_eq!(answer.status, if allows { 200 } else { 401 }, "{repo} {answer:?}");
            assert!(!answer.body.contains(kit.as_str().unwrap()), "{repo}");
        }
    }
    assert_eq!(
        why(&api.route(&token("team/k\u{131}t")).await),
        "the token's claim repository is not ASCII; set allowNonAscii on the provider to allow that"
    );
}

#[tokio::test]
async fn the_ids_of_a_token_reach_the_provisioner_and_no_bodys_do() {
    let jobs = Jobs::new().await;
    let Auth { token, .. } = tokens().auth;
    let api = jobs.api(Config { auth: Auth { token, ..Auth::default() }, ..open() }, jobs.sources()).await;
    let ids = || api.memory.seen().projects[SHOP_KEY].project.as_ref().unwrap().ids.clone().map(|ids| ids.to_string());
    api.route(&jobs.token(&json!({"repository_id": "74", "repository_owner_id": "65"}))).await;
    assert_eq!(ids().as_deref(), Some("repository 74 of owner 65"));
    let body = r#"{"repo":"github.com/acme/shop","arch":"amd64","repository_id":"99"}"#;
    assert_eq!(api.post("/route", "s3cret", body).await.status, 200);
    assert_eq!(ids(), None);
}

#[tokio::test]
async fn a_farm_that_shares_its_audience_with_all_others_says_so() {
    let jobs = Jobs::new().await;
    for (audience, told) in [("buildkit-operator", true), ("https://api.builds.acme.example", false)] {
        let log = super::super::answers::Log::default();
        let _capture = log.capture();
        let mut provider = jobs.issuer.provider("github");
        provider["audience"] = audience.into();
        jobs.api(open(), providers(&json!([provider]))).await;
        assert_eq!(log.text().contains("the audience is the default of every farm"), told, "{audience}");
    }
}

#[tokio::test]
async fn a_credential_that_is_given_twice_is_400() {
    let jobs = Jobs::new().await;
    let Auth { token, admin_token, .. } = tokens().auth;
    let api = jobs.api(Config { auth: Auth { token, admin_token, ..Auth::default() }, ..open() }, jobs.sources()).await;
    let good = format!("Bearer {}", jobs.token(&json!({})));
    let admin = "X-Buildkit-Operator-Admin-Token";
    for headers in [
        [("authorization", good.as_str()), ("authorization", "Bearer nope")],
        [("authorization", "Bearer nope"), ("authorization", "Bearer s3cret")],
        [(admin, "root-tok"), (admin, "root-tok")],
    ] {
        let name = if headers[0].0 == admin { admin } else { "Authorization" };
        for (method, path) in [
            ("POST", "/route"),
            ("POST", "/prewarm"),
            ("POST", "/complete"),
            ("GET", "/projects"),
            ("GET", "/projects/p1"),
        ] {
            let answer = call(&api.router, method, path, &headers, SHOP).await;
            let want = format!("bad request: the header {name} is given more than once\n");
            assert_eq!((answer.status.as_u16(), answer.body), (400, want), "{method} {path} {headers:?}");
        }
    }
    assert!(api.memory.seen().projects.is_empty());
}

#[tokio::test]
async fn a_repository_that_is_not_listed_is_forbidden() {
    let jobs = Jobs::new().await;
    let sources = Sources { repo_allowlist: Some("github.com/acme/*".to_owned()), ..jobs.sources() };
    let api = jobs.api(open(), sources).await;
    let stranger = jobs.token(&json!({"repository": "acme-evil/shop"}));
    for path in ["/route", "/prewarm", "/complete"] {
        let answer = api.post(path, &stranger, SHOP).await;
        assert_eq!((answer.status.as_u16(), answer.body.as_str()), (403, "Forbidden\n"), "{path}");
    }
    assert!(api.memory.seen().projects.is_empty());
    assert_eq!(api.route(&jobs.token(&json!({}))).await.status, 200);
}

#[tokio::test]
async fn the_admin_header_comes_first_and_shared_tokens_last() {
    let jobs = Jobs::new().await;
    let Auth { token, admin_token, .. } = tokens().auth;
    let api = jobs.api(Config { auth: Auth { token, admin_token, ..Auth::default() }, ..open() }, jobs.sources()).await;
    let body = r#"{"repo":"github.com/other/repo","arch":"amd64"}"#;
    let bearer = format!("Bearer {}", jobs.token(&json!({})));
    let admin = "x-buildkit-operator-admin-token";
    let routed = call(&api.router, "POST", "/route", &[(admin, "root-tok"), ("authorization", &bearer)], body).await;
    assert_eq!(routed.json()["key"], "p3c6461e35759c161", "the admin's body is believed");
    let wrong = call(&api.router, "POST", "/route", &[(admin, "nope"), ("authorization", &bearer)], body).await;
    assert_eq!(wrong.status, 401, "even if the token would pass");
    assert_eq!(api.post("/route", "s3cret", body).await.json()["key"], "p3c6461e35759c161");
    assert_eq!(api.post("/route", "nope", body).await.status, 401);
    assert_eq!(call(&api.router, "POST", "/route", &[], body).await.status, 401);

    // A shared token may have the shape of a JWT.
    let auth = Auth { token: Some(Secret::new("a.b.c")), ..Auth::default() };
    let api = jobs.api(Config { auth, ..open() }, jobs.sources()).await;
    assert_eq!(api.post("/route", "a.b.c", body).await.status, 200);
}

#[tokio::test]
async fn a_job_ends_builds_of_its_own_repository_alone() {
    let jobs = Jobs::new().await;
    let api = jobs.api(open(), jobs.sources()).await;
    let own = jobs.token(&json!({}));
    let other = jobs.token(&json!({"repository": "acme/other"}));
    let pull = |n: u32| jobs.token(&json!({"ref": format!("refs/pull/{n}/merge")}));
    let expired = jobs.token(&json!({"exp": now() - 100}));
    let routed = api.route(&own).await.json();
    let id = &routed["buildId"];
    let fork = api.route(&pull(7)).await.json();
    let (fork_key, fork_id) = (fork["key"].as_str().unwrap(), &fork["buildId"]);
    let unknown = json!("0123456789abcdef");
    let empty = format!(r#"{{"key":"{SHOP_KEY}"}}"#);
    for (what, token, body, want) in [
        ("another repository", &other, complete(SHOP_KEY, id), 403),
        ("another repository, without id", &other, empty.clone(), 403),
        ("a pull request, of a trusted build", &pull(7), complete(SHOP_KEY, id), 403),
        ("a pull request, without id", &pull(7), empty.clone(), 403),
        ("a pull request, of another's build", &pull(8), complete(fork_key, fork_id), 403),
        ("expired, unknown id", &expired, complete(SHOP_KEY, &unknown), 401),
        ("expired, without id", &expired, empty.clone(), 401),
        ("expired, malformed id", &expired, complete(SHOP_KEY, &json!("xyz")), 400),
        ("own, unknown key", &own, complete("p0000000000000000", &unknown), 204),
        ("own, no key at all", &own, complete("what is this?", &unknown), 204),
        ("own, unknown id", &own, complete(SHOP_KEY, &unknown), 204),
    ] {
        let answer = api.post("/complete", token, &body).await;
        assert_eq!(answer.status, want, "{what}: {answer:?}");
        assert_eq!((api.memory.inflight(SHOP_KEY), api.memory.inflight(fork_key)), (Some(1), Some(1)), "{what}");
    }
    let answer = api.post("/complete", &expired, &empty).await;
    assert_eq!(why(&answer), "the token has expired");
    assert_eq!(api.post("/complete", &expired, &complete(SHOP_KEY, id)).await.status, 204, "a live id is enough");
    assert_eq!(api.memory.inflight(SHOP_KEY), Some(0));
    assert_eq!(api.post("/complete", &pull(7), &complete(fork_key, fork_id)).await.status, 204);
    assert_eq!(api.memory.inflight(fork_key), Some(0));

    api.route(&own).await;
    assert_eq!(api.post("/complete", &own, &empty).await.status, 204);
    assert_eq!(api.memory.inflight(SHOP_KEY), Some(0), "without an id the oldest is released");
}

#[tokio::test]
async fn whose_a_build_is_must_be_known_before_it_is_ended() {
    let jobs = Jobs::new().await;
    let api = jobs.api(open(), jobs.sources()).await;
    let own = jobs.token(&json!({}));
    let id = api.route(&own).await.json()["buildId"].clone();
    api.memory.fail(Step::Repo, || ProvisionError::Unavailable {
        message: "the store is away".to_owned(),
        retry_after: std::time::Duration::from_secs(5),
    });
    let answer = api.post("/complete", &own, &complete(SHOP_KEY, &id)).await;
    assert_eq!((answer.status.as_u16(), answer.header("retry-after")), (503, Some("5")));
    assert_eq!(api.memory.inflight(SHOP_KEY), Some(1));
}

#[tokio::test]
async fn each_repository_has_its_own_rate_and_unreviewed_code_another() {
    let jobs = Jobs::new().await;
    let config = Config { rate: RateLimit::new(0.001, 2).unwrap(), ..open() };
    let api = jobs.api(config, jobs.sources()).await;
    let token = |repo: &str, reference: &str| jobs.token(&json!({"repository": repo, "ref": reference}));
    let (main, pull) = ("refs/heads/main", "refs/pull/7/merge");
    for (repo, reference, want) in [
        ("acme/shop", pull, [200, 200, 429]),
        ("acme/shop", main, [200, 200, 429]),
        ("acme/other", main, [200, 200, 429]),
    ] {
        for want in want {
            assert_eq!(api.route(&token(repo, reference)).await.status, want, "{repo} {reference}");
        }
    }
    assert_eq!(api.route(&token("acme/shop", main)).await.header("retry-after"), Some("1000"));
}

/// A call that comes from an address, perhaps through a proxy; without a token, if that is empty.
async fn from(api: &Api, peer: &str, forwarded: Option<&str>, token: &str) -> u16 {
    let mut request = Request::post("/route");
    if !token.is_empty() {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    if let Some(forwarded) = forwarded {
        request = request.header("x-forwarded-for", forwarded);
    }
    let mut request = request.body(Body::from(SHOP)).unwrap();
    let peer = SocketAddr::from((peer.parse::<IpAddr>().unwrap(), 4711));
    let read_by = Instant::now() + std::time::Duration::from_secs(15);
    request.extensions_mut().insert(Arrival { peer, read_by });
    api.router.service().oneshot(request).await.unwrap().status().as_u16()
}

#[tokio::test]
async fn an_address_may_have_so_many_tokens_verified() {
    let jobs = Jobs::new().await;
    let config = Config {
        source_rate: RateLimit::new(0.001, 2).unwrap(),
        trusted_proxies: "10.0.0.0/8".parse().unwrap(),
        ..open()
    };
    let api = jobs.api(config, jobs.sources()).await;
    let (good, forged) = (jobs.token(&json!({})), Key::curve("k1", "ES256").token(&jobs.issuer.claims(&json!({}))));
    for (peer, forwarded, token, want) in [
        ("192.0.2.1", None, &forged, 401),
        ("192.0.2.1", None, &forged, 401),
        ("192.0.2.1", None, &forged, 429),
        ("192.0.2.1", None, &good, 429),
        ("192.0.2.1", Some("198.51.100.1"), &good, 429),
        ("192.0.2.2", None, &good, 200),
        ("10.0.0.1", Some("192.0.2.1"), &good, 429),
        ("10.0.0.1", Some("198.51.100.1"), &good, 200),
        ("10.0.0.1", Some("192.0.2.1, 198.51.100.1"), &good, 200),
        ("2001:db8::1", None, &good, 200),
        ("2001:db8::2", None, &good, 200),
        ("2001:db8::3", None, &good, 429),
        ("2001:db8:0:1::1", None, &good, 200),
    ] {
        assert_eq!(from(&api, peer, forwarded, token).await, want, "{peer} {forwarded:?}");
    }
    let metric = format!(
        "buildkit_operator_oidc_verifications_total{{issuer=\"{}\",result=\"bad_signature\"}}",
        jobs.issuer.url
    );
    assert_eq!(api.metric(&metric), 2, "what is limited is not verified");
}

#[tokio::test]
async fn an_address_is_limited_before_its_tokens_are_looked_at_and_what_is_right_costs_nothing() {
    let jobs = Jobs::new().await;
    let Auth { token, .. } = tokens().auth;
    let auth = Auth { token, ..Auth::default() };
    let config = Config { auth, source_rate: RateLimit::new(0.001, 3).unwrap(), ..open() };
    let api = jobs.api(config, jobs.sources()).await;
    for _ in 0..10 {
        assert_eq!(from(&api, "192.0.2.1", None, "s3cret").await, 200, "a right token takes nothing from the bucket");
    }
    // Without a token, and with wrong ones: three of them, then nothing is looked at.
    for (token, want) in [("", 401), ("guess", 401), ("guess", 401), ("guess", 429), ("", 429), ("s3cret", 429)] {
        assert_eq!(from(&api, "192.0.2.1", None, token).await, want, "{token:?}");
    }
    assert_eq!(from(&api, "192.0.2.1", None, &jobs.token(&json!({}))).await, 429);
    assert_eq!(from(&api, "192.0.2.2", None, "s3cret").await, 200, "another address");
}

#[tokio::test]
async fn the_audit_log_says_who_and_why_not() {
    let log = super::super::answers::Log::default();
    let _capture = log.capture();
    let jobs = Jobs::new().await;
    let sources = Sources { repo_allowlist: Some("github.com/acme/*".to_owned()), ..jobs.sources() };
    let api = jobs.api(open(), sources).await;
    api.route(&jobs.token(&json!({"ref": "refs/pull/7/merge", "sub": "repo:acme/shop:pull_request\n\u{1b}[31m"})))
        .await;
    api.route(&jobs.token(&json!({"exp": now() - 100}))).await;
    api.route(&jobs.token(&json!({"repository": "other/repo"}))).await;
    let calls = log.calls();
    let field = |name: &str| calls.iter().map(|call| call[name].as_str().unwrap_or("-").to_owned()).collect::<Vec<_>>();
    assert_eq!(field("who"), ["oidc", "nobody", "nobody"]);
    assert_eq!(field("identity.provider"), ["github", "-", "-"]);
    assert_eq!(field("identity.subject"), ["repo:acme/shop:pull_request[31m", "-", "-"]);
    assert_eq!(field("identity.refused"), ["-", "expired", "not_allowed"]);
    assert_eq!(field("repo"), ["github.com/acme/shop", "-", "github.com/other/repo"]);
    assert_eq!(field("project.key")[0], format!("fork7-{SHOP_KEY}"));
}

#[tokio::test]
async fn an_open_api_with_providers_does_not_start() {
    let jobs = Jobs::new().await;
    let api = jobs.api(open(), jobs.sources()).await;
    let auth = Auth { open: true, issuers: Some(api.issuers.clone()), ..Auth::default() };
    assert!(auth.checked().unwrap_err().to_string().starts_with("--auth-open lets anybody act for any repository"));
}
