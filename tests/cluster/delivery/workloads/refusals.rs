//! What does not run, and how that is told.

use std::process::Command;
use std::sync::Arc;

use anyhow::Result;
use bko_delivery::package::layout::Layout;
use bko_testkit::Cluster;
use serde_json::{Value, json};

use super::tenant::{KIND, ORDERS, Tenant, distant, registry, text};
use bko_testkit::delivery::{condition, resource};
use bko_testkit::desk::run;

pub(super) async fn bad_input_is_one_condition_and_one_warning(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::shared(&cluster, "w-bad").await?;
    let trigger = json!({"policy": "schedule", "schedule": {"cron": distant()}});
    tenant.push("1.0.0", json!({"mode": "batch", "trigger": trigger}), &[]).await?;
    tenant.push("2.0.0", json!({"image": tenant.image("0").await?}), &[]).await?;
    tenant.push("3.0.0", json!({}), &[ORDERS[1], ("migrations/warehouse/sales/1.sql", "select 1")]).await?;
    tenant.push("4.0.0", json!({"inputs": [{"dataset": "orders"}]}), &ORDERS).await?;
    // Lint would refuse it if it named the mode itself.
    tenant.push("5.0.0", json!({}), &[("semantic/a.yaml", &"#\n".repeat(451 * 1024))]).await?;
    let (long, invalid) = ("n".repeat(53), "ValidationFailed");
    let cases = [
        ("cron", "1.0.0", json!({"schedule": {"cron": "61 * * * *"}}), invalid, "spec.schedule"),
        ("zone", "1.0.0", json!({"schedule": {"timezone": "Mars/Olympus"}}), invalid, "Mars/Olympus"),
        (&long, "1.0.0", json!({}), invalid, "52 characters"),
        ("cell", "1.0.0", json!({"cell": "nowhere"}), "CellNotFound", "\"nowhere\""),
        ("secret", "1.0.0", json!({"imagePullSecrets": [{"name": "login"}]}), "PullSecretNotFound", "login"),
        ("mode", "1.0.0", json!({"mode": "streaming"}), "ModeMismatch", "\"batch\""),
        ("foreign", "65532", json!({"package": {"name": "image"}}), "InvalidPackage", "vnd.oci.image"),
        ("absent", "9.0.0", json!({}), "PullFailed", "9.0.0"),
        ("root", "2.0.0", json!({}), "ImageRunsAsRoot", "USER 65532"),
        ("migrations", "3.0.0", json!({}), "StoreNotFound", "1.sql"),
        ("large", "5.0.0", json!({"mode": "semantic"}), "GenerationFailed", "900 KiB"),
        ("gap", "4.0.0", json!({}), "StoreNotFound", "orders"),
    ];
    for (name, version, spec, ..) in &cases {
        tenant.deploy(name, version, spec.clone()).await?;
    }
    tenant.linger().await?;
    for (name, _, _, reason, words) in cases {
        let object = tenant.reaches(name, reason).await?;
        let ready = condition(&object, "Ready");
        assert!(ready["status"] == "False" && text(&ready["message"]).contains(words), "{ready}");
        assert_eq!(condition(&object, "MigrationsApplied")["status"] == "False", name == "migrations");
        assert_eq!(tenant.warnings(name, reason).await?, 1, "{name}");
    }
    for kind in ["Job", "CronJob", "Deployment", "Secret"] {
        assert!(tenant.objects(kind, tenant.name).list(&Default::default()).await?.items.is_empty(), "{kind}");
    }
    Ok(())
}

async fn add_warehouse(tenant: &Tenant) -> Result<()> {
    let spec = json!({"connector": "postgres", "connection": {"host": "127.0.0.1", "port": "1", "database": "sales"}});
    tenant.put(tenant.name, &resource("Store", "warehouse", spec)).await.map(drop)
}

pub(super) async fn no_schema_changes_for_a_workload_that_is_refused(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::shared(&cluster, "w-early").await?;
    add_warehouse(&tenant).await?;
    tenant.push("1.0.0", json!({}), &[ORDERS[1], ("migrations/warehouse/sales/1.sql", "select 1")]).await?;
    for (spec, words) in [
        (json!({"schedule": {"cron": "61 * * * *"}}), "spec.schedule"),
        (json!({"schedule": {"cron": distant(), "timezone": "Mars/Olympus"}}), "Mars/Olympus"),
        (json!({"resources": {"requests": {"cpu": "2"}, "limits": {"cpu": "1"}}}), "cpu limit"),
    ] {
        tenant.deploy("a", "1.0.0", spec).await?;
        let why = tenant.until_condition(KIND, tenant.name, "a", "Stalled", "ValidationFailed").await?;
        assert!(why.contains(words) && tenant.made("PostgresMigration", "a").await?.is_empty(), "{why}");
    }
    tenant.deploy("a", "1.0.0", json!({"schedule": {"cron": distant()}})).await?;
    tenant.has(1, "PostgresMigration", "a").await?;
    assert!(tenant.made("CronJob", "a").await?.is_empty());
    tenant.remove(KIND, tenant.name, "a").await
}

pub(super) async fn a_package_of_the_reference_stalls_until_it_is_pushed_again(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::shared(&cluster, "w-unpinned").await?;
    add_warehouse(&tenant).await?;
    let [layout, source] = ["layout", "source"].map(|part| {
        let (folder, file) = (tempfile::tempdir().unwrap(), format!("order-totals-{part}.tar.gz"));
        let vectors = "tests/vectors/packages";
        run(Command::new("tar").args(["-xf", &format!("{vectors}/{file}"), "-C"]).arg(folder.path())).ok();
        folder
    });
    let (prefix, image) = (registry().prefix(), tenant.image("65532").await?);
    let repository = format!("{prefix}/sales/order-totals").parse()?;
    Layout::open(layout.path())?.upload(&registry().client(), &repository, "1.4.0").await?;
    let spec = json!({"package": {"name": "order-totals", "namespace": "sales"}, "schedule": {"suspend": true}});
    tenant.deploy("a", "1.4.0", spec.clone()).await?;
    tenant.until_condition(KIND, tenant.name, "a", "Stalled", "ImageNotPinned").await?;

    let folder = source.path().display();
    let push = format!("pkg push {folder} --registry {prefix} --package-version 1.4.1 --image {image}");
    let pushed = tenant.bko(&push.split(' ').collect::<Vec<_>>()).await?;
    assert_eq!(pushed.code, 0, "{}", pushed.err);
    tenant.deploy("a", "1.4.1", spec).await?;
    tenant.until_condition(KIND, tenant.name, "a", "Resolved", "PackageReady").await?;
    tenant.has(1, "PostgresMigration", "a").await?;
    tenant.remove(KIND, tenant.name, "a").await
}

pub(super) async fn an_object_of_the_reference_is_served_and_no_workload_is_adopted(
    cluster: Arc<Cluster>,
) -> Result<()> {
    let tenant = Tenant::shared(&cluster, "w-adopted").await?;
    tenant.push("1.0.0", json!({}), &[]).await?;
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "theirs", "image": "theirs"}]});
    let spec = json!({"schedule": distant(), "jobTemplate": {"spec": {"template": {"spec": pod}}}});
    let metadata = json!({"name": "a", "labels": {"app.kubernetes.io/managed-by": "dk-controller"}});
    tenant
        .put(tenant.name, &json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata, "spec": spec}))
        .await?;

    let recorded: Value = serde_json::from_str(include_str!("../../../vectors/delivery/resources.json"))?;
    let recorded = recorded.as_array().unwrap().iter().find(|it| it["metadata"]["name"] == "invoice-rollup").unwrap();
    let mut spec = recorded["spec"].clone();
    (spec["package"], spec["cell"]) = (json!({}), tenant.name.into());
    for secret in spec["imagePullSecrets"].as_array().unwrap() {
        let (type_, data) = ("kubernetes.io/dockerconfigjson", json!({".dockerconfigjson": "{\"auths\": {}}"}));
        let secret =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": secret, "type": type_, "stringData": data});
        tenant.put(tenant.name, &secret).await?;
    }
    let written = tenant.object("a", "1.0.0", spec);
    tenant.put(tenant.name, &written).await?;
    tenant.patch(KIND, "a", json!({"status": recorded["status"]})).await?;
    tenant.reaches("a", "NameTaken").await?;
    assert_eq!(tenant.get("CronJob", tenant.name, "a").await?["metadata"]["generation"], 1);

    tenant.objects("CronJob", tenant.name).delete("a", &Default::default()).await?;
    let object = tenant.reaches("a", "Suspended").await?;
    assert_eq!((&object["spec"], &object["status"]["lastRun"]), (&written["spec"], &recorded["status"]["lastRun"]));
    let pod = &tenant.get("CronJob", tenant.name, "a").await?["spec"]["jobTemplate"]["spec"]["template"]["spec"];
    for field in ["resources", "livenessProbe", "readinessProbe"] {
        assert_eq!(pod["containers"][0][field], written["spec"][field]);
    }
    for field in ["serviceAccountName", "imagePullSecrets", "terminationGracePeriodSeconds"] {
        assert_eq!(pod[field], written["spec"][field]);
    }
    Ok(())
}
