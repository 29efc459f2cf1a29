//! From a command to the first answer of the new release on a real node, beside a bare rollout of the same pod. And
//! the first request to a sleeping app, beside the start of a bare pod.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "speaks to a person")]

use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::{edge, project};
use bko_testkit::bench::report;
use bko_testkit::{Node, await_condition, eventually, in_time, load_balancer};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use tokio::time::sleep;

use bko_testkit::apps::forge::Forge;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{HOME, World, items, name, text, write};
use bko_testkit::bench::report::Table;

/// The `web` of `examples/hello-web`.
const PLAIN: &str = "plain";
/// The same, and its release command.
const MIGRATING: &str = "migrating";
/// As [`PLAIN`], and it follows a repository of Gitea.
const CONNECTED: &str = "connected";
/// As [`PLAIN`], and it sleeps after ten seconds without a request.
const SLEEPY: &str = "sleepy";
/// The Deployment and the Service that are made by hand, in the project of [`PLAIN`].
const BARE: &str = "bare";

const ROUNDS: usize = 5;
/// Each page of these apps has it.
const ANY_PAGE: &str = "greeting:";
const DEPLOY: &str = "bko-install app deploy";
const PUSH: &str = "git push https://admin:$SHPYRD_TOKEN@${SHPYRD_URL#*//}/git/plain.git main";
/// The annotation of a route's Service that says whether Traefik keeps its connections.
const TRANSPORT: &str = "traefik.ingress.kubernetes.io/service.serverstransport";
/// Between two requests for the page.
const PAUSE: Duration = Duration::from_millis(25);

#[derive(Clone, Copy)]
enum Side {
    Bare,
    BareAfterJob,
    Config,
    /// An app, and the command that deploys its last commit.
    Commit(&'static str, &'static str),
}

const SIDES: [Side; 7] = [
    Side::Bare,
    Side::Commit(PLAIN, DEPLOY),
    Side::BareAfterJob,
    Side::Commit(MIGRATING, DEPLOY),
    Side::Config,
    Side::Commit(PLAIN, PUSH),
    Side::Commit(CONNECTED, "git push origin main"),
];

/// Runs a script that reaches the console, and has no kubeconfig.
async fn signed_in(world: &World, folder: &str, script: &str) -> Result<()> {
    let script = format!(
        "unset KUBECONFIG; export SHPYRD_URL=https://shpyrd.{DOMAIN} SHPYRD_TOKEN=$(cat {HOME}/token)
        export SHPYRD_CA_FILE={HOME}/roots.pem GIT_SSL_CAINFO={HOME}/roots.pem
        {script}"
    );
    world.sh(folder, &script).await.map(drop)
}

async fn create(world: &World, forge: &Forge<'_>, app: &str) -> Result<()> {
    world.sh("", &format!("cp -r examples/hello-web {app}")).await?;
    let mut processes = json!({"web": {"healthCheck": {"path": "/", "shutdownDelay": "1s"}}});
    let mut procfile = "web: exec sh web.sh\n".to_owned();
    if app == MIGRATING {
        processes["release"] = json!({"size": "tiny"});
        procfile.push_str("release: exec sh release.sh\n");
    }
    if app == SLEEPY {
        processes["web"]["sleep"] = json!({"after": "10s"});
    }
    write(&format!("{app}/shpyrd.yaml"), json!({"name": app, "processes": processes}).to_string())?;
    write(&format!("{app}/Procfile"), procfile)?;
    signed_in(world, app, &format!("bko-install app create {app}")).await?;
    if app == CONNECTED {
        forge.publish(app).await?;
        return signed_in(world, app, &forge.connect(app, &format!("-a {app}"))).await;
    }
    let deploy = if app == PLAIN { PUSH } else { DEPLOY };
    signed_in(world, app, &format!("git init --quiet; git add .; git commit --quiet -m Begin; {deploy}")).await
}

/// Waits until no pod starts or ends, so that no change pays for the one before it.
async fn settle(world: &World) -> Result<()> {
    let mut quiet_since = Instant::now();
    let look = async {
        while quiet_since.elapsed() < Duration::from_millis(500) {
            let pods = world.get("/api/v1/pods?fieldSelector=status.phase!%3DSucceeded").await?;
            let is_busy =
                |pod: &Value| pod["status"]["phase"] == "Pending" || !pod["metadata"]["deletionTimestamp"].is_null();
            if items(&pods["items"]).iter().any(is_busy) {
                quiet_since = Instant::now();
            }
            sleep(4 * PAUSE).await;
        }
        anyhow::Ok(())
    };
    in_time("the node is quiet", look).await?
}

/// The seconds from the start of a change to the first page at `url` that has `mark`. The change may end later.
async fn until_answer(world: &World, url: &str, mark: &str, change: impl Future<Output = Result<()>>) -> Result<f64> {
    let client = world.internet.visitor()?.timeout(Duration::from_secs(1)).build()?;
    let page = async || client.get(url).send().await?.text().await;
    let begun = Instant::now();
    let answer = async {
        while !page().await.is_ok_and(|page| page.contains(mark)) {
            sleep(PAUSE).await;
        }
        begun.elapsed().as_secs_f64()
    };
    Ok(tokio::try_join!(in_time("the answer", answer), Box::pin(change))?.0)
}

/// The same through the edge, for a script in the app's folder. It ends when the release is live.
async fn release(world: &World, app: &str, mark: &str, script: &str) -> Result<f64> {
    let live = async || anyhow::Ok(world.app(app).await?["status"]["liveRelease"].as_u64());
    let before = live().await?;
    let took = until_answer(world, &format!("https://{app}.{DOMAIN}"), mark, signed_in(world, app, script)).await?;
    let is_live = async || (live().await? > before).then_some(()).context("it is not");
    eventually("the release is live", is_live).await.map(|()| took)
}

/// Commits one changed line, and deploys it.
async fn commit(world: &World, app: &str, mark: &str, script: &str) -> Result<f64> {
    write(&format!("{app}/message.txt"), mark)?;
    world.sh(app, "git commit --quiet --all -m Next").await?;
    let took = release(world, app, mark, script).await?;
    let number = world.app(app).await?["status"]["latestBuild"].take();
    let status = world.object(app, &format!("builds/{app}-b{number}")).await?["status"].take();
    ensure!(status["cachedSteps"].as_u64() > Some(0), "the build was not warm: {status}");
    if status["standby"] != true {
        eprintln!("no pod stood by for build {number} of {app}");
    }
    Ok(took)
}

/// Rolls a copy of the Deployment of [`PLAIN`], whose image the node has. With `job`, a copy of the release command of
/// [`MIGRATING`] runs first.
async fn bare(world: &World, mark: &str, job: Option<Value>) -> Result<f64> {
    let namespace = project::namespace(PLAIN);
    let path = format!("/apis/apps/v1/namespaces/{namespace}/deployments/{}", project::workload(PLAIN, "web"));
    let mut spec = world.get(&path).await?["spec"].take();
    spec["selector"] = json!({"matchLabels": {BARE: "web"}});
    spec["template"]["metadata"] = json!({"labels": {BARE: "web"}});
    let env = spec["template"]["spec"]["containers"][0]["env"].as_array_mut().context("no variables")?;
    env.push(json!({"name": "GREETING", "value": mark}));
    let copy = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": BARE}, "spec": spec});
    let url = format!("http://{}", world.address(&namespace, BARE).await?);
    let change = async {
        if let Some(job) = job {
            run(world, job).await?;
        }
        let deployments = Api::<Deployment>::namespaced(world.node.client(), &namespace);
        deployments.patch(BARE, &PatchParams::apply("bench").force(), &Patch::Apply(copy)).await?;
        Ok(())
    };
    until_answer(world, &url, mark, change).await
}

/// A Job with the pod of the last release command of [`MIGRATING`].
async fn bare_job(world: &World, mark: &str) -> Result<Value> {
    let number = world.app(MIGRATING).await?["status"]["liveRelease"].as_u64().context("no live release")?;
    let (namespace, job) = (project::namespace(MIGRATING), project::release_job(MIGRATING, number.try_into()?));
    let original = world.get(&format!("/apis/batch/v1/namespaces/{namespace}/jobs/{job}")).await?;
    let spec = json!({"backoffLimit": 0, "template": {"spec": original["spec"]["template"]["spec"]}});
    Ok(json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": mark}, "spec": spec}))
}

/// Runs a Job until its container has succeeded. The Job itself says so only seconds later.
async fn run(world: &World, job: Value) -> Result<()> {
    let namespace = project::namespace(MIGRATING);
    let path = format!("/api/v1/namespaces/{namespace}/pods?labelSelector=job-name%3D{}", name(&job));
    let jobs = Api::<Job>::namespaced(world.node.client(), &namespace);
    jobs.create(&PostParams::default(), &serde_json::from_value(job)?).await?;
    loop {
        let pods = world.get(&path).await?;
        if let Some(code) =
            pods["items"][0]["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"].as_i64()
        {
            ensure!(code == 0, "the bare Job has ended with code {code}");
            return Ok(());
        }
        sleep(PAUSE).await;
    }
}

async fn set_up(world: &World) -> Result<Forge<'_>> {
    let forge = Forge::beside_a_platform(world, "").await?;
    world.node.add_host(load_balancer::ADDRESS.parse()?, &[&format!("shpyrd.{DOMAIN}")])?;
    world.sh("", "bko-install cluster token >token").await?;
    eventually("the console serves", async || signed_in(world, "", "bko-install people list").await).await?;
    let cold = [PLAIN, MIGRATING, CONNECTED].map(|app| create(world, &forge, app));
    world.stage("cold deploys", futures::future::try_join_all(cold)).await?;
    let spec = json!({"selector": {BARE: "web"}, "ports": [{"port": 80, "targetPort": "http"}]});
    let service = serde_json::from_value(json!({"metadata": {"name": BARE}, "spec": spec}))?;
    let services = Api::<Service>::namespaced(world.node.client(), &project::namespace(PLAIN));
    services.create(&PostParams::default(), &service).await?;
    bare(world, "begin", None).await?;
    Ok(forge)
}

async fn releases(world: &World, table: &mut Table) -> Result<()> {
    let mut done = [0_usize; SIDES.len()];
    let one = async |side: usize| {
        let mark = format!("side-{side}-round-{}-end", done[side]);
        settle(world).await?;
        sleep(report::offset(done[side], ROUNDS)).await;
        done[side] += 1;
        match SIDES[side] {
            Side::Bare => bare(world, &mark, None).await,
            Side::BareAfterJob => bare(world, &mark, Some(bare_job(world, &mark).await?)).await,
            Side::Config => release(world, PLAIN, &mark, &format!("bko-install app config set GREETING={mark}")).await,
            Side::Commit(app, script) => commit(world, app, &mark, script).await,
        }
    };
    let rollout = "a bare rollout";
    table
        .compare(ROUNDS, one, |table, [bare, deploy, after_job, migrating, config, pushed, connected]| {
            table.row("a warm `app deploy`", "s", deploy, rollout, bare)?;
            let with_command = "a warm `app deploy` with a release command";
            table.row(with_command, "s", migrating, rollout, bare)?;
            table.row(with_command, "s", migrating, "a bare Job, then a bare rollout", after_job)?;
            table.row("`app config set`", "s", config, rollout, bare)?;
            table.row("`git push` to the console", "s", pushed, "`app deploy`", deploy)?;
            table.row("`git push` to a connected repository of Gitea", "s", connected, "`app deploy`", deploy)
        })
        .await?;
    Ok(())
}

/// Waits until [`SLEEPY`] is as after a long sleep: its pod has gone, and its route keeps connections again.
async fn asleep(world: &World) -> Result<()> {
    let (namespace, route) = (edge::NAMESPACE, edge::route_name(SLEEPY));
    eventually("the app sleeps", async || {
        let ingress =
            world.get(&format!("/apis/networking.k8s.io/v1/namespaces/{namespace}/ingresses/{route}")).await?;
        let state = text(&ingress["metadata"]["annotations"][edge::annotation::SLEEP]);
        ensure!(state == edge::SleepState::Asleep.as_str(), "its state is {state:?}");
        ensure!(world.pods(SLEEPY, "web").await?.is_empty(), "it has a pod");
        Ok(())
    })
    .await?;
    // The route changes its transport while the pod ends.
    settle(world).await?;
    eventually("its route is steady", async || {
        let service = world.get(&format!("/api/v1/namespaces/{namespace}/services/{route}")).await?;
        let transport = text(&service["metadata"]["annotations"][TRANSPORT]);
        ensure!(transport == edge::provided::KEPT, "its transport is {transport:?}");
        Ok(())
    })
    .await?;
    settle(world).await
}

/// A client without a connection, which waits for an app to wake.
fn patient_visitor(world: &World) -> Result<reqwest::Client> {
    Ok(world.internet.visitor()?.timeout(Duration::from_secs(60)).build()?)
}

/// Sends one request only, since a second would hide that the first has failed.
async fn ask_once(client: &reqwest::Client, url: &str) -> Result<()> {
    let answer = client.get(url).send().await?;
    let status = answer.status();
    let page = answer.text().await?;
    ensure!(status == 200 && page.contains(ANY_PAGE), "{url} answers {status}: {page}");
    Ok(())
}

/// The seconds from the creation of a copy of the pod of [`SLEEPY`] to its answer. It has the same probes, and no
/// Deployment, Service or edge.
async fn bare_pod(world: &World, client: &reqwest::Client, name: &str) -> Result<f64> {
    let namespace = project::namespace(SLEEPY);
    let path = format!("/apis/apps/v1/namespaces/{namespace}/deployments/{}", project::workload(SLEEPY, "web"));
    let spec = world.get(&path).await?["spec"]["template"]["spec"].take();
    let port = u16::try_from(spec["containers"][0]["ports"][0]["containerPort"].as_u64().context("no port")?)?;
    let copy: Pod = serde_json::from_value(json!({"metadata": {"name": name, "labels": {BARE: "web"}}, "spec": spec}))?;
    let pods = Api::<Pod>::namespaced(world.node.client(), &namespace);
    let is_ready = |pod: Option<&Pod>| {
        let conditions = pod.and_then(|pod| pod.status.as_ref()?.conditions.as_ref());
        conditions.is_some_and(|all| all.iter().any(|one| one.type_ == "Ready" && one.status == "True"))
    };
    let begun = Instant::now();
    pods.create(&PostParams::default(), &copy).await?;
    let pod = in_time("the bare pod is ready", await_condition(pods.clone(), name, is_ready)).await??;
    let address = pod.and_then(|pod| pod.status?.pod_ip).context("the bare pod has no address")?;
    ask_once(client, &format!("http://{}", SocketAddr::new(address.parse()?, port))).await?;
    let took = begun.elapsed().as_secs_f64();
    pods.delete(name, &DeleteParams::default()).await?;
    Ok(took)
}

/// The app is made only here, so that its sleeping disturbs no other row.
async fn wakes(world: &World, forge: &Forge<'_>, table: &mut Table) -> Result<()> {
    let url = format!("https://{SLEEPY}.{DOMAIN}");
    world.stage("an app that sleeps", create(world, forge, SLEEPY)).await?;
    // Its certificate may come later than its release.
    until_answer(world, &url, ANY_PAGE, std::future::ready(anyhow::Ok(()))).await?;
    let mut done = [0_usize; 2];
    let one = async |side: usize| {
        let client = patient_visitor(world)?;
        asleep(world).await?;
        sleep(report::offset(done[side], ROUNDS)).await;
        done[side] += 1;
        if side == 1 {
            let pod = format!("{BARE}-{}", done[side]);
            return bare_pod(world, &client, &pod).await;
        }
        let begun = Instant::now();
        ask_once(&client, &url).await.map(|()| begun.elapsed().as_secs_f64())
    };
    let (work, floor) = ("the first request to a sleeping app", "a bare pod's start");
    table.compare(ROUNDS, one, |table, [woken, pod]| table.row(work, "s", woken, floor, pod)).await?;
    let latest = world.app(SLEEPY).await?["status"]["latestRelease"].take();
    ensure!(latest == 1, "the app has release {latest} after its wakes");
    Ok(())
}

async fn measure(world: &World) -> Result<()> {
    let (forge, mut table) = (Box::pin(set_up(world)).await?, Table::new("rollouts"));
    Box::pin(releases(world, &mut table)).await?;
    Box::pin(wakes(world, &forge, &mut table)).await?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Node>(|node, runtime| {
        report::exit(runtime.block_on(World::tell(node, async |world| Box::pin(measure(world)).await)))
    })
}
