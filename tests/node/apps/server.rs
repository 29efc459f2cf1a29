//! One rented server: from k3s to an app with HTTPS, and through a loss of power.

mod first_packet;
mod host;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::browser::Browser;
use bko_testkit::installation::BUILDS;
use bko_testkit::{ADDRESS, Node, eventually, k3s, sign_in};
use reqwest::Client;
use serde_json::json;

use crate::apps::addons;
use crate::apps::console::{PASSWORD, URL};
use crate::apps::load::Load;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{World, all, items, mentions, name, ready, text, write};

const APP: &str = "hello";
const GUESTBOOK: &str = "guestbook";
const OWNER: &str = "owner@example.org";
const ENTRY: &str = "written before the restart";
/// A request that takes longer has failed.
const PATIENCE: Duration = Duration::from_secs(20);

pub(crate) async fn one_command_serves_an_app_and_a_restart_loses_nothing(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    let refused = world.stage("init beside Traefik", a_stock_k3s_is_refused(world)).await;
    world.stage("prepare", host::prepare_adds_what_check_misses(world)).await?;
    let printed =
        world.stage("init", init_at_a_terminal(world, &format!("--set apps.routing.domain={DOMAIN}"))).await?;
    let (owner, hello, guestbook) = tokio::join!(
        world.stage("the owner signs up", the_link_works_once(world, &printed)),
        world.stage("a deploy and its answer", deploy(world, APP)),
        world.stage("an app with three add-ons", async {
            addons::deploy(world, GUESTBOOK).await?;
            addons::sign(world, GUESTBOOK, ENTRY).await
        }),
    );
    all([hello, guestbook])?;
    let ports = world.stage("through the node's ports", ports_keep_the_client_and_open_inwards(world)).await;
    let filtered = first_packet::a_new_pod_is_filtered_and_admitted_from_its_start(world, GUESTBOOK);
    let filtered = world.stage("a new pod's first connections", filtered).await;
    let checked = world.stage("cluster check", host::check_misses_nothing(world)).await;
    world.stage("the restart", everything_comes_back(world)).await?;
    let (signed_in, built) = tokio::join!(
        world.stage("the owner signs in", the_owner_signs_in(world)),
        world.stage("a build after the restart", build(world, APP, "RUN echo again >/again", 0)),
    );
    let root =
        world.stage("an image that needs root", host::an_image_that_needs_root_names_the_consent(world, APP)).await;
    let pinned = host::our_image_is_pinned(world).await;
    host::remove_our_image(world).await?;
    let again = world.stage("init again, without a domain", names_need_no_domain(world)).await;
    let reloaded = host::our_image_is_pinned(world).await;
    all([refused, owner, ports, filtered, checked, signed_in, built.map(drop), root, pinned, again, reloaded])
}

async fn a_stock_k3s_is_refused(world: &World) -> Result<()> {
    k3s::add_traefik(&world.node).await?;
    let look =
        "kubectl get namespaces,crds,clusterroles,configmaps,secrets,leases -A -o name; k3s ctr -n k8s.io images ls -q";
    let before = world.sh("", look).await?;
    let line = world.server_line(&format!("--set apps.routing.domain={DOMAIN}"));
    mentions(&world.sh("", &format!("! {line}")).await?, &["Traefik", "cluster prepare"])?;
    let after = world.sh("", look).await?;
    ensure!(after == before, "it has written before it refused:\n{after}");
    Ok(())
}

/// Only a terminal is shown the link.
async fn init_at_a_terminal(world: &World, flags: &str) -> Result<String> {
    let line = world.server_line(flags);
    world.ends(0, "", &format!("script --quiet --return --command 'stty cols 200 rows 50; {line}' /dev/null")).await
}

/// It also replaces the edge's pod, whose successor needs the same ports.
async fn names_need_no_domain(world: &World) -> Result<()> {
    let printed = init_at_a_terminal(world, "--unset apps.routing.domain --set edge.uploadSeconds=601").await?;
    ensure!(!printed.contains("/auth/owner") && !printed.contains("owner-link"), "there is an owner:\n{printed}");
    let domain = format!("{}.sslip.io", ADDRESS.replace('.', "-"));
    mentions(&printed, &[&domain])?;
    let call = format!("curl -fsS --insecure --resolve {APP}.{domain}:443:{ADDRESS} https://{APP}.{domain}");
    eventually("the app answers", async || mentions(&world.sh("", &call).await?, &[APP])).await
}

async fn the_link_works_once(world: &World, printed: &str) -> Result<()> {
    let form = format!("{URL}/auth/owner");
    let rest = printed.rsplit_once(&format!("{form}#")).with_context(|| format!("no link in:\n{printed}"))?.1;
    let code = rest.split(|letter: char| !letter.is_ascii_graphic()).next().unwrap_or_default();
    mentions(&world.sh("", "bko-install cluster owner-link").await?, &[&format!("{form}#")])?;
    let (first, second) = (browser(world)?, browser(world)?);
    let page = first.open(&form).await?.is(200)?;
    let typed = |email| [("code", code), ("email", email), ("password", PASSWORD), ("again", PASSWORD)];
    let home = first.submit(&page, &typed(OWNER)).await?.is(200)?;
    ensure!(home.url.path().starts_with("/ui/"), "{home}");
    second.submit(&page, &typed("second@example.org")).await?.is(409)?;
    world.exits(5, "", "bko-install cluster owner-link").await?;
    world.exits(5, "", &format!("bko-install cluster reset-two-factor {OWNER}")).await?;
    let logs = "for namespace in bko-console bko-apps-edge; do
            kubectl -n $namespace get pods -o name | xargs -n 1 kubectl -n $namespace logs --all-containers
        done";
    ensure!(!world.sh("", logs).await?.contains(code), "a log has the code");
    Ok(())
}

async fn the_owner_signs_in(world: &World) -> Result<()> {
    let (browser, form) = (browser(world)?, format!("{URL}/auth/signin"));
    eventually("the console has found its database", async || browser.open(&form).await?.is(200)).await?;
    let home = sign_in::by_password(&browser, &form, OWNER, PASSWORD).await?.is(200)?;
    ensure!(home.url.path().starts_with("/ui/"), "{home}");
    Ok(())
}

fn browser(world: &World) -> Result<Browser> {
    Ok(Browser::new(world.internet.visitor()?.build()?))
}

async fn ports_keep_the_client_and_open_inwards(world: &World) -> Result<()> {
    let client = get(world.internet.visitor()?.build()?, format!("https://{APP}.{DOMAIN}/cgi-bin/client")).await?;
    ensure!(client.trim() == ADDRESS, "the app takes its visitor for {client}");
    let pod = world.pods(GUESTBOOK, "web").await?.pop().context("no pod")?;
    let host = format!("{GUESTBOOK}.{DOMAIN}");
    let call = format!("curl -sS --insecure --max-time 20 --resolve {host}:443:{ADDRESS} https://{host}");
    mentions(&world.node.exec(&format!("app-{GUESTBOOK}"), name(&pod), ["sh", "-c", &call]).await?, &[ENTRY])
}

async fn everything_comes_back(world: &World) -> Result<()> {
    let before = servers(world).await?;
    k3s::restart(&world.node).await?;
    eventually("every server is ready in a new container", async || {
        let now = servers(world).await?;
        ensure!(now.is_disjoint(&before), "{:#?} are from before", now.intersection(&before).collect::<Vec<_>>());
        let pods = |all: &BTreeSet<(String, String)>| all.iter().map(|(pod, _)| pod.clone()).collect::<BTreeSet<_>>();
        let missing = &pods(&before) - &pods(&now);
        ensure!(missing.is_empty(), "{missing:#?} are not ready");
        Ok(())
    })
    .await?;
    eventually("the app answers", async || mentions(&page(world, APP).await?, &[APP])).await?;
    let kept = format!("row: {ENTRY}\ncounter: 1\nobject: {ENTRY}\n");
    eventually("the data is there", async || mentions(&page(world, GUESTBOOK).await?, &[&kept])).await
}

/// Each ready pod that is meant to last, with the ids of its containers. Those of builds come and go.
async fn servers(world: &World) -> Result<BTreeSet<(String, String)>> {
    let (pods, mut found) = (world.get("/api/v1/pods").await?, BTreeSet::new());
    for pod in items(&pods["items"]) {
        let (metadata, namespace) = (&pod["metadata"], text(&pod["metadata"]["namespace"]));
        let lasts = pod["spec"]["restartPolicy"] == "Always" && metadata["deletionTimestamp"].is_null();
        if lasts && namespace != BUILDS && ready(pod)["status"] == "True" {
            let ids = items(&pod["status"]["containerStatuses"]).iter().map(|status| text(&status["containerID"]));
            found.extend(ids.map(|id| (format!("{namespace}/{}", name(pod)), id.to_owned())));
        }
    }
    Ok(found)
}

/// Creates, builds and deploys a small app of the default size, and waits for its answer over HTTPS.
pub(crate) async fn deploy(world: &World, app: &str) -> Result<()> {
    world.sh("", &format!("bko-install app create {app}")).await?;
    build(world, app, "", 0).await?;
    eventually("the app answers", async || mentions(&page(world, app).await?, &[app])).await
}

/// Deploys that app with this further step in its Dockerfile. The command must end with this code.
pub(crate) async fn build(world: &World, app: &str, step: &str, code: i32) -> Result<String> {
    let dockerfile = format!(
        "FROM busybox:1.37\nCOPY --chmod=755 client /site/cgi-bin/\nRUN echo {app} >/site/index.html\n{step}\nUSER 1000\n"
    );
    write(&format!("{app}/Dockerfile"), dockerfile)?;
    write(
        &format!("{app}/client"),
        "#!/bin/sh\nprintf 'Content-Type: text/plain\\r\\n\\r\\n%s' $HTTP_X_FORWARDED_FOR\n",
    )?;
    write(&format!("{app}/Procfile"), "web: trap 'exit 0' TERM; httpd -f -p $PORT -h /site & wait\n")?;
    write(&format!("{app}/shpyrd.yaml"), json!({"name": app, "rollout": {"watch": "0s"}}).to_string())?;
    world.ends(code, app, "bko-install app deploy --working-tree 2>&1").await
}

/// Asks an app once, through the node's port 443.
pub(crate) async fn page(world: &World, app: &str) -> Result<String> {
    get(world.internet.visitor()?.build()?, format!("https://{app}.{DOMAIN}")).await
}

async fn get(client: Client, url: String) -> Result<String> {
    Ok(client.get(url).timeout(PATIENCE).send().await?.error_for_status()?.text().await?)
}

/// Sends requests to an app while `work` runs. None may fail, and no server may lose its container.
pub(crate) async fn unharmed(world: &World, app: &str, work: impl Future<Output = Result<()>>) -> Result<()> {
    let (before, client) = (servers(world).await?, world.internet.visitor()?.build()?);
    let url = format!("https://{app}.{DOMAIN}");
    let load = Load::start(move |_| get(client.clone(), url.clone()));
    let (mut work, mut ticks) = (Box::pin(work), tokio::time::interval(Duration::from_millis(500)));
    let (mut memory, mut free_disk) = (0, u64::MAX);
    let worked = loop {
        let now = k3s::usage()?;
        (memory, free_disk) = (now.memory.max(memory), now.free_disk.min(free_disk));
        tokio::select! {
            worked = &mut work => break worked,
            _ = ticks.tick() => {}
        }
    };
    eprintln!(
        "at most {} MiB of memory were held, and at least {} MiB of the disk free",
        memory >> 20,
        free_disk >> 20
    );
    let answered = load.stop().await.map(drop);
    let stayed = async {
        let lost = &before - &servers(world).await?;
        ensure!(lost.is_empty(), "these containers have ended or are not ready: {lost:#?}");
        let events = world.sh("", "kubectl get events -A --field-selector reason=EvictionThresholdMet -o name").await?;
        ensure!(events.is_empty(), "the kubelet has begun to evict: {events}");
        Ok(())
    };
    all([worked, answered, stayed.await])
}
