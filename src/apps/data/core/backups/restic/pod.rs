//! Builds the Jobs that back up, restore or read a volume, a bucket or a Redis with restic.
//!
//! In: a pass over a backup source, and the order for the Job's steps. Out: a Job or its network policy. IO: none.
//!
//! The *trusted* Job runs in the namespace of backups, and alone has access to the backup location. Only a pod of the
//! project can mount a claim, so a *client* Job runs there when needed, and reaches the backups via the trusted one.

use bko_apps_core::api::{API_VERSION, label};
use bko_apps_core::backup_source::Details;
use bko_apps_core::private_images::add_pull_secrets;
use bko_workload::fields::MetadataExt as _;
use bko_workload::parts::{self, empty_dir, mount, read_only_mount, secret_volume};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Container, PodSpec, ResourceRequirements, Volume};
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicySpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};

use super::claim::{self, Access};
use super::pass::ResticPass;
use super::site::Site;
use crate::dump::job::WORK;
use crate::job_failure::Failure;
use crate::jobs::pod;
use crate::names::{BACKUP_NAMESPACE, DUMP_OF, MANAGED_BY};
use crate::restic::Kind;
use crate::restic::job::{ACCESS, ORDER, Order, PORT, SCRATCH, SECRETS};
use crate::{location, redis};

/// The label that holds a Job's [`Purpose`].
pub(super) const PURPOSE: &str = "shpyrd.io/purpose";
/// The step of a client Job that reads a volume for a backup.
pub(super) const SAVE: &str = "save";
const FETCH_DEADLINE_SECONDS: i64 = 3600;

/// What a Job is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose<'a> {
    Backup,
    Restore,
    /// Reading single files from a backup. Holds the token of the request.
    Fetch(&'a str),
}

impl Purpose<'_> {
    /// The value of the label [`PURPOSE`].
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Restore => "restore",
            Self::Fetch(_) => "fetch",
        }
    }

    /// The main step of the client Job. `None` if the trusted Job reaches the data over the network, and needs none.
    pub(super) fn client_step(self, kind: Kind) -> Option<&'static str> {
        match (self, kind) {
            (Self::Backup, Kind::Volume) => Some(SAVE),
            (Self::Restore, Kind::Volume | Kind::Redis) => Some("fill"),
            (Self::Backup, Kind::Bucket | Kind::Redis) | (Self::Restore, Kind::Bucket) => None,
            (Self::Fetch(_), Kind::Volume | Kind::Bucket | Kind::Redis) => Some("wait"),
        }
    }

    fn deadline_seconds(self) -> i64 {
        if matches!(self, Self::Fetch(_)) { FETCH_DEADLINE_SECONDS } else { pod::DEADLINE_SECONDS }
    }
}

/// Builds the trusted Job, which runs in the namespace of backups and alone has access to the backup location.
pub(super) fn trusted_job(
    pass: &ResticPass<'_>,
    purpose: Purpose<'_>,
    name: &str,
    order: &Order,
) -> Result<Job, Failure> {
    let (config, source, resources) = (pass.config, pass.source, pod::default_resources());
    let has_client = purpose.client_step(pass.method.kind).is_some();
    let step = match purpose {
        Purpose::Backup => "back-up",
        Purpose::Restore if !has_client => "load",
        Purpose::Restore | Purpose::Fetch(_) => "serve",
    };
    let mut main = container(step, &config.backup.rclone_image, order, &resources);
    main.readiness_probe = has_client.then(|| pod::tcp_probe(PORT, 1));

    let mut init = vec![pod::install_agent(config, &resources)];
    let mut volumes = volumes(name, pass.method.kind, step);
    if step != "serve" {
        // This step copies restic to where the main step, which runs in the image of rclone, finds it.
        let bring = container("bring", &config.backup.restic_image, &Order::default(), &resources);
        init.push(Container { volume_mounts: Some(vec![mount("work", WORK), mount("scratch", SCRATCH)]), ..bring });
    }
    if let (Details::Redis(store), Purpose::Backup) = (&source.details, purpose) {
        let image = redis::image(&store.spec, config).map_err(|state| Failure::other(state.message))?;
        let (kind, address, engine) = (order.kind, order.address.clone(), redis::engine(&store.spec).into());
        let mut take = container("take", &image, &Order { kind, address, engine, ..Order::default() }, &resources);
        // The step that connects to the project's server gets that server's password, and no key.
        for mount in take.volume_mounts.iter_mut().flatten().filter(|mount| mount.mount_path == SECRETS) {
            mount.name = "access".into();
        }
        volumes.push(pod::secret_files("access", name, &[(ACCESS, ACCESS)]));
        init.push(take);
    }

    let mut spec = pod::spec(config, init, vec![main], volumes);
    if !order.empties {
        location::grant_access(&mut spec, &[step], &config.backup);
    }
    let mut metadata = metadata(pass, purpose, BACKUP_NAMESPACE, name);
    metadata.set_label(DUMP_OF, source.namespace());
    Ok(pod::job(metadata, spec, purpose.deadline_seconds(), Some(pod::TTL_SECONDS)))
}

/// The Job in the project. With `from_snapshot`, a backup reads a snapshot of the claim that has the Job's name.
pub(super) fn client_job(
    pass: &ResticPass<'_>,
    site: &Site,
    purpose: Purpose<'_>,
    (name, from_snapshot): (&str, bool),
    order: &Order,
) -> Result<Job, Failure> {
    let source = pass.source;
    let mut metadata = metadata(pass, purpose, source.namespace(), name);
    let uid = source.metadata.uid.as_deref().unwrap_or_default();
    let owner = bko_workload::owner::reference(API_VERSION, source.kind.name(), source.name(), uid);
    metadata.owner_references = Some(vec![OwnerReference { controller: Some(true), ..owner }]);

    let mut spec = client_pod(pass, name, purpose.client_step(pass.method.kind).unwrap_or_default(), site, order);
    match purpose {
        Purpose::Backup if from_snapshot => claim::attach(&mut spec, pass, site, Access::ReadSnapshot(&metadata))?,
        Purpose::Backup => claim::attach(&mut spec, pass, site, Access::Read)?,
        Purpose::Restore => claim::attach(&mut spec, pass, site, Access::Write)?,
        // The command line finds the container by this label and this name.
        Purpose::Fetch(token) => {
            metadata.set_label(label::FETCH, token);
            spec.containers[0].name = "fetch".into();
        }
    }
    Ok(pod::job(metadata, spec, purpose.deadline_seconds(), None))
}

/// The policy that lets a client Job reach the trusted Job of the same source, and no other pod of that namespace.
pub(super) fn client_policy(pass: &ResticPass<'_>, client: &Job) -> NetworkPolicy {
    let tag = pass.tag();
    let labels = [(label::DATA, tag.as_str())];
    let to = Some(vec![parts::peer(Some(BACKUP_NAMESPACE), &labels)]);
    let spec = NetworkPolicySpec {
        pod_selector: Some(parts::selector(&labels)),
        policy_types: Some(vec!["Egress".into()]),
        egress: Some(vec![NetworkPolicyEgressRule { to, ports: Some(vec![parts::tcp_port(PORT)]) }]),
        ingress: None,
    };
    NetworkPolicy { metadata: pod::owned_by(client), spec: Some(spec) }
}

/// The pod of a client Job, without the claim.
fn client_pod(pass: &ResticPass<'_>, name: &str, step: &str, site: &Site, order: &Order) -> PodSpec {
    let (config, resources) = (pass.config, site.resources());
    let init = vec![pod::install_agent(config, &resources)];
    let main = vec![container(step, &config.backup.restic_image, order, &resources)];
    let mut spec = pod::spec(config, init, main, volumes(name, pass.method.kind, step));
    // With a group, the kubelet would change the group and the mode of files that are only read.
    spec.security_context.get_or_insert_default().fs_group = None;
    add_pull_secrets(&mut spec, config);
    spec
}

fn metadata(pass: &ResticPass<'_>, purpose: Purpose<'_>, namespace: &str, name: &str) -> ObjectMeta {
    let tag = pass.tag();
    let labels = [(label::DATA, tag.as_str()), (PURPOSE, purpose.label()), (label::MANAGED_BY, MANAGED_BY)];
    parts::metadata(namespace, name, &labels)
}

fn volumes(secret: &str, kind: Kind, step: &str) -> Vec<Volume> {
    // The file of a Redis is as large as its memory allows. Copies of SQLite databases are as large as their volume
    // allows, and the step `save`, which makes them, leaves enough of the node's disk free.
    let size_limit = if kind == Kind::Redis || step == SAVE { None } else { Some("20Gi") };
    vec![empty_dir("work", None), empty_dir("scratch", size_limit), secret_volume("secrets", secret)]
}

fn container(step: &str, image: &str, order: &Order, resources: &ResourceRequirements) -> Container {
    let mounts = vec![read_only_mount("work", WORK), mount("scratch", SCRATCH), read_only_mount("secrets", SECRETS)];
    let mut env = vec![pod::order_variable(ORDER, order)];
    env.extend(location::recipient_variable(&order.place));
    Container { env: Some(env), volume_mounts: Some(mounts), ..pod::agent_step("restic", step, image, resources) }
}
