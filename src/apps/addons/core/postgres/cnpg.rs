//! A database that CloudNativePG runs. Its Cluster owns the disks, so the Cluster is the data: it has no owner.

mod disks;
mod state;

use std::collections::BTreeMap;

use bko_apps_core::api::{annotation, label};
use bko_apps_core::private_images::pull_secrets;
use bko_apps_core::project::{CONSOLE_ROLE, FORWARDER, ROLE};
use serde_json::{Value, json};

use super::credentials::{OWNER, PORT, dumpers};
use super::extensions;
use super::spec::{VERSION, parameters};
use crate::pass::{Pass, Phase, State, WHILE_UNWATCHED, Write, taken};
use crate::size::{MI, Wanted};
use crate::{health, names, network};

/// The operator notices a new password only in a Secret with this label.
pub(super) const RELOAD: &str = "cnpg.io/reload";
const API_VERSION: &str = "postgresql.cnpg.io/v1";
/// With `on`, the operator stops the pods and keeps the disks.
const HIBERNATION: &str = "cnpg.io/hibernation";
/// Where the operator asks an instance for its state.
const STATUS_PORT: u16 = 8000;
/// The statements that a superuser runs in the app's new database.
const AFTER_INIT: &str = "postInitApplicationSQL";
/// Without a setting of `pg_stat_statements`, the operator does not load that extension, and drops it.
const TRACK: &str = "pg_stat_statements.track";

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
    if live.is_none() {
        check_names(pass)?;
    }
    keep_policy(pass)?;
    let disks = disks::keep(pass, live, wanted.storage.unwrap_or_default(), instances)?;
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
    // For so long a server that is to stop waits for the idle connections of a pool, and takes no new ones. The
    // operator's default is 180, and any other value is somebody's choice.
    let patience = live.and_then(|live| live["spec"]["smartShutdownTimeout"].as_u64()).filter(|it| *it != 180);
    let mut spec = json!({
        "instances": instances,
        "imageName": wanted.image,
        "inheritedMetadata": inherited,
        "enableSuperuserAccess": false,
        // A budget for one instance would keep its node from ever being drained.
        "enablePDB": instances > 1,
        "bootstrap": {"initdb": initdb},
        "postgresql": {"parameters": settings(wanted, disks.granted, live, extensions)},
        "resources": wanted.resources(),
        "smartShutdownTimeout": patience.unwrap_or(5),
        "storage": disks.storage,
    });
    if let Some(secrets) = pull_secrets(&[wanted.image.as_str()], pass.config) {
        spec["imagePullSecrets"] = json!(secrets);
    }
    let mut metadata = json!(pass.kept(name.into()));
    metadata["annotations"] = json!({VERSION: version, HIBERNATION: "off"});
    let cluster = json!({"apiVersion": API_VERSION, "kind": "Cluster", "metadata": metadata, "spec": spec});
    pass.keep(cluster)?;
    let state = live.map_or_else(health::starting, |live| state::of(pass, live, wanted, version, instances));
    let state = State { message: state.message + &disks.remark, ..state };
    Ok(late.filter(|_| state.phase == Phase::Ready).map_or(state, |late| extensions::too_late(name, late)))
}

/// The operator takes over the Role and the ServiceAccount of a Cluster's name, and makes two more Services.
fn check_names(pass: &Pass<'_>) -> Result<(), State> {
    let name = pass.name;
    if [ROLE, CONSOLE_ROLE, FORWARDER, "bko-developer"].contains(&name) {
        return Err(taken("Role", name));
    } else if name == "default" {
        return Err(taken("ServiceAccount", name));
    }
    ["r", "ro"].iter().try_for_each(|suffix| network::check_service(pass, &format!("{name}-{suffix}")))
}

/// Those of the log follow the disk that there is, and not one that may be refused.
fn settings(wanted: &Wanted, disk: i128, live: Option<&Value>, extensions: &[String]) -> Value {
    let real = Wanted { image: String::new(), storage: Some(disk), ..*wanted };
    let mut settings = json!(BTreeMap::from(parameters(&real)));
    // The operator would keep 512MB on any disk.
    settings["wal_keep_size"] = json!(format!("{}MB", (disk / MI / 8).min(512)));
    // A Cluster that runs without the setting would be restarted for it.
    let track = live.map_or_else(|| json!("top"), |live| live["spec"]["postgresql"]["parameters"][TRACK].clone());
    if extensions.iter().any(|name| name == extensions::STATEMENTS) && !track.is_null() {
        settings[TRACK] = track;
    }
    settings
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
        return pass.delete("Cluster", pass.name);
    }
    // The operator stops no server that it cannot reach, so the policies must not go with the add-on.
    let policies = network::policy_names(pass).map(|name| pass.own("NetworkPolicy", &name).ok().flatten());
    let owner =
        json!({"apiVersion": API_VERSION, "kind": "Cluster", "name": pass.name, "uid": live["metadata"]["uid"]});
    for policy in policies.into_iter().flatten().filter(|policy| policy["metadata"]["ownerReferences"][0] != owner) {
        let mut kept = policy.clone();
        kept["metadata"]["ownerReferences"] = json!([owner]);
        pass.write(Write::Update(kept));
    }
    if live["metadata"]["annotations"][HIBERNATION] != "on" {
        let mut asleep = live.clone();
        asleep["metadata"]["annotations"][HIBERNATION] = json!("on");
        // So that a later database of this name writes it again, which wakes it.
        asleep["metadata"]["annotations"][annotation::HASH] = json!("");
        pass.write(Write::Update(asleep));
    }
}
