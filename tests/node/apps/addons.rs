//! `examples/guestbook` with its database, its Valkey and its bucket, and a stranger who reaches none of them.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Node, eventually};
use futures::future::try_join_all;
use serde_json::{Value, json};

use crate::apps::edge::Length;
use crate::apps::{load, policies};
use bko_testkit::apps::world::{CLIENTS, World, hub, items, mentions, name, ready, text, write};

const APP: &str = "guestbook";
const STRANGER: &str = "stranger";
const MESSAGE: &str = "it's the first entry";

/// The story at full length, on an installation of its own.
pub(crate) async fn an_app_keeps_its_row_its_counter_and_its_object(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let _enforcer = policies::enforce(world).await?;
    world.stage("init on an empty cluster", install(world, "")).await?;
    story(world, Length::Long).await?;
    world.stage("guestbook: uninstall", an_uninstall_keeps_the_data(world)).await
}

/// All three add-ons are bound, and the policy of one more would delete its disk.
async fn an_uninstall_keeps_the_data(world: &World) -> Result<()> {
    world.sh(APP, "bko-install app pg create spare --size shared-m --deletion-policy Delete").await?;
    mentions(&world.sh("", "! bko-install cluster uninstall").await?, &["--cut-apps"])?;
    let ended = world.shell("", "bko-install cluster uninstall --cut-apps 2>&1")?.output().await?;
    ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stdout));
    let kept = world.sh("", "kubectl -n app-guestbook get pvc,secrets; kubectl -n bko-apps get pvc garage").await?;
    ensure!(!kept.contains("Terminating"), "{kept}");
    mentions(&kept, &["postgres-db", "postgres-spare", "redis-cache", "spare-app", "files-object-storage"])
}

/// Installs on an empty cluster, with these further flags.
pub(crate) async fn install(world: &World, flags: &str) -> Result<()> {
    world.install_public(flags).await
}

/// The node has room for few apps of an ordinary size.
fn little() -> Value {
    json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "256Mi"}})
}

/// Creates a project, and commits the example to a folder of its name.
pub(crate) async fn check_out(world: &World, app: &str) -> Result<()> {
    let base = format!("{}/{CLIENTS}", hub(&world.node));
    let build = json!({"env": [{"name": "BASE", "value": base}]});
    let copy = format!(
        "rm -rf {app}; cp -r examples/guestbook {app}; cd {app}
        sed -i 's/^name: .*/name: {app}/; s/size: tiny/resources: {}/' shpyrd.yaml
        printf '%s\\n' 'build: {build}' 'rollout: {{watch: 0s}}' >>shpyrd.yaml
        git init --quiet; git add .; git commit --quiet --message Begin
        bko-install app create {app}",
        little()
    );
    world.sh("", &copy).await.map(drop)
}

/// The same, and deploys it.
pub(crate) async fn deploy(world: &World, app: &str) -> Result<()> {
    check_out(world, app).await?;
    // It builds, and starts three servers. That may take longer than one step is allowed.
    let ended = world.shell(app, "bko-install app deploy 2>&1")?.output().await?;
    ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stdout));
    Ok(())
}

async fn address(world: &World, app: &str) -> Result<String> {
    Ok(format!("{}:80", world.address(&format!("app-{app}"), &format!("{app}-web")).await?))
}

/// Writes a row, counts it, and puts it as an object.
pub(crate) async fn sign(world: &World, app: &str, message: &str) -> Result<()> {
    // A request that fails half-way cannot be repeated, so it waits until all three answer.
    page(world, app).await?;
    write(&format!("{app}.message"), message)?;
    let post = format!("curl --fail-with-body -sS --data-binary @{app}.message http://{}/", address(world, app).await?);
    mentions(&world.sh("", &post).await?, &[&format!("object: {message}\n")])
}

/// Waits for the page, which has the lines `row: …`, `counter: …`, `object: …` and `release: …`.
pub(crate) async fn page(world: &World, app: &str) -> Result<String> {
    eventually("the guestbook's page", async || load::page(&address(world, app).await?).await).await
}

/// Waits until this release shows what the story has written.
async fn shows_all_three(world: &World, release: &Value) -> Result<()> {
    let want = format!("row: {MESSAGE}\ncounter: 1\nobject: {MESSAGE}\nrelease: ");
    eventually("the page has row, counter and object", async || {
        let page = load::page(&address(world, APP).await?).await?;
        let shown = page.strip_prefix(&want).map(|rest| rest.trim().trim_start_matches('v'));
        ensure!(shown == Some(release.to_string().as_str()), "want release {release}:\n{page}");
        Ok(())
    })
    .await
}

async fn live(world: &World) -> Result<Value> {
    Ok(world.app(APP).await?["status"]["liveRelease"].take())
}

pub(crate) async fn story(world: &World, length: Length) -> Result<()> {
    let told = Box::pin(stages(world, length)).await;
    if told.is_err() {
        let script = "set +e; kubectl get postgres,redis,objectbuckets -A -o yaml | grep -E '^    name:|reason|message'
            kubectl -n app-guestbook get pods,pvc,events | tail -n 50; kubectl -n bko-apps logs garage-0 --tail=20
            for pod in $(kubectl -n app-guestbook get pods -o name); do kubectl -n app-guestbook logs $pod --tail=15; done
            true";
        eprintln!("--- after the add-ons\n{}", world.sh("", script).await.unwrap_or_else(|error| error.to_string()));
    }
    told
}

async fn stages(world: &World, length: Length) -> Result<()> {
    world.stage("guestbook: one deploy", one_deploy(world)).await?;
    let (apart, verbs, import) = tokio::join!(
        world.stage("guestbook: a stranger reaches nothing", a_stranger_reaches_nothing(world)),
        world.stage("guestbook: psql and cli", shells_are_signed_in(world)),
        world.stage("guestbook: import", a_dump_is_imported(world, length)),
    );
    apart.and(verbs).and(import)?;
    world.stage("guestbook: the servers lose their pods", pods_are_lost(world)).await?;
    world.stage("guestbook: rollback", rollback(world)).await?;
    world.stage("guestbook: what is bound stays", bound_addons_stay(world)).await?;
    world.stage("guestbook: destroy", data_outlives_the_app(world, length)).await
}

async fn one_deploy(world: &World) -> Result<()> {
    deploy(world, APP).await?;
    ensure!(world.app(APP).await?["status"]["latestRelease"] == 1, "one deploy, several releases");
    // It would fail without the table, which only the release command makes.
    mentions(&page(world, APP).await?, &["row: \ncounter: 0\n"])?;
    sign(world, APP, MESSAGE).await?;
    shows_all_three(world, &json!(1)).await
}

async fn pod(world: &World, namespace: &str, label: &str) -> Result<Value> {
    let query = format!("labelSelector={}&fieldSelector=status.phase%3DRunning", label.replace('=', "%3D"));
    let list = world.get(&format!("/api/v1/namespaces/{namespace}/pods?{query}")).await?;
    items(&list["items"]).first().cloned().with_context(|| format!("{namespace} has no pod with {label}"))
}

/// The pods of PostgreSQL, Valkey and Garage.
async fn servers(world: &World) -> Result<[Value; 3]> {
    Ok([
        pod(world, "app-guestbook", "shpyrd.io/postgres=db").await?,
        pod(world, "app-guestbook", "shpyrd.io/redis=cache").await?,
        pod(world, "bko-apps", "app.kubernetes.io/name=bko-apps-garage").await?,
    ])
}

/// It has a bucket of the same name, and so a key that Garage knows.
async fn a_stranger_reaches_nothing(world: &World) -> Result<()> {
    let web = json!({"resources": little(), "command": "trap 'exit 0' TERM; httpd -f -p 8080 -h /etc & wait"});
    let bindings = json!([{"kind": "ObjectBucket", "name": "files"}]);
    let file = json!({"name": STRANGER, "bindings": bindings, "processes": {"web": web}, "rollout": {"watch": "0s"}});
    write("stranger/shpyrd.yaml", file.to_string())?;
    let image = format!("{}/{CLIENTS}", world.node.registry_address());
    world.sh(STRANGER, &format!("bko-install app create {STRANGER}; bko-install app deploy --image {image}")).await?;

    let [database, valkey, garage] = servers(world).await?;
    let own = pod(world, "app-guestbook", "shpyrd.io/process=web").await?;
    let stranger = pod(world, "app-stranger", "shpyrd.io/process=web").await?;
    let ways = [
        (&own, &database, 5432, true),
        (&own, &valkey, 6379, true),
        (&own, &garage, 3903, false),
        (&stranger, &database, 5432, false),
        (&stranger, &valkey, 6379, false),
        (&stranger, &garage, 3903, false),
    ];
    let is = async |(from, to, port, want): (&Value, &Value, u16, bool)| {
        let look = async || {
            let connects = policies::connects(world, from, to, port).await?;
            ensure!(connects == want, "{} to {}:{port}: want {want}", name(from), name(to));
            Ok(())
        };
        if want { eventually("a connection", look).await } else { look().await }
    };
    try_join_all(ways.map(is)).await?;

    let bucket = world.object(APP, "objectbuckets/files").await?["status"]["bucket"].take();
    let status_of = async |bucket: &str| {
        let curl = format!(
            "curl -s -o /dev/null -w '%{{http_code}}' --aws-sigv4 aws:amz:$BUCKET_REGION:s3 \
             -u $BUCKET_ACCESS_KEY_ID:$BUCKET_SECRET_ACCESS_KEY -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
             $BUCKET_ENDPOINT_URL/{bucket}/newest.txt"
        );
        world.node.exec("app-stranger", name(&stranger), ["sh", "-c", &curl]).await
    };
    let statuses = [status_of("$BUCKET_BUCKET").await?, status_of(text(&bucket)).await?];
    ensure!(statuses == ["404", "403"], "its own bucket and the guestbook's answer {statuses:?}");
    world.sh(STRANGER, "bko-install app destroy --delete-data --confirm stranger").await?;
    let buckets = world.node.exec("bko-apps", name(&garage), ["/garage", "bucket", "list"]).await?;
    ensure!(buckets.contains(text(&bucket)) && !buckets.contains("app-stranger"), "{buckets}");
    Ok(())
}

async fn shells_are_signed_in(world: &World) -> Result<()> {
    mentions(&world.sh(APP, "bko-install app pg psql db -- -Atc 'SELECT message FROM entries'").await?, &[MESSAGE])?;
    let counter = world.sh(APP, "bko-install app redis cli cache -- get entries").await?;
    ensure!(counter.lines().next() == Some("1"), "{counter}");
    Ok(())
}

async fn pods_are_lost(world: &World) -> Result<()> {
    let before = servers(world).await?;
    let delete = async |pod: &Value| {
        world.sh("", &format!("kubectl -n {} delete pod {}", text(&pod["metadata"]["namespace"]), name(pod))).await
    };
    try_join_all(before.iter().map(delete)).await?;
    shows_all_three(world, &json!(1)).await?;
    let after = eventually("the servers run", async || servers(world).await).await?;
    ensure!(before.iter().zip(&after).all(|(old, new)| old["metadata"]["uid"] != new["metadata"]["uid"]));
    Ok(())
}

async fn rollback(world: &World) -> Result<()> {
    world.sh(APP, "bko-install app config set THEME=dark").await?;
    world.sh(APP, "bko-install app rollback --restore-config").await?;
    ensure!(world.object(APP, "releases/guestbook-v3").await?["spec"]["rollbackTo"] == 1);
    shows_all_three(world, &json!(3)).await
}

async fn a_dump_is_imported(world: &World, length: Length) -> Result<()> {
    let select =
        async |what: &str| world.sh(APP, &format!("bko-install app pg psql copy -- -Atc 'SELECT {what}'")).await;
    write(
        "plain.sql",
        "CREATE TABLE t (a int); INSERT INTO t VALUES (7007); ALTER DATABASE old SET work_mem = '7MB';\n",
    )?;
    world.sh(APP, "bko-install app pg create copy --size shared-m").await?;
    world.sh(APP, "bko-install app pg import copy ../plain.sql").await?;
    mentions(&select("a FROM t").await?, &["7007"])?;
    mentions(&select("setting FROM pg_settings WHERE name = $$work_mem$$").await?, &["7168"])?;
    let endless = "bko-install app pg import copy - < <(yes 'SELECT 1;')";
    mentions(&world.exits(1, APP, endless).await?, &["has tables"])?;
    if length == Length::Long {
        let dump = "kubectl -n app-guestbook exec db-postgres-0 -- pg_dump --format=custom >../db.dump";
        world.sh(APP, &format!("{dump}; bko-install app pg import copy ../db.dump --replace --no-backup")).await?;
        mentions(&select("message FROM entries").await?, &[MESSAGE])?;
    }
    world.sh(APP, "bko-install app pg delete copy --delete-data --confirm copy").await.map(drop)
}

/// The verb refuses, and what kubectl has deleted goes on serving.
async fn bound_addons_stay(world: &World) -> Result<()> {
    mentions(&world.sh(APP, "! bko-install app pg delete db --delete-data --confirm db").await?, &["detach"])?;
    ensure!(world.object(APP, "postgres/db").await?["metadata"]["deletionTimestamp"].is_null());
    world.sh("", "kubectl -n app-guestbook delete --wait=false redis/cache objectbucket/files").await?;
    for path in ["redis/cache", "objectbuckets/files"] {
        let is_held =
            async || (ready(&world.object(APP, path).await?)["reason"] == "Bound").then_some(()).context("no");
        eventually(&format!("{path} says that it is bound"), is_held).await?;
    }
    shows_all_three(world, &live(world).await?).await
}

async fn data_outlives_the_app(world: &World, length: Length) -> Result<()> {
    world.sh(APP, "bko-install app destroy --confirm guestbook").await?;
    for kind in ["redis", "objectbuckets"] {
        let is_gone = async || items(&world.object(APP, kind).await?["items"]).is_empty().then_some(()).context("no");
        eventually(&format!("no {kind} is held any more"), is_gone).await?;
    }
    let kept = world.sh("", "kubectl -n app-guestbook get pvc,secrets").await?;
    mentions(&kept, &["postgres-db", "redis-cache", "db-app", "cache-redis", "files-object-storage"])?;
    ensure!(!kept.lines().any(|line| line.contains("Terminating") && !line.contains("copy")), "{kept}");
    if length == Length::Long {
        deploy(world, APP).await?;
        shows_all_three(world, &live(world).await?).await?;
    }
    Ok(())
}
