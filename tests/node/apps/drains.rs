//! Log drains with the real kubelet, rsyslog and a receiver of HTTPS.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::label;
use bko_apps_core::config::NAMESPACE;
use bko_testkit::receivers::{Https, Mode, Rsyslog};
use bko_testkit::{Node, ROOT, eventually};
use serde_json::{Value, json};

use crate::apps::edge::Length;
use bko_testkit::apps::world::{World, items, mentions, text, write};

const APP: &str = "drained";
const SPACE: &str = "app-drained";
const POD: &str = "printer";

pub(crate) async fn logs_leave_and_none_is_lost_in_silence(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    world.stage("init on an empty cluster", world.install()).await?;
    story(world, Length::Long).await
}

pub(crate) async fn story(world: &World, length: Length) -> Result<()> {
    let told = world.stage("drains", stages(world, length)).await;
    if told.is_err() {
        let script = format!(
            "set +e; kubectl -n {SPACE} get logdrains -o yaml; kubectl -n {SPACE} get pods
            kubectl -n {NAMESPACE} logs deployment/bko-drains --tail=40; true"
        );
        eprintln!("{}", world.sh("", &script).await?);
    }
    told
}

async fn stages(world: &World, length: Length) -> Result<()> {
    let (rsyslog, hangs) = (Rsyslog::start().await?, Https::start(Mode::Hang).await?);
    let script = format!(
        "bko-install app create {APP}
        bko-install app drains add {} --name syslog -a {APP}
        echo 'X-Key: canary' | bko-install app drains add {}/canary --name https --headers-file - -a {APP}",
        rsyslog.url("tls"),
        hangs.url,
    );
    world.sh("", &script).await?;
    start_printer(world).await?;
    let syslog = || rsyslog.records(APP, "tls");

    let forged = "a\r31 <0>1 - - other web.9 - - forged";
    print(world, &format!("head -c 40960 /dev/zero | tr '\\0' x; echo; echo '{forged}'; seq 3000")).await?;
    let wanted = Vec::from_iter(["x".repeat(40 << 10), forged.into()].into_iter().chain(numbers(1..=3000)));
    hangs.is_asked(0).await?;
    let framed = up_to(syslog, "3000").await?;
    let is_whole = framed.len() > 6 && framed[..6].concat() == wanted[0] && framed[6..] == wanted[1..];
    ensure!(is_whole, "rsyslog has other lines while a receiver hangs");
    hangs.set(Mode::Take);
    ensure!(up_to(|| hangs.records(), "3000").await? == wanted, "the receiver that hung has other lines");
    ensure!(hangs.seen.lock().unwrap().requests.iter().all(|(_, headers)| headers["x-key"] == "canary"));
    let list = world.sh("", &format!("bko-install app drains list -a {APP}")).await?;
    mentions(&list, &[&rsyslog.url("tls"), &hangs.url])?;
    ensure!(!list.contains("canary"), "{list}");

    if matches!(length, Length::Long) {
        world.stage("drains: a killed forwarder", a_kill_loses_nothing(world, &hangs)).await?;
        world.stage("drains: a restart and a rotation", none_is_a_gap(world, &hangs)).await?;
        world.stage("drains: a gap", a_gap_is_announced(world, &hangs, &rsyslog)).await?;
        world.stage("drains: a release command", a_release_is_heard(world, &hangs)).await?;
    }
    world.sh("", &format!("bko-install app destroy -a {APP} --confirm {APP} --delete-data")).await.map(drop)
}

/// An instance that prints what is written into a pipe.
async fn start_printer(world: &World) -> Result<()> {
    let container = json!({
        "name": POD, "image": format!("{}/library/busybox:1.37", world.node.registry_address()),
        "command": ["sh", "-c", "[ -p /tmp/in ] || mkfifo /tmp/in; exec cat 0<>/tmp/in"],
        "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}],
        "resources": {"requests": {"cpu": "1m", "memory": "8Mi"}},
        "securityContext": {
            "runAsNonRoot": true, "runAsUser": 1000, "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
        },
    });
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": POD, "namespace": SPACE, "labels": {label::APP: APP, label::PROCESS: POD}},
        "spec": {"containers": [container], "volumes": [{"name": "tmp", "emptyDir": {}}], "terminationGracePeriodSeconds": 1},
    });
    write("printer.json", pod.to_string())?;
    eventually("the pod is made", async || world.sh("", "kubectl apply -f printer.json").await).await?;
    bko_testkit::in_time("the pod runs", world.node.wait_ready(SPACE, POD)).await?.map(drop)
}

async fn print(world: &World, script: &str) -> Result<()> {
    let script = format!("until [ -p /tmp/in ]; do sleep 0.1; done; ({script}) > /tmp/in");
    world.node.exec(SPACE, POD, ["sh", "-c", &script]).await.map(drop)
}

fn numbers(range: std::ops::RangeInclusive<u32>) -> impl Iterator<Item = String> {
    range.map(|number| number.to_string())
}

/// Waits for a line, and returns the texts of all. A gap in a pod's log reads as `GAP`.
async fn up_to(records: impl Fn() -> Result<Vec<Value>>, last: &str) -> Result<Vec<String>> {
    let said = |it: &Value| if it["gap"] == true || it["id"] == "gap" { "GAP".into() } else { text(&it["msg"]).into() };
    // A slow machine keeps the forwarder away for long enough.
    let is_absence = |it: &Value| text(&it["msg"]).starts_with("no forwarder ran");
    eventually(&format!("the line {last} arrives"), async || {
        let all: Vec<String> = records()?.iter().filter(|it| !is_absence(it)).map(said).collect();
        ensure!(all.iter().any(|line| line == last), "there are {} others", all.len());
        Ok(all)
    })
    .await
}

async fn a_kill_loses_nothing(world: &World, receiver: &Https) -> Result<()> {
    let asked = receiver.seen.lock().unwrap().requests.len();
    receiver.set(Mode::Hang);
    print(world, "seq 3001 4000").await?;
    receiver.is_asked(asked).await?;
    let pods = world.get("/api/v1/namespaces/bko-apps/pods?labelSelector=app.kubernetes.io/name%3Dbko-drains").await?;
    world.node.kill(NAMESPACE, text(&pods["items"][0]["metadata"]["name"]), "forwarder").await?;
    print(world, "seq 4001 5000").await?;
    receiver.set(Mode::Take);
    let all = std::collections::BTreeSet::from_iter(up_to(|| receiver.records(), "5000").await?);
    let missing = Vec::from_iter(numbers(1..=5000).filter(|line| !all.contains(line)));
    ensure!(missing.is_empty() && !all.contains("GAP"), "a gap, or these are missing: {missing:?}");
    Ok(())
}

/// Prints more than a file holds, and waits until the kubelet has begun another.
async fn overflow(world: &World) -> Result<()> {
    print(world, "head -c 11000000 /dev/zero | tr '\\0' y | fold -w 10000; echo").await?;
    let size = format!("stat -c %s $(ls {ROOT}/pod-logs/{SPACE}_{POD}_*/{POD}/*.log | tail -n 1)");
    eventually("the log is rotated", async || {
        ensure!(world.sh("", &size).await?.trim().parse::<u64>()? < 1 << 20, "it is not");
        Ok(())
    })
    .await
}

async fn none_is_a_gap(world: &World, receiver: &Https) -> Result<()> {
    print(world, "echo last words").await?;
    up_to(|| receiver.records(), "last words").await?;
    world.node.kill(SPACE, POD, POD).await?;
    let restarted = "--for=jsonpath='{.status.containerStatuses[0].restartCount}'=1 --timeout=140s";
    world.sh("", &format!("kubectl -n {SPACE} wait pod/{POD} {restarted}")).await?;
    eventually("it prints again", async || print(world, "echo restarted").await).await?;
    up_to(|| receiver.records(), "restarted").await?;
    overflow(world).await?;
    print(world, "echo rotated").await?;
    let all = up_to(|| receiver.records(), "rotated").await?;
    let bytes: usize = all.iter().filter(|line| line.starts_with('y')).map(String::len).sum();
    ensure!(bytes == 11_000_000 && !all.iter().any(|line| line == "GAP"), "a gap, or {bytes} bytes");
    Ok(())
}

async fn a_gap_is_announced(world: &World, receiver: &Https, rsyslog: &Rsyslog) -> Result<()> {
    let scale = |count| format!("kubectl -n {NAMESPACE} scale deployment/bko-drains --replicas={count}");
    let gone =
        format!("kubectl -n {NAMESPACE} wait pod -l app.kubernetes.io/name=bko-drains --for=delete --timeout=140s");
    world.sh("", &format!("{}; {gone}", scale(0))).await?;
    print(world, "echo lost").await?;
    overflow(world).await?;
    print(world, "echo kept").await?;
    world.sh("", &scale(1)).await?;
    for all in [up_to(|| receiver.records(), "kept").await?, up_to(|| rsyslog.records(APP, "tls"), "kept").await?] {
        let last = Vec::from_iter(all.iter().filter(|line| ["lost", "GAP", "kept"].contains(&line.as_str())));
        ensure!(last == ["GAP", "kept"], "{last:?}");
    }
    eventually("the status has the gap", async || {
        let status = world.object(APP, "logdrains/https").await?["status"].take();
        ensure!(status["gaps"].as_i64() >= Some(1) && text(&status["lastGap"]).contains("printer.1"), "{status}");
        Ok(())
    })
    .await
}

/// The pods that the controller makes are followed too, and the ordinary end of one is no gap.
async fn a_release_is_heard(world: &World, receiver: &Https) -> Result<()> {
    write(&format!("{APP}/Dockerfile"), "FROM busybox:1.37\nUSER 1000\n")?;
    write(
        &format!("{APP}/Procfile"),
        "release: echo migrated\nworker: trap 'echo bye; exit' TERM; echo works; sleep 999 & wait\n",
    )?;
    world.sh(APP, &format!("bko-install app deploy -a {APP} --working-tree")).await?;
    for line in ["migrated", "works"] {
        up_to(|| receiver.records(), line).await?;
    }
    let pod = world.pods(APP, "worker").await?.pop().context("no worker")?;
    world.sh(APP, &format!("bko-install app restart -a {APP}")).await?;
    up_to(|| receiver.records(), "bye").await?;
    eventually("the old instance is done with", async || {
        for drain in items(&world.object(APP, "logdrains").await?["items"]) {
            let status = &drain["status"];
            ensure!(
                !text(&status["positions"]).contains(text(&pod["metadata"]["uid"]))
                    && text(&status["lastGap"]).contains("printer.1"),
                "{status}"
            );
        }
        Ok(())
    })
    .await
}
