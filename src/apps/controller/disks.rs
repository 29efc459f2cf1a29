//! Polls the nodes' agents, stops and starts apps as [`Policy`] decides, and writes the report on the disks.
//!
//! IO: the agents, and the API server.

mod agents;
mod claims;
mod losses;
mod nodes;

use std::time::Duration;

use anyhow::{Context as _, Result};
use bko_apps_core::api::{App, MANAGER};
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::disk::policy::{Action, Policy};
use bko_apps_core::disk::{CONFIG_MAP, KEY, Report, STOPPED, Stop, changes};
use bko_base::json;
use bko_runtime::controller;
use bko_runtime::requests::{Error, Requests};
use bko_runtime::server::Server;
use bko_runtime::watches::{self, Cache, Source};
use bko_workload::fields::MetadataExt as _;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim};
use kube::core::DynamicObject;

use self::agents::Agents;
use self::claims::Claims;
use self::nodes::Nodes;
use crate::caches::app_of;

const PAUSE: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// Runs for one term as leader. Where no disk is measured, it only starts the apps that were stopped earlier.
pub(crate) async fn run(server: &Server, is_measured: bool) {
    let requests = Requests::new(server.client.clone(), MANAGER);
    loop {
        let outcome = if is_measured { guard(server, &requests).await } else { resume_all(&requests).await };
        let Err(error) = outcome else { return };
        tracing::warn!(error = format!("{error:#}"), "cannot apply the policy for the disks, trying again");
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

async fn guard(server: &Server, requests: &Requests) -> Result<()> {
    let (agents, claims) = (Agents::new()?, Claims::new());
    let maps: Cache<ConfigMap> = Cache::new(Source { name: Some(CONFIG_MAP), ..Source::of::<ConfigMap>() });
    let mut all = vec![maps.watch(&server.client, Some(NAMESPACE))];
    all.extend(agents.watches(&server.client));
    all.extend(claims.watches(&server.client));
    let watch = controller::fill(all, "measuring disks").await;
    let stored = maps.get(NAMESPACE, CONFIG_MAP).and_then(|map| Report::from_config_map(&map));
    let mut nodes = Nodes::new(stored.unwrap_or_default());
    let rounds = async {
        let (mut policy, mut is_failing) = (Policy::default(), false);
        loop {
            let answers = agents.measure(&nodes.names()).await;
            let now = server.clock.now();
            record_losses(requests, &claims, &agents.places(&answers), now).await;
            let mut round = nodes.update(answers, &claims.by_volume(), now);
            round.stopped = claims.stopped_apps();
            for action in policy.decide(&round, now) {
                match annotate(requests, &action).await {
                    Ok(()) => policy.record(&action, now),
                    Err(error) => tracing::warn!(namespace = %action.namespace, %error, "cannot stop or start the app"),
                }
            }
            let outcome = publish(requests, &maps, &nodes.report()).await;
            if !is_failing && let Err(error) = &outcome {
                tracing::warn!(error = format!("{error:#}"), "cannot write the report on the disks");
            }
            is_failing = outcome.is_err();
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::select! {
        () = watches::follow(watch) => anyhow::bail!("the watches have ended"),
        outcome = rounds => outcome,
    }
}

/// Writes to the claims what the agents have seen of their folders. The next round repeats a write that fails.
async fn record_losses(requests: &Requests, claims: &Claims, places: &losses::Places<'_>, now: Timestamp) {
    let all = claims.of_projects();
    for claim in all.iter().filter_map(|claim| losses::judge(claim, places, now)).collect::<Vec<_>>() {
        let (namespace, name) = (claim.metadata.namespace(), claim.metadata.name());
        match requests.of::<PersistentVolumeClaim>(Some(namespace)).update(name, &claim).await {
            Ok(_) | Err(Error::Overtaken) => {}
            Err(error) => tracing::warn!(namespace, claim = name, %error, "cannot record the state of a folder"),
        }
    }
}

async fn resume_all(requests: &Requests) -> Result<()> {
    for app in requests.of::<App>(None).list_metadata("").await? {
        if Stop::of(&app).is_some() {
            annotate(requests, &Action { namespace: app.namespace().into(), stop: None }).await?;
        }
    }
    Ok(())
}

/// Sets or removes the annotation. The App is read without its type, so that the update keeps every field.
async fn annotate(requests: &Requests, action: &Action) -> Result<(), Error> {
    let Some(key) = app_of(&action.namespace) else { return Ok(()) };
    let apps = requests.of::<App>(Some(&action.namespace));
    let Some(mut app) = apps.get::<DynamicObject>(&key.name).await? else { return Ok(()) };
    if Stop::of(&app.metadata).is_some() == action.stop.is_some() {
        return Ok(());
    }
    let annotations = app.metadata.annotations.get_or_insert_default();
    match &action.stop {
        Some(stop) => annotations.insert(STOPPED.into(), json::to_value(stop).to_string()),
        None => annotations.remove(STOPPED),
    };
    apps.update(&key.name, &app).await?;
    match &action.stop {
        Some(stop) => tracing::warn!(app = %key.name, claim = %stop.claim.name, "stopping an app that fills the disk"),
        None => tracing::info!(app = %key.name, "starting an app that was stopped for the disk"),
    }
    Ok(())
}

async fn publish(requests: &Requests, maps: &Cache<ConfigMap>, report: &Report) -> Result<()> {
    let map = maps.get(NAMESPACE, CONFIG_MAP);
    let map = map.with_context(|| format!("the ConfigMap {CONFIG_MAP}, which `cluster init` creates, is missing"))?;
    if changes::is_noticeable(&Report::from_config_map(&map).unwrap_or_default(), report) {
        let data = Some([(KEY.to_owned(), json::to_value(report).to_string())].into());
        let fields = json::to_value(&ConfigMap { data, ..ConfigMap::default() });
        requests.of::<ConfigMap>(Some(NAMESPACE)).patch(&map.metadata, None, fields).await?;
    }
    Ok(())
}
