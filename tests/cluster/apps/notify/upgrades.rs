//! Notifications of upgrades and of drift, from a real controller and a real console with the rendered rights. The test
//! writes what `cluster init` and `cluster upgrade` would record.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::config::NAMESPACE;
use bko_base::names::OPERATOR_NAMESPACE;
use bko_base::object::{Object, ObjectId, Runlevel};
use bko_core::plan::{Counts, Record};
use bko_core::upgrade::{self, Event, Kind, State};
use bko_engine::cluster::{Limits, record};
use bko_testkit::api::console::Setup;
use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::text;
use bko_testkit::receivers::{Https, Mode};
use bko_testkit::{Cluster, ROOT, Test, eventually, test};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{drained, file, has, lead, notify, read};

/// Holds the record and its objects. The console may read ConfigMaps there, and no other console looks for a record.
const RECORDED: &str = "bko-apps-nodes";
const MAPS: [&str; 3] = ["edited", "deleted", "untouched"];
const LIMIT: Duration = Duration::from_secs(600);

const DRIFT: &str = "Objects of the platform differ from what was installed";
const UNFINISHED: &str = "The upgrade to 9.0.1 has not finished";
const FAILED: &str = "The upgrade to 9.0.1 failed";

/// They belong to the group `api`, whose cluster has the console's rights.
pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(drift_and_the_events_of_an_upgrade_are_each_notified_once).serial().limit(LIMIT)]
}

async fn drift_and_the_events_of_an_upgrade_are_each_notified_once(cluster: Arc<Cluster>) -> Result<()> {
    let mut setup = Setup::new(&cluster, "drift").await?;
    setup.settings["parts"]["installation"]["namespace"] = RECORDED.into();
    let platform = setup.installation.platform;
    let limits = Limits { concurrency: 1, deadline: Instant::now() + LIMIT };
    let installer =
        bko_engine::cluster::Cluster::new(platform.client.clone(), limits, CancellationToken::new(), Arc::new(drop));
    record_installation(&installer).await?;
    std::fs::create_dir_all(file(""))?;
    let delay = set_delay(platform, 1.into()).await?;
    platform.kill();

    let outcome = Box::pin(story(&setup)).await;

    platform.restart(&Platform::account()).await?;
    set_delay(platform, delay).await?;
    record::delete(&installer, RECORDED).await?;
    outcome.with_context(|| format!("the controllers said:\n{}", read("log").unwrap_or_default()))
}

/// Sets `notify.delaySeconds`, and returns what it was.
async fn set_delay(platform: &Platform, seconds: Value) -> Result<Value> {
    let map = format!("{}/bko-notify", path("ConfigMap", NAMESPACE));
    let mut settings: Value = serde_json::from_str(text(&platform.get(&map).await?["data"]["settings.json"]))?;
    let before = std::mem::replace(&mut settings["delaySeconds"], seconds);
    platform.send("PATCH", &map, &json!({"data": {"settings.json": settings.to_string()}})).await?;
    Ok(before)
}

fn config_map(namespace: &str, name: &str, key: &str, value: &str) -> Value {
    let metadata = json!({"name": name, "namespace": namespace});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {key: value}})
}

fn installed(name: &str) -> Value {
    config_map(RECORDED, name, "mode", "installed")
}

/// A revision of another version than the console's.
async fn record_installation(installer: &bko_engine::cluster::Cluster) -> Result<()> {
    let run = json!({"state": "installed", "version": "9.0.0", "profile": "apps", "started": Timestamp::now()});
    let mut revision = json!({"revision": 1, "origin": {"run": "init"}, "counts": Counts::default()});
    bko_base::json::merge(&mut revision, run.clone());
    let mut written = json!({"format": 2, "history": [revision]});
    bko_base::json::merge(&mut written, run);
    let mut written: Record = serde_json::from_value(written)?;
    let objects = Vec::from(MAPS.map(|name| Object {
        id: ObjectId::core("ConfigMap", Some(RECORDED), name),
        component: "apps-nodes".into(),
        runlevel: Runlevel::Rc3,
        body: installed(name).into(),
        source: String::new(),
    }));
    Ok(record::save(installer, RECORDED, &mut written, Some(&objects)).await?)
}

async fn save(platform: &Platform, state: &State) -> Result<()> {
    let state = serde_json::to_string(state)?;
    platform.put(&config_map(OPERATOR_NAMESPACE, upgrade::CONFIG_MAP, upgrade::KEY, &state)).await.map(drop)
}

fn running(started: Timestamp) -> Result<Option<upgrade::Journal>> {
    let journal =
        json!({"from": "9.0.0", "to": "9.0.1", "sha256": "", "revision": 1, "started": started, "step": "apply"});
    Ok(Some(serde_json::from_value(journal)?))
}

async fn add(name: &str) -> Result<Https> {
    let hook = Https::start(Mode::Take).await?;
    notify(0, &format!("add {name} --webhook --ca-file {ROOT}/pki/ca.crt"), &hook.url).await?;
    Ok(hook)
}

/// Runs a console, which compares at its start, until it has reported so many objects.
async fn compare(setup: &Setup, count: usize) -> Result<()> {
    let (console, map) = (setup.start().await?, format!("{}/bko-notify-expiry", path("ConfigMap", NAMESPACE)));
    let is_reported = eventually("the console has compared", async || {
        let map = setup.installation.platform.get(&map).await?;
        let report: Vec<Value> = serde_json::from_str(text(&map["data"][bko_core::drift::KEY]))?;
        ensure!(report.len() == count, "{report:?}");
        Ok(())
    });
    console.explained(is_reported.await)
}

async fn story(setup: &Setup) -> Result<()> {
    let (platform, mut state) = (setup.installation.platform, State::default());
    let yesterday = Timestamp::now() - SignedDuration::from_hours(24);
    state.record(Event::new(Kind::Upgraded, "8.0.0", "9.0.0", "upgraded", yesterday));
    state.running = running(Timestamp::now())?;
    save(platform, &state).await?;
    platform.put(&installed("untouched")).await?;
    platform.put(&config_map(RECORDED, "edited", "mode", "canary")).await?;
    compare(setup, 2).await?;

    // A running upgrade holds the drift back, until it has taken too long. Its first event shows that it is seen.
    let mut leader = lead(platform).await?;
    let first = add("first").await?;
    state.record(Event::new(Kind::Available, "9.0.0", "9.0.1", "9.0.1 is out", Timestamp::now()));
    save(platform, &state).await?;
    has(|| first.records(), "Version 9.0.1 of the platform is available", 1).await?;
    drained(&["first"]).await?;
    has(|| first.records(), DRIFT, 0).await?;
    state.running = running(yesterday)?;
    save(platform, &state).await?;
    has(|| first.records(), UNFINISHED, 1).await?;
    let drift = has(|| first.records(), DRIFT, 1).await?.remove(0);
    let objects = format!("ConfigMap {RECORDED}/edited: .data.mode; ConfigMap {RECORDED}/deleted was deleted. ");
    ensure!(text(&drift["detail"]).starts_with(&objects) && !drift.to_string().contains("canary"), "{drift}");
    ensure!(drift["kind"] == "drift" && drift["command"] == "bko-install cluster init --force-conflicts", "{drift}");

    for name in MAPS {
        platform.put(&installed(name)).await?;
    }
    compare(setup, 0).await?;
    has(|| first.records(), &format!("Resolved: {DRIFT}"), 1).await?;

    // The upgrade ends while no controller runs, and the next one is replaced too.
    drained(&["first"]).await?;
    leader.kill().await?;
    state.running = None;
    state.record(Event::new(Kind::Failed, "9.0.0", "9.0.1", "the edge does not start", Timestamp::now()));
    save(platform, &state).await?;
    leader = lead(platform).await?;
    let failed = has(|| first.records(), FAILED, 1).await?.remove(0);
    let fields = ["state", "kind", "detail"].map(|field| text(&failed[field]));
    ensure!(fields == ["info", "upgrade", "the edge does not start"], "{failed}");
    has(|| first.records(), &format!("Resolved: {UNFINISHED}"), 1).await?;
    drained(&["first"]).await?;
    leader.kill().await?;
    let _leader = lead(platform).await?;

    let later = add("later").await?;
    state.record(Event::new(Kind::Available, "9.0.0", "9.0.2", "9.0.2 is out", Timestamp::now()));
    save(platform, &state).await?;
    for (hook, earlier) in [(&first, 1), (&later, 0)] {
        has(|| hook.records(), "Version 9.0.2 of the platform is available", 1).await?;
        for (words, count) in [(FAILED, earlier), ("9.0.1 is out", earlier), (DRIFT, 2 * earlier), ("upgraded to", 0)] {
            has(|| hook.records(), words, count).await?;
        }
    }
    for name in ["first", "later"] {
        notify(0, &format!("remove {name}"), "").await?;
    }
    Ok(())
}
