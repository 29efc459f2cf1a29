//! What `pkg promote` reads from a cluster and writes to it, and what `pkg export` prints for one.

use std::process::Command;
use std::sync::{Arc, Once};

use anyhow::{Context as _, Result};
use bko_base::yaml;
use bko_delivery::ops::status::{self, Filter};
use bko_testkit::cluster::KUBECONFIG;
use bko_testkit::http_proxy::{Fault, HttpProxy};
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::program;
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};

use bko_testkit::delivery::{Delivery, resource};
use bko_testkit::desk::{Outcome, Source, bko, run};

const KIND: &str = "PackageDeployment";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test("promotion::the_cluster_is_target_and_evidence", the_cluster_is_target_and_evidence).serial(),
        test("promotion::the_api_server_accepts_what_is_written", what_is_written_is_accepted),
        test("promotion::the_health_script_judges_each_state", the_health_script_judges_each_state).variant(),
    ]
}

/// A tree with the environments `dev` and `prod`, whose cells are `<name>-dev` and `<name>-prod`.
fn tree(name: &str, registry: &str, prod: &str) -> Source {
    let environment = |environment: &str, more: &str| {
        let cells = format!("[{{name: {name}-{environment}, namespace: {name}-{environment}}}]");
        format!("- {{name: {environment}, registry: '{registry}', context: test, cells: {cells}, {more}}}\n")
    };
    let tree = Source::new(name, "1.0.0");
    tree.write(
        "gitops/environments.yaml",
        format!("environments:\n{}{}", environment("dev", ""), environment("prod", prod)),
    );
    tree
}

fn within(tree: &Source, mut command: Command, line: &str) -> Outcome {
    run(command.current_dir(tree.path()).env("KUBECONFIG", KUBECONFIG).args(line.split(' ')))
}

fn pkg(tree: &Source, line: &str) -> Outcome {
    within(tree, bko(), &format!("pkg {line}"))
}

fn store() -> Value {
    resource("Store", "warehouse", json!({"connector": "postgres", "connection": {"host": "db", "database": "sales"}}))
}

async fn the_cluster_is_target_and_evidence(cluster: Arc<Cluster>) -> Result<()> {
    let proxy = HttpProxy::start(&Registry::shared(Kind::Referrers).url());
    let delivery = Delivery::alone(&cluster, json!({"registries": {"http": [proxy.host()]}})).await?;
    let [one, two] =
        ["1.0.0", "2.0.0"].map(|version| Source::new("gated", version).push(bko(), &proxy.host(), &[]).digest);
    let [patient, rival, tree] =
        ["minAge: 1h", "", ""].map(|age| tree("gated", &proxy.host(), &format!("requireRunIn: dev, {age}")));
    let ready = async |digest: &str| {
        let has_run = |object: &Value| object["status"]["history"][0]["digest"] == digest;
        delivery.until(KIND, "gated-dev", "gated", "published", has_run).await
    };
    pkg(&tree, "promote sales/gated 1.0.0 --to dev --apply").fails(5, &["gate \"stores\""]);
    for cell in ["gated-dev", "gated-prod"] {
        delivery.cell(cell).await?;
        delivery.put(cell, &store()).await?;
    }
    assert!(pkg(&tree, "promote sales/gated 1.0.0 --to dev --apply --dry-run").ok().stdout.contains(&one));
    assert!(delivery.get(KIND, "gated-dev", "gated").await?.is_null());

    // The rival creates the object after the other run has found none.
    let once = Once::new();
    proxy.set(move |seen| {
        if seen.path.ends_with("/2.0.0") {
            once.call_once(|| drop(pkg(&rival, "promote sales/gated 1.0.0 --to dev --apply").ok()));
        }
        Fault::None
    });
    pkg(&tree, "promote sales/gated 2.0.0 --to dev --apply").fails(5, &["changed the package first", &one]);
    assert_eq!(health(&[ready(&one).await?])?, ["Healthy"]);

    // A server reads the same without a command line, on any of its threads.
    let (client, filter) = (delivery.client(), Filter { package: Some("gated"), cell: None });
    let rows = tokio::spawn(async move { status::of_cluster(&client, None, filter).await }).await?.unwrap();
    let read: Vec<_> = rows.iter().map(|row| (row.namespace.as_str(), row.wanted.as_ref(), row.ready)).collect();
    assert_eq!(read, [("gated-dev", Some(&one), true)]);

    pkg(&tree, "promote sales/gated 2.0.0 --to prod --apply").fails(5, &["has not run successfully in dev"]);
    pkg(&tree, "promote sales/gated 1.0.0 --to prod --kubeconfig /nowhere").fails(5, &["cannot verify a run"]);
    pkg(&patient, "promote gated --from dev --to prod --apply").fails(5, &["gate \"age\""]);
    for changed in [true, false] {
        assert_eq!(pkg(&tree, "promote gated --from dev --to prod --apply -o json").ok().json()["changed"], changed);
    }
    assert_eq!(delivery.get(KIND, "gated-prod", "gated").await?["spec"]["package"]["digest"], one);

    pkg(&tree, "promote gated 2.0.0 --to dev --apply").ok();
    ready(&two).await?;
    pkg(&tree, "rollback gated --to dev --apply").ok();
    assert!(!tree.path().join("gitops/envs").exists());
    ready(&one).await.map(drop)
}

async fn what_is_written_is_accepted(cluster: Arc<Cluster>) -> Result<()> {
    let (delivery, registry) = (Delivery::shared(&cluster).await?, Registry::shared(Kind::Referrers).host());
    delivery.namespace("written-dev").await?;
    let (tree, cell) = (tree("written", &registry, ""), "gitops/envs/dev/cells/written-dev");
    tree.push(bko(), &registry, &[]);
    let values = "schedule: 0 2 * * *\ntimeout: 1h30m\nresources: {limits: {cpu: 0.5}}\nlivenessProbe: {tcpSocket: {port: 80}}\n";
    tree.write(&format!("{cell}/apps/written/values.yaml"), values);
    tree.write(&format!("{cell}/stores/warehouse.yaml"), store().to_string());
    pkg(&tree, "promote sales/written 1.0.0 --to dev").ok();

    let kubectl = |line: &str| within(&tree, program("kubectl"), line).ok().stdout;
    for name in ["kustomize.toolkit.fluxcd.io_kustomizations.yaml", "application-crd.yaml"] {
        let file = cluster.tools().file("crds").join(name);
        kubectl(&format!("apply --server-side -f {}", file.display()));
    }
    let formats =
        ["plain", "flux --flux-namespace default", "argocd --argocd-namespace default --repo https://h/r.git"];
    let printed = formats.map(|format| pkg(&tree, &format!("export --env dev --format {format}")).ok().stdout);
    tree.write("export.yaml", printed.join("---\n"));
    // A new kind is not served at once.
    let applied = bko_testkit::eventually("the export is accepted", async || {
        let outcome = within(&tree, program("kubectl"), "apply --server-side --validate=strict -f export.yaml");
        anyhow::ensure!(outcome.code == 0, "{}", outcome.stderr);
        Ok(outcome.stdout)
    });
    assert_eq!(applied.await?.lines().count(), 4);

    tree.write("health.yaml", pkg(&tree, "export --format argocd-health").ok().stdout);
    kubectl("-n written-dev create configmap argocd-cm");
    kubectl("-n written-dev patch configmap argocd-cm --type merge --patch-file health.yaml");
    kubectl(&format!("apply --server-side --field-manager kustomize-controller -k {cell}/apps/written"));
    pkg(&tree, "promote written 1.0.0 --to dev --apply").fails(5, &["kustomize-controller manages"]);
    Ok(())
}

async fn the_health_script_judges_each_state(_: Arc<Cluster>) -> Result<()> {
    let status = |generation: i64, phase: &str, kind: &str, status: &str, reason: &str| {
        let condition = json!({"type": kind, "status": status, "reason": reason, "message": "why"});
        json!({"observedGeneration": generation, "phase": phase, "conditions": [condition]})
    };
    let cases = [
        (Value::Null, "Progressing"),
        (json!({"observedGeneration": 2}), "Progressing"),
        (status(1, "Completed", "Ready", "True", "JobCompleted"), "Progressing"),
        (status(2, "Pulling", "Reconciling", "True", "Pulling"), "Progressing"),
        (status(2, "Running", "Ready", "True", "JobRunning"), "Healthy"),
        (status(2, "Ready", "Ready", "True", "Suspended"), "Suspended"),
        (status(2, "Pending", "Stalled", "True", "ValidationFailed"), "Degraded"),
        (status(2, "Failed", "Ready", "False", "PullFailed"), "Degraded"),
    ];
    let objects = cases.clone().map(|(status, _)| json!({"metadata": {"generation": 2}, "status": status}));
    assert_eq!(health(&objects)?, cases.map(|(_, health)| health));
    Ok(())
}

/// Runs the exported script as Argo CD does: in Lua 5.1, with `obj` and without the string library.
fn health(objects: &[Value]) -> Result<Vec<String>> {
    let patch: Value = yaml::from_str(&run(bko().args(["pkg", "export", "--format", "argocd-health"])).ok().stdout)?;
    let script = patch["data"]["resource.customizations.health.datakit.infoblox.dev_PackageDeployment"].as_str();
    let (script, objects) = (script.context("no script")?, lua(&json!(objects)));
    let all = format!(
        "for _, obj in ipairs({objects}) do print(setfenv(function() {script} end, {{obj = obj, ipairs = ipairs}})().status) end"
    );
    Ok(run(program("lua5.1").args(["-e", &all])).ok().stdout.lines().map(str::to_owned).collect())
}

fn lua(value: &Value) -> String {
    let fields: Vec<String> = match value {
        Value::Array(items) => items.iter().map(lua).collect(),
        Value::Object(fields) => fields.iter().map(|(key, value)| format!("[{key:?}] = {}", lua(value))).collect(),
        Value::Null => return "nil".to_owned(),
        scalar => return scalar.to_string(),
    };
    format!("{{{}}}", fields.join(", "))
}
