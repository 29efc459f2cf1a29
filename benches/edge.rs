//! The edge on a real node: requests through an app's route beside Traefik configured by hand, what the sign-in
//! adds to them, and the time until a new route serves among few apps and among many.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "speaks to a person")]

use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::App;
use bko_apps_core::{edge, project};
use bko_testkit::bench::report;
use bko_testkit::browser::Browser;
use bko_testkit::{Node, eventually, https, in_time, sign_in};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use tokio::time::sleep;

use bko_testkit::apps::world::{ECHO, World, items, text, write};
use bko_testkit::bench::process::Process;
use bko_testkit::bench::report::{Table, each, in_turn, rounds};

const PUBLIC: &str = "echo";
const CLOSED: &str = "closed";
const CONSOLE: &str = "https://shpyrd.apps.localhost";
const FEW: u64 = 10;
const MANY: u64 = 1000;
const HTTPS_PORT: u16 = 8443;
/// Longer than a route stays with a connection for each request after a change, and than a new Traefik is busy.
const REST: Duration = Duration::from_secs(10);
/// Longer than Traefik is busy with one change.
const PAUSE: Duration = Duration::from_secs(2);
const TRAEFIK: Process = Process("--configFile=/etc/bko-edge/");
/// A script of wrk that gives each request a further cookie of its own, so that the edge has no answer to repeat.
const EVER_NEW: &str = r#"
local cookie, sent = nil, 0
function request()
  cookie, sent = cookie or wrk.headers["Cookie"], sent + 1
  wrk.headers["Cookie"] = cookie .. "; n=" .. sent
  return wrk.format()
end
"#;

fn host(app: &str) -> String {
    format!("{app}.apps.localhost")
}

async fn change(world: &World, app: &str, spec: Value) -> Result<()> {
    let api = Api::<App>::namespaced(world.node.client(), &project::namespace(app));
    api.patch(app, &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await?;
    Ok(())
}

/// Makes projects, and waits until each has its route.
async fn create(world: &World, apps: impl Iterator<Item = String>, replicas: u8) -> Result<()> {
    let one = async |app: String| {
        world.sh("", &format!("bko-install app create {app}")).await?;
        let (image, web) = (format!("{}/{ECHO}", world.node.registry_address()), json!({"replicas": replicas}));
        change(world, &app, json!({"image": image, "processes": {"web": web}, "rollout": {"watch": "0s"}})).await?;
        // Looking often would only slow it down.
        sleep(Duration::from_secs(3)).await;
        eventually(&format!("{app} is live"), async || {
            let status = world.app(&app).await?["status"].take();
            ensure!(status["liveRelease"] == 1 && status["domains"][0]["served"] == true, "{status}");
            Ok(())
        })
        .await
    };
    stream::iter(apps).map(one).buffer_unordered(24).try_collect().await
}

async fn scale_edge(world: &World, replicas: u8) -> Result<()> {
    let (kubectl, edge) = (format!("kubectl -n {}", edge::NAMESPACE), format!("deployment/{}", edge::NAME));
    let script = format!("{kubectl} scale {edge} --replicas={replicas}; {kubectl} rollout status {edge}");
    world.sh("", &script).await.map(drop)
}

/// Starts a further Traefik, with the addresses of the public app's pods, and these flags and variables. `ours` is a
/// pod of the edge.
async fn by_hand(world: &World, ours: &Value, name: &str, flags: &[&str], env: &Value) -> Result<SocketAddr> {
    let server = |pod: &Value| {
        let port = &pod["spec"]["containers"][0]["ports"][0]["containerPort"];
        json!({"url": format!("http://{}:{port}", text(&pod["status"]["podIP"]))})
    };
    let servers: Vec<Value> = world.pods(PUBLIC, "web").await?.iter().map(server).collect();
    let routes = json!({
        "http": {
            "routers": {PUBLIC: {"rule": format!("Host(`{}`)", host(PUBLIC)), "service": PUBLIC, "tls": {}}},
            "services": {PUBLIC: {"loadBalancer": {"servers": servers}}},
        },
    });
    let container = json!({
        "name": "traefik",
        "image": ours["spec"]["containers"][0]["image"],
        "command": [
            "traefik", "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false",
            format!("--entryPoints.https.address=:{HTTPS_PORT}"), format!("--providers.file.filename=/{name}/routes.yaml"),
        ],
        "args": flags,
        "env": env,
        "resources": ours["spec"]["containers"][0]["resources"],
        "readinessProbe": {"tcpSocket": {"port": HTTPS_PORT}, "periodSeconds": 1},
        "volumeMounts": [{"name": "routes", "mountPath": format!("/{name}")}],
    });
    let spec = json!({"containers": [container], "volumes": [{"name": "routes", "configMap": {"name": name}}]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec});
    write("routes.yaml", routes.to_string())?;
    write("pod.json", pod.to_string())?;
    let script = format!(
        "kubectl create configmap {name} --from-file routes.yaml; kubectl create -f pod.json
        kubectl wait --for=condition=Ready pod/{name} --timeout=2m"
    );
    world.sh("", &script).await?;
    address(&world.get(&format!("/api/v1/namespaces/default/pods/{name}")).await?)
}

fn address(pod: &Value) -> Result<SocketAddr> {
    Ok(SocketAddr::new(text(&pod["status"]["podIP"]).parse()?, HTTPS_PORT))
}

/// Who is asked for what.
struct Side<'a> {
    proxy: SocketAddr,
    app: &'a str,
    /// Further ones of wrk.
    flags: &'a str,
    /// Those whose processor time counts.
    processes: &'a [Process],
}

#[derive(Debug)]
struct Load {
    per_second: f64,
    p99_millis: f64,
    /// Of the processors, for one request.
    micros: f64,
}

async fn load(world: &World, side: &Side<'_>, cookie: &str) -> Result<Load> {
    let cpu = || side.processes.iter().map(Process::cpu).sum::<Result<f64>>();
    let headers = format!("-H 'Host: {}' -H 'Cookie: {cookie}'", host(side.app));
    let wrk = format!("wrk -t 1 -c 16 --latency {headers} {}", side.flags);
    let run = async |seconds: u8| world.sh("", &format!("{wrk} -d {seconds}s https://{}/ok", side.proxy)).await;
    // This side warms up, and the one before it comes to rest.
    run(2).await?;
    let before = cpu()?;
    let report = run(4).await?;
    let seconds = cpu()? - before;
    ensure!(!report.contains("Non-2xx") && !report.contains("Socket errors"), "{report}");
    let after = |label: &str| {
        let found = report.lines().find_map(|line| line.trim().strip_prefix(label));
        found.map(str::trim).with_context(|| format!("no {label} in {report}"))
    };
    let (p99, mut units) = (after("99%")?, [("us", 0.001), ("ms", 1.0), ("s", 1000.0)].into_iter());
    let (p99, factor) = units.find_map(|(unit, factor)| Some((p99.strip_suffix(unit)?, factor))).context("no unit")?;
    let requests = report.lines().find_map(|line| line.trim().split_once(" requests in ")).context("no count")?.0;
    Ok(Load {
        per_second: after("Requests/sec:")?.parse()?,
        p99_millis: p99.parse::<f64>()? * factor,
        micros: seconds * 1e6 / requests.parse::<f64>()?,
    })
}

/// Waits until an app answers a stranger with this status.
async fn until(client: &reqwest::Client, app: &str, status: u16) -> Result<()> {
    let wait = async {
        while client.get(format!("https://{}/ok", host(app))).send().await?.status() != status {
            sleep(Duration::from_millis(5)).await;
        }
        anyhow::Ok(())
    };
    in_time(&format!("{app} answers {status}"), wait).await?
}

/// Closes an app and adds a person who signs in there. Returns the cookies of that session.
async fn close(world: &World, client: &reqwest::Client) -> Result<String> {
    change(world, CLOSED, json!({"access": "authenticated"})).await?;
    until(client, CLOSED, 401).await?;
    let (email, password) = ("visitor@example.org", "the password of a visitor");
    let token = world.sh("", "bko-install cluster token 2>/dev/null").await?;
    eventually("the console adds a person", async || {
        let person = json!({"email": email, "password": password, "role": "platform-viewer"});
        let request = client.post(format!("{CONSOLE}/api/workspace/people")).bearer_auth(token.trim());
        let answer = request.json(&person).send().await?;
        ensure!(answer.status() == 200, "{}", answer.text().await?);
        Ok(())
    })
    .await?;
    let browser = Browser::new(client.clone());
    sign_in::by_password(&browser, &format!("https://{}/ok", host(CLOSED)), email, password).await?.is(200)?;
    let cookies = browser.cookies(&host(CLOSED));
    Ok(Vec::from_iter(cookies.iter().map(|(name, value)| format!("{name}={value}"))).join("; "))
}

async fn requests(world: &World, authority: &str, table: &mut Table) -> Result<()> {
    let path = format!("/api/v1/namespaces/{}/pods", edge::NAMESPACE);
    let pod = items(&world.get(&path).await?["items"]).first().cloned().context("the edge has no pod")?;
    let ours = address(&pod)?;
    let cookie = close(world, &https::client(authority, ours)?.build()?).await?;
    let metrics = ["--metrics.prometheus.addRoutersLabels=true", "--metrics.prometheus.addEntryPointsLabels=false"];
    // Our other variables tune Go's collector, which is not a default of Traefik.
    let env = &pod["spec"]["containers"][0]["env"];
    let only_path = Value::Array(items(env).iter().filter(|variable| variable["name"] == "PATH").cloned().collect());
    let plain = by_hand(world, &pod, "plain", &[], &only_path).await?;
    let counting = by_hand(world, &pod, "counting", &metrics, env).await?;
    write("new.lua", EVER_NEW)?;
    sleep(REST).await;

    let both = [TRAEFIK, Process("--roles=console")];
    let sides = [
        Side { proxy: ours, app: PUBLIC, flags: "", processes: &[TRAEFIK] },
        Side { proxy: plain, app: PUBLIC, flags: "", processes: &[Process("=/plain/routes.yaml")] },
        Side { proxy: counting, app: PUBLIC, flags: "", processes: &[Process("=/counting/routes.yaml")] },
        Side { proxy: ours, app: CLOSED, flags: "", processes: &both },
        Side { proxy: ours, app: CLOSED, flags: "--script new.lua", processes: &both },
    ];
    let side = async |side: usize| load(world, &sides[side], &cookie).await;
    table
        .compare(5, side, |table, [public, plain, counting, same, new]| {
            let mut row =
                |work: &str, unit: &str, figure: fn(&Load) -> f64, ours: &[Load], peer: &str, theirs: &[Load]| {
                    table.row(work, unit, &each(ours, figure), peer, &each(theirs, figure))
                };
            let (hand, open) = ("Traefik by hand", "a public app");
            row("requests a second to a public app", "", |it| it.per_second, public, hand, plain)?;
            let tuned = "Traefik by hand, with the same metrics and collector";
            row("the same", "", |it| it.per_second, public, tuned, counting)?;
            row("their 99th percentile", "ms", |it| it.p99_millis, public, hand, plain)?;
            row("Traefik's processor time for one", "µs", |it| it.micros, public, hand, plain)?;
            let signed_in = "requests a second behind the sign-in, with the same cookies";
            row(signed_in, "", |it| it.per_second, same, open, public)?;
            row("the same, with other cookies each time", "", |it| it.per_second, new, open, public)?;
            row("processor time of Traefik and the console for one of those", "µs", |it| it.micros, new, open, public)
        })
        .await?;
    world.sh("", "kubectl delete pods plain counting --now").await.map(drop)
}

#[derive(Debug)]
struct Route {
    /// From the change of the App to the first answer.
    seconds: f64,
    /// Of one Traefik afterwards, without the pages of its executable.
    mebibytes: f64,
}

/// Takes the public app's route away and gives it back.
async fn new_route(world: &World, client: &reqwest::Client) -> Result<Route> {
    change(world, PUBLIC, json!({"exposure": "internal"})).await?;
    until(client, PUBLIC, 404).await?;
    sleep(PAUSE).await;
    let begun = Instant::now();
    change(world, PUBLIC, json!({"exposure": "external"})).await?;
    until(client, PUBLIC, 200).await?;
    let seconds = begun.elapsed().as_secs_f64();
    sleep(PAUSE).await;
    Ok(Route { seconds, mebibytes: TRAEFIK.mebibytes("RssAnon")? })
}

/// The further apps have no instance, since a node has no room for them.
async fn routes(world: &World, authority: &str, table: &mut Table) -> Result<()> {
    let service = SocketAddr::new(world.address(edge::NAMESPACE, edge::NAME).await?.parse()?, 443);
    let client = https::client(authority, service)?.build()?;
    let grow = async |present: u64, wanted: u64| {
        // Traefik would read all routes again for each that is made.
        scale_edge(world, 0).await?;
        let others = (present..wanted).map(|number| format!("other-{number}"));
        world.stage(&format!("{wanted} apps"), create(world, others, 0)).await?;
        scale_edge(world, 2).await?;
        sleep(REST).await;
        anyhow::Ok(())
    };
    let most = (MANY / report::divisor()).max(FEW);
    grow(2, FEW).await?;
    let [few] = in_turn(rounds(5), async |_| new_route(world, &client).await).await?;
    grow(FEW, most).await?;
    let round = async |_: usize| new_route(world, &client).await;
    table
        .compare(5, round, |table, [many]| {
            let mut row = |work: &str, unit: &str, figure: fn(&Route) -> f64| {
                let (work, peer) = (format!("{work} among {most} apps"), format!("among {FEW}"));
                table.row(&work, unit, &each(many, figure), &peer, &each(&few, figure))
            };
            row("a new route", "s", |it| it.seconds)?;
            row("the memory of one Traefik", "MiB", |it| it.mebibytes)
        })
        .await?;
    Ok(())
}

async fn measure(world: &World) -> Result<()> {
    world.stage("init", world.init("--set edge.replicas=1")).await?;
    world.stage("two apps", create(world, [PUBLIC, CLOSED].map(str::to_owned).into_iter(), 2)).await?;
    let (authority, mut table) = (world.sh("", "bko-install cluster ca 2>/dev/null").await?, Table::new("edge"));
    world.stage("requests", requests(world, &authority, &mut table)).await?;
    world.stage("routes", routes(world, &authority, &mut table)).await?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Node>(|node, runtime| {
        report::exit(runtime.block_on(async {
            let world = World::new(node).await?;
            let measured = Box::pin(measure(&world)).await;
            if measured.is_err() {
                eprintln!("{}", world.edge_logs().await);
            }
            measured
        }))
    })
}
