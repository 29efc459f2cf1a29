//! With the default settings, seventeen faults each produce one notification, and a dead controller a missed heartbeat.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use bko_base::names::OPERATOR_NAMESPACE;
use bko_testkit::gitea::{PASSWORD, USER};
use bko_testkit::receivers::{self, Https, Mode};
use bko_testkit::{ADDRESS, Node, ROOT, k3s};
use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Server, within, witness};
use bko_testkit::apps::forge::Forge;
use bko_testkit::apps::world::{World, all, mentions, text, write};

const SHOP: &str = "shop";
const LIMIT_MINUTES: u64 = 10;
/// Longer than the time between two heartbeats.
const SILENCE: Duration = Duration::from_secs(90);

/// A part of the title of a fault's message, and the script that causes the fault.
type Fault = (&'static str, String);

pub(crate) async fn story(node: Arc<Node>) -> Result<()> {
    super::run(node, async |world| {
        let (forge, monitor) = (Forge::start(world).await?, Https::start(Mode::Take).await?);
        let network = format!("{ADDRESS}/32");
        let drains = json!({"allowedNetworks": [network], "caBundle": receivers::authority()?});
        let to_gitea = json!({"to": [{"ipBlock": {"cidr": network}}], "ports": [{"port": forge.port()?}]});
        let values = json!({
            "apps": {
                "credentials": {"allowedNetworks": [network]}, "drains": drains,
                // Garage must run without a bucket, since one of the faults stops it.
                "buckets": {"startOnFirstUse": false},
            },
            "networkPolicy": {"extraEgress": [to_gitea]},
        });
        let server = Server::install(world, values).await?;
        let traffic = witness::Traffic::start(world)?;
        let dead = world.stage("a dead controller misses its heartbeat", dead_controller(world, &monitor)).await;
        world.stage("the app is deployed from Git", deploy(world, &forge)).await?;

        let broken_drain = Https::start(Mode::Answer(503)).await?;
        let (first, second) = (beside_traffic(forge.port()?, &broken_drain.url), outages());
        all([
            dead,
            world.stage("twelve faults beside the traffic", plant(world, &server.hook, &first)).await,
            traffic.stop_without_failures(world).await,
            world.stage("five more faults", plant(world, &server.hook, &second)).await,
            world.stage("the heartbeat is withheld", is_withheld(world, &monitor)).await,
            one_message_each(&server.hook, &[first, second].concat()),
        ])
    })
    .await
}

fn heartbeats(monitor: &Https) -> usize {
    monitor.seen.lock().unwrap().requests.len()
}

async fn next_heartbeat(monitor: &Https, before: usize) -> Result<()> {
    within(5, "a heartbeat arrives", async || {
        ensure!(heartbeats(monitor) > before, "none has arrived");
        Ok(())
    })
    .await
}

async fn is_silent(monitor: &Https) -> Result<()> {
    let before = heartbeats(monitor);
    sleep(SILENCE).await;
    ensure!(heartbeats(monitor) == before, "a heartbeat has arrived");
    Ok(())
}

async fn dead_controller(world: &World, monitor: &Https) -> Result<()> {
    let add = format!("bko-install cluster notify add uptime --heartbeat --no-test --ca-file {ROOT}/pki/ca.crt");
    world.sh("", &format!("echo {}/ping | {add}", monitor.url)).await?;
    next_heartbeat(monitor, 0).await?;

    let gone =
        "while kubectl -n bko-apps get pods -l app.kubernetes.io/name=bko-apps -o name | grep .; do sleep 1; done";
    world.sh("", &format!("{}; {gone}", stop("bko-apps", "deployment/bko-apps"))).await?;
    let silent = is_silent(monitor).await;
    let stale = within(3, "`app list` warns", async || {
        mentions(&world.sh("", "bko-install app list 2>&1 >/dev/null").await?, &["stale"])
    })
    .await;
    let before = heartbeats(monitor);
    world.sh("", "kubectl -n bko-apps scale deployment/bko-apps --replicas=1").await?;
    all([silent, stale, next_heartbeat(monitor, before).await])
}

async fn is_withheld(world: &World, monitor: &Https) -> Result<()> {
    is_silent(monitor).await?;
    let list = world.sh("", "bko-install cluster notify list").await?;
    eprintln!("{list}");
    mentions(&list, &["withheld"])
}

async fn deploy(world: &World, forge: &Forge<'_>) -> Result<()> {
    let worker = "until test -e /data/crash; do echo working; sleep 2; done; echo crashing; sleep 2; exit 3";
    let processes = json!({
        "worker": {"command": ["sh", "-c", worker], "volumes": [{"name": "data", "path": "/data"}]},
        "report": {"command": ["sh", "-c", "exit 4"], "schedule": "@yearly"},
        "release": {"command": ["sh", "-c", "exit ${FAIL:-0}"]},
    });
    let settings = json!({"name": SHOP, "processes": processes, "rollout": {"watch": "0s", "backup": false}});
    write("shop/shpyrd.yaml", settings.to_string())?;
    write("shop/Dockerfile", "FROM busybox:1.37\nUSER 1000\n")?;
    forge.publish(SHOP).await?;
    let (url, token) = (format!("http://{ADDRESS}:{}/{USER}/{SHOP}.git", forge.port()?), &forge.token);
    let script = format!(
        "bko-install app create {SHOP}
        bko-install app volumes create data --size 10Mi --no-backups
        echo {token} | bko-install app credentials set git {url}
        bko-install app deploy --git {url}"
    );
    world.ends(0, SHOP, &script).await.map(drop)
}

fn stop(namespace: &str, workload: &str) -> String {
    format!("kubectl -n {namespace} scale {workload} --replicas=0")
}

/// The faults that take longest to be reported come first.
fn beside_traffic(gitea_port: u16, drain: &str) -> Vec<Fault> {
    let token = format!("http://{ADDRESS}:{gitea_port}/api/v1/users/{USER}/tokens/platform");
    let worker = "kubectl -n app-shop exec deployment/shop-worker --";
    let database = json!({
        "apiVersion": "shpyrd.io/v1alpha1", "kind": "Postgres", "metadata": {"name": "db"}, "spec": {"size": "unknown"},
    });
    vec![
        (
            "New commits of the app shop are not being deployed",
            format!("curl -fsS -u {USER}:{PASSWORD} -X DELETE {token}"),
        ),
        (
            "The log drain logs of the app shop",
            format!("bko-install app drains add {drain}/logs --name logs --no-wait"),
        ),
        ("The volume data of the app shop exceeds", format!("{worker} dd if=/dev/zero of=/data/big bs=1M count=100")),
        ("A deploy of the app shop failed", "! bko-install app config set FAIL=1".into()),
        ("Instances of the app shop are failing", format!("{worker} touch /data/crash")),
        ("The cron job report of the app shop", "bko-install app schedules run report || true".into()),
        ("The add-on db (Postgres) of the app shop", format!("echo '{database}' | kubectl -n app-shop create -f -")),
        // That database has no dump.
        ("The backup of the cluster is incomplete", "bko-install cluster backup".into()),
        ("workload prometheus is down", stop("bko-apps", "statefulset/prometheus")),
        ("workload garage is down", stop("bko-apps", "statefulset/garage")),
        ("workload control-plane-db is down", stop("bko-console", "statefulset/control-plane-db")),
        ("workload buildkit-operator-buildd is down", stop(OPERATOR_NAMESPACE, "deployment/buildkit-operator-buildd")),
    ]
}

/// These would disturb the traffic, or the faults above.
fn outages() -> Vec<Fault> {
    let edit = "kubectl -n bko-apps-nodes set image daemonset/bko-apps-nodes '*=busybox:missing'";
    let fill = format!(
        "cd {}; read -r size free < <(df -B1 --output=size,avail . | tail -n 1)
        fallocate -l $((free - size * 17 / 100)) filler",
        k3s::DATA
    );
    vec![
        ("workload bko-edge is down", stop("bko-apps-edge", "deployment/bko-edge")),
        ("workload registry is down", stop("bko-apps", "deployment/registry")),
        ("Objects of the platform differ", edit.into()),
        ("workload bko-apps-nodes is down", "kubectl -n bko-apps-nodes delete pods --all".into()),
        ("The disk of the node", fill),
    ]
}

/// The messages about new faults whose title has this part.
fn messages(hook: &Https, title: &str) -> Result<Vec<Value>> {
    let mut found = hook.records()?;
    found.retain(|message| message["state"] == "failing" && text(&message["title"]).contains(title));
    Ok(found)
}

/// Causes all faults, and then waits for their messages.
async fn plant(world: &World, hook: &Https, faults: &[Fault]) -> Result<()> {
    let (mut outcomes, mut planted) = (Vec::new(), Vec::new());
    for (title, script) in faults {
        let time = Timestamp::now();
        match world.ends(0, SHOP, script).await {
            Ok(_) => planted.push((*title, time)),
            Err(error) => outcomes.push(Err(error)),
        }
    }
    let reported = async || all(planted.iter().map(|(title, time)| delay(hook, title, *time).map(drop)));
    outcomes.push(within(LIMIT_MINUTES, "every fault is reported", reported).await);
    for (title, time) in &planted {
        eprintln!("{:?} s: {title}", delay(hook, title, *time).ok());
    }
    all(outcomes)
}

/// The seconds from a fault to its first message.
fn delay(hook: &Https, title: &str, planted: Timestamp) -> Result<u64> {
    let found = messages(hook, title)?;
    ensure!(!found.is_empty(), "no message says {title:?}");
    let seconds = bko_base::elapsed::between(planted, text(&found[0]["time"]).parse()?).as_secs();
    ensure!(seconds <= LIMIT_MINUTES * 60, "{title:?} took {seconds} s");
    Ok(seconds)
}

fn one_message_each(hook: &Https, faults: &[Fault]) -> Result<()> {
    let once = |(title, _): &Fault| -> Result<()> {
        let found = messages(hook, title)?;
        ensure!(found.len() == 1, "{} messages say {title:?}", found.len());
        Ok(())
    };
    let is_planted = |message: Value| -> Result<()> {
        let title = text(&message["title"]);
        eprintln!("{title}: {} ({})", text(&message["detail"]), text(&message["command"]));
        ensure!(faults.iter().any(|(part, _)| title.contains(*part)), "nobody has planted this: {message}");
        Ok(())
    };
    all(faults.iter().map(once).chain(messages(hook, "")?.into_iter().map(is_planted)))
}
