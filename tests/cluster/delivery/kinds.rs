//! What the API server accepts and refuses of our kinds.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_base::value::strict;
use bko_base::yaml;
use bko_delivery_core::api::{Cell, PackageDeployment, Store};
use bko_testkit::{Cluster, Test, test};
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use bko_testkit::delivery::{Delivery, resource};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test("kinds::a_bad_spec_is_refused_with_its_reason", a_bad_spec_is_refused_with_its_reason),
        test("kinds::a_setting_may_be_a_number_or_a_boolean", a_setting_may_be_a_number_or_a_boolean),
        test("kinds::a_migration_keeps_its_place", a_migration_keeps_its_place),
        test("kinds::objects_of_the_reference_keep_every_field", objects_of_the_reference_keep_every_field)
            .variant()
            .serial(),
    ]
}

async fn refuses(delivery: &Delivery, object: &Value, why: &str) -> Result<()> {
    let error = delivery.put("default", object).await.err().with_context(|| format!("accepted: {object}"))?;
    ensure!(error.to_string().contains(why), "{object}: {error}");
    Ok(())
}

async fn a_bad_spec_is_refused_with_its_reason(cluster: Arc<Cluster>) -> Result<()> {
    let delivery = Delivery::shared(&cluster).await?;
    let package = |name: &str, rest: &str| {
        let spec = format!("{{package: {{name: a, version: 1.0.0, registry: r.invalid}}, {rest}}}");
        resource("PackageDeployment", name, yaml::from_str(&spec).unwrap())
    };
    for (rest, why) in [
        ("resources: {limits: {cpu: a lot}}", "expected a quantity"),
        ("resources: {requests: {memory: -1Gi}}", "expected a quantity"),
        ("timeout: tomorrow", "spec.timeout"),
        ("mode: sometimes", "spec.mode"),
        ("nonRetryableExitCodes: [0]", "spec.nonRetryableExitCodes[0]"),
        ("livenessProbe: {periodSeconds: 1}", "exactly one of httpGet, exec, tcpSocket"),
        ("readinessProbe: {exec: {command: [x]}, tcpSocket: {port: 1}}", "exactly one of httpGet, exec, tcpSocket"),
    ] {
        refuses(&delivery, &package("bad", rest), why).await?;
    }
    let schedule = "schedule: {cron: '0 2 * * *'}";
    refuses(&delivery, &package(&"n".repeat(53), schedule), "at most 52 characters").await?;
    for (length, rest) in [(52, schedule), (53, "timeout: 1h30m")] {
        let made = delivery.put("default", &package(&"n".repeat(length), rest)).await?;
        assert_eq!(made["status"]["observedGeneration"], -1, "kstatus would take it for ready");
    }
    for (kind, spec, why) in [
        ("DataSet", "{store: s}", "exactly one of table, prefix, topic"),
        ("DataSet", "{store: s, table: t, topic: t}", "exactly one of table, prefix, topic"),
        ("DataSet", "{store: s, table: t, schemaRef: r, schema: [{name: a, type: b}]}", "not both"),
        ("Store", "{connector: postgres, probe: ping}", "spec.probe"),
        ("Cell", "{namespace: ../secrets}", "spec.namespace"),
    ] {
        refuses(&delivery, &resource(kind, "bad", yaml::from_str(spec)?), why).await?;
    }
    Ok(())
}

async fn a_setting_may_be_a_number_or_a_boolean(cluster: Arc<Cluster>) -> Result<()> {
    let delivery = Delivery::shared(&cluster).await?;
    delivery.namespace("settings").await?;
    let spec = json!({"connector": "kafka", "connection": {"host": "h", "port": 9092, "tls": true, "more": [1]}});
    let made: Store = serde_json::from_value(delivery.put("settings", &resource("Store", "typed", spec)).await?)?;
    assert_eq!(json!(made.spec.connection), json!({"host": "h", "more": "[1]", "port": "9092", "tls": "true"}));
    Ok(())
}

async fn a_migration_keeps_its_place(cluster: Arc<Cluster>) -> Result<()> {
    let delivery = Delivery::shared(&cluster).await?;
    for kind in ["ClickHouseMigration", "PostgresMigration"] {
        let with = |field: &str, value: Value| {
            let mut spec = json!({"store": "s", "database": "d", "order": 1, "sql": "SELECT 1"});
            spec[field] = value;
            resource(kind, "first", spec)
        };
        delivery.put("default", &with("envFrom", json!([{"secretRef": {"name": "a"}}]))).await?;
        delivery.put("default", &with("sql", json!("SELECT 2"))).await?;
        for (field, value, why) in [
            ("store", json!("other"), "store cannot change"),
            ("database", json!("other"), "database cannot change"),
            ("order", json!(2), "order cannot change"),
            ("statements", json!(["SELECT 1"]), "exactly one of sql, statements"),
            ("envFrom", json!([{"prefix": "A"}]), "exactly one of secretRef, configMapRef"),
        ] {
            refuses(&delivery, &with(field, value), why).await?;
        }
    }
    Ok(())
}

async fn objects_of_the_reference_keep_every_field(cluster: Arc<Cluster>) -> Result<()> {
    let delivery = Delivery::stopped(&cluster).await?;
    delivery.install().await?;
    let objects: Vec<Value> = serde_json::from_str(include_str!("../../vectors/delivery/resources.json"))?;
    for object in &objects {
        let (kind, name) = (object["kind"].as_str().unwrap(), object["metadata"]["name"].as_str().unwrap());
        let typed = match kind {
            "Cell" => strict::read::<Cell>(object).map(drop),
            "Store" => strict::read::<Store>(object).map(drop),
            _ => strict::read::<PackageDeployment>(object).map(drop),
        };
        assert_eq!(typed, Ok(()), "{name}");
        delivery.put("default", &resource(kind, name, object["spec"].clone())).await?;
        let status = Patch::Merge(json!({"status": object["status"]}));
        let live = delivery.objects(kind, "default").patch_status(name, &PatchParams::default(), &status).await?;
        assert_eq!(live.data["spec"], object["spec"]);
        for (field, value) in object["status"].as_object().unwrap() {
            assert_eq!(&live.data["status"][field], value, "{name}");
        }
    }
    Ok(())
}
