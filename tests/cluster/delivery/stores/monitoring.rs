//! Metrics and lineage of runs that succeed, fail and are removed, and the page that describes them.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::lineage::{Collector, validate};
use bko_testkit::{Cluster, eventually};
use serde_json::{Value, json};

use super::{PASSWORD, secret, warehouse};
use crate::delivery::workloads::tenant::{KIND, ORDERS, Tenant, distant, text};
use bko_testkit::delivery::Delivery;

const TOTALS: (&str, &str) = (
    "dataset/totals.yaml",
    "apiVersion: datakit.infoblox.dev/v1alpha1\nkind: DataSet\nmetadata: {name: totals}\n\
     spec: {store: warehouse, table: totals, schema: [{name: day, type: date, from: orders.at}]}\n",
);

const SERIES: [&str; 11] = [
    r#"dp_package_runs_total{namespace="s-runs",package="totals",status="Succeeded"} 1"#,
    r#"dp_package_runs_total{namespace="s-runs",package="totals",status="Failed"} 1"#,
    r#"dp_package_runs_total{namespace="s-runs",package="totals",status="Aborted"} 1"#,
    r#"dp_records_processed_total{namespace="s-runs",package="totals"} 14"#,
    r#"dp_package_run_duration_seconds_count{namespace="s-runs",package="totals"} 3"#,
    r#"dp_package_deployments_total{namespace="s-runs",phase="Running"} 1"#,
    r#"dk_package_schedule_missed{namespace="s-runs",package="totals",deployment="b"} 0"#,
    r#"dk_lineage_events_total{result="sent"} 7"#,
    r#"dk_store_ready{namespace="s-runs",store="warehouse"} 1"#,
    r#"dk_cell_ready{cell="s-runs"} 1"#,
    "dk_leader 1",
];

pub(super) async fn runs_become_metrics_and_lineage(cluster: Arc<Cluster>) -> Result<()> {
    let collector = Collector::start().await?;
    let tenant =
        Tenant::of(Delivery::alone(&cluster, json!({"lineage": {"url": collector.url}})).await?, "s-runs").await?;
    let first = run_four_times(&tenant).await?;
    let metrics = eventually("the series", async || {
        let metrics = tenant.metrics().await?;
        let missing = SERIES.iter().find(|series| !metrics.lines().any(|line| line == **series));
        ensure!(missing.is_none(), "{missing:?} is not in\n{metrics}");
        Ok(metrics)
    })
    .await?;
    let ended = text(&first["completionTime"]).parse::<jiff::Timestamp>()?.as_second();
    assert!(metrics.contains(&format!("deployment=\"a\"}} {ended}\n")), "{metrics}");
    hold_against_the_page(&metrics)?;

    tenant.remove(KIND, tenant.name, "a").await?;
    tenant.remove(KIND, tenant.name, "b").await?;
    let events = eventually("the end", async || {
        let (events, metrics) = (collector.events(), tenant.metrics().await?);
        ensure!(events.len() >= 8 && !metrics.contains("package=\"totals\""), "{events:?}\n{metrics}");
        Ok(events)
    })
    .await?;
    let types: Vec<_> = events.iter().map(|event| text(&event["eventType"])).collect();
    assert_eq!(types.join(" "), "START COMPLETE START FAIL START ABORT START ABORT");
    assert_eq!(events[1]["run"]["runId"], first["uid"]);
    assert!(!format!("{events:?}{metrics}{}", tenant.log()?).contains("canary"));
    validate(&events).await?;
    let mut broken = events[1].clone();
    assert_eq!(
        broken["outputs"][0]["facets"]["columnLineage"]["fields"]["day"]["inputFields"][0]["field"].take(),
        "at"
    );
    assert!(validate(&[broken]).await.is_err(), "facets are not validated");
    Ok(())
}

/// Leaves the fourth run going, and returns the first.
async fn run_four_times(tenant: &Tenant) -> Result<Value> {
    tenant.put(tenant.name, &secret("warehouse", json!({"P": PASSWORD}))).await?;
    tenant.put(tenant.name, &warehouse()).await?;
    let spec = json!({"inputs": [{"dataset": "orders"}], "outputs": [{"dataset": "totals"}]});
    tenant.push("1.0.0", spec, &[ORDERS[0], ORDERS[1], TOTALS]).await?;
    tenant.deploy("b", "1.0.0", json!({"schedule": {"cron": distant(), "timezone": "Europe/Vienna"}})).await?;
    tenant.deploy("a", "1.0.0", json!({"backoffLimit": 0})).await?;
    tenant.exit(&tenant.has_run("a", &["Running"]).await?, 0).await?;
    let first = tenant.has_run("a", &["Succeeded"]).await?;
    tenant.request_run("a", Some("2")).await?;
    tenant.exit(&tenant.has_run("a", &["Running", "Succeeded"]).await?, 1).await?;
    tenant.request_run("a", Some("3")).await?;
    let third = tenant.has_run("a", &["Running", "Failed", "Succeeded"]).await?;
    tenant.reaches("a", "JobRunning").await?;
    tenant.remove("Job", tenant.name, text(&third["id"])).await?;
    tenant.request_run("a", Some("4")).await?;
    Ok(first)
}

fn hold_against_the_page(metrics: &str) -> Result<()> {
    let page = std::fs::read_to_string("docs/delivery/monitoring.md")?;
    let served = metrics.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let served: BTreeSet<_> = served.map(|line| line.replace(" counter", "_total counter")).collect();
    let section = page.lines().skip_while(|line| *line != "## Metrics");
    let rows = section.filter_map(|line| line.strip_prefix("| `"));
    let told =
        rows.map(|row| format!("{} {}", row.split(['{', '`']).next().unwrap(), row.split(" | ").nth(1).unwrap()));
    assert_eq!(told.collect::<BTreeSet<_>>(), served);
    Ok(())
}
