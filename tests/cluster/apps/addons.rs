//! Databases and key-value stores, with the controller's real rights, under the level `restricted`.

pub(crate) mod start;

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::label;
use bko_apps_core::project::{self, ROLE};
use bko_testkit::{Cluster, Test, eventually, process, test};
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use bko_testkit::apps::platform::path;
use bko_testkit::apps::project::{Project, text};

const CLAIM: &str = "PersistentVolumeClaim";
const REASON: &str = "/status/conditions/0/reason";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_database_keeps_its_version_and_outlives_its_object),
        test!(start::the_command_of_a_database_survives_kills_and_refuses_other_data).variant(),
        test!(start::extensions_are_made_and_a_missing_one_stops_no_server).variant(),
        test!(start::a_slot_is_given_up_before_it_fills_a_tight_disk).variant(),
        test!(a_bound_store_stays_and_holds_up_no_namespace).variant(),
        test!(an_old_role_and_a_full_quota_are_told_with_their_cures).variant(),
        test!(an_external_url_becomes_credentials),
        test!(cloudnative_pg_takes_the_cluster_and_keeps_it_asleep).variant().serial(),
    ]
}

/// Without an App.
async fn project(cluster: &Cluster, name: &str) -> Result<Project> {
    let project = Project::named(cluster, name).await?;
    project.grant(|_| true).await?;
    Ok(project)
}

async fn is_ready(project: &Project, kind: &str, name: &str) -> Result<Value> {
    project.until(kind, name, "/status/phase", json!("Ready")).await
}

async fn key(project: &Project, secret: &str, key: &str) -> Result<String> {
    let secret: Secret = serde_json::from_value(project.get("Secret", secret).await?)?;
    Ok(String::from_utf8(secret.data.and_then(|mut data| data.remove(key)).context("no such key")?.0)?)
}

async fn a_database_keeps_its_version_and_outlives_its_object(cluster: Arc<Cluster>) -> Result<()> {
    let project = project(&cluster, "pg-kept").await?;
    project.put("Postgres", "db", json!({"spec": {"provider": "builtin", "deletionPolicy": "Retain"}})).await?;
    let status = is_ready(&project, "Postgres", "db").await?["status"].take();
    ensure!(status["endpoint"] == "db-rw.app-pg-kept.svc:5432" && status["version"] == "17", "{status}");
    let (uri, claim) = (key(&project, "db-app", "uri").await?, project.get(CLAIM, "postgres-db").await?);
    let policy = project.get("NetworkPolicy", "db-postgres").await?;
    ensure!(policy["spec"]["ingress"][0]["from"][0] == json!({"podSelector": {}}), "{policy}");
    let policy = project.get("NetworkPolicy", "db-postgres.egress").await?;
    ensure!(policy["spec"]["egress"].is_null() && policy["spec"]["policyTypes"] == json!(["Egress"]), "{policy}");
    for (spec, want) in [
        (json!({"version": "18"}), "the major version cannot be changed"),
        (json!({"provider": "cnpg"}), "the provider cannot be changed"),
        (json!({"recovery": {"from": "other"}}), "a restore creates a new database"),
    ] {
        let refusal = project.patch("Postgres", "db", json!({"spec": spec})).await.err().context(want)?;
        ensure!(format!("{refusal:#}").contains(want), "{refusal:#}");
    }
    // Somebody's change of the server is taken back.
    project.patch("StatefulSet", "db-postgres", json!({"spec": {"replicas": 0}})).await?;
    project.until("StatefulSet", "db-postgres", "/spec/replicas", json!(1)).await?;

    project.delete("Postgres", "db").await?;
    project.has_no("Postgres").await?;
    project.has_no("Pod").await?;
    project.put("Postgres", "db", json!({"spec": {"version": "17", "deletionPolicy": "Delete"}})).await?;
    is_ready(&project, "Postgres", "db").await?;
    ensure!(key(&project, "db-app", "uri").await? == uri, "it has another password");
    ensure!(project.get(CLAIM, "postgres-db").await?["metadata"]["uid"] == claim["metadata"]["uid"]);

    project.delete("Postgres", "db").await?;
    for kind in ["Postgres", CLAIM, "Secret", "Service"] {
        project.has_no(kind).await?;
    }
    Ok(())
}

async fn a_bound_store_stays_and_holds_up_no_namespace(cluster: Arc<Cluster>) -> Result<()> {
    let project = project(&cluster, "redis-bound").await?;
    let bindings = |names: &[&str]| Vec::from_iter(names.iter().map(|name| json!({"kind": "Redis", "name": name})));
    project.put("App", &project.name, json!({"spec": {"bindings": bindings(&["cache"])}})).await?;
    for name in ["cache", "queue"] {
        project.put("Redis", name, json!({"spec": {"persistent": name == "queue"}})).await?;
        is_ready(&project, "Redis", name).await?;
    }
    project.delete("Redis", "cache").await?;
    project.until("Redis", "cache", REASON, json!("Bound")).await?;
    ensure!(project.pods(&format!("{}=cache", label::REDIS)).await?.len() == 1, "its server was stopped");
    project.request(json!({}), json!({"bindings": bindings(&["queue"])})).await?;
    let is_gone = async || (project.list("Redis", "").await?.len() == 1).then_some(()).context("it is there");
    project.explained(eventually("the cache goes", is_gone).await)?;

    // The deletion of a namespace takes the controller's Role in any order.
    project.delete("RoleBinding", ROLE).await?;
    project.platform.send("DELETE", &format!("{}/{}", path("Namespace", ""), project.namespace), &Value::Null).await?;
    project.has_no("Redis").await
}

async fn an_old_role_and_a_full_quota_are_told_with_their_cures(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::named(&cluster, "redis-old").await?;
    for mut object in project::objects(&project.name, &project.platform.config) {
        if let Some(rules) = object.get_mut("rules").and_then(Value::as_array_mut) {
            rules.retain(|rule| rule["resources"][0] != "statefulsets");
        }
        project.platform.put(&object).await?;
    }
    project.put("ResourceQuota", "small", json!({"spec": {"hard": {"limits.memory": "256Mi"}}})).await?;
    project.until("ResourceQuota", "small", "/status/used/limits.memory", json!("0")).await?;
    project.put("Redis", "cache", json!({"spec": {}})).await?;
    let says = async |reason: &str, part: &str| {
        let status = project.until("Redis", "cache", REASON, json!(reason)).await?["status"].take();
        ensure!(text(&status["conditions"][0]["message"]).contains(part), "{status}");
        ensure!(project.list("Secret", "").await?.is_empty(), "something was made");
        anyhow::Ok(())
    };
    says("NoAccess", "bko-install app create redis-old").await?;
    project.grant(|_| true).await?;
    says("QuotaExceeded", "needs 512Mi of limits.memory").await?;
    project.patch("Redis", "cache", json!({"spec": {"size": "small"}})).await?;
    is_ready(&project, "Redis", "cache").await.map(drop)
}

async fn an_external_url_becomes_credentials(cluster: Arc<Cluster>) -> Result<()> {
    let project = project(&cluster, "pg-external").await?;
    project.put("Postgres", "db", json!({"spec": {"urlFrom": {"name": "far"}}})).await?;
    project.until("Postgres", "db", REASON, json!("SecretMissing")).await?;
    project.put("Secret", "far", json!({"stringData": {"url": "postgres://me:hunter%402@db.example/shop"}})).await?;
    let status = is_ready(&project, "Postgres", "db").await?["status"].take();
    ensure!(status["provider"] == "external" && !status.to_string().contains("hunter"), "{status}");
    ensure!(key(&project, "db-app", "password").await? == "hunter@2");
    ensure!(project.list("StatefulSet", "").await?.is_empty());
    Ok(())
}

/// The test plays the operator. It takes the definition away again, since that changes what `auto` means.
async fn cloudnative_pg_takes_the_cluster_and_keeps_it_asleep(cluster: Arc<Cluster>) -> Result<()> {
    let mut kubectl = cluster.tools().command("kubectl");
    kubectl.arg("--kubeconfig").arg(cluster.kubeconfig()).args(["apply", "--server-side", "-f"]);
    kubectl.arg(cluster.tools().file("crds/postgresql.cnpg.io_clusters.yaml"));
    process::output(kubectl).await?;
    let project = project(&cluster, "pg-cnpg").await?;
    let outcome = with_cloudnative_pg(&project).await;
    let definition = format!("{}/clusters.postgresql.cnpg.io", path("CustomResourceDefinition", ""));
    project.platform.send("DELETE", &definition, &Value::Null).await?;
    eventually("Clusters are gone", async || project.list("Cluster", "").await.err().context("they are served"))
        .await?;
    outcome
}

async fn with_cloudnative_pg(project: &Project) -> Result<()> {
    eventually("Clusters are served", async || project.list("Cluster", "").await).await?;
    project.put("Postgres", "db", json!({"spec": {"instances": 2, "deletionPolicy": "Retain"}})).await?;
    project.until("Postgres", "db", REASON, json!("Starting")).await?;
    // The API server drops a field that the definition does not know.
    let made = project.get("Cluster", "db").await?;
    for (pointer, want) in [
        ("/instances", json!(2)),
        ("/enablePDB", json!(true)),
        ("/bootstrap/initdb/secret/name", json!("db-app")),
        ("/bootstrap/initdb/localeCType", json!("C.UTF-8")),
        ("/inheritedMetadata/labels", json!({label::POSTGRES: "db"})),
        ("/postgresql/parameters/shared_buffers", json!("128MB")),
        ("/postgresql/parameters/wal_keep_size", json!("512MB")),
        ("/smartShutdownTimeout", json!(5)),
        ("/storage/size", json!("5Gi")),
    ] {
        ensure!(made["spec"].pointer(pointer) == Some(&want), "{pointer}: {made}");
    }
    let confined = json!({
        "runAsNonRoot": true, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    });
    let pod = json!({"spec": {"containers": [{"name": "postgres", "image": "postgres", "securityContext": confined}]}});
    eventually("the primary is made", async || project.put("Pod", "db-1", pod.clone()).await).await?;
    let labels = json!({label::POSTGRES: "db", "cnpg.io/instanceRole": "primary"});
    project.patch("Pod", "db-1", json!({"metadata": {"labels": labels}})).await?;
    let ready = json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    project.patch("Pod", "db-1/status", ready).await?;
    ensure!(is_ready(project, "Postgres", "db").await?["status"]["provider"] == "cnpg");

    let hibernation = "/metadata/annotations/cnpg.io~1hibernation";
    project.delete("Postgres", "db").await?;
    project.has_no("Postgres").await?;
    project.until("Cluster", "db", hibernation, json!("on")).await?;
    project.put("Postgres", "db", json!({"spec": {"instances": 2, "deletionPolicy": "Delete"}})).await?;
    let woken = project.until("Cluster", "db", hibernation, json!("off")).await?;
    ensure!(woken["metadata"]["uid"] == made["metadata"]["uid"]);
    project.delete("Postgres", "db").await?;
    project.has_no("Postgres").await?;
    project.has_no("Cluster").await
}
