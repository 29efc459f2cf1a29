//! A daemon that goes away: before anything was built, the build is repeated
//! once; afterwards never, unless that is wanted.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bko_testkit::held::Held;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::farm::{Farm, RESULT, Running, ends_with};
use bko_testkit::daemon::daemon;

/// Stands before the daemon: relays so many connections, then cuts all.
struct Cutter {
    address: SocketAddr,
    /// How many more connections are relayed.
    left: Arc<AtomicUsize>,
    cut: watch::Sender<usize>,
}

impl Cutter {
    async fn start(left: usize) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let left = Arc::new(AtomicUsize::new(left));
        let cut = watch::Sender::new(0);
        let (allowed, cuts) = (left.clone(), cut.clone());
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let relayed = allowed.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
                if relayed.is_err() {
                    continue;
                }
                let mut cut = cuts.subscribe();
                tokio::spawn(async move {
                    let mut daemon = TcpStream::connect(daemon().address).await.unwrap();
                    tokio::select! {
                        _ = tokio::io::copy_bidirectional(&mut client, &mut daemon) => {}
                        _ = cut.changed() => {}
                    }
                });
            }
        });
        Self { address, left, cut }
    }

    fn allow(&self, connections: usize) {
        self.left.store(connections, Ordering::SeqCst);
    }

    fn cut(&self) {
        self.cut.send_modify(|count| *count += 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_daemon_that_is_gone_at_once_is_asked_for_again() {
    let cutter = Cutter::start(0).await;
    let farm = Farm::behind(cutter.address).await;
    let mut build = Running::start(farm.build(&[]));
    build.until("requesting a daemon again").await;
    cutter.allow(100);
    let (code, printed) = build.ends().await;
    // The second route may have come before the daemon did.
    let persisted = farm.memory.seen().persisted;
    assert_eq!(persisted, 2, "{printed}");
    assert!(code == Some(0) || printed.contains("is not responding"), "{printed}");
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn one_that_stays_away_is_told() {
    let cutter = Cutter::start(0).await;
    let farm = Farm::behind(cutter.address).await;
    let printed = ends_with(1, farm.build(&[RESULT])).await;
    assert_eq!(farm.has_result("DaemonUnreachable", 1)["error"]["message"], "cannot build on p41bd34a2227aca39");
    assert!(printed.contains("cannot build on p41bd34a2227aca39"), "{printed}");
    assert_eq!(farm.memory.seen().persisted, 2, "{printed}");
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_a_program_reads_of_it_in_json_only() {
    let cutter = Cutter::start(0).await;
    let farm = Farm::behind(cutter.address).await;
    let printed = ends_with(1, farm.build(&[RESULT, "--progress=rawjson"])).await;
    let lines = printed.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect(line));
    let reasons: Vec<_> = lines.map(|line| line["notice"]["reason"].clone()).collect();
    assert_eq!(reasons, ["Progress", "Connecting", "DaemonUnreachable", "Progress", "Connecting"], "{printed}");
    farm.has_result("DaemonUnreachable", 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_a_builder_that_finds_no_daemon_has_begun_nothing() {
    for builder in crate::sample(["buildx", "buildctl"]) {
        // Ours is let through, the builder's are not.
        let cutter = Cutter::start(1).await;
        let farm = Farm::behind(cutter.address).await;
        let mut build = Running::start(farm.build(&["--builder", builder]));
        build.until("lost the connection to the daemon; requesting a daemon again").await;
        cutter.allow(100);
        let (_, printed) = build.ends().await;
        assert_eq!(farm.memory.seen().persisted, 2, "{builder}:\n{printed}");
        farm.is_clean();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_build_that_began_is_not_repeated_unless_wanted() {
    for (retries, want) in [("0", 1), ("1", 2)] {
        let cutter = Cutter::start(100).await;
        let farm = Farm::behind(cutter.address).await;
        let held = Held::new();
        farm.dockerfile(&format!("RUN echo \"be\"gun && echo x > /result && {}", held.step()));
        let mut build = Running::start(farm.build(&["--no-cache", "--retries", retries]));
        build.until("begun").await;
        cutter.cut();
        // The step that was cut, and its repetition.
        let releasing = async {
            loop {
                held.release().await;
            }
        };
        let (code, printed) = tokio::select! {
            ended = build.ends() => ended,
            () = releasing => panic!("the loop has ended"),
        };
        assert_eq!(farm.memory.seen().persisted, want, "{printed}");
        assert_eq!(code == Some(0), want == 2, "{printed}");
        farm.is_clean();
    }
}
