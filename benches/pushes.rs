//! From a push to the first answer of the new release on a real node, beside a warm `app deploy`. Then idle previews.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "speaks to a person")]

#[path = "../tests/apps/node/forge.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod forge;
#[path = "../tests/apps/node/internet.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod internet;
#[path = "../tests/apps/node/registry.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod registry;
#[path = "../tests/apps/node/world.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod world;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bko_testkit::gitea::USER;
use bko_testkit::{Node, eventually, in_time, load_balancer};
use clap::Parser;
use serde_json::{Value, json};
use tokio::time::sleep;

use forge::Forge;
use internet::DOMAIN;
use world::{HOME, World, items, name, text, write};

const CONSOLE: &str = "shpyrd.apps.example.com";
const DOCKERFILE: &str = r#"FROM docker.io/library/busybox:1.37
WORKDIR /app
COPY index.html ./
USER 1000
CMD ["sh", "-c", "trap 'exit 0' TERM; httpd -f -p 8080 & wait"]
"#;
/// The app that follows a repository of Gitea.
const CONNECTED: &str = "connected";
/// Each way to deploy has an app: its name, the row of the table, and the command. The first is the peer.
const WAYS: [(&str, &str, &str); 3] = [
    ("verb", "warm `app deploy`", "bko-install app deploy -a verb"),
    (
        "pushed",
        "`git push` to the console",
        "git push https://admin:$SHPYRD_TOKEN@${SHPYRD_URL#*//}/git/pushed.git main",
    ),
    (CONNECTED, "`git push` to Gitea", "git push origin main"),
];
/// So many previews are built at once.
const BATCH: usize = 5;

#[derive(Parser)]
struct Args {
    /// How often each way is measured
    #[arg(default_value_t = 5, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
    /// How many pull requests are opened
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u8).range(..=100))]
    previews: u8,
    /// Cargo passes this
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

/// Runs a script that reaches the console, and has no kubeconfig.
async fn signed_in(world: &World, folder: &str, script: &str) -> Result<String> {
    let script = format!(
        "unset KUBECONFIG; export SHPYRD_URL=https://{CONSOLE} SHPYRD_TOKEN=$(cat {HOME}/token)
        export SHPYRD_CA_FILE={HOME}/roots.pem GIT_SSL_CAINFO={HOME}/roots.pem
        {script}"
    );
    world.sh(folder, &script).await
}

async fn create(world: &World, forge: &Forge<'_>, app: &str, deploy: &str) -> Result<()> {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "64Mi"}});
    let web = json!({"resources": resources, "healthCheck": {"shutdownDelay": "2s"}});
    write(&format!("{app}/shpyrd.yaml"), json!({"processes": {"web": web}}).to_string())?;
    write(&format!("{app}/Dockerfile"), DOCKERFILE)?;
    write(&format!("{app}/index.html"), "Begin")?;
    signed_in(world, app, &format!("bko-install app create {app}")).await?;
    if app == CONNECTED {
        forge.publish(app).await?;
        return signed_in(world, app, &forge.connect(app, &format!("-a {app}"))).await.map(drop);
    }
    signed_in(world, app, &format!("git init --quiet; git add .; git commit --quiet -m Begin; {deploy}"))
        .await
        .map(drop)
}

/// Waits until no pod starts or ends, so that no deploy pays for the one before it.
async fn settle(world: &World) -> Result<()> {
    sleep(Duration::from_secs(3)).await;
    eventually("the node is quiet", async || {
        for pod in items(&world.get("/api/v1/pods").await?["items"]) {
            let is_busy = pod["status"]["phase"] == "Pending" || !pod["metadata"]["deletionTimestamp"].is_null();
            ensure!(!is_busy, "{} starts or ends", name(pod));
        }
        Ok(())
    })
    .await
}

/// Commits one line. Returns the seconds from the command's start to an answer with it, and whether a pod stood by.
async fn change(world: &World, app: &str, deploy: &str, round: u8) -> Result<(f64, bool)> {
    let line = format!("Round {round} of {app}");
    write(&format!("{app}/index.html"), &line)?;
    world.sh(app, "git commit --quiet --all -m Next").await?;
    settle(world).await?;
    let (client, url) = (world.internet.visitor()?.build()?, format!("https://{app}.{DOMAIN}"));
    let begun = Instant::now();
    let answer = async {
        while client.get(&url).send().await?.text().await? != line {
            sleep(Duration::from_millis(50)).await;
        }
        anyhow::Ok(begun.elapsed().as_secs_f64())
    };
    let (_, took) = tokio::try_join!(signed_in(world, app, deploy), async { in_time("the answer", answer).await? })?;
    let number = world.app(app).await?["status"]["latestBuild"].take();
    let status = world.object(app, &format!("builds/{app}-b{number}")).await?["status"].take();
    ensure!(status["cachedSteps"].as_u64() > Some(0), "the build was not warm: {status}");
    Ok((took, status["standby"] == true))
}

async fn compare(world: &World, rounds: u8) -> Result<()> {
    let mut figures = WAYS.map(|_| Vec::new());
    for round in 1..=rounds {
        for ((app, what, deploy), figures) in WAYS.into_iter().zip(&mut figures) {
            figures.push(world.stage(what, change(world, app, deploy, round)).await?);
        }
    }
    println!(
        "| to the first answer | median of {rounds}, s | range, s | ratio | rounds with a standby |\n|---|---|---|---|---|"
    );
    let mut peer = None;
    for ((_, what, _), mut all) in WAYS.into_iter().zip(figures) {
        all.sort_by(|a, b| a.0.total_cmp(&b.0));
        let last = all.len() - 1;
        let (least, median, most) = (all[0].0, f64::midpoint(all[last / 2].0, all[last.div_ceil(2)].0), all[last].0);
        let (ratio, standby) = (median / *peer.get_or_insert(median), all.iter().filter(|it| it.1).count());
        println!("| {what} | {median:.2} | {least:.2} to {most:.2} | {ratio:.2} | {standby} |");
    }
    Ok(())
}

/// The objects of a list that are in the projects of previews.
async fn of_previews(world: &World, path: &str) -> Result<Vec<Value>> {
    let (list, prefix) = (world.get(path).await?, format!("app-{CONNECTED}-pr-"));
    Ok(items(&list["items"])
        .iter()
        .filter(|it| text(&it["metadata"]["namespace"]).starts_with(&prefix))
        .cloned()
        .collect())
}

async fn previews_have(world: &World, count: usize, phases: &[&str]) -> Result<()> {
    eventually(&format!("{count} previews are {phases:?}"), async || {
        let apps = of_previews(world, "/apis/shpyrd.io/v1alpha1/apps").await?;
        let seen: Vec<_> = apps.iter().map(|app| text(&app["status"]["phase"])).collect();
        ensure!(seen.len() == count && seen.iter().all(|phase| phases.contains(phase)), "{seen:?}");
        Ok(())
    })
    .await
}

async fn idle_previews(world: &World, forge: &Forge<'_>, count: usize) -> Result<()> {
    signed_in(world, "", &format!("bko-install app previews on --max {count} --sleep-after 10s -a {CONNECTED}"))
        .await?;
    for number in 1..=count {
        let branch = format!("request-{number}");
        forge.branch(USER, CONNECTED, &branch, &branch).await?;
        write(&format!("{branch}/index.html"), &branch)?;
        forge.push(&branch, "Propose").await?;
        forge.propose(USER, CONNECTED, &branch).await?;
        if number % BATCH == 0 || number == count {
            world.stage(&format!("{number} previews"), previews_have(world, number, &["Running", "Sleeping"])).await?;
        }
    }
    previews_have(world, count, &["Sleeping"]).await?;
    // Long enough for a pod to end, and for one that should not start.
    sleep(Duration::from_secs(30)).await;
    let mut pods = of_previews(world, "/api/v1/pods").await?;
    pods.retain(|pod| !["Succeeded", "Failed"].contains(&text(&pod["status"]["phase"])));
    println!("\n{count} idle previews run {} pods.", pods.len());
    ensure!(pods.is_empty(), "these run: {:?}", pods.iter().map(name).collect::<Vec<_>>());
    Ok(())
}

async fn measure(world: &World, args: &Args) -> Result<()> {
    // The node has no room for the builders of fifty previews, which would stay for five minutes.
    let forge = Forge::beside_a_platform(world, "--set apps.previews.max=100 --set forks.idleSeconds=10").await?;
    world.node.add_host(load_balancer::ADDRESS.parse()?, &[CONSOLE])?;
    world.sh("", "bko-install cluster token >token").await?;
    eventually("the console serves", async || signed_in(world, "", "bko-install people list").await).await?;
    for (app, _, deploy) in WAYS {
        world.stage(&format!("cold deploy of {app}"), create(world, &forge, app, deploy)).await?;
    }
    compare(world, args.rounds).await?;
    if args.previews > 0 { idle_previews(world, &forge, args.previews.into()).await } else { Ok(()) }
}

fn main() -> ExitCode {
    let args = Args::parse();
    bko_testkit::enter::<Node>(|node, runtime| {
        match runtime.block_on(World::tell(node, async |world| Box::pin(measure(world, &args)).await)) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("error: {error:#}");
                ExitCode::FAILURE
            }
        }
    })
}
