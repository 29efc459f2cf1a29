//! CI builds an image on the farm. A package with that image migrates its database, and runs.

use anyhow::{Result, ensure};
use bko_testkit::ADDRESS;
use bko_testkit::installation::OPERATOR;
use bko_testkit::postgres::Postgres;
use serde_json::json;

use crate::main_job::patiently;
use bko_testkit::apps::world::{CLIENTS, World, mentions, write};

pub(crate) async fn story(world: &World) -> Result<()> {
    let postgres = Postgres::start().await?;
    postgres.create("sales", "change-me").await?;
    world.stage("package: CI builds its image", build(world)).await?;
    world.stage("package: it migrates and runs", run(world, &postgres)).await
}

/// Where the node's registry is, for the verbs of delivery.
fn variables(world: &World) -> String {
    format!("export DK_REGISTRY={0}/data DK_PLAIN_HTTP={0}", world.node.registry_address())
}

/// With nothing but the credentials, and the second time from the cache.
async fn build(world: &World) -> Result<()> {
    let begin = "bko-install credentials --format env >farm.env
        git init --quiet data; cp -r examples/package data/order-totals";
    world.sh("", begin).await?;
    let gateway = world.address(OPERATOR, "buildkit-operator-gateway").await?;
    let build = format!(
        "unset KUBECONFIG; . ../farm.env; {}
        bko-install build order-totals --repo github.com/acme/data --gateway-ip {gateway} --builder buildctl \
            --progress plain --build-arg BASE=$DK_PLAIN_HTTP/{CLIENTS} --push --tag $DK_REGISTRY/images/order-totals:1.0.0",
        variables(world)
    );
    let (first, second) = (patiently(world, "data", &build).await?, patiently(world, "data", &build).await?);
    ensure!(!first.contains("CACHED") && second.contains("CACHED"), "{first}\n{second}");
    Ok(())
}

async fn run(world: &World, postgres: &Postgres) -> Result<()> {
    // Without this table the package would make one with other orders.
    let orders = "CREATE TABLE orders (id, day, cents) AS VALUES (1, date '2026-01-01', 3), (2, date '2026-01-01', 4);";
    write("data/order-totals/migrations/warehouse/sales/1_orders.sql", orders)?;
    let connection = json!({"host": ADDRESS, "port": postgres.port, "database": "sales", "sslmode": "require"});
    let secrets = json!({"username": "${USERNAME}", "password": "${PASSWORD}"});
    let store = json!({
        "apiVersion": "datakit.infoblox.dev/v1alpha1", "kind": "Store", "metadata": {"name": "warehouse"},
        "spec": {"connector": "postgres", "connection": connection, "secrets": secrets},
    });
    write("warehouse.yaml", store.to_string())?;
    let script = format!(
        "{}; bko-install pkg push order-totals
        bko-install pkg init-tree --context $(kubectl config current-context)
        cp ../warehouse.yaml gitops/envs/dev/cells/c0/stores
        kubectl -n dk-c0 create secret generic warehouse --from-literal USERNAME=sales --from-literal PASSWORD=change-me
        bko-install pkg promote sales/order-totals 1.0.0 --to dev
        bko-install pkg export --env dev | kubectl apply -f -
        kubectl -n dk-c0 wait pkgd/order-totals --for=jsonpath='{{.status.phase}}'=Completed --timeout=5m ||
            {{ bko-install pkg status --dir .; false; }}
        bko-install pkg logs order-totals --cell c0",
        variables(world)
    );
    mentions(&patiently(world, "data", &script).await?, &["wrote 1 daily totals"])?;
    ensure!(postgres.sql("sales", "SELECT cents FROM daily_totals").await? == "7");
    Ok(())
}
