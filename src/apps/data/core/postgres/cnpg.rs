//! Runs a database with the provider `cnpg`, as a Cluster of the operator CloudNativePG.
//!
//! In: the database's validated spec and the live Cluster. Out: writes in the plan, and the database's state. IO: none.
//!
//! The Cluster owns the disks, so deleting it deletes the data. It therefore has no owner, and can outlive the add-on.

mod disks;
mod state;

use std::collections::BTreeMap;

use bko_apps_core::api::{annotation, label};
use bko_apps_core::priority::Rank;
use bko_apps_core::private_images::pull_secrets;
use bko_apps_core::project::{CONSOLE_ROLE, FORWARDER, ROLE};
use bko_base::json;
use bko_base::object::Live;
use bko_base::write::Write;
use bko_workload::operators::cloudnative_pg::{API_VERSION, Bootstrap, Cluster, ClusterSpec, InitDb, KIND, Postgresql};
use bko_workload::parts::{peer, string_map, tcp_port};
use bko_workload::{live, owner, traffic};
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::LocalObjectReference;
use k8s_openapi::api::networking::v1::NetworkPolicyEgressRule;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::extensions;
use super::spec::{VERSION, parameters};
use super::{OWNER, PORT};
use crate::pass::{Pass, Phase, State, WHILE_UNWATCHED, decode, name_taken};
use crate::size::{MI, Wanted, requirements};
use crate::sleep::HIBERNATION;
use crate::{health, names, network};

/// The label without which the operator does not notice a new password in a Secret.
pub(super) const RELOAD: &str = "cnpg.io/reload";
/// The annotation that lists the instances whose PostgreSQL the operator keeps shut down.
const FENCED: &str = "cnpg.io/fencedInstances";
const ALL_INSTANCES: &str = r#"["*"]"#;
/// The only phase in which the operator begins to hibernate a Cluster.
const HEALTHY: &str = "Cluster in healthy state";
/// How long a deleted database waits for that phase.
const HIBERNATION_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);
/// The port on which the operator asks an instance for its state.
const STATUS_PORT: u16 = 8000;
/// A setting of `pg_stat_statements`. Without one, the operator does not load that extension, and drops it.
const TRACK: &str = "pg_stat_statements.track";

/// Creates or updates the Cluster and its network policies, and returns the database's state.
pub(super) fn keep(
    pass: &mut Pass<'_>,
    wanted: &Wanted,
    (version, extensions): (&str, &[String]),
    instances: usize,
) -> Result<State, State> {
    pass.again(WHILE_UNWATCHED);
    let live: Option<Cluster> = pass.own(KIND, pass.name)?.map(decode).transpose()?;
    if live.as_ref().is_some_and(|live| live.metadata.deletion_timestamp.is_some()) {
        return Ok(State::new(Phase::Pending, "Starting", "an earlier Cluster with the same name is being deleted"));
    }
    if live.is_none() {
        check_names(pass)?;
    }
    keep_policies(pass)?;
    let live_spec = live.as_ref().map(|live| &live.spec);
    let disks = disks::keep(pass, live_spec, wanted.storage.unwrap_or_default(), instances)?;
    let initdb = initdb(pass.name, live_spec, extensions);
    let statements = &initdb.post_init_application_sql;
    let missing = extensions.iter().find(|name| !statements.contains(&extensions::statement(name)));
    // With the operator's default, a stopping server waits 180 seconds for the idle connections of a pool, and accepts
    // no new ones. Any other live value is somebody's choice.
    let chosen_timeout = live_spec.and_then(|live| live.smart_shutdown_timeout).filter(|seconds| *seconds != 180);
    let labels = string_map(&[(label::POSTGRES, pass.name)]);
    let spec = ClusterSpec {
        instances,
        image_name: wanted.image.clone(),
        inherited_metadata: ObjectMeta { labels: Some(labels), ..ObjectMeta::default() },
        enable_superuser_access: false,
        // A budget for one instance would keep its node from ever being drained.
        enable_pdb: instances > 1,
        bootstrap: Bootstrap { initdb },
        postgresql: settings(wanted, disks.granted, live_spec, extensions),
        resources: requirements(&wanted.resources()),
        smart_shutdown_timeout: Some(chosen_timeout.unwrap_or(5)),
        storage: disks.storage,
        image_pull_secrets: pull_secrets(&[wanted.image.as_str()], pass.config),
        // The operator would restart the servers for another class.
        priority_class_name: match live_spec {
            Some(live) => live.priority_class_name.clone(),
            None => Rank::Data.or_preview(pass.project.is_preview).class(pass.config),
        },
    };
    let mut metadata = pass.kept(pass.name.into());
    let mut annotations = string_map(&[(VERSION, version), (HIBERNATION, "off")]);
    // Only the fence of a deletion is lifted, and not one that an administrator has set.
    let old = |name: &str| live.as_ref()?.metadata.annotations.as_ref()?.get(name).map(String::as_str);
    if old(HIBERNATION) == Some("on") && old(FENCED) == Some(ALL_INSTANCES) {
        annotations.insert(FENCED.into(), "[]".into());
    }
    metadata.annotations = Some(annotations);
    pass.keep(json::to_value(&Cluster::new(metadata, spec)))?;

    let Some(live) = live else { return Ok(health::starting()) };
    let state = state::of(pass, &live, wanted, version, instances);
    Ok(match missing {
        Some(extension) if state.phase == Phase::Ready => extensions::too_late(pass.name, extension),
        _ => State { message: state.message + &disks.remark, ..state },
    })
}

/// The options for creating the database. The operator uses them once, so a live Cluster gets no more extensions.
fn initdb(database: &str, live: Option<&ClusterSpec>, extensions: &[String]) -> InitDb {
    InitDb {
        database: OWNER.into(),
        owner: OWNER.into(),
        secret: LocalObjectReference { name: names::postgres_secret(database) },
        data_checksums: true,
        locale_collate: "C.UTF-8".into(),
        locale_c_type: "C.UTF-8".into(),
        post_init_application_sql: match live {
            Some(live) => live.bootstrap.initdb.post_init_application_sql.clone(),
            None => extensions.iter().map(|name| extensions::statement(name)).collect(),
        },
    }
}

/// Fails if a name that the operator needs is taken. It takes over the Role and the ServiceAccount of a Cluster's name,
/// and creates the Services `NAME-r` and `NAME-ro`.
fn check_names(pass: &Pass<'_>) -> Result<(), State> {
    let name = pass.name;
    if [ROLE, CONSOLE_ROLE, FORWARDER, "bko-developer"].contains(&name) {
        return Err(name_taken("Role", name));
    } else if name == "default" {
        return Err(name_taken("ServiceAccount", name));
    }
    ["r", "ro"].iter().try_for_each(|suffix| network::check_service(pass, &format!("{name}-{suffix}")))
}

/// PostgreSQL's settings. The write-ahead log is sized for the granted `disk`, because a larger one may be refused.
fn settings(wanted: &Wanted, disk: i128, live: Option<&ClusterSpec>, extensions: &[String]) -> Postgresql {
    let granted = Wanted { image: String::new(), storage: Some(disk), ..*wanted };
    let mut parameters = BTreeMap::from(parameters(&granted).map(|(name, value)| (name.to_owned(), value)));
    // The operator would keep 512MB on any disk.
    parameters.insert("wal_keep_size".into(), format!("{}MB", (disk / MI / 8).min(512)));
    if extensions.iter().any(|name| name == extensions::STATEMENTS) {
        // A Cluster that runs without the setting would be restarted for it.
        let track = live.map_or(Some("top"), |live| live.postgresql.parameters.get(TRACK).map(String::as_str));
        parameters.extend(track.map(|value| (TRACK.to_owned(), value.to_owned())));
    }
    Postgresql { parameters }
}

/// Creates or updates the policies that let the instances talk to clients, each other, the operator and the API server.
fn keep_policies(pass: &mut Pass<'_>) -> Result<(), State> {
    let instances = peer(None, &[(label::POSTGRES, pass.name)]);
    let operator = traffic::peer_outside(label::APP, &[("app.kubernetes.io/name", "cloudnative-pg")]);
    let status = traffic::ingress_rule(vec![instances.clone(), operator], STATUS_PORT);
    let ingress = vec![network::client_rule(pass, PORT, true), status];
    let replication = NetworkPolicyEgressRule { to: Some(vec![instances]), ports: None };
    // No policy can name the API server's address, so its usual ports are open to all addresses.
    let api_server = NetworkPolicyEgressRule { to: None, ports: Some(vec![tcp_port(443), tcp_port(6443)]) };
    let egress = vec![replication, traffic::dns_rule(&pass.config.dns_peers), api_server];
    network::keep_policies(pass, ingress, egress)
}

/// Deletes the Cluster if `deletes_data` is set. Otherwise hibernates it, which stops the servers and keeps the disks.
/// One that stays unhealthy never hibernates, and is fenced instead. Returns whether the database may go.
pub(super) fn remove(pass: &mut Pass<'_>, deletes_data: bool) -> bool {
    let Ok(Some(cluster)) = pass.own(KIND, pass.name) else { return true };
    if deletes_data {
        pass.delete(KIND, pass.name);
        return true;
    }
    // The operator stops no server that it cannot reach, so the Cluster becomes the owner of the policies.
    let owner = owner::reference(API_VERSION, KIND, pass.name, Live(cluster).uid().unwrap_or_default());
    for name in network::policy_names(pass) {
        let Ok(Some(policy)) = pass.own("NetworkPolicy", &name) else { continue };
        let mut adopted = policy.clone();
        adopted["metadata"]["ownerReferences"] = json::to_value(&[&owner]);
        if adopted != *policy {
            pass.write(Write::Update(adopted));
        }
    }
    let is_unhealthy = cluster["status"]["phase"].as_str().is_some_and(|phase| phase != HEALTHY);
    let deleted_at = pass.metadata.deletion_timestamp.as_ref();
    let is_overdue = deleted_at.is_none_or(|time| pass.now.duration_since(time.0) > HIBERNATION_TIMEOUT);
    let mut stopped = cluster.clone();
    live::annotate(&mut stopped, HIBERNATION, Some("on".into()));
    if is_unhealthy && is_overdue {
        live::annotate(&mut stopped, FENCED, Some(ALL_INSTANCES.into()));
    }
    if stopped != *cluster {
        // Without its hash, the Cluster is updated by a later database of this name, which wakes it.
        live::annotate(&mut stopped, annotation::HASH, Some(String::new()));
        pass.write(Write::Update(stopped));
    }
    !is_unhealthy || is_overdue
}
