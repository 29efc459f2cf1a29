//! A rehearsal touches nothing real, gives way, and leaves nothing behind. What it holds waits for a person.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::label;
use bko_testkit::node::NAME;
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, eventually};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::{Shop, TABLE, psql, settings, table};
use crate::apps::{dumps, policies};
use bko_testkit::apps::world::{World, all, items, mentions, name, ready, text, write};

const FLAGS: &str = "--set prometheus.enabled=false --set apps.drains.enabled=false --set apps.watchSeconds=0 \
    --set apps.defaultSize=shared-m";
const APP: &str = "shop";
const SPACE: &str = "app-shop";
/// A release command that ends when the test says so.
const WAIT: &str = "trap 'exit 1' TERM; touch /tmp/waits; until [ -e /tmp/go ]; do sleep 1; done; sleep 1";
const VALKEY: &str = "REDISCLI_AUTH=$REDIS_PASSWORD valkey-cli -e -h $REDIS_HOST -p $REDIS_PORT";
const OBJECT: &str = "curl -sS --aws-sigv4 aws:amz:$BUCKET_REGION:s3 -u $BUCKET_ACCESS_KEY_ID:$BUCKET_SECRET_ACCESS_KEY \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' $BUCKET_ENDPOINT_URL/$BUCKET_BUCKET/mark";

/// Stands for a mail server or a payment service, and counts its callers.
struct Server {
    port: u16,
    calls: Arc<AtomicUsize>,
}

impl Server {
    async fn start() -> Result<Self> {
        let (listener, calls) = (TcpListener::bind((ADDRESS, 0)).await?, Arc::<AtomicUsize>::default());
        let server = Self { port: listener.local_addr()?.port(), calls: calls.clone() };
        tokio::spawn(async move {
            while listener.accept().await.is_ok() {
                calls.fetch_add(1, Ordering::SeqCst);
            }
        });
        Ok(server)
    }

    /// As `nc` takes it.
    fn address(&self) -> String {
        format!("{ADDRESS} {}", self.port)
    }

    fn calls(&self) -> usize {
        self.calls.load(Ordering::SeqCst)
    }
}

pub(crate) async fn nothing_real_is_touched(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (s3, server) = (S3::start(world.node.tools(), ADDRESS).await?, &Server::start().await?);
    tokio::try_join!(
        world.stage("init with a place for backups", dumps::install(world, &s3, FLAGS)),
        world.import("rclone.tar"),
    )?;
    let shop = Shop { world, name: APP };
    shop.stage("a live release with data", begin(shop)).await?;
    let unenforced = shop.stage("no policy is enforced", is_refused(shop, server)).await;
    let _enforcer = policies::enforce(world).await?;
    all([
        unenforced,
        shop.stage("nothing real is reached", reaches_only_its_own(shop, server)).await,
        shop.stage("another policy opens a way", a_foreign_policy_is_found(shop, server)).await,
        shop.stage("the controller is killed", outlasts_the_controller(shop)).await,
        shop.stage("the copy is killed", ends_with_its_copy(shop)).await,
        shop.stage("an app needs the room", gives_way(shop)).await,
        shop.stage("a deploy is cancelled", is_cancelled(shop)).await,
        shop.stage("a loss is accepted", waits_for_a_person(shop)).await,
    ])
}

/// Writes the settings with this release command, and returns the verb with its flags.
fn prepare(shop: Shop<'_>, verb: &str, release: &str) -> Result<String> {
    let mut file = settings(release, "note");
    let bound = [("Postgres", "db"), ("Redis", "cache"), ("ObjectBucket", "files")];
    file["bindings"] = json!(bound.map(|(kind, name)| json!({"kind": kind, "name": name})));
    file["volumes"] = json!({"data": {"size": "1Gi", "storageClass": "local"}});
    file["processes"]["web"]["volumes"] = json!([{"name": "data", "path": "/data"}]);
    // It passes only with an empty folder in the volume's place.
    file["processes"]["web"]["command"] =
        json!(format!("mkdir /data/mine || exit 1; {}", text(&file["processes"]["web"]["command"])));
    shop.configure(file)?;
    Ok(format!("{verb} {}", shop.image()))
}

async fn begin(shop: Shop<'_>) -> Result<()> {
    shop.create("shared-m").await?;
    shop.run(&prepare(shop, "deploy", &psql(TABLE))?).await?;
    shop.fill(100).await
}

/// Runs a script in the live instance.
async fn live(shop: Shop<'_>, script: &str) -> Result<String> {
    let pod = shop.world.pods(APP, "web").await?.pop().context("web has no instance")?;
    shop.world.node.exec(SPACE, name(&pod), ["sh", "-c", script]).await
}

/// The names of what the project and the backups' namespace have.
async fn things(shop: Shop<'_>) -> Result<BTreeSet<String>> {
    let kinds = "jobs,pods,secrets,configmaps,services,persistentvolumeclaims,networkpolicies,releases";
    let script = format!("kubectl -n {SPACE} get {kinds} -o name; kubectl -n bko-backup get {kinds} -o name");
    Ok(shop.world.sh("", &script).await?.lines().map(str::to_owned).collect())
}

/// Runs `app rehearse` with this release command, which must change nothing at all.
async fn tries(shop: Shop<'_>, release: &str, phase: &str) -> Result<(String, Value)> {
    let (before, had, spec) =
        (shop.production().await?, things(shop).await?, shop.world.app(APP).await?["spec"].take());
    let told = shop.rehearses(&prepare(shop, "rehearse", release)?, phase).await?;
    shop.is_unchanged(&before).await?;
    ensure!(shop.world.app(APP).await?["spec"] == spec, "the App's spec has changed");
    eventually("nothing is left", async || {
        let new = Vec::from_iter(things(shop).await?.difference(&had).cloned());
        ensure!(new.is_empty(), "there are {new:?}");
        Ok(())
    })
    .await?;
    Ok(told)
}

/// Does something while the release command waits, given the name of its pod.
async fn meanwhile<T>(
    shop: Shop<'_>,
    rehearsal: impl Future<Output = Result<T>>,
    work: impl AsyncFnOnce(&str) -> Result<()>,
) -> Result<T> {
    let beside = async {
        let pod = eventually("the release command waits", async || {
            let pods = own(shop, "/api/v1", "pods").await?;
            let is_it = |pod: &&Value| name(pod).contains("-command-") && pod["status"]["phase"] == "Running";
            let pod = pods.iter().find(is_it).map(name).context("it has no pod")?;
            shop.world.node.exec(SPACE, pod, ["sh", "-c", "test -e /tmp/waits"]).await.map(|_| pod.to_owned())
        });
        work(&pod.await?).await
    };
    let told = tokio::try_join!(Box::pin(rehearsal), Box::pin(beside));
    if told.is_err() {
        // The later stages would wait behind it.
        drop(shop.kubectl("delete rehearsals --all").await);
    }
    Ok(told?.0)
}

async fn let_go(shop: Shop<'_>, pod: &str) -> Result<()> {
    shop.world.node.exec(SPACE, pod, ["sh", "-c", "touch /tmp/go"]).await.map(drop)
}

/// The objects of a kind that belong to rehearsals.
async fn own(shop: Shop<'_>, group: &str, kind: &str) -> Result<Vec<Value>> {
    let list = shop.world.get(&format!("{group}/namespaces/{SPACE}/{kind}?labelSelector={}", label::REHEARSAL)).await?;
    Ok(items(&list["items"]).to_vec())
}

/// A script that names each of these that takes a connection.
fn dial(addresses: &[String]) -> String {
    let one = |to: &String| format!("if busybox nc -w 2 {to} -e true; then echo reached {to}; fi; ");
    addresses.iter().map(one).collect()
}

async fn is_refused(shop: Shop<'_>, server: &Server) -> Result<()> {
    let calls = server.calls();
    let (printed, rehearsal) = tries(shop, &dial(&[server.address()]), "Failed").await?;
    ensure!(server.calls() == calls && rehearsal["report"]["migration"].is_null(), "the app's code has run");
    mentions(&printed, &["isolated"])
}

/// The proof cannot see so narrow an opening.
async fn a_foreign_policy_is_found(shop: Shop<'_>, server: &Server) -> Result<()> {
    let way = json!({"to": [{"ipBlock": {"cidr": format!("{ADDRESS}/32")}}], "ports": [{"port": server.port}]});
    let policy = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "mail"},
        "spec": {"podSelector": {}, "policyTypes": ["Egress"], "egress": [way]},
    });
    write("mail.json", policy.to_string())?;
    shop.kubectl("create -f mail.json").await?;
    let refused = is_refused(shop, server).await;
    shop.kubectl("delete -f mail.json").await?;
    refused?;
    mentions(&shop.newest().await?["report"]["objections"].to_string(), &["mail"])
}

async fn reaches_only_its_own(shop: Shop<'_>, server: &Server) -> Result<()> {
    let world = shop.world;
    let database = world.get(&format!("/api/v1/namespaces/{SPACE}/pods/db-postgres-0")).await?;
    let real = [
        server.address(),
        format!("{} 5432", world.address(SPACE, "db-rw").await?),
        format!("{} 5432", text(&database["status"]["podIP"])),
        format!("{} 6379", world.address(SPACE, "cache-redis").await?),
        format!("{} 3900", world.address("bko-apps", "garage").await?),
    ];
    // The control.
    let reached = live(shop, &dial(&real)).await?;
    ensure!(reached.lines().count() == real.len(), "of {real:?}, the live release has only\n{reached}");
    eventually("the server has counted that", async || (server.calls() == 1).then_some(()).context("no")).await?;
    let secrets = live(shop, "echo $DATABASE_PASSWORD $REDIS_PASSWORD $BUCKET_SECRET_ACCESS_KEY").await?;
    ensure!(secrets.split_whitespace().count() == 3, "the live release lacks a password");

    let insert = psql("INSERT INTO orders (email, amount) VALUES ('mark', 1)");
    let writes = format!("{insert}; {VALKEY} set mark 1; {OBJECT} --fail -X PUT --data 1; {OBJECT} --fail");
    let release = format!("set -e; {{ {} }} >/tmp/reached; {writes}; {WAIT}", dial(&real));
    let look = async |pod: &str| {
        let reached = world.node.exec(SPACE, pod, ["sh", "-c", "cat /tmp/reached"]).await?;
        ensure!(reached.trim().is_empty(), "the release command has {reached}");
        let variables = world.node.exec(SPACE, pod, ["sh", "-c", "env"]).await?;
        ensure!(!secrets.split_whitespace().any(|secret| variables.contains(secret)), "it has a real password");
        let_go(shop, pod).await
    };
    let (_, rehearsal) = meanwhile(shop, tries(shop, &release, "Passed"), look).await?;
    ensure!(table(&rehearsal, "orders")["rowsAfter"] == 101, "{rehearsal}");
    ensure!(server.calls() == 1, "the server was called");
    let marks = live(shop, &format!("{VALKEY} exists mark; {OBJECT} -o /dev/null -w '%{{http_code}}'")).await?;
    ensure!(marks.split_whitespace().eq(["0", "404"]), "the real store and bucket say {marks}");
    Ok(())
}

async fn outlasts_the_controller(shop: Shop<'_>) -> Result<()> {
    let world = shop.world;
    let kill = async |pod: &str| {
        // These would clear up if it never came back.
        for job in own(shop, "/apis/batch/v1", "jobs").await? {
            let ends = ["activeDeadlineSeconds", "ttlSecondsAfterFinished"].map(|key| job["spec"][key].is_number());
            ensure!(ends == [true, true], "{} would stay", name(&job));
        }
        let pods =
            world.get("/api/v1/namespaces/bko-apps/pods?labelSelector=app.kubernetes.io/name%3Dbko-apps").await?;
        for controller in items(&pods["items"]) {
            world.node.kill("bko-apps", name(controller), "controller").await?;
        }
        let_go(shop, pod).await
    };
    let release = format!("{}; {WAIT}", psql("DELETE FROM orders WHERE id <= 7"));
    let (_, rehearsal) = meanwhile(shop, tries(shop, &release, "Held"), kill).await?;
    ensure!(table(&rehearsal, "orders")["rowsAfter"] == 93, "{rehearsal}");
    Ok(())
}

async fn ends_with_its_copy(shop: Shop<'_>) -> Result<()> {
    let kill = async |_: &str| {
        let pods = own(shop, "/api/v1", "pods").await?;
        let copy = pods.iter().map(name).find(|pod| pod.contains("-postgres-")).context("there is no copy")?;
        shop.world.node.kill(SPACE, copy, "server").await
    };
    meanwhile(shop, tries(shop, WAIT, "Failed"), kill).await.map(drop)
}

fn millis(cores: &str) -> Result<u64> {
    Ok(match cores.trim().strip_suffix('m') {
        Some(millis) => millis.parse()?,
        None => cores.trim().parse::<u64>()? * 1000,
    })
}

/// Another project's app asks for a little more than the node has left. The rehearsal passes once that app is gone.
async fn gives_way(shop: Shop<'_>) -> Result<()> {
    let (world, needy) = (shop.world, Shop { name: "needy", ..shop });
    world.sh("", "bko-install app create needy").await?;
    let remove = "kubectl -n app-needy delete apps.shpyrd.io,pods --all --grace-period=1";
    let deploy = async |first: &str| {
        let node = world.get(&format!("/api/v1/nodes/{NAME}")).await?;
        let taken = format!("kubectl describe node {NAME} | awk '$1 == \"cpu\" {{print $2}}'");
        let left = millis(text(&node["status"]["allocatable"]["cpu"]))? - millis(&world.sh("", &taken).await?)?;
        let amounts = json!({"cpu": format!("{}m", left + 1), "memory": "32Mi"});
        let web = json!({"command": "exec httpd -f -p $PORT", "resources": {"requests": amounts, "limits": amounts}});
        write("needy/shpyrd.yaml", json!({"name": "needy", "processes": {"web": web}}).to_string())?;
        needy.run(&format!("deploy {}", needy.image())).await?;
        world.sh("", remove).await?;
        eventually("the release command runs again", async || {
            let pods = own(shop, "/api/v1", "pods").await?;
            let second = pods.iter().map(name).find(|pod| pod.contains("-command-") && *pod != first);
            let_go(shop, second.context("it has no new pod")?).await
        })
        .await
    };
    let told = meanwhile(shop, tries(shop, WAIT, "Passed"), deploy).await;
    world.sh("", remove).await?;
    told.map(drop)
}

async fn is_cancelled(shop: Shop<'_>) -> Result<()> {
    let (before, deploy) = (shop.production().await?, prepare(shop, "deploy --rehearse", WAIT)?);
    let cancelled = async {
        shop.ends(1, &deploy).await?;
        eventually("nothing is left", async || {
            let (rehearsal, pods) = (shop.newest().await?, own(shop, "/api/v1", "pods").await?);
            ensure!(rehearsal["phase"] == "Failed" && pods.is_empty(), "{} pods of {rehearsal}", pods.len());
            Ok(())
        })
        .await
    };
    meanwhile(shop, cancelled, async |_: &str| shop.run("cancel").await.map(drop)).await?;
    shop.is_unchanged(&before).await
}

async fn waits_for_a_person(shop: Shop<'_>) -> Result<()> {
    let (world, before) = (shop.world, shop.production().await?);
    let deploy = prepare(shop, "deploy --rehearse", &psql("DELETE FROM orders WHERE id <= 40"))?;
    let (_, first) = shop.rehearses(&deploy, "Held").await?;
    // Its release has the same release command.
    let (_, second) = shop.rehearses("config set THEME=dark", "Held").await?;
    ensure!(second["release"].as_u64() > first["release"].as_u64(), "{second}");
    ensure!(ready(&world.app(APP).await?)["reason"] == "WaitingForAcceptance");
    shop.run(&format!("rehearsals accept r{}", first["number"])).await.err().context("a stale one was accepted")?;
    shop.is_unchanged(&before).await?;

    live(shop, "rmdir /data/mine").await?;
    eprintln!("{}", shop.run(&format!("rehearsals accept r{}", second["number"])).await?);
    ensure!(world.app(APP).await?["status"]["liveRelease"] == second["release"]);
    mentions(&shop.sql("SELECT 'rows: ' || count(*) FROM orders").await?, &["rows: 60\n"])?;
    let accepted = shop.newest().await?["accepted"].take();
    let who = accepted["by"].as_str().with_context(|| format!("nobody has accepted it: {accepted}"))?;
    let events = "get events -o jsonpath='{range .items[*]}{.message}{\"\\n\"}{end}' | grep -i accepted";
    eventually("an Event names who", async || mentions(&shop.kubectl(events).await?, &[who])).await
}
