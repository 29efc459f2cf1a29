//! The rules and the dashboards of all families, on the platform's own Prometheus, with network policies enforced.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::lineage::Collector;
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, eventually};
use serde_json::{Value, json};

use crate::apps::metrics::ask;
use crate::apps::{addons, console, policies};
use bko_testkit::apps::location;
use bko_testkit::apps::world::{CLIENTS, World, all, items, text, write};

const APP: &str = "guestbook";
/// How far the rules look back.
const WINDOW: Duration = Duration::from_secs(120);

pub(crate) async fn every_query_has_a_series_and_alerts_follow_their_faults(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    let lineage = Collector::start().await?;
    let values = json!({
        "monitors": {"grafanaDashboards": true, "maxForSeconds": 10},
        "delivery": {"enabled": true, "cells": [{"name": "c0", "namespace": "dk-c0"}], "lineage": {"url": lineage.url}},
        "apps": {"drains": {"enabled": true}},
    });
    write("monitors.yaml", values.to_string())?;
    let told = Box::pin(story(world, &s3)).await;
    if told.is_err() {
        eprintln!("{:?}\n{}", ask(world, "up or ALERTS").await, world.state().await);
    }
    told
}

async fn story(world: &World, s3: &S3) -> Result<()> {
    let flags = "--values monitors.yaml --set prometheus.enabled=true --set apps.drains.enabled=true";
    world.stage("init with all families", location::install(world, s3, flags)).await?;
    world.stage("a package that runs on a schedule", package(world)).await?;
    world.stage("an app with a database", app(world)).await?;
    world.stage("a cluster without an archive", fires(world, "BackupIsOld", json!({}))).await?;
    world
        .stage("no alert without its fault", are_quiet(world, "DrainFailing|MigrationWaits|ServerIsDown|.*NoLeader"))
        .await?;
    world.stage("a drain and a migration that fail", faults(world)).await?;
    world.stage("an archive", patiently(world, "bko-install cluster backup")).await?;
    let series = world.stage("every query has a series", every_query_has_a_series(world)).await;
    world.stage("the cures", cures(world)).await?;
    world.stage("no leader", no_leader(world)).await.and(series)
}

/// Runs what starts pods or dumps data, which may take longer than one step is allowed.
async fn patiently(world: &World, command: &str) -> Result<()> {
    let ended = world.shell("", &format!("{command} 2>&1"))?.output().await?;
    ensure!(ended.status.success(), "{command}:\n{}", String::from_utf8_lossy(&ended.stdout));
    Ok(())
}

fn resource(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "datakit.infoblox.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

async fn apply(world: &World, object: Value) -> Result<()> {
    write("object.json", object.to_string())?;
    world.sh("", "kubectl -n dk-c0 apply -f object.json").await.map(drop)
}

async fn package(world: &World) -> Result<()> {
    let hub = world.node.registry_address();
    let (image, registry) = (format!("{hub}/{CLIENTS}"), format!("{hub}/data"));
    let spec = json!({"runtime": "generic-go", "mode": "batch", "image": image, "command": ["sh", "-c", "true"]});
    let mut manifest = resource("Transform", "totals", spec);
    manifest["metadata"]["version"] = json!("1.0.0");
    write("totals/dk.yaml", manifest.to_string())?;
    world.sh("", &format!("DK_PLAIN_HTTP={hub} bko-install pkg push totals --registry {registry}")).await?;
    let package = json!({"name": "totals", "version": "1.0.0", "registry": registry});
    let spec = json!({"package": package, "schedule": {"cron": "* * * * *"}});
    apply(world, resource("PackageDeployment", "totals", spec)).await?;
    // It has no Secret, so nobody connects.
    let connection = json!({"host": ADDRESS, "database": "sales"});
    let secrets = json!({"username": "${USERNAME}", "password": "${PASSWORD}"});
    let spec = json!({"connector": "postgres", "connection": connection, "secrets": secrets});
    apply(world, resource("Store", "warehouse", spec)).await
}

async fn app(world: &World) -> Result<()> {
    addons::deploy(world, APP).await?;
    patiently(world, &format!("bko-install app --app {APP} pg backup db")).await?;
    patiently(world, &format!("bko-install app --app {APP} redis backup cache")).await?;
    let nightly = json!({"spec": {"processes": {"nightly": {"command": ["true"], "schedule": "@yearly"}}}});
    world.sh("", &format!("kubectl -n app-{APP} patch app {APP} --type merge -p '{nightly}'")).await?;
    // A request through the edge to the API, which gives both their first series.
    console::answers(world).await
}

async fn faults(world: &World) -> Result<()> {
    // The address is the test's own, and nothing listens on that port. A new instance prints a line to send.
    world.sh("", &format!("bko-install app --app {APP} drains add syslog://{ADDRESS}:9 --name lost --no-wait")).await?;
    patiently(world, &format!("bko-install app --app {APP} restart")).await?;
    let spec = json!({"store": "missing", "database": "sales", "order": 1, "sql": "CREATE TABLE orders (id int)"});
    apply(world, resource("PostgresMigration", "orders", spec)).await?;
    fires(world, "DrainFailing", json!({"namespace": format!("app-{APP}"), "name": "lost"})).await?;
    fires(world, "MigrationWaits", json!({"namespace": "dk-c0"})).await
}

async fn cures(world: &World) -> Result<()> {
    let script =
        format!("bko-install app --app {APP} drains remove lost; kubectl -n dk-c0 delete postgresmigration orders");
    world.sh("", &script).await?;
    tokio::time::sleep(WINDOW).await;
    are_quiet(world, "DrainFailing|MigrationWaits|BackupIsOld|BackupFailed|Data.*").await
}

async fn no_leader(world: &World) -> Result<()> {
    world.sh("", "kubectl -n bko-apps scale deployment bko-apps --replicas=0").await?;
    fires(world, "AppsHaveNoLeader", json!({})).await?;
    world.sh("", "kubectl -n bko-apps scale deployment bko-apps --replicas=2").await?;
    eventually("one of two replicas leads", async || {
        let found = ask(world, "count(bko_apps_leader) == 2 and sum(bko_apps_leader) == 1").await?;
        found.first().map(drop).context("not yet")
    })
    .await?;
    are_quiet(world, "AppsHaveNoLeader").await
}

/// Waits until an alert fires once, with these labels.
async fn fires(world: &World, alert: &str, labels: Value) -> Result<()> {
    let labels = labels.as_object().unwrap().iter().map(|(name, value)| format!(",{name}={value}"));
    let query = format!("ALERTS{{alertstate=\"firing\",alertname=\"{alert}\"{}}}", String::from_iter(labels));
    eventually(&format!("{alert} fires"), async || {
        let found = ask(world, &query).await?;
        ensure!(found.len() == 1, "{query}: {found:?}");
        Ok(())
    })
    .await
}

async fn are_quiet(world: &World, alerts: &str) -> Result<()> {
    eventually(&format!("{alerts} are quiet"), async || {
        let found = ask(world, &format!("ALERTS{{alertname=~\"{alerts}\"}}")).await?;
        ensure!(found.is_empty(), "{found:?}");
        Ok(())
    })
    .await
}

/// The selectors of a rule's expression: names of metrics, with their matchers.
fn selectors(expression: &str) -> Vec<&str> {
    let is_in_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let (mut found, mut rest) = (Vec::new(), expression);
    while let Some(start) = rest.find(is_in_name) {
        rest = &rest[start..];
        let (word, after) = rest.split_at(rest.find(|letter| !is_in_name(letter)).unwrap_or(rest.len()));
        let end = match word {
            "by" => rest.find(')').unwrap(),
            _ if after.starts_with('{') => rest.find('}').unwrap() + 1,
            _ => word.len(),
        };
        if word == "up" || (word.contains('_') && !after.starts_with('(')) {
            found.push(&rest[..end]);
        }
        rest = &rest[end..];
    }
    found
}

async fn every_query_has_a_series(world: &World) -> Result<()> {
    let maps = world.get("/api/v1/configmaps?labelSelector=bko-install/component%3Dmonitors").await?;
    ensure!(items(&maps["items"]).len() == 5, "want the rules and four dashboards");
    let mut queries = BTreeSet::new();
    for file in items(&maps["items"]).iter().flat_map(|map| map["data"].as_object().unwrap().values()) {
        let file: Value = serde_json::from_str(text(file))?;
        for rule in items(&file["groups"]).iter().flat_map(|group| items(&group["rules"])) {
            let own = selectors(text(&rule["expr"]));
            ensure!(!own.is_empty(), "{rule}");
            queries.extend(own.into_iter().map(str::to_owned));
        }
        let targets = items(&file["panels"]).iter().flat_map(|panel| items(&panel["targets"]));
        queries.extend(targets.map(|target| text(&target["expr"]).replace("$__rate_interval", "5m")));
    }
    ensure!(queries.len() > 80, "{queries:?}");
    eventually("every query has a series", async || {
        let mut told = Vec::new();
        for query in &queries {
            let found = ask(world, query).await.and_then(|found| found.first().map(drop).context("no series"));
            told.push(found.with_context(|| query.clone()));
        }
        all(told)
    })
    .await
}
