//! Stores, DataSets and Cells with real databases; metrics and lineage of real Jobs.

mod certificates;
mod lineage;
mod monitoring;
mod probes;

use std::sync::Arc;

use anyhow::Result;
use bko_delivery_core::api::{Cell, Store};
use bko_delivery_core::stores::view::{CellView, StoreView};
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};

use crate::delivery::workloads::tenant::{KIND, ORDERS, Tenant, text};
use bko_testkit::delivery::{Delivery, resource};

const PASSWORD: &str = "canary@/:%${";

macro_rules! named {
    ($function:path) => {
        test(concat!("stores::", stringify!($function)), $function)
    };
}

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        named!(statuses_follow_what_exists),
        named!(a_store_of_another_cell_needs_its_consent).guard(),
        named!(tables_fit_80_and_120_columns).variant(),
        named!(probes::the_guide_works_and_postgres_is_probed).guard(),
        named!(certificates::a_probe_agrees_with_psql).variant().guard(),
        named!(probes::clickhouse_is_probed).variant().guard(),
        named!(monitoring::runs_become_metrics_and_lineage).serial().guard(),
        named!(lineage::events_survive_an_outage_and_a_crash).variant().serial().guard(),
    ]
}

fn secret(name: &str, data: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data})
}

fn warehouse() -> Value {
    let spec = json!({"connector": "postgres", "connection": {"host": "canary"}, "secrets": {"password": "${P}"}});
    resource("Store", "warehouse", spec)
}

/// The first block of a page in this language.
fn block<'a>(page: &'a str, language: &str) -> &'a str {
    page.split(&format!("```{language}\n")).nth(1).unwrap().split("```").next().unwrap()
}

async fn statuses_follow_what_exists(cluster: Arc<Cluster>) -> Result<()> {
    let (delivery, cell) = (Delivery::shared(&cluster).await?, "s-status");
    let reaches = |kind, name, reason| delivery.until_condition(kind, cell, name, "Ready", reason);
    delivery.namespace(cell).await?;
    delivery.put(cell, &resource("DataSet", "orders", json!({"store": "warehouse", "table": "t"}))).await?;
    reaches("DataSet", "orders", "StoreNotFound").await?;
    delivery.put(cell, &warehouse()).await?;
    reaches("DataSet", "orders", "StoreResolved").await?;
    reaches("Store", "warehouse", "AccessDenied").await?;
    delivery.cell(cell).await?;
    reaches("Store", "warehouse", "SecretNotFound").await?;
    delivery.put(cell, &secret("warehouse", json!({"OTHER": PASSWORD}))).await?;
    assert!(reaches("Store", "warehouse", "SecretKeyMissing").await?.contains("${P}"));
    delivery.put(cell, &secret("warehouse", json!({"P": PASSWORD}))).await?;
    reaches("Store", "warehouse", "Configured").await?;
    delivery.until("Cell", "", cell, "counting it", |cell| cell["status"]["storeCount"] == 1).await?;

    let before = delivery.get("Store", cell, "warehouse").await?;
    delivery.put(cell, &secret("warehouse", json!({"P": "rotated"}))).await?;
    delivery.linger(cell, resource("Store", "marker", json!({"connector": "postgres"}))).await?;
    assert_eq!(delivery.get("Store", cell, "warehouse").await?, before);
    for arguments in [&["cell", "show", "nowhere"][..], &["store", "check", "nowhere", "-n", cell]] {
        let run = delivery.bko(arguments).await?;
        assert!(run.code == 1 && run.err.contains("\"nowhere\"") && run.err.contains("hint:"), "{run:?}");
    }

    delivery.remove("Secret", cell, "warehouse").await?;
    reaches("Store", "warehouse", "SecretNotFound").await?;
    delivery.remove("Store", cell, "warehouse").await?;
    reaches("DataSet", "orders", "StoreNotFound").await?;
    delivery.until("Cell", "", cell, "empty", |cell| cell["status"]["storeCount"] == 0).await.map(drop)
}

async fn a_store_of_another_cell_needs_its_consent(cluster: Arc<Cluster>) -> Result<()> {
    let (tenant, owner) = (Tenant::shared(&cluster, "s-reader").await?, "s-owner");
    let reaches = |reason| tenant.until_condition(KIND, tenant.name, "a", "StoresResolved", reason);
    tenant.push("1.0.0", json!({"inputs": [{"dataset": "orders", "cell": owner}]}), &ORDERS).await?;
    tenant.deploy("a", "1.0.0", json!({})).await?;
    reaches("CellNotFound").await?;
    tenant.cell(owner).await?;
    reaches("CellNotOpen").await?;
    tenant.put("", &resource("Cell", owner, json!({"namespace": owner, "deployFrom": [tenant.name]}))).await?;
    assert!(reaches("StoreNotFound").await?.contains("inputs[0] → data set \"orders\" → store \"warehouse\""));
    tenant.put(owner, &warehouse()).await?;
    reaches("SecretNotFound").await?;
    assert!(tenant.made("Job", "a").await?.is_empty());
    tenant.put(owner, &secret("warehouse", json!({"P": PASSWORD}))).await?;
    let pod = tenant.has(1, "Pod", "a").await?[0].to_string();
    assert!(pod.contains(text(&tenant.has(1, "Secret", "a").await?[0]["metadata"]["name"])) && !pod.contains("canary"));
    tenant.until("Cell", "", tenant.name, "counting it", |cell| cell["status"]["packageCount"] == 1).await.map(drop)
}

async fn tables_fit_80_and_120_columns(_: Arc<Cluster>) -> Result<()> {
    let status = |holds, reason, message| {
        let ready = json!({"type": "Ready", "status": holds, "reason": reason, "message": message, "lastTransitionTime": "2026-01-01T00:00:00Z"});
        json!({"storeCount": 2, "packageCount": 7, "conditions": [ready]})
    };
    let cells: [Cell; 2] = serde_json::from_value(json!([
        {"metadata": {"name": "c0"}, "status": status("True", "NamespaceReady", ""),
         "spec": {"namespace": "dk-c0", "deployFrom": ["gitops"], "labels": {"region": "eu\u{1b}[2J"}}},
        {"metadata": {"name": "analytics-eu-central-canary", "generation": 2}, "status": status("True", "Old", ""),
         "spec": {"namespace": "dk-analytics-eu-central-canary"}},
    ]))?;
    let why =
        "setting \"password\" needs ${P}, but Secret \"warehouse\" does not exist; create it in the Store's namespace";
    let mut store = warehouse();
    store["status"] = status("False", "SecretNotFound", why);
    let (cells, stores) = (cells.map(CellView::from), [StoreView::from(&serde_json::from_value::<Store>(store)?)]);
    for width in [80, 120] {
        let tables = [
            CellView::table(&cells, false, width),
            CellView::table(&cells[..1], true, width),
            StoreView::table(&stores, width),
        ]
        .join("\n\n");
        assert!(tables.lines().all(|line| line.chars().count() <= width), "{tables}");
        // In the sandbox insta cannot ask cargo where the workspace is.
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/delivery/snapshots");
        insta::with_settings!({snapshot_path => folder}, { insta::assert_snapshot!(format!("tables-{width}"), tables) });
    }
    Ok(())
}
