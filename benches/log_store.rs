//! `app logs --grep` in a million stored lines, beside the same query sent to VictoriaLogs by curl, and the memory that
//! the store adds. It needs a control plane and no node.
//!
//! `BKO_BENCH_DIVISOR` shortens the run.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, reason = "a benchmark may panic")]

use std::fmt::Write as _;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bko_apps_core::api::definitions;
use bko_apps_core::project::PUSH_SECRET;
use bko_testkit::bench::process;
use bko_testkit::bench::report;
use bko_testkit::cluster::KUBECONFIG;
use bko_testkit::executable::executable;
use bko_testkit::log_store::{self, PASSWORD, URL};
use bko_testkit::played_logs::ScriptedNode;
use bko_testkit::process::output;
use bko_testkit::{Cluster, ROOT, eventually};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use tokio::time::sleep;

use bko_testkit::bench::report::Table;

const LINES: u64 = 1_000_000;
const LINES_PER_REQUEST: u64 = 50_000;
/// One line in so many has the rare text.
const RARE_EVERY: u64 = 50_000;
const SHOWN: u64 = 500;
/// The default of `apps.logs.memory`, in MiB.
const MEMORY_LIMIT: f64 = 512.0;
/// Longer than the forwarder needs to start its feeds, and than the ten seconds for which the store may keep new lines
/// in memory only.
const SETTLE: Duration = Duration::from_secs(13);
const STORE: process::Process = process::Process("-storageDataPath");
const FORWARDER: process::Process = process::Process("app-agent");

async fn kubectl(cluster: &Cluster, words: &[&str]) -> Result<String> {
    let mut command = cluster.tools().command("kubectl");
    command.args(["--kubeconfig", KUBECONFIG]).args(words);
    output(command).await
}

async fn apply(cluster: &Cluster, objects: &[Value]) -> Result<()> {
    let file = format!("{ROOT}/objects.json");
    std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string())?;
    kubectl(cluster, &["apply", "--server-side", "-f", &file]).await.map(drop)
}

/// Creates the app `shop` with its token, and returns its UID.
async fn create_app(cluster: &Cluster) -> Result<String> {
    let mut objects = definitions::installed();
    let namespace = |name: &str| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
    objects.extend(["bko-apps", "app-shop"].map(namespace));
    apply(cluster, &objects).await?;
    let named = |name: &str| json!({"name": name, "namespace": "app-shop"});
    let objects = [
        json!({"apiVersion": "shpyrd.io/v1alpha1", "kind": "App", "metadata": named("shop"), "spec": {}}),
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": named(PUSH_SECRET), "stringData": {"token": "bench"}}),
    ];
    eventually("the App is created", async || apply(cluster, &objects).await).await?;
    kubectl(cluster, &["-n", "app-shop", "get", "apps.shpyrd.io", "shop", "-o", "jsonpath={.metadata.uid}"]).await
}

fn curl(path: &str) -> Command {
    let mut command = Command::new("curl");
    command.args(["--silent", "--show-error", "--fail", "--noproxy", "*", "--user", &format!("bko:{PASSWORD}")]);
    command.arg(format!("{URL}{path}"));
    command
}

/// Inserts lines of about 100 bytes in the stored format. They are spread over the last 14 hours.
async fn fill(uid: &str, lines: u64) -> Result<()> {
    let (now, file) = (Timestamp::now(), format!("{ROOT}/lines.json"));
    for first in (0..lines).step_by(LINES_PER_REQUEST as usize) {
        let mut body = String::new();
        for seq in first..lines.min(first + LINES_PER_REQUEST) {
            let time = now - SignedDuration::from_millis(50 * (lines - seq) as i64);
            let (id, outcome) =
                (seq.wrapping_mul(0x9e37_79b9_7f4a_7c15), if seq % RARE_EVERY == 0 { "Deadlock" } else { "ok" });
            let (item, millis) = (id % 99_991, id % 997);
            let text = format!(
                "level=info method=GET path=/items/{item} duration={millis}ms request={id:016x} outcome={outcome}"
            );
            let origin = r#""project":"shop","process":"web","instance":"web.1","pod":"shop-web-a""#;
            let stream = r#""version":"1","kind":"line""#;
            writeln!(
                body,
                r#"{{{stream},"app_uid":"{uid}",{origin},"seq":"{seq}","_time":"{time}","_msg":"{text}"}}"#
            )?;
        }
        std::fs::write(&file, body)?;
        let mut command = curl("/insert/jsonline?_stream_fields=app_uid,kind");
        command.args(["--header", "Content-Type: application/x-ndjson", "--data-binary", &format!("@{file}")]);
        output(command).await?;
    }
    Ok(())
}

/// The milliseconds of one search by `app logs`, or else by curl. It fails unless `want` lines are found.
async fn search(is_ours: bool, uid: &str, text: &str, want: u64) -> Result<f64> {
    let mut command = if is_ours { Command::new(executable()?) } else { curl("/select/logsql/query") };
    if is_ours {
        command.args(["app", "logs", "--app", "shop", "--grep", text, "--num", &SHOWN.to_string()]);
        command.env("KUBECONFIG", KUBECONFIG);
    } else {
        let query = format!(
            r#"query={{app_uid="{uid}",kind="line"}} | format "<lc:_msg>" as folded | filter folded:~"{text}" | fields _time, _msg, instance, pod"#
        );
        command.args(["--data-urlencode", &query, "--data", &format!("limit={SHOWN}")]);
    }
    let begun = Instant::now();
    let found = output(command).await?.lines().count() as u64;
    ensure!(found == want, "a search for {text} has found {found} lines, want {want}");
    Ok(begun.elapsed().as_secs_f64() * 1000.0)
}

async fn measure(cluster: &Cluster) -> Result<()> {
    let (uid, lines) = (create_app(cluster).await?, LINES / report::divisor());
    let node = ScriptedNode::start(cluster.client()).await?;
    log_store::publish_search(cluster, &node).await?;
    let store = log_store::start(cluster).await?;
    let plain_forwarder = log_store::start_forwarder(false, &["--kubeconfig", KUBECONFIG]).await?;
    fill(&uid, lines).await?;
    sleep(SETTLE).await;
    let without_store = FORWARDER.mebibytes("VmRSS")?;
    let added = || anyhow::Ok(STORE.mebibytes("VmRSS")? + FORWARDER.mebibytes("VmRSS")? - without_store);
    plain_forwarder.kill()?;
    // Go needs minutes to return the memory of the inserts, so the idle store is a new process on the same data.
    store.kill()?;
    store.start_again()?;
    log_store::wait_for(&store).await?;
    let _forwarder = log_store::start_forwarder(true, &["--kubeconfig", KUBECONFIG]).await?;
    sleep(SETTLE).await;
    let idle = added()?;

    let mut table = Table::new("log_store");
    for (work, text, want) in [
        ("search a million lines for a rare text", "deadlock", lines.div_ceil(RARE_EVERY)),
        ("the newest 500 of a million matches", "method", SHOWN.min(lines)),
    ] {
        eventually("the first search", async || search(true, &uid, text, want).await).await?;
        let side = async |side: usize| search(side == 0, &uid, text, want).await;
        let peer = "the store's own query";
        table.compare(5, side, |table, [ours, theirs]| table.row(work, "ms", ours, peer, theirs)).await?;
    }
    table.row("memory that the idle store adds", "MiB", &[idle], "its default memory limit", &[MEMORY_LIMIT])?;
    table.row("the same right after these searches", "MiB", &[added()?], "when idle", &[idle])?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Cluster>(|cluster, runtime| report::exit(runtime.block_on(Box::pin(measure(&cluster)))))
}
