//! Databases under the real operator of CloudNativePG, with its webhook, and with network policies enforced.
//!
//! The disks of `db` cannot grow. Those of `copy`, which is restored from it, can.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, csi, eventually};
use serde_json::{Value, json};

use crate::apps::dumps::{self, APP, pg, sql};
use crate::apps::policies;
use bko_testkit::apps::world::{CLIENTS, SMALL, World, all, items, mentions, name, ready, text, write};

const NAMESPACE: &str = "app-shop";
const ROWS: &str = "SELECT 'rows: ' || string_agg(word, ' ') FROM notes";

pub(crate) async fn a_database_lives_with_its_operator(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    let told = Box::pin(story(world, &s3)).await;
    if told.is_err() {
        let script = "set +e; kubectl get pods,jobs -A; kubectl -n app-shop get postgres,clusters,pvc,networkpolicies
            kubectl -n app-shop get postgres -o yaml | grep -E -A2 '^    name:|message'
            kubectl get events -A --field-selector type=Warning | tail -n 30
            kubectl -n cnpg-system logs deployment/cnpg-controller-manager --tail=30 | cut -c1-500
            kubectl -n app-shop logs -l cnpg.io/cluster --prefix --tail=20 | cut -c1-700; true";
        eprintln!("{}", world.sh("", script).await.unwrap_or_else(|error| error.to_string()));
    }
    told
}

async fn story(world: &World, s3: &S3) -> Result<()> {
    write("disks.yaml", json!({"apps": {"addons": {"storageClass": ""}}}).to_string())?;
    let flags = format!("{SMALL} --values disks.yaml");
    tokio::try_join!(
        world.stage("the operator", install_operator(world)),
        world.stage("init with a place for backups", dumps::install(world, s3, &flags)),
    )?;
    world.stage("create and bind", create_and_bind(world)).await?;
    let password = world.stage("a new password", a_new_password(world)).await;
    let import = world.stage("export and import", export_and_import(world)).await;
    world.stage("a backup", back_up_and_begin_a_restore(world)).await?;
    let copy = async {
        world.stage("a restore", is_restored(world)).await?;
        let size = world.stage("another size", another_size(world)).await;
        all([size, world.stage("a full disk grows", a_full_disk_grows(world)).await])
    };
    let (copy, standby) = tokio::join!(copy, world.stage("a standby, and a disk that cannot grow", a_standby(world)));
    let failover = world.stage("a failover", a_failover(world)).await;
    let kept = world.stage("deleted, and found again", deleted_and_found_again(world)).await;
    let destroy = format!("bko-install app --app {APP} destroy --delete-data --confirm {APP}");
    let destroyed = world.stage("the project is destroyed", world.sh("", &destroy)).await.map(drop);
    all([password, import, copy, standby, failover, kept, destroyed])
}

async fn kubectl(world: &World, words: &str) -> Result<String> {
    world.sh("", &format!("kubectl -n {NAMESPACE} {words}")).await
}

/// The maker's manifest, but nothing is pulled, and the unoptimised program gets more room.
async fn install_operator(world: &World) -> Result<()> {
    tokio::try_join!(
        world.import("cnpg-operator.tar"),
        world.import("cnpg-postgres.tar"),
        world.import("postgres18.tar"),
        csi::start(&world.node),
    )?;
    let folder = world.node.tools().file("../integrations/cloudnative-pg");
    let script = format!(
        "sed -e 's/imagePullPolicy: Always/imagePullPolicy: IfNotPresent/' \
            -e '/^          limits:$/,/memory/{{s/100m/1/; s/200Mi/1Gi/}}' {folder:?}/cnpg-*.yaml |
            kubectl apply --server-side -f -
        kubectl -n cnpg-system rollout status deployment/cnpg-controller-manager"
    );
    world.sh("", &script).await.map(drop)
}

async fn make_default(world: &World, class: &str) -> Result<()> {
    let mark = "storageclass.kubernetes.io/is-default-class";
    let script =
        format!("kubectl annotate storageclass --all {mark}-; kubectl annotate storageclass {class} {mark}=true");
    world.sh("", &script).await.map(drop)
}

/// Waits until the condition `Ready` has this reason and these words.
async fn says(world: &World, database: &str, reason: &str, parts: &[&str]) -> Result<()> {
    eventually(&format!("{database} is {reason} with {parts:?}"), async || {
        let object = world.object(APP, &format!("postgres/{database}")).await?;
        ensure!(ready(&object)["reason"] == reason, "{}", ready(&object));
        mentions(text(&ready(&object)["message"]), parts)
    })
    .await
}

async fn servers(world: &World, labels: &str) -> Result<Vec<Value>> {
    let path = format!("/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=cnpg.io/podRole=instance,{labels}");
    Ok(items(&world.get(&path).await?["items"]).to_vec())
}

async fn primary(world: &World, database: &str) -> Result<Value> {
    let labels = format!("cnpg.io/cluster={database},cnpg.io/instanceRole=primary");
    servers(world, &labels).await?.pop().context("there is no primary")
}

/// Runs a script in the app's pod, with its variables.
async fn in_app(world: &World, script: &str) -> Result<String> {
    let pod = world.pods(APP, "web").await?.pop().context("the app has no pod")?;
    world.node.exec(NAMESPACE, name(&pod), ["sh", "-c", &format!("export PGCONNECT_TIMEOUT=3; {script}")]).await
}

async fn as_app(world: &World, statement: &str) -> Result<String> {
    in_app(world, &format!("psql \"$DATABASE_URL\" -Atc \"{statement}\"")).await
}

async fn create_and_bind(world: &World) -> Result<()> {
    make_default(world, "local").await?;
    // Like a pool, it holds a connection that never ends by itself.
    let pool = "while sleep 1; do psql \"$DATABASE_URL\" -c 'SELECT pg_sleep(3600)'; done";
    let web = json!({"command": format!("{pool} & exec httpd -f -p $PORT -h /tmp")});
    write(&format!("{APP}/shpyrd.yaml"), json!({"name": APP, "processes": {"web": web}}).to_string())?;
    world.sh(APP, &format!("bko-install app create {APP}")).await?;
    let deploy = format!("bko-install app deploy --image {}/{CLIENTS}", world.node.registry_address());
    let create = "create db --provider cnpg --version 18 --size shared-xl --storage 512Mi --timeout 4m \
        --extension vector --extension pg_stat_statements";
    tokio::try_join!(world.sh(APP, &deploy), pg(world, create))?;
    says(world, "db", "Ready", &["CloudNativePG is running 1 of 1 PostgreSQL 18 servers"]).await?;
    world.sh(APP, "bko-install app attach db").await?;
    as_app(world, "CREATE TABLE notes AS SELECT 'first' AS word, '[1,2]'::vector AS place").await?;
    let look = "SELECT current_user, current_setting('wal_keep_size'), count(*) > 0 FROM pg_stat_statements";
    mentions(&sql(world, "db", look).await?, &["app|64MB|t"])
}

async fn a_new_password(world: &World) -> Result<()> {
    let url = async || in_app(world, "printf %s \"$DATABASE_URL\"").await;
    let old = url().await?;
    kubectl(world, "delete secret db-app").await?;
    eventually("the app has another password, which opens the database", async || {
        ensure!(url().await? != old, "it has the old one");
        mentions(&as_app(world, ROWS).await?, &["rows: first"])
    })
    .await?;
    mentions(&in_app(world, &format!("! psql '{old}' -c '' 2>&1")).await?, &["password authentication failed"])
}

async fn export_and_import(world: &World) -> Result<()> {
    pg(world, "export db db.dump").await?;
    as_app(world, "DELETE FROM notes").await?;
    pg(world, "import db db.dump --replace --no-backup").await?;
    mentions(&as_app(world, ROWS).await?, &["rows: first"])
}

async fn back_up_and_begin_a_restore(world: &World) -> Result<()> {
    pg(world, "backup db").await?;
    mentions(text(&dumps::status(world).await?["backups"][0]["message"]), &["1 table", "1 row"])?;
    make_default(world, csi::CLASS).await?;
    pg(world, "restore db --as copy --no-wait").await?;
    eventually("the copy has its claim", async || kubectl(world, "get pvc copy-1").await).await?;
    make_default(world, "local").await
}

async fn is_restored(world: &World) -> Result<()> {
    says(world, "copy", "Ready", &["CloudNativePG"]).await?;
    mentions(&sql(world, "copy", ROWS).await?, &["rows: first\n"])
}

/// The verb ends only once the server runs with it.
async fn another_size(world: &World) -> Result<()> {
    pg(world, "update copy --size shared-l --timeout 3m").await?;
    let pod = primary(world, "copy").await?;
    let resources = &pod["spec"]["containers"][0]["resources"];
    ensure!(resources["limits"]["memory"] == "512Mi", "{resources}");
    mentions(&sql(world, "copy", "SHOW shared_buffers").await?, &["128MB"])
}

async fn a_full_disk_grows(world: &World) -> Result<()> {
    let fill = "cd $PGDATA/..; set -- $(df -Pk . | tail -n 1); fallocate -l $(($4 - 4096))K filler";
    world.node.exec(NAMESPACE, "copy-1", ["sh", "-c", fill]).await?;
    world.node.kill(NAMESPACE, "copy-1", "postgres").await?;
    says(world, "copy", "DiskFull", &["increase the database's storage"]).await?;
    pg(world, "update copy --storage 1Gi").await?;
    let size = kubectl(world, "get cluster copy -o 'jsonpath={.spec.storage.size}'").await?;
    ensure!(size == "1Gi", "the Cluster has {size}");
    mentions(&sql(world, "copy", ROWS).await?, &["rows: first\n"])
}

async fn a_standby(world: &World) -> Result<()> {
    mentions(&pg(world, "update db --storage 20Gi").await?, &["is still 512Mi instead of 20Gi"])?;
    pg(world, "update db --instances 2").await?;
    says(world, "db", "Ready", &["2 of 2", "instead of 20Gi"]).await?;
    let size = kubectl(world, "get cluster db -o 'jsonpath={.spec.storage.size}'").await?;
    ensure!(size == "512Mi", "the Cluster has {size}");
    Ok(())
}

/// The old primary finds no node at first. With the operator's default, the app's connection would keep it from
/// stopping for longer than the story waits.
async fn a_failover(world: &World) -> Result<()> {
    let old = primary(world, "db").await?;
    as_app(world, "INSERT INTO notes VALUES ('second')").await?;
    world.sh("", "kubectl taint nodes --all bko.test/full:NoSchedule").await?;
    let served = async {
        kubectl(world, &format!("delete pod {} --wait=false", name(&old))).await?;
        eventually("the standby serves the app", async || {
            ensure!(name(&primary(world, "db").await?) != name(&old), "the primary is the old one");
            mentions(&as_app(world, "SELECT pg_is_in_recovery()").await?, &["f"])
        })
        .await?;
        as_app(world, "INSERT INTO notes VALUES ('third')").await?;
        says(world, "db", "Ready", &["1 of 2"]).await?;
        mentions(&sql(world, "db", ROWS).await?, &["rows: first second third\n"])
    };
    let served = served.await;
    world.sh("", "kubectl taint nodes --all bko.test/full-").await?;
    served?;
    says(world, "db", "Ready", &["2 of 2"]).await
}

async fn deleted_and_found_again(world: &World) -> Result<()> {
    let has_stopped = async |database: &str| {
        let left = servers(world, &format!("cnpg.io/cluster={database}")).await?;
        ensure!(left.is_empty(), "{database} has {} servers", left.len());
        anyhow::Ok(())
    };
    pg(world, "delete copy --delete-data --confirm copy").await?;
    world.sh(APP, "bko-install app detach db").await?;
    pg(world, "update db --deletion-policy Retain").await?;
    pg(world, "delete db").await?;
    eventually("its servers have stopped", async || has_stopped("db").await).await?;
    kubectl(world, "get networkpolicy/db-postgres service/db-rw").await?;
    pg(world, "create db --size shared-xl --storage 512Mi --instances 2 --timeout 3m").await?;
    mentions(&sql(world, "db", ROWS).await?, &["rows: first second third\n"])?;
    has_stopped("copy").await?;
    let claims = kubectl(world, "get pvc -o name").await?;
    ensure!(!claims.contains("copy"), "{claims}");
    Ok(())
}
