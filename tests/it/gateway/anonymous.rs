//! Clients that nobody knows: what they cost, and whom they keep out.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use bko_farm::gateway::directory::API;
use bko_farm::gateway::metrics::OverLimitLabels;
use bko_farm::gateway::{Close, Config, Full, Limits, RefusalReason};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

use super::farm::{
    Authority, DAEMON, Farm, RawDaemon, alert, ask, config, limited, read_all, shake_hands, until, within,
};
use super::hellos::{self, Made};

/// Another source on this host.
async fn from(last: u8, gateway: SocketAddr) -> std::io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((Ipv4Addr::new(127, 0, 0, last), 0).into())?;
    socket.connect(gateway).await
}

/// A ClientHello as large as it may be, and one byte short of its end.
fn large_hello() -> Vec<u8> {
    let mut hello = Made::new().sni(b"buildkitd-one.ci.test").padded_to(16_000).wire();
    hello.pop();
    hello
}

fn over(farm: &Farm, limit: Full) -> u64 {
    farm.metrics.over_limit.get_or_create(&OverLimitLabels { limit }).get()
}

#[tokio::test]
async fn a_thousand_hellos_of_one_source_keep_out_no_other() {
    let (farm, authority) =
        (Farm::start(limited(Limits { connections: 1024, ..Limits::default() })).await, Authority::new());
    let daemon = RawDaemon::start().await;
    farm.list(DAEMON, &[daemon.address]);
    farm.list("buildkitd-one", &[authority.daemon("").await.address]);
    let mut old = authority.connect(&farm, "buildkitd-one.ci.test").await.unwrap();
    let hello = &hellos::captured()[0].2;
    let (mut crowd, mut taken) = (Vec::new(), Vec::new());
    for number in 1..=1030_i64 {
        let mut client = within(from(2, farm.address)).await.unwrap();
        // Whoever makes way may be ended while it writes.
        let _ = client.write_all(hello).await;
        crowd.push(client);
        taken.push(daemon.accept().await);
        assert!(number < 300 || farm.metrics.active.get() < 600, "{} active", farm.metrics.active.get());
    }
    let mut new = authority.connect(&farm, "buildkitd-one.ci.test").await.unwrap();
    ask(&mut new, "new", "new").await.unwrap();
    ask(&mut old, "old", "old").await.unwrap();
    // Nor is the source itself kept out.
    let mut same = from(2, farm.address).await.unwrap();
    same.write_all(hello).await.unwrap();
    daemon.accept().await.write_all(b"!").await.unwrap();
    assert_eq!(within(same.read_u8()).await.unwrap(), b'!');
    until(|| farm.closed(Close::Evicted) == 1031 - 256).await;
    assert_eq!(over(&farm, Full::Source), 1031 - 256);
    drop((crowd, taken, old, new, same));
    farm.ended().await;
}

/// The routing API shakes hands with anybody.
#[tokio::test]
async fn whoever_fills_the_gateway_with_calls_of_the_api_keeps_out_no_build() {
    let limits = Limits { connections: 16, ..Limits::default() };
    let (farm, authority) = (Farm::start(limited(limits)).await, Authority::new());
    let api = RawDaemon::start().await;
    farm.list(API, &[api.address]);
    farm.list("buildkitd-one", &[authority.daemon("").await.address]);
    let hello = Made::new().sni(b"api.ci.test").wire();
    let (mut crowd, mut more) = (Vec::new(), Vec::new());
    for last in 2..6 {
        for _ in 0..4 {
            let mut client = from(last, farm.address).await.unwrap();
            client.write_all(&hello).await.unwrap();
            let mut server = api.accept().await;
            within(server.read_exact(&mut vec![0; hello.len()])).await.unwrap();
            shake_hands(&mut client, &mut server).await;
            crowd.push((client, server));
        }
    }
    until(|| farm.metrics.handshaking.get() == 0).await;
    let mut build = authority.connect(&farm, "buildkitd-one.ci.test").await.unwrap();
    ask(&mut build, "x", "x").await.unwrap();
    assert_eq!((farm.closed(Close::Evicted), farm.rejected(RefusalReason::OverLimit)), (1, 0));
    // A build makes way for nobody.
    for _ in 0..20 {
        let mut client = from(6, farm.address).await.unwrap();
        client.write_all(&hello).await.unwrap();
        more.push(client);
    }
    until(|| farm.closed(Close::Evicted) > 3 && farm.rejected(RefusalReason::OverLimit) > 3).await;
    ask(&mut build, "y", "y").await.unwrap();
    drop((crowd, more, build));
    farm.ended().await;
}

#[tokio::test]
async fn hellos_without_their_end_take_no_more_bytes_than_are_allowed() {
    let limits = Limits { hello_bytes: 256 << 10, ..Limits::default() };
    let (farm, authority) = (Farm::start(limited(limits)).await, Authority::new());
    farm.list("buildkitd-one", &[authority.daemon("").await.address]);
    let hello = large_hello();
    let mut crowd = Vec::new();
    for last in 2..6 {
        for _ in 0..25 {
            let mut client = from(last, farm.address).await.unwrap();
            client.write_all(&hello).await.unwrap();
            crowd.push(client);
        }
    }
    until(|| over(&farm, Full::HelloBytes) >= 100 - 16).await;
    let mut new = authority.connect(&farm, "buildkitd-one.ci.test").await.unwrap();
    ask(&mut new, "new", "new").await.unwrap();
    assert!(
        (15..=16).contains(&farm.metrics.peeking.get()),
        "so many fit, with one that is usual: {}",
        farm.metrics.peeking.get()
    );
    drop((crowd, new));
    farm.ended().await;
}

#[tokio::test]
async fn a_stream_counts_when_client_and_daemon_have_shaken_hands() {
    let (farm, authority) = (Farm::start(config()).await, Authority::new());
    farm.list("buildkitd-one", &[authority.daemon("").await.address]);
    let mut hello = from(2, farm.address).await.unwrap();
    hello.write_all(&hellos::rustls("buildkitd-one.ci.test", &[&rustls::version::TLS13], &[])).await.unwrap();
    // The daemon has answered with all that it has to say.
    within(hello.read_exact(&mut [0; 500])).await.unwrap();
    assert_eq!((farm.streams.of("buildkitd-one").open, farm.metrics.handshaking.get()), (0, 1));
    let mut stream = authority.connect(&farm, "buildkitd-one.ci.test").await.unwrap();
    ask(&mut stream, "x", "x").await.unwrap();
    assert_eq!((farm.streams.of("buildkitd-one").open, farm.metrics.handshaking.get()), (1, 1));
    drop(stream);
    until(|| farm.streams.of("buildkitd-one").open == 0).await;
    drop(hello);
    farm.at_rest().await;
    assert_eq!(farm.metrics.handshaking.get(), 0);
    farm.ended().await;
}

#[tokio::test]
async fn a_handshake_that_does_not_end_is_ended() {
    let handshake = Duration::from_secs(2);
    let (farm, authority) = (Farm::start(Config { handshake, ..config() }).await, Authority::new());
    let daemon = RawDaemon::start().await;
    farm.list(DAEMON, &[daemon.address]);
    farm.list("buildkitd-one", &[authority.daemon("").await.address]);
    // A busy machine may hold up a real handshake for as long.
    let shake_hands = async || {
        let mut stream = authority.connect(&farm, "buildkitd-one.ci.test").await?;
        ask(&mut stream, "here", "here").await?;
        Ok(stream)
    };
    let mut stream = bko_testkit::eventually("a handshake ends", shake_hands).await.unwrap();
    let (began, before) = (Instant::now(), farm.closed(Close::HandshakeTimeout));
    let (mut client, mut taken) = (farm.send(&hellos::captured()[0].2).await, daemon.accept().await);
    // Bytes gain it no time.
    let talking = async {
        while client.write_all(b"x").await.is_ok() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let (ended, ()) = tokio::join!(read_all(&mut taken), talking);
    assert_eq!(ended.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
    assert!(began.elapsed() >= handshake, "{:?}", began.elapsed());
    assert_eq!(farm.closed(Close::HandshakeTimeout), before + 1);
    ask(&mut stream, "still here", "still here").await.unwrap();
    assert_eq!(Config::default().handshake, Duration::from_secs(30));
    drop(stream);
    farm.ended().await;
}

/// A memory cgroup, of whichever version this machine has.
struct Memory(PathBuf);

impl Memory {
    fn of(bytes: u64) -> Self {
        let v1 = Path::new("/sys/fs/cgroup/memory");
        let (root, file) =
            if v1.is_dir() { (v1, "memory.limit_in_bytes") } else { (v1.parent().unwrap(), "memory.max") };
        let folder = root.join(format!("bko-test-{}", std::process::id()));
        std::fs::create_dir(&folder).expect("this test makes a memory cgroup, which takes root");
        std::fs::write(folder.join(file), bytes.to_string()).unwrap();
        Self(folder)
    }

    /// The most that was in use.
    fn peak(&self) -> u64 {
        let read = |file: &str| std::fs::read_to_string(self.0.join(file));
        read("memory.max_usage_in_bytes").or_else(|_| read("memory.peak")).unwrap().trim().parse().unwrap()
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        for _ in 0..100 {
            if std::fs::remove_dir(&self.0).is_ok() {
                return;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

fn quantity(component: &str, value: &str) -> u64 {
    let text = default(component, value);
    let mebibytes = text.as_str().unwrap().strip_suffix("Mi").unwrap();
    mebibytes.parse::<u64>().unwrap() << 20
}

fn default(component: &str, value: &str) -> serde_yaml::Value {
    let path = format!("{}/manifests/{component}/component.yaml", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).unwrap();
    let component: serde_yaml::Value = serde_yaml::from_str(&text).unwrap();
    component["values"][value]["default"].clone()
}

#[test]
fn the_limits_of_flags_and_of_profiles_are_the_same() {
    let Limits { connections, per_source, per_daemon, unidentified, held, hello_bytes } = Limits::default();
    for (value, limit) in [
        ("gateway.maxConns", connections),
        ("gateway.maxConnsPerSource", per_source),
        ("gateway.maxConnsPerDaemon", per_daemon),
        ("gateway.maxUnidentified", unidentified),
        ("gateway.maxHeld", held),
        ("gateway.maxHelloBytes", hello_bytes),
    ] {
        assert_eq!(default("gateway", value).as_u64(), Some(limit as u64), "{value}");
    }
    let connections = bko_runtime::http::Bounds::API as u64;
    assert_eq!(default("server", "api.maxConns").as_u64(), Some(connections));
}

/// An API server that lists one daemon, `buildkitd-full`, and nothing else.
async fn listing(daemon: SocketAddr) -> SocketAddr {
    let version = serde_json::json!({
        "major": "1", "minor": "36", "gitVersion": "v1.36.3", "gitCommit": "", "gitTreeState": "", "buildDate": "",
        "goVersion": "", "compiler": "", "platform": "",
    });
    let app = axum::Router::new().route("/version", axum::routing::get(move || async move { axum::Json(version) }));
    let service = serde_json::json!({"metadata": {"name": "buildkitd-full"}});
    let slice = serde_json::json!({
        "metadata": {"name": "full", "labels": {"kubernetes.io/service-name": "buildkitd-full"}},
        "addressType": "IPv4", "endpoints": [{"addresses": [daemon.ip()]}], "ports": [{"port": daemon.port()}],
    });
    let list = |mut item: serde_json::Value| {
        axum::routing::get(move |uri: axum::http::Uri| async move {
            if uri.query().is_some_and(|query| query.contains("watch=true")) {
                std::future::pending::<()>().await;
            }
            item["metadata"]["namespace"] = uri.path().rsplit('/').nth(1).into();
            axum::Json(serde_json::json!({"metadata": {"resourceVersion": "1"}, "items": [item]}))
        })
    };
    let app = app
        .route("/api/v1/namespaces/{namespace}/services", list(service))
        .route("/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices", list(slice));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async { axum::serve(listener, app).await });
    address
}

/// Both ends of a stream to `buildkitd-full`. It dials again while the gateway does not know that name.
async fn relayed(last: u8, gateway: SocketAddr, daemon: &RawDaemon) -> (TcpStream, TcpStream) {
    let hello = Made::new().sni(b"buildkitd-full.ci.test").wire();
    loop {
        let mut client = from(last, gateway).await.unwrap();
        client.write_all(&hello).await.unwrap();
        tokio::select! {
            mut server = daemon.accept() => {
                server.read_exact(&mut vec![0; hello.len()]).await.unwrap();
                shake_hands(&mut client, &mut server).await;
                return (client, server);
            }
            _ = client.read_u8() => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    }
}

/// One more that says hello but for its end, and comes again when it is ended.
async fn lob(last: u8, gateway: SocketAddr, hello: std::sync::Arc<Vec<u8>>) {
    loop {
        if let Ok(mut client) = from(last, gateway).await
            && client.write_all(&hello).await.is_ok()
        {
            let _ = client.read(&mut [0; 16]).await;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn healthy(admin: SocketAddr) -> bool {
    let answer = async {
        let mut stream = TcpStream::connect(admin).await.ok()?;
        stream.write_all(b"GET /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await.ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.ok()?;
        answer.starts_with("HTTP/1.1 200 ").then_some(())
    };
    within(answer).await.is_some()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-full PART=release"]
async fn in_release_a_gateway_with_the_default_limits_lives_within_the_memory_it_gets_by_default() {
    let memory = Memory::of(quantity("gateway", "gateway.resources.limits.memory"));
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("kubeconfig");
    let daemon = RawDaemon::start().await;
    let cluster = "{apiVersion: v1, kind: Config, current-context: x, contexts: [{name: x, context: {cluster: x, user: x}}], \
         clusters: [{name: x, cluster: {server: 'http://API'}}], users: [{name: x, user: {}}]}";
    std::fs::write(&kubeconfig, cluster.replace("API", &listing(daemon.address).await.to_string())).unwrap();
    let ((_gateway, gateway), (_admin, admin)) = (crate::reserved(), crate::reserved());
    let mut child = tokio::process::Command::new("/bin/sh")
        .args(["-c", "echo 0 >\"$0\"/cgroup.procs && exec \"$@\""])
        .arg(&memory.0)
        .arg(crate::executable())
        .args(["server", "--roles=gateway", "--domain=ci.test", "--kubeconfig"])
        .arg(&kubeconfig)
        .args([format!("--listen={gateway}"), format!("--metrics-addr={admin}")])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    crate::until("the gateway serves", async || healthy(admin).await).await;
    // One connection stays free for the last hello.
    let mut streams = Vec::new();
    for number in 1..Limits::default().connections {
        streams.push(within(relayed(10 + (number % 8) as u8, gateway, &daemon)).await);
    }
    // Every connection of the admin listener holds a large head without its end.
    let head = std::sync::Arc::new([b"GET /healthz HTTP/1.1\r\nX-Padding: ".as_slice(), &[b'x'; 15_000]].concat());
    let heads: Vec<_> = (0..256).map(|_| tokio::spawn(lob(2, admin, head.clone()))).collect();
    let hello = std::sync::Arc::new(large_hello());
    // More than there are seats, from more sources than have a quarter each.
    let crowd: Vec<_> =
        (0..5000).map(|number| tokio::spawn(lob(2 + (number % 8) as u8, gateway, hello.clone()))).collect();
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(12) {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let ended = child.try_wait().unwrap();
        assert!(ended.is_none(), "it ended: {ended:?}, at its most {} MiB", memory.peak() >> 20);
    }
    // The crowd evicts a probe that is held up between its connect and its write. A kubelet tries three times too.
    assert!(healthy(admin).await || healthy(admin).await || healthy(admin).await, "nobody learns whether it lives");
    let mut client = TcpStream::connect(gateway).await.unwrap();
    client.write_all(&Made::new().sni(b"buildkitd-one.ci.test").wire()).await.unwrap();
    assert_eq!(read_all(&mut client).await.unwrap(), alert(112), "a whole hello is still answered");
    let ended = child.try_wait().unwrap();
    assert!(ended.is_none(), "{ended:?}");
    eprintln!("at its most {} MiB", memory.peak() >> 20);
    crowd.into_iter().chain(heads).for_each(|client| client.abort());
    for (client, server) in &mut streams {
        server.write_all(b"!").await.unwrap();
        assert_eq!(within(client.read_u8()).await.unwrap(), b'!', "every stream outlives the crowd");
    }
    child.kill().await.unwrap();
}

#[tokio::test]
async fn a_source_that_says_nothing_has_a_quarter_of_the_places() {
    let farm = Farm::start(limited(Limits { unidentified: 40, ..Limits::default() })).await;
    let mut silent = Vec::new();
    for _ in 0..30 {
        silent.push(from(2, farm.address).await.unwrap());
    }
    until(|| farm.metrics.peeking.get() == 10 && farm.rejected(RefusalReason::OverLimit) == 20).await;
    let other = farm.connect().await;
    until(|| farm.metrics.peeking.get() == 11).await;
    assert_eq!(over(&farm, Full::Unidentified), 20);
    drop((silent, other));
    farm.at_rest().await;
    farm.ended().await;
}
