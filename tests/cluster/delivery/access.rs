//! The server works where it has all its rights, names those that it lacks, and leads alone.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_delivery::server::{LEASE, MIGRATIONS_LEASE};
use bko_delivery_core::api::MANAGER;
use bko_delivery_core::rights;
use bko_testkit::{Cluster, Part, Test, eventually, repetitions, test};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::delivery::workloads::tenant::{KIND, ORDERS, Tenant};
use bko_testkit::delivery::{Delivery, NAMESPACE, Server, condition, resource};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test("access::a_cell_alone_opens_no_namespace", a_cell_alone_opens_no_namespace).guard(),
        test("access::a_second_cell_shares_no_grant", a_second_cell_shares_no_grant).guard(),
        test("access::each_missing_rule_is_named", each_missing_rule_is_named).variant().also_in(Part::Soak),
        test("access::access_begins_and_ends_with_the_binding", access_begins_and_ends_with_the_binding),
        test("access::a_server_needs_its_roles_and_the_lease", a_server_needs_its_roles_and_the_lease)
            .variant()
            .serial(),
    ]
}

/// Waits until a condition has this status, and this text in its message.
async fn told(delivery: &Delivery, [kind, namespace, name]: [&str; 3], status: &str, text: &str) -> Result<()> {
    let says = |object: &Value| {
        let found = condition(object, if kind == "Cell" { "AccessGranted" } else { "Ready" });
        found["status"] == status && found["message"].as_str().is_some_and(|message| message.contains(text))
    };
    delivery.until(kind, namespace, name, &format!("{status}: {text}"), says).await.map(drop)
}

/// Makes a Cell and a package for it. Both must tell `why`, and the server must not even try to write there.
async fn stays_closed(cluster: &Cluster, delivery: &Delivery, name: &str, why: &str) -> Result<()> {
    let since = Timestamp::now();
    delivery.put("", &resource("Cell", name, json!({"namespace": name, "deployFrom": ["default"]}))).await?;
    let spec = json!({"package": {"name": "a", "version": "1.0.0", "registry": "127.0.0.1:1"}, "cell": name});
    delivery.put("default", &resource("PackageDeployment", name, spec)).await?;
    told(delivery, ["Cell", "", name], "False", why).await?;
    told(delivery, ["PackageDeployment", "default", name], "False", why).await?;
    delivery.remove("PackageDeployment", "default", name).await?;
    let mut writes = cluster.audit().writes_by(MANAGER, since).await?;
    ensure!(writes.iter().any(|write| write.name == name), "the audit misses the status: {writes:?}");
    writes.retain(|write| write.namespace == name);
    ensure!(writes.is_empty(), "{writes:?}");
    Ok(())
}

async fn a_cell_alone_opens_no_namespace(cluster: Arc<Cluster>) -> Result<()> {
    let delivery = Delivery::shared(&cluster).await?;
    stays_closed(&cluster, &delivery, "kube-system", "bko-install cell rbac kube-system").await?;
    for (cell, code, why) in
        [("kube-system", 5, "contains a control plane"), ("nowhere", 1, "Cell \"nowhere\" does not exist")]
    {
        let run = delivery.bko(&["cell", "rbac", cell]).await?;
        ensure!(run.code == code && run.out.is_empty() && run.err.contains(why), "{run:?}");
    }
    delivery.remove("Cell", "", "kube-system").await
}

async fn a_second_cell_shares_no_grant(cluster: Arc<Cluster>) -> Result<()> {
    let (owner, intruder) = (Tenant::shared(&cluster, "granted").await?, Tenant::shared(&cluster, "intruder").await?);
    let why = "\"granted\" is not granted to Cell \"a-twin\"";
    intruder.push("1.0.0", json!({}), &[]).await?;
    intruder.push("2.0.0", json!({"inputs": [{"dataset": "orders", "cell": "a-twin"}]}), &ORDERS).await?;
    owner.put("", &resource("Cell", "a-twin", json!({"namespace": owner.name, "deployFrom": [intruder.name]}))).await?;
    told(&owner, ["Cell", "", "a-twin"], "False", why).await?;
    for (name, version, spec) in [("runs", "1.0.0", json!({"cell": "a-twin"})), ("reads", "2.0.0", json!({}))] {
        intruder.deploy(name, version, spec).await?;
        told(&intruder, [KIND, intruder.name, name], "False", why).await?;
    }
    ensure!(owner.made("Job", "runs").await?.is_empty());
    let run = owner.bko(&["cell", "rbac", "a-twin"]).await?;
    ensure!(run.code == 5 && run.out.is_empty() && run.err.contains("is granted to Cell \"granted\""), "{run:?}");

    // Nor does it keep the namespace open when its own Cell is gone.
    owner.put(owner.name, &intruder.object("own", "1.0.0", json!({}))).await?;
    owner.reaches("own", "JobRunning").await?;
    owner.remove("Cell", "", owner.name).await?;
    told(&owner, [KIND, owner.name, "own"], "False", why).await?;
    owner.remove("Cell", "", "a-twin").await
}

async fn each_missing_rule_is_named(cluster: Arc<Cluster>) -> Result<()> {
    let delivery = Delivery::shared(&cluster).await?;
    for (at, (_, resource, verbs)) in rights::CELL.iter().enumerate().take(repetitions(rights::CELL.len()).max(3)) {
        let name = format!("lacking-{at}");
        delivery.namespace(&name).await?;
        let [mut role, binding] = rights::grant(&name, &name, NAMESPACE);
        role["rules"].as_array_mut().unwrap().remove(at);
        delivery.put("", &role).await?;
        delivery.put("", &binding).await?;
        let missing: Vec<String> = verbs.iter().map(|verb| format!("{verb} {resource}")).collect();
        stays_closed(&cluster, &delivery, &name, &format!("is not allowed to {} in namespace", missing.join(", ")))
            .await?;
        delivery.remove("Cell", "", &name).await?;
    }
    Ok(())
}

async fn access_begins_and_ends_with_the_binding(cluster: Arc<Cluster>) -> Result<()> {
    let delivery = Delivery::shared(&cluster).await?;
    let cell = ["Cell", "", "bound"];
    delivery.namespace("bound-ns").await?;
    delivery.put("", &resource("Cell", "bound", json!({"namespace": "bound-ns"}))).await?;
    told(&delivery, cell, "False", "bko-install cell rbac bound").await?;
    delivery.apply("", &delivery.bko(&["cell", "rbac", "bound"]).await?.out).await?;
    told(&delivery, cell, "True", "").await?;
    delivery.remove("RoleBinding", "bound-ns", "bko-delivery-cell").await?;
    told(&delivery, cell, "False", "bko-install cell rbac bound").await?;
    delivery.remove("Cell", "", "bound").await
}

async fn logs(server: &Server, text: &str) -> Result<()> {
    eventually(text, async || {
        let log = server.log()?;
        ensure!(log.contains(text), "{log}");
        Ok(())
    })
    .await
}

async fn a_server_needs_its_roles_and_the_lease(cluster: Arc<Cluster>) -> Result<()> {
    let delivery = Delivery::stopped(&cluster).await?;
    delivery.install().await?;
    // An account that was never bound: the API server would learn of a removed binding a moment late.
    delivery.namespace("unbound").await?;
    delivery.apply("unbound", "{apiVersion: v1, kind: ServiceAccount, metadata: {name: bko-delivery}}").await?;
    let [unbound, first, second] = [(); 3].map(|()| Server::new(json!({})));
    unbound.spawn(&delivery.account("unbound").await?, &[]).await?;
    for (_, resource, verbs) in rights::CLUSTER.iter().chain(rights::OWN) {
        logs(&unbound, &format!("{} {resource}", verbs[0])).await?;
    }
    ensure!(!unbound.is_ready().await && unbound.stop(Signal::TERM).await?.success());

    let account = delivery.account(NAMESPACE).await?;
    first.spawn(&account, &[]).await?;
    logs(&first, "starting the controllers role=Packages").await?;
    logs(&first, "starting the controllers role=Migrations").await?;
    second.spawn(&account, &[]).await?;
    second.ready().await?;
    delivery.cell("led").await?;
    told(&delivery, ["Cell", "", "led"], "True", "").await?;
    ensure!(!second.log()?.contains("starting the controllers"));
    ensure!(first.stop(Signal::TERM).await?.success());
    logs(&second, "watching a cell").await?;
    // There are two leases, and this one may change hands later.
    eventually("the lease has changed hands", async || {
        let lease = delivery.api::<Lease>(NAMESPACE).get(LEASE).await?.spec.unwrap_or_default();
        ensure!(lease.lease_transitions >= Some(1), "{lease:?}");
        Ok(())
    })
    .await?;
    second.stop(Signal::TERM).await?;
    delivery.remove("Lease", NAMESPACE, MIGRATIONS_LEASE).await?;
    delivery.remove("Lease", NAMESPACE, LEASE).await
}
