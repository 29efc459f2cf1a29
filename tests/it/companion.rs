//! The companion beside a real buildkitd, with real builds.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::disallowed_methods,
    reason = "tests fail by panicking, and measure other processes"
)]

mod fixture;
mod harvest;
mod histories;
mod memory;
mod strangers;

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use bko_farm::companion::daemon::{AskDaemon, Daemon};
use bko_testkit::DEADLINE;
use bko_testkit::held::Held;
use jiff::Timestamp;
use rustix::process::Signal;
use serde_json::Value;
use tokio::time::Instant;

use crate::{until, within};
use fixture::{Buildkitd, Companion, hook, output};

/// The seconds of a drain whose end no test waits for.
const HOUR: u64 = 3600;

/// How long a held build is watched: twice the quiet time of a drain, and two samples of the volume.
const WATCHED: Duration = Duration::from_secs(4);

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn an_idle_daemon_is_let_go() {
    let daemon = Buildkitd::start().await;
    let companion = Companion::installed(&daemon).await;
    for path in ["/healthz", "/readyz", "/livez"] {
        companion.until(path, 200).await;
    }

    let waited = output(hook(&daemon, &daemon.path("bin/bko-install"), HOUR)).await;
    assert!(waited.status.success(), "{waited:?}");
    assert_eq!(companion.get("/readyz").await, (503, "draining\n".to_owned()));
    // A daemon that drains is alive.
    companion.until("/livez", 200).await;

    companion.terminate();
    let status = companion.ended().await;
    assert!(status.success(), "{status}");
}

/// The snapshotter is what the daemon's own worker says of itself.
#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_daemon_with_another_snapshotter_than_wanted_is_not_ready() {
    let daemon = Buildkitd::start().await;
    let companion = Companion::start(&daemon, &["--expect-snapshotter=native,stargz"]).await;
    let said = async || companion.get("/readyz").await.1.contains("the daemon uses the snapshotter \"overlayfs\"");
    until("it is told", said).await;
    assert_eq!(companion.get("/readyz").await.0, 503);
    // A restart would not mend it.
    companion.until("/livez", 200).await;
    drop(companion);
    Companion::ready(&daemon, &["--expect-snapshotter=overlayfs,fuse-overlayfs"]).await;
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_build_holds_its_daemon_until_it_has_ended() {
    let daemon = Buildkitd::start().await;
    let companion = Companion::ready(&daemon, &[]).await;
    let held = Held::new();
    let build = daemon.build(&["sh", "-c", &held.step()]).await;
    until("the build is seen", async || companion.active().await == 1).await;
    assert_eq!(companion.metric("buildkit_operator_companion_active_builds").await, Some(1.0));

    let mut waiting = hook(&daemon, Path::new(crate::executable()), HOUR).spawn().unwrap();
    companion.until_unready("draining").await;
    let begun = Instant::now();
    while begun.elapsed() < WATCHED {
        assert!(waiting.try_wait().unwrap().is_none(), "the hook ended before the build");
        assert_eq!((companion.get("/readyz").await.0, companion.get("/livez").await.0), (503, 200));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    held.release().await;
    build.succeeds().await;
    assert!(within(waiting.wait()).await.unwrap().success());
    let let_go = Timestamp::now();

    let builds = companion.json("/builds").await;
    let finished = &builds["finished"][0];
    assert!(finished["completed"].is_string() && finished["error"].is_null(), "{builds}");
    // By the daemon's clock: this test may see the end of the build late.
    let quiet = let_go.duration_since(finished["completed"].as_str().unwrap().parse().unwrap());
    assert!(quiet.as_millis() > 1500, "the hook ended {quiet:?} after the build");
    assert!(finished["stepsTotal"].as_u64() >= Some(3), "{builds}");
    assert_eq!(companion.metric("buildkit_operator_build_duration_seconds_count").await, Some(1.0));
    assert!(companion.metric("buildkit_operator_build_duration_seconds_sum").await > Some(4.0));
    assert_eq!(companion.metric("buildkit_operator_companion_builds_total{result=\"ok\"}").await, Some(1.0));
    assert_eq!(companion.metric("buildkit_operator_companion_active_builds").await, Some(0.0));
    assert!(companion.metric("buildkit_operator_companion_daemon_resident_bytes").await > Some(1e6));
}

/// While it runs: the steps so far, and at which step it is. Again: from the cache.
#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_build_tells_its_steps_while_it_runs_and_what_the_cache_answered_after() {
    let daemon = Buildkitd::start().await;
    let companion = Companion::ready(&daemon, &[]).await;
    let held = Held::new();
    let build = daemon.build(&["sh", "-c", &held.step()]).await;
    let mut told = serde_json::Value::Null;
    held.reached().await;
    until("the step is told", async || {
        told = companion.json("/builds").await["active"][0].clone();
        told["step"].as_str().is_some_and(|step| step.ends_with("RUN"))
    })
    .await;
    assert_eq!(told["step"], "[2/2] RUN", "without its command: {told}");
    assert!(told["stepsTotal"].as_u64() >= Some(3) && told["stepsCompleted"].as_u64() >= Some(1), "{told}");
    assert!(told["stepsCompleted"].as_u64() < told["stepsTotal"].as_u64(), "{told}");
    held.release().await;
    build.succeeds().await;
    daemon.build_again(&["sh", "-c", &held.step()]).await.succeeds().await;
    until("both builds have ended", async || {
        companion.json("/builds").await["finished"].as_array().unwrap().len() == 2
    })
    .await;
    let finished = companion.json("/builds").await["finished"].clone();
    let (again, first) = (&finished[0], &finished[1]);
    assert_eq!((first["stepsCached"].as_u64(), again["error"].as_str()), (Some(0), None), "{finished}");
    assert!(again["stepsCached"].as_u64() >= Some(2), "the copy and the run: {finished}");
    assert!(again["stepsTotal"].as_u64() >= again["stepsCached"].as_u64(), "{finished}");
    let cached = companion.metric("buildkit_operator_build_steps_total{cached=\"true\"}").await;
    assert_eq!(cached, again["stepsCached"].as_f64());
    assert!(companion.metric("buildkit_operator_build_steps_total{cached=\"false\"}").await >= Some(3.0));
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_failed_build_is_told_without_its_command() {
    let daemon = Buildkitd::start().await;
    let companion = Companion::ready(&daemon, &[]).await;
    daemon.build(&["sh", "-c", "echo s3cret; exit 7"]).await.fails().await;
    let mut text = String::new();
    until("the build has ended", async || {
        text = companion.get("/builds").await.1;
        text.contains("exit code: 7")
    })
    .await;
    assert!(!text.contains("s3cret"), "{text}");
    assert_eq!(companion.metric("buildkit_operator_companion_builds_total{result=\"error\"}").await, Some(1.0));
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_companion_that_is_told_to_end_answers_until_the_build_has_ended() {
    let daemon = Buildkitd::start().await;
    let mut companion = Companion::ready(&daemon, &[]).await;
    let held = Held::new();
    let build = daemon.build(&["sh", "-c", &held.step()]).await;
    until("the build is seen", async || companion.active().await == 1).await;
    companion.terminate();
    companion.until_unready("draining").await;
    let begun = Instant::now();
    while begun.elapsed() < WATCHED {
        assert!(companion.child.try_wait().unwrap().is_none(), "ended before the build");
        assert_eq!(companion.get("/livez").await.0, 200);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    held.release().await;
    build.succeeds().await;
    let status = companion.ended().await;
    assert!(status.success(), "{status}");
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_build_is_protected_though_its_companion_is_killed_or_absent() {
    let daemon = Buildkitd::start().await;
    let mut companion = Companion::ready(&daemon, &[]).await;
    let held = Held::new();
    let build = daemon.build(&["sh", "-c", &held.step()]).await;
    until("the build is seen", async || companion.active().await == 1).await;
    let mut asked_companion = hook(&daemon, Path::new(crate::executable()), HOUR).spawn().unwrap();
    companion.until_unready("draining").await;
    companion.child.kill().await.unwrap();
    let mut asked_daemon = hook(&daemon, Path::new(crate::executable()), HOUR).spawn().unwrap();
    let begun = Instant::now();
    while begun.elapsed() < WATCHED {
        assert!(asked_companion.try_wait().unwrap().is_none() && asked_daemon.try_wait().unwrap().is_none());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    held.release().await;
    build.succeeds().await;
    for waiting in [&mut asked_companion, &mut asked_daemon] {
        assert!(within(waiting.wait()).await.unwrap().success());
    }
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn the_gate_outlives_a_restart_of_the_daemon_only_when_closed_for_good() {
    let mut daemon = Buildkitd::start().await;
    let companion = Companion::ready(&daemon, &[]).await;
    daemon.kill().await;
    companion.until_unready("nothing is listening on the daemon's socket").await;
    daemon.restart().await;
    companion.until("/readyz", 200).await;

    // A container that is restarted runs its preStop hook, and comes back.
    assert!(output(hook(&daemon, Path::new(crate::executable()), HOUR)).await.status.success());
    assert_eq!(companion.get("/readyz").await.0, 503);
    daemon.kill().await;
    daemon.restart().await;
    companion.until("/readyz", 200).await;

    let (status, body) = companion.control("POST", "/drain?seconds=3600").await;
    assert_eq!((status, body.contains("\"outcome\":\"idle\"")), (200, true), "{body}");
    daemon.kill().await;
    companion.until("/livez", 503).await;
    daemon.restart().await;
    companion.until("/livez", 200).await;
    assert_eq!(companion.get("/readyz").await, (503, "draining\n".to_owned()));
    assert_eq!(companion.control("POST", "/undrain").await.0, 204);
    companion.until("/readyz", 200).await;
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_stopped_daemon_makes_nothing_hang() {
    let daemon = Buildkitd::start().await;
    let companion = Companion::ready(&daemon, &[]).await;
    daemon.signal(Signal::STOP);
    companion.until("/readyz", 503).await;
    for (path, want) in
        [("/healthz", 200), ("/readyz", 503), ("/livez", 503), ("/usage", 200), ("/builds", 200), ("/metrics", 200)]
    {
        assert_eq!(companion.get(path).await.0, want, "{path}");
    }
    assert_eq!(companion.control("POST", "/prune").await.0, 503);
    assert_eq!(companion.control("GET", "/cache").await.0, 504);
    let begun = Instant::now();
    let waited = output(hook(&daemon, Path::new(crate::executable()), 2)).await;
    assert_eq!(waited.status.code(), Some(4), "{waited:?}");
    assert!(begun.elapsed() >= Duration::from_secs(2), "took {:?}", begun.elapsed());
    assert_eq!(companion.control("POST", "/undrain").await.0, 204);
    daemon.signal(Signal::CONT);
    companion.until("/readyz", 200).await;
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_starved_daemon_with_a_build_is_alive() {
    let daemon = Buildkitd::start().await;
    let companion = Companion::ready(&daemon, &[]).await;
    let held = Held::new();
    let build = daemon.build(&["sh", "-c", &held.step()]).await;
    until("the build is seen", async || companion.active().await == 1).await;
    daemon.signal(Signal::STOP);
    companion.until("/readyz", 503).await;
    assert_eq!(companion.get("/livez").await.0, 200);
    let waited = output(hook(&daemon, Path::new(crate::executable()), 3)).await;
    assert_eq!(waited.status.code(), Some(4), "builds may be running: {waited:?}");
    daemon.signal(Signal::CONT);
    held.release().await;
    build.succeeds().await;
    until("the build has ended", async || companion.active().await == 0).await;
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn only_the_own_user_controls() {
    let daemon = Buildkitd::start().await;
    let companion = Companion::installed(&daemon).await;
    let mode = std::fs::metadata(daemon.path("control/control.sock")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let stranger = hook(&daemon, &daemon.path("bin/bko-install"), 1);
    let stranger = stranger.as_std();
    let mut refused = tokio::process::Command::new("setpriv");
    refused.args(["--reuid=65534", "--regid=65534", "--clear-groups"]);
    refused.arg(stranger.get_program()).args(stranger.get_args());
    let refused = output(refused).await;
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(said.contains("asking the daemon instead") && said.contains("cannot connect"), "{said}");
    // The gate is as it was.
    companion.until("/readyz", 200).await;
    for (method, path) in [("POST", "/drain"), ("POST", "/undrain"), ("POST", "/prune"), ("GET", "/cache")] {
        let (status, _) = companion.get(path).await;
        assert_eq!(status, 404, "{method} {path} is not served to the network");
    }
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn usage_is_what_the_file_system_says() {
    let daemon = Buildkitd::with_volume("size=200m,nr_inodes=20000").await;
    let companion = Companion::ready(&daemon, &[]).await;
    daemon.build(&["dd", "if=/dev/zero", "of=/big", "bs=1M", "count=20"]).await.succeeds().await;
    until("usage is as statfs says", async || {
        let usage = companion.usage().await;
        let stat = rustix::fs::statvfs(daemon.store()).unwrap();
        let used = (stat.f_blocks - stat.f_bfree) * stat.f_frsize;
        assert_eq!(usage["bytesTotal"].as_u64(), Some(200 << 20));
        assert_eq!(usage.as_object().unwrap().len(), 3, "{usage}");
        #[expect(clippy::cast_precision_loss, reason = "a share")]
        let inodes = (stat.f_files - stat.f_ffree) as f64 / 20_000.0;
        used > 20 << 20 && usage["bytesUsed"].as_u64() == Some(used) && usage["inodeRatio"].as_f64() == Some(inodes)
    })
    .await;
    for name in ["inode_usage_ratio", "inode_used", "inode_total", "cache_bytes_used", "cache_bytes_total"] {
        assert!(companion.metric(name).await > Some(0.0), "{name}");
    }
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn the_size_of_the_cache_excludes_other_data_on_its_disk() {
    let daemon = Buildkitd::start().await;
    std::fs::write(daemon.store().join("other"), vec![1_u8; 60 << 20]).unwrap();
    let companion = Companion::ready(&daemon, &[]).await;
    daemon.build(&["dd", "if=/dev/zero", "of=/big", "bs=1M", "count=20"]).await.succeeds().await;
    let size = async || companion.json("/builds").await["cacheSize"]["bytes"].as_u64();
    until("the new layer is counted", async || size().await >= Some(20 << 20)).await;
    let (cache, disk) = (size().await.unwrap(), companion.usage().await["bytesUsed"].as_u64().unwrap());
    assert!(cache < (60 << 20) && disk > (80 << 20), "the cache has {cache} bytes, and its disk {disk}");
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_prune_by_hand_waits_for_no_build_and_cuts_none() {
    let daemon = Buildkitd::start().await;
    let companion = Companion::ready(&daemon, &[]).await;
    let held = Held::new();
    let build = daemon.build(&["sh", "-c", &held.step()]).await;
    until("the build is seen", async || companion.active().await == 1).await;
    let (status, body) = companion.control("POST", "/prune").await;
    assert_eq!(status, 409, "{body}");
    held.release().await;
    build.succeeds().await;
    until("the build has ended", async || companion.active().await == 0).await;

    let number = |body: &str, name: &str| serde_json::from_str::<serde_json::Value>(body).unwrap()[name].as_u64();
    let (_, before) = companion.control("GET", "/cache").await;
    assert!(number(&before, "bytes") > Some(1 << 20), "{before}");
    // BuildKit releases what a build has used a moment after its end.
    let mut freed = 0;
    until("the cache is empty", async || {
        let (status, pruned) = companion.control("POST", "/prune").await;
        assert_eq!(status, 200, "{pruned}");
        freed += number(&pruned, "bytes").unwrap();
        number(&companion.control("GET", "/cache").await.1, "records") == Some(0)
    })
    .await;
    assert!(freed > 1 << 20, "{freed} bytes");
}

/// A daemon that answers every call with these headers and bytes.
async fn answering(path: std::path::PathBuf, status: Option<&'static str>, body: &'static [u8]) {
    let listener = tokio::net::UnixListener::bind(path).unwrap();
    tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        let service = hyper::service::service_fn(move |_| async move {
            let mut answer = http::Response::new(http_body_util::Full::new(body));
            answer.headers_mut().insert("content-type", "application/grpc".parse().unwrap());
            if let Some(status) = status {
                answer.headers_mut().insert("grpc-status", status.parse().unwrap());
            }
            Ok::<_, std::convert::Infallible>(answer)
        });
        let builder = hyper::server::conn::http2::Builder::new(hyper_util::rt::TokioExecutor::new());
        let _ = builder.serve_connection(hyper_util::rt::TokioIo::new(stream), service).await;
    });
}

#[tokio::test]
async fn a_cache_that_is_too_large_to_tell_is_no_error() {
    let folder = tempfile::tempdir().unwrap();
    // RESOURCE_EXHAUSTED by the daemon; a message of 64 MiB, of which only the
    // head is needed; INTERNAL, which is an error.
    for (name, status, body, tolerated) in [
        ("exhausted", Some("8"), &[][..], true),
        ("huge", None, &[0, 4, 0, 0, 0][..], true),
        ("internal", Some("13"), &[][..], false),
    ] {
        let path = folder.path().join(name);
        answering(path.clone(), status, body).await;
        let daemon = Daemon::new(format!("unix://{}", path.display()).parse().unwrap());
        let cache = daemon.cache(DEADLINE).await;
        assert_eq!(matches!(cache, Ok(None)), tolerated, "{name}: {cache:?}");
        assert_eq!(matches!(cache, Err(AskDaemon::Refused(..))), !tolerated, "{name}: {cache:?}");
    }
}

/// Fills the volume with one step, and shows that the cache is pruned only
/// once the build has ended.
async fn filled_while_building(volume: &'static str, flags: &[&str], fill: &str, reason: &str) {
    let daemon = Buildkitd::with_volume(volume).await;
    let companion = Companion::ready(&daemon, flags).await;
    let prunes = format!("buildkit_operator_companion_prunes_total{{reason=\"{reason}\"}}");
    let usage = async || {
        let usage = companion.usage().await;
        let (used, total) = (usage["bytesUsed"].as_f64().unwrap(), usage["bytesTotal"].as_f64().unwrap());
        if reason == "bytes" { used / total } else { usage["inodeRatio"].as_f64().unwrap() }
    };
    let held = Held::new();
    let build = daemon.build(&["sh", "-c", &format!("{fill}; {}", held.step())]).await;
    held.reached().await;
    until("the volume fills", async || usage().await > 0.5).await;
    let begun = Instant::now();
    while begun.elapsed() < WATCHED {
        assert!(companion.metric(&prunes).await.is_none(), "pruned under a build");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    held.release().await;
    build.succeeds().await;
    until("the volume is pruned", async || usage().await < 0.5).await;
    // It is counted when it has ended, and one that comes too soon after the build frees only a part.
    let bytes = "buildkit_operator_companion_pruned_bytes_total";
    until("the prune is counted", async || {
        companion.metric(&prunes).await >= Some(1.0) && companion.metric(bytes).await > Some(0.0)
    })
    .await;
    companion.until("/readyz", 200).await;
}

/// A database that a kill left broken is begun anew: the daemon serves, and it is told that its cache is lost.
#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_cache_that_was_lost_is_told() {
    let mut daemon = Buildkitd::on_disk().await;
    let companion = Companion::ready(&daemon, &[]).await;
    daemon.build(&["true"]).await.succeeds().await;
    assert_eq!(companion.json("/builds").await["cacheReset"], Value::Null);
    daemon.kill().await;
    let database = daemon.path("root").join("cache.db");
    let length = std::fs::metadata(&database).unwrap().len();
    std::fs::write(&database, vec![0xa5; usize::try_from(length).unwrap()]).unwrap();
    daemon.restart().await;
    until("the loss is told", async || companion.json("/builds").await["cacheReset"].is_string()).await;
    daemon.build(&["true"]).await.succeeds().await;
}

/// A build that needs more than there is fails with the reason, and the next finds room.
#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_full_volume_fails_the_build_and_nothing_hangs() {
    let daemon = Buildkitd::with_volume("size=120m").await;
    let companion = Companion::ready(&daemon, &[]).await;
    let mut flood = daemon.build(&["dd", "if=/dev/zero", "of=/big", "bs=1M", "count=400"]).await;
    until("the build has failed", async || !flood.runs()).await;
    flood.fails().await;
    until("there is room again", async || {
        let stat = rustix::fs::statvfs(daemon.store()).unwrap();
        stat.f_bavail * 2 > stat.f_blocks
    })
    .await;
    daemon.build(&["dd", "if=/dev/zero", "of=/small", "bs=1M", "count=5"]).await.succeeds().await;
    companion.until("/readyz", 200).await;
}

#[tokio::test]
#[ignore = "make test-full PART=variants"]
async fn in_variants_inodes_are_made_room_for_but_not_under_a_build() {
    let fill = "i=0; while [ $i -lt 2500 ]; do i=$((i+1)); : > /f$i; done";
    filled_while_building("size=200m,nr_inodes=4000", &["--inode-threshold", "0.5"], fill, "inodes").await;
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn bytes_are_made_room_for_but_not_under_a_build() {
    let fill = "/bin/busybox dd if=/dev/zero of=/big bs=1M count=80";
    filled_while_building("size=120m", &["--space-threshold", "0.5"], fill, "bytes").await;
}
