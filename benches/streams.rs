//! `app shell` beside `kubectl exec` on a real node: the rate of a stream each way, and the delay of a key press.
//!
//! `BKO_BENCH_DIVISOR` shortens the run.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "speaks to a person")]

use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bko_testkit::bench::report;
use bko_testkit::{Node, eventually, in_time, load_balancer};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use bko_testkit::apps::world::{HOME, World, name, write};
use bko_testkit::bench::report::{Table, each, median};

const APP: &str = "shop";
const CONSOLE: &str = "shpyrd.apps.example.com";
/// Of a stream.
const MEGABYTES: u32 = 100;
const KEYS: usize = 40;
/// Between two keys of a fast typist.
const PAUSE: Duration = Duration::from_millis(50);
/// What is measured of each way, and its unit.
const ROWS: [(&str, &str); 4] =
    [("output", "MB/s"), ("input", "MB/s"), ("from a key to its echo", "ms"), ("a command that does nothing", "ms")];

/// The start of a command line, to which the command in the instance is added.
struct Way {
    in_pipes: String,
    at_a_terminal: String,
}

impl Way {
    fn shell(environment: &str) -> Self {
        let line = format!("{environment} bko-install app shell -q -a {APP} --");
        Self { in_pipes: line.clone(), at_a_terminal: line }
    }
}

/// Deploys an app. Returns the ways into it: kubectl, the console, and the verb with a kubeconfig.
async fn ways(world: &World) -> Result<[Way; 3]> {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 2, "memory": "64Mi"}});
    let web = json!({"command": ["sh", "-c", "exec httpd -f -p $PORT -h /tmp"], "resources": resources});
    write("shop/shpyrd.yaml", json!({"name": APP, "processes": {"web": web}}).to_string())?;
    let image = format!("{}/library/busybox:1.37", world.node.registry_address());
    world.sh(APP, &format!("bko-install app create {APP}; bko-install app deploy --image {image}")).await?;
    world.sh("", "bko-install cluster token >token").await?;
    world.node.add_host(load_balancer::ADDRESS.parse()?, &[CONSOLE])?;

    let signed_in =
        format!("SHPYRD_URL=https://{CONSOLE} SHPYRD_CA_FILE={HOME}/roots.pem SHPYRD_TOKEN=$(cat {HOME}/token)");
    let console = Way::shell(&format!("env -u KUBECONFIG {signed_in}"));
    eventually("the console serves", async || world.sh("", &format!("{} true", console.in_pipes)).await).await?;
    let pods = world.pods(APP, "web").await?;
    let kubectl = format!("kubectl -n app-{APP} exec -i {}", name(pods.first().context("the app has no pod")?));
    // Its first call fills its cache of the API's kinds.
    world.sh("", &format!("{kubectl} -- true")).await?;
    Ok([Way { in_pipes: format!("{kubectl} --"), at_a_terminal: format!("{kubectl} -t --") }, console, Way::shell("")])
}

/// The seconds that a script takes, which must print this number.
async fn seconds(world: &World, script: &str, want: u32) -> Result<f64> {
    let begun = Instant::now();
    let printed = world.sh("", script).await?;
    ensure!(printed.trim() == want.to_string(), "`{script}` printed {printed}");
    Ok(begun.elapsed().as_secs_f64())
}

/// The median of the milliseconds from a key to its echo, at a terminal.
async fn key_press(world: &World, way: &Way) -> Result<f64> {
    write(
        "typist",
        format!("{} sh -c 'stty raw -echo; printf ready; exec dd bs=1 count={KEYS} status=none'", way.at_a_terminal),
    )?;
    let mut command = world.shell("", "exec script --quiet --flush --command 'bash typist' /dev/null")?;
    let mut terminal = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let (mut keys, mut screen) = terminal.stdin.take().zip(terminal.stdout.take()).context("no pipe")?;
    let (mut shown, mut delays) = (Vec::new(), Vec::new());
    while !shown.ends_with(b"ready") {
        shown.push(screen.read_u8().await.with_context(|| String::from_utf8_lossy(&shown).into_owned())?);
    }
    for _ in 0..KEYS {
        tokio::time::sleep(PAUSE).await;
        let pressed = Instant::now();
        keys.write_all(b"x").await?;
        ensure!(screen.read_u8().await? == b'x', "another key came back");
        delays.push(pressed.elapsed().as_secs_f64() * 1000.0);
    }
    terminal.wait().await?;
    Ok(median(&delays))
}

/// The figures of [`ROWS`].
async fn round(world: &World, way: &Way, megabytes: u32) -> Result<[f64; 4]> {
    let (line, bytes) = (&way.in_pipes, megabytes * 1_000_000);
    let start = seconds(world, &format!("{line} echo 1"), 1).await?;
    let zeros = format!("{line} dd if=/dev/zero bs=1MB count={megabytes} status=none | wc -c");
    let output = seconds(world, &zeros, bytes).await?;
    // The pipe fails if the command leaves some of it unread.
    let zeros = format!("head -c {bytes} /dev/zero | {line} sh -c 'cat >/dev/null; echo 1'");
    let input = seconds(world, &zeros, 1).await?;
    let key = in_time("the keys come back", key_press(world, way)).await??;
    Ok([f64::from(megabytes) / output, f64::from(megabytes) / input, key, start * 1000.0])
}

async fn measure(world: &World) -> Result<()> {
    let megabytes = MEGABYTES.div_ceil(report::divisor().try_into()?);
    world.install_small("").await?;
    let ways = world.stage("an app", ways(world)).await?;
    let side = async |way: usize| round(world, &ways[way], megabytes).await;
    let mut table = Table::new("streams");
    table
        .compare(3, side, |table, [kubectl, console, direct]| {
            for (way, ours) in [("signed in", console), ("with a kubeconfig", direct)] {
                for (at, (work, unit)) in ROWS.into_iter().enumerate() {
                    let [ours, theirs] = [ours, kubectl].map(|side| each(side, |figures| figures[at]));
                    table.row(&format!("{work}, {way}"), unit, &ours, "`kubectl exec`", &theirs)?;
                }
            }
            Ok(())
        })
        .await?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Node>(|node, runtime| {
        report::exit(runtime.block_on(World::tell(node, async |world| Box::pin(measure(world)).await)))
    })
}
