//! What cannot be built says what, where and how to mend it.

use std::time::Duration;

use bko_farm_core::provisioner::ProvisionError;
use tokio::process::Command;

use super::farm::{Farm, RESULT, Running, ends_with};
use crate::router::memory::Step;
use bko_testkit::daemon::{Authority, daemon};

pub(super) fn has(printed: &str, parts: &[&str]) {
    for part in parts {
        assert!(printed.contains(part), "no \"{part}\" in:\n{printed}");
    }
}

/// Runs a command, made for a `--route-wait`, until that is over. On a busy machine the `short` one may be over
/// before any call has failed for its `reason`; then it gets a long one.
pub(super) async fn gives_up(short: &str, reason: &str, command: impl Fn(&str) -> Command) -> String {
    let printed = ends_with(4, command(short)).await;
    if printed.contains(reason) { printed } else { ends_with(4, command("20s")).await }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_server_that_is_busy_is_asked_again_when_it_says() {
    let farm = Farm::start().await;
    let memory = farm.memory.clone();
    farm.memory.fail(Step::Ensure, move || {
        // The second call waits until the fault is mended.
        memory.hold(Step::Ensure);
        ProvisionError::Unavailable { message: "etcd is away".into(), retry_after: Duration::from_secs(1) }
    });
    let mut build = Running::start(farm.build(&[]));
    build.until("waiting for a daemon for github.com/acme/shop amd64: ensure project: etcd is away").await;
    farm.memory.mend(Step::Ensure);
    farm.memory.let_go(Step::Ensure);
    let (code, printed) = build.ends().await;
    assert_eq!(code, Some(0), "{printed}");
    assert_eq!(farm.memory.seen().calls[&Step::Ensure], 2);
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_daemon_that_does_not_wake_is_told_with_its_reason() {
    let farm = Farm::asleep().await;
    farm.memory.fail(Step::Wait, || ProvisionError::Failed { reason: "ImagePullBackOff".into() });
    let printed = gives_up("3", "ImagePullBackOff", |wait| farm.build(&["--route-wait", wait, RESULT])).await;
    farm.has_result("RouteTimeout", 4);
    has(
        &printed,
        &[
            "no build daemon became available for github.com/acme/shop amd64 after ",
            "daemon failed: ImagePullBackOff",
            "--route-wait",
        ],
    );
    farm.memory.until(|seen| seen.projects.values().all(|daemon| daemon.inflight.is_empty())).await;
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_wrong_token_is_told_and_never_shown() {
    let farm = Farm::without_daemon().await;
    for (token, hint) in [("hunter2", "rotated"), ("", "fork"), ("a.hunter2.c", "does not accept identity tokens")] {
        let mut command = farm.build(&[RESULT]);
        command.env("BUILDKIT_OPERATOR_TOKEN", token);
        let printed = ends_with(1, command).await;
        assert!(!farm.has_result("Unauthorized", 1).to_string().contains("hunter2"));
        has(
            &printed,
            &["error: cannot get a build daemon", "caused by: the routing API returned 401: Unauthorized", hint],
        );
        assert!(!printed.contains("hunter2"), "{printed}");
    }
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_wrong_address_is_told() {
    let farm = Farm::without_daemon().await;
    for (url, code, parts) in [
        ("nonsense", 2, &["not a valid routing API address: expected http://HOST:PORT"][..]),
        (
            "",
            2,
            &["no build farm found: none is running on this host", "`bko-install up`", "BUILDKIT_OPERATOR_BUILDD_URL"],
        ),
        ("http://127.0.0.1:1", 4, &["cannot connect to 127.0.0.1:1", "BUILDKIT_OPERATOR_BUILDD_URL"]),
        ("http://nowhere.invalid", 2, &["has no TLS, so a token is not sent", "BUILDKIT_OPERATOR_ALLOW_HTTP=1"]),
        ("https://nowhere.invalid", 4, &["cannot resolve \"nowhere.invalid\"", "BUILDKIT_OPERATOR_BUILDD_URL"]),
        (&format!("http://{}/else/where", farm.server.address), 1, &["returned 404", "check that this is the address"]),
    ] {
        let command = |wait: &str| {
            let mut command = farm.build(&["--route-wait", wait]);
            command.env("BUILDKIT_OPERATOR_BUILDD_URL", url);
            command
        };
        let printed =
            if code == 4 { gives_up("2s", parts[0], command).await } else { ends_with(code, command("60s")).await };
        has(&printed, parts);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn without_a_builder_all_three_are_named_and_nobody_is_woken() {
    let farm = Farm::without_daemon().await;
    farm.remove_tool("docker");
    farm.remove_tool("buildctl");
    let printed = ends_with(1, farm.build(&[])).await;
    has(
        &printed,
        &[
            "`docker buildx` is not on the PATH; `buildx` is not on the PATH; `buildctl` is",
            "install Docker with buildx",
        ],
    );
    assert!(farm.memory.seen().calls.is_empty());
    // Docker alone is not enough.
    std::fs::remove_file(farm.path("docker/cli-plugins/docker-buildx")).unwrap();
    farm.docker();
    let printed = ends_with(1, farm.build(&["--builder", "buildx"])).await;
    has(&printed, &["`docker buildx` fails (exit status: ", "`buildx` is not on the PATH"]);
    assert!(!printed.contains("buildctl` is"), "{printed}");
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn certificates_of_another_farm_are_told_apart() {
    let farm = Farm::start().await;
    let (ours, other) = (&daemon().authority, Authority::new());
    ours.client_folder(&other, &farm.path("distrusts"));
    other.client_folder(ours, &farm.path("distrusted"));
    for (folder, parts) in [
        ("distrusts", ["is not trusted", "the CA is not the daemon's"]),
        (
            "distrusted",
            ["rejected the client certificate", "the client certificate has expired, or comes from another farm"],
        ),
    ] {
        let mut command = farm.build(&[RESULT]);
        command.env("BUILDKIT_OPERATOR_CLIENT_CERTS", farm.path(folder));
        let printed = ends_with(1, command).await;
        farm.has_result("CertificateRefused", 1);
        has(&printed, &parts);
        has(&printed, &["bko-install credentials", "buildkitd-p41bd34a2227aca39.builds.example.test"]);
        farm.is_clean();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn certificates_that_are_none_are_told_before_anybody_is_called() {
    let farm = Farm::without_daemon().await;
    std::fs::create_dir(farm.path("empty")).unwrap();
    let mut empty = farm.build(&[]);
    empty.env("BUILDKIT_OPERATOR_CLIENT_CERTS", farm.path("empty"));
    has(&ends_with(2, empty).await, &["does not contain a client certificate: expected ca.pem"]);
    let mut nothing = farm.build(&[]);
    nothing.env_remove("BUILDKIT_OPERATOR_CLIENT_CERTS");
    has(&ends_with(2, nothing).await, &["no client certificate", "bko-install credentials"]);
    let mut half = farm.build(&[]);
    farm.certificates_in_variables(&mut half);
    half.env_remove("BUILDKIT_OPERATOR_KEY");
    has(&ends_with(2, half).await, &["BUILDKIT_OPERATOR_KEY is not set"]);
    let mut garbage = farm.build(&[]);
    farm.certificates_in_variables(&mut garbage);
    garbage.env("BUILDKIT_OPERATOR_KEY", "hunter2");
    let printed = ends_with(2, garbage).await;
    has(&printed, &["the key is neither PEM"]);
    assert!(!printed.contains("hunter2"));
    assert!(farm.memory.seen().calls.is_empty());
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_name_that_dns_does_not_know_is_told_with_both_ways_on() {
    let farm = Farm::start().await;
    let mut command = farm.build(&[]);
    command.env_remove("BUILDKIT_OPERATOR_GATEWAY_IP");
    let printed = ends_with(1, command).await;
    has(
        &printed,
        &[
            "cannot resolve the daemon's host name \"buildkitd-p41bd34a2227aca39.builds.example.test\"",
            "*.builds.example.test",
            "--gateway-ip",
        ],
    );
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn arguments_that_make_no_sense_are_told() {
    let farm = Farm::without_daemon().await;
    for (args, part) in [
        (&["--push"][..], "--push requires --tag"),
        (&["--arch", "riscv64"], "--arch amd64 or --arch arm64"),
        (&["--secret", "hunter2"], "--secret 1 is not NAME=VALUE"),
        (&["--context", ".", "."], "they mean the same here"),
        (&["--builder", "buildctl", "--load", "--tag", "a"], "cannot load an image into Docker"),
        (&["--route-wait", "soon"], "invalid value 'soon'"),
        (&["--gateway-ip", "here"], "expected an IPv4 or IPv6 address"),
    ] {
        let printed = ends_with(2, farm.build(args)).await;
        has(&printed, &[part]);
        assert!(!printed.contains("hunter2"), "{printed}");
    }
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_pull_request_from_a_fork_is_told_that_it_has_no_secrets() {
    let farm = Farm::without_daemon().await;
    // As GitHub hands over variables, but no secrets, and no identity either.
    let mut command = farm.build(&[]);
    farm.certificates_in_variables(&mut command);
    command.env("BUILDKIT_OPERATOR_KEY", "").env("BUILDKIT_OPERATOR_TOKEN", "");
    let printed = ends_with(2, command).await;
    has(
        &printed,
        &["BUILDKIT_OPERATOR_KEY is not set", "A pull request from a fork gets no secrets: see docs/farm/ci.md"],
    );
    let mut command = farm.build(&[]);
    command.env_remove("BUILDKIT_OPERATOR_CLIENT_CERTS").env("BUILDKIT_OPERATOR_TOKEN", "");
    has(&ends_with(2, command).await, &["no client certificate", "A pull request from a fork"]);
    assert!(farm.memory.seen().calls.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn the_authority_alone_is_not_enough_where_routes_bring_no_certificate() {
    let farm = Farm::start().await;
    let mut command = farm.build(&[]);
    farm.certificates_in_variables(&mut command);
    command.env_remove("BUILDKIT_OPERATOR_CERT").env_remove("BUILDKIT_OPERATOR_KEY");
    has(&ends_with(2, command).await, &["requires the farm's shared client certificate", "BUILDKIT_OPERATOR_CERT"]);
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn one_call_may_be_bounded_and_is_made_again() {
    let farm = Farm::start().await;
    farm.memory.hold(Step::Ensure);
    let build = Running::start(farm.build(&["--api-timeout", "1", "--route-wait", "1h"]));
    farm.memory.until(|seen| seen.calls.get(&Step::Ensure) >= Some(&3)).await;
    farm.memory.let_go(Step::Ensure);
    let (code, printed) = build.ends().await;
    assert_eq!(code, Some(0), "{printed}");
    farm.is_clean();
    // All together they may not take longer.
    farm.memory.hold(Step::Ensure);
    let printed = ends_with(4, farm.build(&["--api-timeout", "1s", "--route-wait", "3s"])).await;
    let after =
        printed.split_once("no build daemon became available for github.com/acme/shop amd64 after ").expect(&printed).1;
    let seconds: u64 = after.split_once(" s").expect(&printed).0.parse().unwrap();
    assert!(seconds >= 3, "{printed}");
    for wrong in ["0", "soon"] {
        ends_with(2, farm.build(&["--api-timeout", wrong])).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_a_build_may_be_asked_for_once_its_daemon_is_warm() {
    let farm = Farm::asleep().await;
    let mut command = farm.build(&[]);
    command.env("BUILDKIT_OPERATOR_WAIT_WARM", "1");
    let build = Running::start(command);
    farm.memory.until(|seen| seen.calls.get(&Step::Touch) >= Some(&2)).await;
    let seen = farm.memory.seen();
    assert!(seen.persisted == 0 && !seen.calls.contains_key(&Step::Wait), "it was asked for before: {seen:?}");
    farm.memory.let_pods_become_ready();
    let (code, printed) = build.ends().await;
    assert_eq!((code, farm.memory.seen().persisted), (Some(0), 1), "{printed}");
    // A fork is born with its build: there is nothing to warm, and the answer is that of /route.
    ends_with(0, farm.build(&["--wait-warm", "--untrusted"])).await;
    farm.is_clean();
    let asleep = Farm::asleep().await;
    ends_with(4, asleep.build(&["--wait-warm", "--route-wait", "2s"])).await;
    assert_eq!(asleep.memory.seen().persisted, 0);
}

/// A routing API of another version, which answers every route with this key.
async fn of_another_version(key: &'static str, farm: &Farm) -> std::net::SocketAddr {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, port) = (listener.local_addr().unwrap(), farm.gateway.port());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut head = vec![0; 4096];
            let length = stream.read(&mut head).await.unwrap();
            let answer = if head[..length].starts_with(b"POST /route ") {
                let endpoint = format!("tcp://buildkitd-{key}.{}:{port}", bko_testkit::daemon::DOMAIN);
                let body = format!(r#"{{"key":"{key}","buildId":"b1","endpoint":"{endpoint}"}}"#);
                format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}", body.len())
            } else {
                "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n".to_owned()
            };
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    address
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_server_that_computes_another_key_is_warned_of() {
    let farm = Farm::start().await;
    let warning = "warning: the server routes to p0000000000000000, but this version computes p41bd34a2227aca39";
    for (key, warned) in [("p0000000000000000", true), ("p41bd34a2227aca39", false), ("c1p41bd34a2227aca39", false)] {
        let mut command = farm.build(&[]);
        let address = of_another_version(key, &farm).await;
        command.env("BUILDKIT_OPERATOR_BUILDD_URL", format!("http://{address}"));
        let printed = ends_with(0, command).await;
        assert_eq!(printed.contains(warning), warned, "{printed}");
        assert_eq!(printed.contains("this version computes"), warned, "{printed}");
    }
}
