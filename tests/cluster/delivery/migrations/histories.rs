//! Histories that another tool has applied, and that match no file.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Cluster, eventually};
use serde_json::json;

use super::{POSTGRES, Site};
use crate::delivery::workloads::tenant::{KIND, ORDERS, distant};

const FEES: &str = "-- +migrate Up\nCREATE TABLE IF NOT EXISTS fees (amount bigint);\n-- +migrate Down\n";
const TO_CENTS: &str = "-- +migrate Up\nUPDATE fees SET amount = amount * 100;\n-- +migrate Down\n";
const APPLIED: &str =
    "(id, applied_at) AS VALUES ('2024-01-10.0-fees.sql', now()), ('2024-02-20.0-to-cents.sql', now())";

pub(super) async fn nothing_runs_until_a_person_decides(cluster: Arc<Cluster>) -> Result<()> {
    let (site, mut files) = (Site::shared(&cluster, "mtwice").await?, Vec::new());
    let (old, new) = (["2024-01-10.0", "2024-02-20.0"], ["20240110.0", "20240220.0"]);
    let mut databases = Vec::new();
    for (name, [first, second], history) in [
        ("renamed", new, format!("CREATE TABLE gorp_migrations {APPLIED}")),
        ("moved", old, format!("CREATE SCHEMA tool; CREATE TABLE tool.history {APPLIED}")),
        ("foreign", new, "CREATE TABLE alembic_version (version_num) AS VALUES ('be51c07d9a42')".to_owned()),
    ] {
        let database = site.database(name).await?;
        let before = format!("SET ROLE mtwice; CREATE TABLE fees (amount) AS VALUES (500::bigint); {history}");
        site.postgres.sql(&database, &before).await?;
        files.push((format!("migrations/warehouse/{database}/{first}-fees.sql"), FEES));
        files.push((format!("migrations/warehouse/{database}/{second}-to-cents.sql"), TO_CENTS));
        databases.push(database);
    }
    let files = Vec::from_iter(files.iter().map(|(path, text)| (&**path, *text)).chain([ORDERS[1]]));
    site.push("1.0.0", json!({}), &files).await?;
    site.deploy("a", "1.0.0", json!({"schedule": {"cron": distant()}})).await?;
    for words in [
        "no row matches the first one here, 20240110.0-fees.sql",
        "baseline ORDER -n mtwice --store warehouse --database mtwice_renamed",
        "--from sql-migrate -n mtwice --store warehouse --database mtwice_moved --reason WHY --table tool.history",
        "of Alembic has applied migrations",
        "baseline --none -n mtwice --store warehouse --database mtwice_foreign",
    ] {
        eventually(words, async || {
            let objects = site.all(POSTGRES).await?;
            ensure!(objects.contains(words) && objects.matches("-to-cents.sql").count() >= 3, "{objects:.2000}");
            Ok(())
        })
        .await?;
    }
    site.migrate(0, "status --refresh").await?;
    let amounts = async || {
        let mut amounts = Vec::new();
        for database in &databases {
            amounts.push(site.postgres.sql(database, "TABLE fees").await?);
        }
        anyhow::Ok(amounts)
    };
    assert_eq!(amounts().await?, ["500", "500", "500"]);

    let baseline = async |code, how: &str, name: &str| {
        site.migrate(code, &format!("baseline {how} --database mtwice_{name} --reason=checked")).await
    };
    assert!(baseline(5, "--from sql-migrate", "renamed").await?.contains("`migrate baseline ORDER`"));
    baseline(0, "20240220", "renamed").await?;
    assert!(baseline(0, "--from sql-migrate --table tool.history", "moved").await?.contains("2 are recorded"));
    baseline(0, "--none", "foreign").await?;
    site.until_condition(KIND, site.name, "a", "MigrationsApplied", "MigrationsApplied").await?;
    assert_eq!(amounts().await?, ["500", "500", "50000"]);
    let reasons =
        "SELECT detail -> 'consent' ->> 'reason' FROM _bko_migrations WHERE detail -> 'decision' ->> 'verb' IS NULL";
    assert_eq!(site.postgres.sql(&databases[2], reasons).await?.trim(), "checked");
    assert!(baseline(5, "--none", "renamed").await?.contains("this command applies only to OtherTool"));
    Ok(())
}

pub(super) async fn a_decision_to_run_all_outlasts_a_failure_and_a_failure_is_no_decision(
    cluster: Arc<Cluster>,
) -> Result<()> {
    let site = Site::shared(&cluster, "mconsent").await?;
    site.add(POSTGRES, "first", 1, "SELECT 1 / 0").await?;
    site.is(POSTGRES, "first", "ExecutionFailed", "division by zero").await?;
    site.sql("SET ROLE mconsent; CREATE TABLE django_migrations (app) AS VALUES ('shop')").await?;
    site.add(POSTGRES, "first", 1, "SELECT missing").await?;
    site.is(POSTGRES, "first", "OtherTool", "of Django").await?;
    site.migrate(0, "baseline --none --reason=unrelated").await?;
    site.is(POSTGRES, "first", "ExecutionFailed", "missing").await?;
    site.add(POSTGRES, "first", 1, "SELECT 1").await?;
    site.is(POSTGRES, "first", "Applied", "Started by").await?;
    site.has_event("unrelated").await
}
