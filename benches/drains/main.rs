//! The forwarder of log drains on a real node, beside `kubectl logs -f` on the same pods.
//!
//! `BKO_BENCH_DIVISOR` shortens the run.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, reason = "a benchmark may panic")]

mod receiver;

use std::collections::HashSet;
use std::fs::File;
use std::io::Read as _;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bko_apps_core::api::{LogDrain, LogDrainSpec, definitions, label};
use bko_testkit::bench::process;
use bko_testkit::bench::report;
use bko_testkit::executable::executable;
use bko_testkit::process::Process;
use bko_testkit::{ADDRESS, Node, ROOT, eventually, in_time, receivers};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::json;
use tokio::time::sleep;

use bko_testkit::bench::report::{Table, each};
use receiver::Receiver;

const PROJECT: &str = "shop";
const NAMESPACE: &str = "app-shop";
/// With more, kubectl throttles its own requests.
const PODS: usize = 10;
/// The lines of a full batch. Each pod prints whole ones, so that the last does not wait for more.
const BATCH: usize = 500;
/// So many stay below the size at which the kubelet rotates a log.
const BATCHES_EACH: usize = 80;
const HANG: Duration = Duration::from_secs(5);
const FORWARDER: process::Process = process::Process("--allowed-networks");
const KUBECTL: process::Process = process::Process("--max-log-requests");

/// What a program took for all lines, from its start.
#[derive(Debug)]
struct Cost {
    lines_a_second: f64,
    micros_a_line: f64,
    peak: f64,
}

/// A project with a drain, and pods that have printed their share of the lines.
struct Project<'a> {
    node: &'a Node,
    drains: Api<LogDrain>,
    receiver: Arc<Receiver>,
    lines: usize,
}

impl<'a> Project<'a> {
    async fn create(node: &'a Node) -> Result<Self> {
        let (busybox, receiver) = (node.archive("busybox.tar")?, Receiver::start().await?);
        node.import(busybox.path()).await?;
        install(node).await?;
        let drains = Api::<LogDrain>::namespaced(node.client(), NAMESPACE);
        let drain = LogDrain::new("bench", LogDrainSpec { url: receiver.url.clone(), ..LogDrainSpec::default() });
        eventually("the drain is made", async || Ok(drains.create(&PostParams::default(), &drain).await?)).await?;
        let lines_each = BATCHES_EACH.div_ceil(report::divisor() as usize) * BATCH;
        // Lines of about 100 bytes.
        let script = format!("seq {lines_each} | sed s/$/-$(printf %094d 0)/; exec sleep 9999");
        let pods = Api::<Pod>::namespaced(node.client(), NAMESPACE);
        for number in 0..PODS {
            let pod = serde_json::from_value(json!({
                "metadata": {"name": format!("web-{number}"), "labels": {label::APP: PROJECT, label::PROCESS: "web"}},
                "spec": {
                    "containers": [{"name": "web", "image": busybox.reference(), "command": ["sh", "-c", script]}],
                    "terminationGracePeriodSeconds": 0, "automountServiceAccountToken": false,
                },
            }))?;
            eventually("the pod is made", async || Ok(pods.create(&PostParams::default(), &pod).await?)).await?;
        }
        for number in 0..PODS {
            in_time("the pod runs", node.wait_ready(NAMESPACE, &format!("web-{number}"))).await??;
        }
        let project = Self { node, drains, receiver, lines: lines_each * PODS };
        // It ends once all is printed.
        project.kubectl().await.map(|_| project)
    }

    /// Waits until a program that has just started has brought all lines.
    async fn cost(&self, program: &process::Process, mut arrived: impl FnMut() -> Result<usize>) -> Result<Cost> {
        let (begun, lines) = (Instant::now(), self.lines as f64);
        let all = async {
            while arrived()? < self.lines {
                sleep(Duration::from_millis(10)).await;
            }
            anyhow::Ok(())
        };
        in_time("all lines arrive", all).await??;
        let lines_a_second = lines / begun.elapsed().as_secs_f64();
        Ok(Cost { lines_a_second, micros_a_line: program.cpu()? * 1e6 / lines, peak: program.mebibytes("VmHWM")? })
    }

    /// It writes to a file, since a pipe would wake this program for each line.
    async fn kubectl(&self) -> Result<Cost> {
        let file = tempfile::NamedTempFile::new_in(ROOT)?;
        let mut command = tokio::process::Command::from(self.node.tools().command("kubectl"));
        command.args(["-n", NAMESPACE, "logs", "-f", "--timestamps", "--tail=-1", "-l", label::PROCESS]);
        command.arg(format!("{}={PODS}", KUBECTL.0)).stdout(file.reopen()?).kill_on_drop(true);
        let (mut child, mut output, mut lines) = (command.spawn()?, File::open(&file)?, 0);
        let arrived = || {
            let mut text = String::new();
            output.read_to_string(&mut text)?;
            lines += text.matches('\n').count();
            Ok(lines)
        };
        let cost = self.cost(&KUBECTL, arrived).await;
        child.kill().await?;
        cost
    }

    /// Starts a forwarder that has sent nothing yet.
    async fn forwarder(&self, receiver_hangs: bool) -> Result<Process> {
        let forget = Patch::Merge(json!({"status": {"positions": null}}));
        self.drains.patch_status("bench", &PatchParams::default(), &forget).await?;
        self.receiver.hangs.store(receiver_hangs, Ordering::Relaxed);
        let mut command = Command::new(executable()?);
        command.args(["app-agent", "drains", "--leader-elect=false", "--metrics-addr=127.0.0.1:23900"]);
        command.args([FORWARDER.0, ADDRESS, "--kubeconfig"]).arg(self.node.kubeconfig());
        command.env("BKO_DRAINS_CA_BUNDLE", receivers::authority()?);
        Process::spawn("drains", command)
    }

    /// Fails unless each line has arrived once.
    async fn forward(&self) -> Result<Cost> {
        let forwarder = self.forwarder(false).await?;
        let cost = self.cost(&FORWARDER, || Ok(self.receiver.lines())).await?;
        forwarder.kill()?;
        let (lines, bodies) = (self.receiver.lines(), self.receiver.take());
        let distinct = HashSet::<&str>::from_iter(bodies.iter().flat_map(|body| body.lines())).len();
        ensure!(lines == self.lines && distinct == lines, "{lines} lines have arrived, of which {distinct} differ");
        Ok(cost)
    }

    /// The peak of its memory while all lines wait.
    async fn hang(&self) -> Result<f64> {
        let forwarder = self.forwarder(true).await?;
        sleep(HANG).await;
        let peak = FORWARDER.mebibytes("VmHWM")?;
        forwarder.kill().map(|()| peak)
    }
}

async fn install(node: &Node) -> Result<()> {
    let mut objects = definitions::installed();
    objects.push(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}));
    let (file, mut kubectl) = (format!("{ROOT}/objects.json"), node.tools().command("kubectl"));
    std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string())?;
    kubectl.args(["apply", "--server-side", "-f", &file]);
    bko_testkit::process::output(kubectl).await.map(drop)
}

async fn measure(node: &Node) -> Result<()> {
    let (project, mut table) = (Project::create(node).await?, Table::new("drains"));
    // The peak while the receiver hangs, which only our side has, and the cost of all lines.
    let side = async |side: usize| match side {
        0 => anyhow::Ok((project.hang().await?, project.forward().await?)),
        _ => Ok((0.0, project.kubectl().await?)),
    };
    table
        .compare(3, side, |table, [ours, theirs]| {
            let mut row = |work, unit, figure: fn(&Cost) -> f64| {
                let [ours, theirs] = [ours, theirs].map(|side| each(side, |turn| figure(&turn.1)));
                table.row(work, unit, &ours, "`kubectl logs -f`", &theirs)
            };
            row("lines a second, from 10 pods", "", |cost| cost.lines_a_second)?;
            row("processor time for a line", "µs", |cost| cost.micros_a_line)?;
            row("peak of memory", "MiB", |cost| cost.peak)?;
            let (hanging, taking) = (each(ours, |turn| turn.0), each(ours, |turn| turn.1.peak));
            table.row("the same while the receiver hangs", "MiB", &hanging, "while it takes lines", &taking)
        })
        .await?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Node>(|node, runtime| report::exit(runtime.block_on(Box::pin(measure(&node)))))
}
