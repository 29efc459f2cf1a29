//! A database that CloudNativePG runs. Its Cluster owns the disks, so the Cluster is the data: it has no owner.

use std::collections::BTreeMap;

use bko_apps_core::api::label;
use bko_apps_core::quantity::{millis, show};
use serde_json::{Value, json};

use super::credentials::{OWNER, PORT, dumpers};
use super::extensions;
use super::spec::{VERSION, parameters};
use crate::pass::{Pass, Phase, State, WHILE_UNWATCHED, Write};
use crate::size::Wanted;
use crate::{health, names, network};

/// With `on`, the operator stops the pods and keeps the disks.
const HIBERNATION: &str = "cnpg.io/hibernation";
/// Where the operator asks an instance for its state.
const STATUS_PORT: u16 = 8000;
/// The statements that a superuser runs in the app's new database.
const AFTER_INIT: &str = "postInitApplicationSQL";

pub(super) fn keep(
    pass: &mut Pass<'_>,
    wanted: &Wanted,
    (version, extensions): (&str, &[String]),
    instances: usize,
) -> Result<State, State> {
    pass.again(WHILE_UNWATCHED);
    let (name, live) = (pass.name, pass.own("Cluster", pass.name)?);
    if live.is_some_and(|live| !live["metadata"]["deletionTimestamp"].is_null()) {
        return Ok(State::new(Phase::Pending, "Starting", "the earlier Cluster of its name is being deleted"));
    }
    for suffix in ["r", "ro"].into_iter().filter(|_| live.is_none()) {
        network::check_service(pass, &format!("{name}-{suffix}"))?;
    }
    keep_policy(pass)?;
    let has = live.and_then(|live| millis(live["spec"]["storage"]["size"].as_str()?));
    let class = match live {
        Some(live) => live["spec"]["storage"]["storageClass"].as_str(),
        None => Some(pass.config.addons.storage_class.as_str()).filter(|class| !class.is_empty()),
    };
    let mut storage = json!({"size": show("storage", wanted.storage.max(has).unwrap_or_default())});
    class.into_iter().for_each(|class| storage["storageClass"] = json!(class));
    let inherited = json!({"labels": {label::POSTGRES: name}});
    let mut initdb = json!({
        "database": OWNER,
        "owner": OWNER,
        "secret": {"name": names::postgres_secret(name)},
        "dataChecksums": true,
        "localeCollate": "C.UTF-8",
        "localeCType": "C.UTF-8",
    });
    // The operator runs these once, before the first start.
    let statements = match live {
        Some(live) => live["spec"]["bootstrap"]["initdb"][AFTER_INIT].as_array().cloned().unwrap_or_default(),
        None => extensions.iter().map(|name| json!(extensions::statement(name))).collect(),
    };
    let late = extensions.iter().find(|name| !statements.contains(&json!(extensions::statement(name))));
    if !statements.is_empty() {
        initdb[AFTER_INIT] = json!(statements);
    }
    let spec = json!({
        "instances": instances,
        "imageName": wanted.image,
        "inheritedMetadata": inherited,
        "enableSuperuserAccess": false,
        // A budget for one instance would keep its node from ever being drained.
        "enablePDB": instances > 1,
        "bootstrap": {"initdb": initdb},
        "postgresql": {"parameters": BTreeMap::from(parameters(wanted))},
        "resources": wanted.resources(),
        "storage": storage,
    });
    let mut metadata = json!(pass.kept(name.into()));
    metadata["annotations"] = json!({VERSION: version, HIBERNATION: "off"});
    let cluster = json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "metadata": metadata, "spec": spec});
    let is_current = pass.keep(cluster)?;
    let state = live.filter(|_| is_current).map_or_else(health::starting, |live| state(pass, live, version, instances));
    Ok(late.filter(|_| state.phase == Phase::Ready).map_or(state, |late| extensions::too_late(name, late)))
}

fn state(pass: &Pass<'_>, cluster: &Value, version: &str, instances: usize) -> State {
    let status = &cluster["status"];
    let holds = |type_: &str| {
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        conditions.any(|condition| condition["type"] == type_ && condition["status"] == "True")
    };
    let ready = status["readyInstances"].as_u64().unwrap_or(0);
    if holds("Ready") && !holds(HIBERNATION) && ready > 0 {
        let servers = format!("CloudNativePG runs {ready} of {instances} servers of PostgreSQL {version}");
        let message = format!("{servers}; we archive no WAL, so it can return to a dump, and not to any point in time");
        return State::new(Phase::Ready, "Ready", message);
    }
    let found = health::why(pass, cluster);
    if found != health::starting() {
        return found;
    }
    let words = Vec::from_iter(["phase", "phaseReason"].iter().filter_map(|field| status[field].as_str())).join(": ");
    let words = if words.is_empty() { "nothing yet; does its operator run?" } else { &words };
    State::new(Phase::Pending, "Starting", format!("CloudNativePG says {words}"))
}

/// Instances talk to each other, to their operator and to the API server, whose address no policy can name.
fn keep_policy(pass: &mut Pass<'_>) -> Result<(), State> {
    let port = |port: u16, protocol: &str| json!({"port": port, "protocol": protocol});
    let own = json!({"podSelector": {"matchLabels": {label::POSTGRES: pass.name}}});
    let operator = json!({
        "namespaceSelector": {"matchExpressions": [{"key": label::APP, "operator": "DoesNotExist"}]},
        "podSelector": {"matchLabels": {"app.kubernetes.io/name": "cloudnative-pg"}},
    });
    let status = json!({"from": [own, operator], "ports": [port(STATUS_PORT, "TCP")]});
    let egress = [
        json!({"to": [own]}),
        json!({"to": pass.config.dns_peers, "ports": [port(53, "UDP"), port(53, "TCP")]}),
        json!({"ports": [port(443, "TCP"), port(6443, "TCP")]}),
    ];
    let ingress = [network::clients(PORT, &[dumpers(pass)]), status];
    network::keep_policy(pass, &ingress, &egress)
}

/// Stops its servers. The Cluster stays with its disks, unless the data is to go.
pub(super) fn remove(pass: &mut Pass<'_>, deletes_data: bool) {
    let Ok(Some(live)) = pass.own("Cluster", pass.name) else { return };
    if deletes_data {
        pass.delete("Cluster", pass.name);
    } else if live["metadata"]["annotations"][HIBERNATION] != "on" {
        let mut asleep = live.clone();
        asleep["metadata"]["annotations"][HIBERNATION] = json!("on");
        // So that a later database of this name writes it again, which wakes it.
        asleep["metadata"]["annotations"][bko_apps_core::api::annotation::HASH] = json!("");
        pass.write(Write::Update(asleep));
    }
}
