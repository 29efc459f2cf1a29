//! Migrations that come from a package.

use std::sync::Arc;

use anyhow::Result;
use bko_delivery_core::api::annotation;
use bko_testkit::Cluster;
use serde_json::json;

use super::{POSTGRES, Site};
use crate::delivery::workloads::tenant::{KIND, ORDERS, distant, text};

const FILES: [(&str, &str); 4] = [
    ORDERS[1],
    ("migrations/warehouse/mpackage/1_table.sql", "CREATE TABLE runs (n int)"),
    ("migrations/warehouse/mpackage/2.sql", "INSERT INTO runs VALUES (${N})"),
    ("migrations/warehouse/mpackage/10.sql", "UPDATE runs SET n = n + 1"),
];

/// Deploys a version, and returns the message of `MigrationsApplied` once it has this reason.
async fn deploy(site: &Site, name: &str, [version, policy, reason]: [&str; 3]) -> Result<String> {
    site.deploy(name, version, json!({"schedule": {"cron": distant()}, "schemaPolicy": policy})).await?;
    site.until_condition(KIND, site.name, name, "MigrationsApplied", reason).await
}

/// Waits until the CronJob has this digest, and returns how often it has changed.
async fn runs(site: &Site, digest: &str) -> Result<i64> {
    let found =
        site.until("CronJob", site.name, "a", digest, |it| it["metadata"]["annotations"][annotation::DIGEST] == digest);
    Ok(found.await?["metadata"]["generation"].as_i64().unwrap())
}

pub(super) async fn the_workload_waits_and_a_rollback_meets_its_policy(cluster: Arc<Cluster>) -> Result<()> {
    let site = Site::shared(&cluster, "mpackage").await?;
    site.push("0.1.0", json!({}), &[]).await?;
    let (old, new) = (site.push("1.0.0", json!({}), &FILES[..2]).await?, site.push("2.0.0", json!({}), &FILES).await?);
    deploy(&site, "a", ["1.0.0", "refuse", "MigrationsApplied"]).await?;
    runs(&site, &old).await?;
    let why = deploy(&site, "a", ["2.0.0", "refuse", "WaitingForMigration"]).await?;
    assert!(why.contains("2.sql") && why.contains("VariableMissing"), "{why}");
    assert_eq!(runs(&site, &old).await?, 1);

    let objects = site.has(3, POSTGRES, "a").await?;
    let blocking = objects.iter().find(|object| object["spec"]["order"] == 2).unwrap();
    site.objects(POSTGRES, site.name).delete(text(&blocking["metadata"]["name"]), &Default::default()).await?;
    site.apply(site.name, "{apiVersion: v1, kind: ConfigMap, metadata: {name: values}, data: {'N': '1'}}").await?;
    site.patch(
        "Store",
        "warehouse",
        json!({"spec": {"migrations": {"envFrom": [{"configMapRef": {"name": "values"}}]}}}),
    )
    .await?;
    runs(&site, &new).await?;
    assert_eq!(site.sql("table runs").await?, "2");
    let ledger = site.sql("table _bko_migrations").await?;
    assert!(ledger.contains(&old) && ledger.contains(&new), "{ledger}");

    for (version, ahead) in [("1.0.0", "mpackage/2, warehouse/mpackage/10;"), ("0.1.0", "mpackage/1;")] {
        let why = deploy(&site, "a", [version, "refuse", "SchemaAhead"]).await?;
        assert!(why.contains(ahead), "{why}");
        assert_eq!(runs(&site, &new).await?, 2);
    }
    deploy(&site, "a", ["1.0.0", "allow-ahead", "SchemaAhead"]).await?;
    runs(&site, &old).await?;

    let why = deploy(&site, "b", ["2.0.0", "refuse", "MigrationStalled"]).await?;
    assert!(["DuplicateOrder", "mpackage/a-1-", "mpackage/b-1-"].iter().all(|words| why.contains(words)), "{why}");
    site.remove(KIND, site.name, "a").await?;
    site.has(0, POSTGRES, "a").await?;
    site.has(1, "CronJob", "b").await?;
    assert_eq!(site.sql("table _bko_migrations").await?, ledger);
    Ok(())
}

pub(super) async fn a_long_history_runs_in_order_before_its_workload(cluster: Arc<Cluster>) -> Result<()> {
    const COUNT: usize = 120;
    let site = Site::shared(&cluster, "mlong").await?;
    site.sql("set role mlong; create table runs (n int)").await?;
    let file = |n| (format!("migrations/warehouse/mlong/{n}.sql"), format!("INSERT INTO runs VALUES ({n})"));
    let files: Vec<_> = (1..=COUNT).map(file).collect();
    let files = Vec::from_iter(files.iter().map(|(path, sql)| (&**path, &**sql)).chain([ORDERS[1]]));
    let digest = site.push("1.0.0", json!({}), &files).await?;
    deploy(&site, "a", ["1.0.0", "refuse", "MigrationsApplied"]).await?;
    assert_eq!(site.sql("select array_agg(n) = array(select generate_series(1, 120)) from runs").await?, "t");
    runs(&site, &digest).await?;
    site.migrate(0, "plan --refresh").await?;
    Ok(())
}

pub(super) async fn no_undo_runs_whoever_published_it(cluster: Arc<Cluster>) -> Result<()> {
    let site = Site::shared(&cluster, "mundo").await?;
    let goose = "-- +goose Up\nCREATE TABLE parcels (n int);\n-- +goose Down\nDROP TABLE parcels;\n";
    let files = [
        ORDERS[1],
        ("migrations/warehouse/mundo/1_parcels.sql", goose),
        ("migrations/warehouse/mundo/2_row.up.sql", "INSERT INTO parcels VALUES (7)"),
        ("migrations/warehouse/mundo/2_row.down.sql", "DELETE FROM parcels"),
    ];
    site.push("1.0.0", json!({}), &files).await?;
    deploy(&site, "a", ["1.0.0", "refuse", "MigrationsApplied"]).await?;

    // The object that a package gives whose undo has an order of its own.
    let spec = json!({"store": "warehouse", "database": "mundo", "order": 3, "sql": "DELETE FROM parcels"});
    let mut object = bko_testkit::delivery::resource(POSTGRES, "renumbered", spec);
    object["metadata"]["annotations"] = json!({annotation::FILE: "migrations/warehouse/mundo/3_row.down.sql"});
    site.put(site.name, &object).await?;
    site.is(POSTGRES, "renumbered", "Undo", "undo migrations never run").await?;
    site.until_condition(POSTGRES, site.name, "renumbered", "Stalled", "Undo").await?;
    assert_eq!(site.sql("table parcels").await?, "7");
    Ok(())
}
