//! Today's search finds the lines in the store's volume of an earlier release.

use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use bko_runtime::http_client::{self, Proxy, tls};
use serde_json::Value;

use super::{Search, Store, find, query};

const RELEASE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../../tests/released/ad4338a");

/// VictoriaLogs on a copy of the volume. Both go with the value.
struct Server {
    process: Child,
    volume: PathBuf,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        let _ = std::fs::remove_dir_all(&self.volume);
    }
}

fn start() -> (Server, Store) {
    let volume = std::env::temp_dir().join(format!("bko-released-logs-{}", std::process::id()));
    std::fs::create_dir_all(&volume).unwrap();
    let archive = format!("{RELEASE}/logs.tar.gz");
    assert!(Command::new("tar").args(["-xzf", &archive, "-C"]).arg(&volume).status().unwrap().success());
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let usual = || std::env::home_dir().unwrap().join(".cache/bko");
    let mut command =
        Command::new(std::env::var_os("BKO_CACHE").map_or_else(usual, PathBuf::from).join("bin/victoria-logs"));
    command.arg(format!("-storageDataPath={}/logs", volume.display())).arg(format!("-httpListenAddr={address}"));
    // The recorded lines must not expire, whatever the clock says.
    command.args(["-retentionPeriod=100y", "-futureRetention=100y", "-loggerLevel=ERROR"]).stdin(Stdio::null());
    let store = Store {
        http: http_client::builder(tls::config(b"").unwrap(), Proxy::Never).build().unwrap(),
        url: format!("http://{address}").parse().unwrap(),
        password: String::new(),
        app_bytes: 0,
        disk_bytes: 0,
        has_edge: false,
        apps: AtomicU64::new(1),
    };
    (Server { process: command.spawn().expect("run `make tools`"), volume }, store)
}

#[tokio::test]
#[ignore = "needs VictoriaLogs and tar; run make test"]
async fn a_line_that_a_release_has_stored_is_found() {
    let objects = std::fs::read(format!("{RELEASE}/objects.json")).unwrap();
    let objects: Vec<Value> = bko_base::json::from_slice(&objects).unwrap();
    let app = objects.iter().find(|it| it["kind"] == "App" && it["metadata"]["name"] == "shop").unwrap();
    let (uid, (_server, store)) = (app["metadata"]["uid"].as_str().unwrap(), start());
    let answers = async {
        while store.select(&query::checkpoints(uid), 1, 4 << 20).await.is_err() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), answers).await.expect("the store answers");

    let texts = vec!["FOR THE log store".to_owned()];
    let search = Search { process: Some("worker".into()), texts, limit: 10, ..Search::default() };
    let found = find(&store, uid, &search).await.unwrap();
    assert_eq!(found.lines.first().map(|line| line.text.as_str()), Some("a line for the log store"));
    assert!(find(&store, "another-app", &search).await.unwrap().lines.is_empty());
}
