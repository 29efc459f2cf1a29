//! Finds the volume or add-on that a claim belongs to, and explains why a claim has stopped its app. Pure.

use std::collections::BTreeMap;

use bko_base::names::FOLDER_PROVISIONERS;
use bko_base::quantity::size;
use bko_workload::fields::MetadataExt as _;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::api::label;
use crate::bindings::AddonKind;
use crate::data_kind::DataKind;
use crate::disk::Stop;
use crate::project;

/// The reason of `Ready` while an App has the annotation [`crate::disk::STOPPED`].
pub const STOPPED_FOR_DISK: &str = "StoppedForDisk";

/// The labels that name the owner of a claim or a pod.
pub const OWNER_LABELS: [(&str, DataKind); 5] = [
    (label::VOLUME, DataKind::Volume),
    (label::POSTGRES, DataKind::Postgres),
    ("cnpg.io/cluster", DataKind::Postgres),
    (label::MARIADB, DataKind::MariaDb),
    (label::REDIS, DataKind::Redis),
];

/// Whether a claim is a folder of a node's disk. Kubernetes neither enforces its size nor lets that be changed, so the
/// size in its owner's spec is the only one that counts.
pub fn is_folder(claim: &PersistentVolumeClaim) -> bool {
    let provisioner = claim.metadata.annotation("volume.kubernetes.io/storage-provisioner");
    provisioner.is_some_and(|name| FOLDER_PROVISIONERS.contains(&name))
}

/// Whether a claim has never had a disk and is to get no data from a snapshot, so that it holds nothing.
pub fn is_unbound(claim: &PersistentVolumeClaim) -> bool {
    let is_pending = claim.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Pending"));
    let mut specs = claim.spec.iter().filter(|spec| spec.data_source.is_none() && spec.data_source_ref.is_none());
    is_pending && specs.any(|spec| spec.volume_name.is_none())
}

/// Whether an earlier Volume has left this unbound claim. The controller replaces it, since its class cannot change.
pub fn is_leftover(claim: &PersistentVolumeClaim, volume: &ObjectMeta) -> bool {
    let times = claim.metadata.creation_timestamp.as_ref().zip(volume.creation_timestamp.as_ref());
    let is_older = times.is_some_and(|(of_claim, of_volume)| of_claim.0 < of_volume.0);
    is_older && is_unbound(claim) && claim.metadata.label(label::VOLUME).is_some()
}

/// The volume or add-on that these labels name.
pub fn owner_by_labels(labels: &BTreeMap<String, String>) -> Option<(DataKind, &str)> {
    OWNER_LABELS.into_iter().find_map(|(key, kind)| Some((kind, labels.get(key)?.as_str())))
}

/// The volume or add-on that would have a claim of this name.
pub fn owner_by_name(claim: &str) -> Option<(DataKind, &str)> {
    if let Some(volume) = claim.strip_prefix(&project::claim("")) {
        return Some((DataKind::Volume, volume));
    }
    let mut servers = AddonKind::ALL.into_iter().filter(|kind| kind.has_server());
    servers.find_map(|kind| Some((DataKind::from(kind), claim.strip_prefix(&kind.claim(""))?))).or_else(|| {
        // CloudNativePG numbers the claims of a Cluster.
        let (cluster, number) = claim.rsplit_once('-')?;
        number.parse::<u32>().is_ok().then_some((DataKind::Postgres, cluster))
    })
}

/// The command with which a person can reduce the data of a volume or an add-on.
pub fn cleanup_command(app: &str, kind: DataKind, name: &str) -> String {
    if kind == DataKind::ObjectBucket {
        return format!("bko-install app bucket update {name} --retention-days DAYS -a {app}");
    }
    format!("bko-install app {} {} {name} -a {app}", kind.verb(), kind.row().client_verb)
}

/// Why an app is stopped.
pub fn stop_message(Stop { claim, .. }: &Stop) -> String {
    let (noun, name) = match owner_by_name(&claim.name) {
        Some((kind, name)) => (kind.row().noun, name),
        None => ("claim", claim.name.as_str()),
    };
    let limit = match claim.size_bytes.map(size) {
        Some(limit) if claim.exceeds_size() => format!("beyond its size of {limit}"),
        Some(limit) => format!("although the disk cannot hold its size of {limit}"),
        None => "beyond its size".to_owned(),
    };
    format!(
        "the app was stopped because the server's disk was nearly full and its {noun} \"{name}\" had grown to \
             {}, {limit}",
        size(claim.used_bytes)
    )
}

/// The commands that bring a stopped app back.
pub fn stop_hint(app: &str, Stop { claim, .. }: &Stop) -> String {
    let then = "the app then starts automatically, and pending deploys and changes continue";
    let Some((kind, name)) = owner_by_name(&claim.name) else {
        return format!("free up disk space (see `bko-install cluster usage`); {then}");
    };
    let resize = match kind.addon() {
        None => format!("bko-install app volumes resize {name} SIZE -a {app}"),
        Some(addon) => format!("bko-install app {} update {name} --storage SIZE -a {app}", addon.verb()),
    };
    let cleanup = cleanup_command(app, kind, name);
    format!("delete data with `{cleanup}`, or raise the size with `{resize}` if disk and quota allow it; {then}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::Claim;

    #[test]
    fn a_stop_names_the_owner_of_the_claim_and_its_commands() {
        for (claim, parts) in [
            ("vol-data-2", ["volume \"data-2\"", "volumes shell data-2 -a shop", "volumes resize data-2 SIZE"]),
            ("postgres-db", ["database \"db\"", "pg psql db -a shop", "pg update db --storage SIZE"]),
            ("db-2", ["database \"db\"", "pg psql db -a shop", "pg update db --storage SIZE"]),
            ("redis-jobs", ["\"jobs\"", "redis cli jobs -a shop", "redis update jobs --storage SIZE"]),
            ("own", ["claim \"own\"", "cluster usage", "grown to 3.0 GiB, beyond its size of 1.0 GiB"]),
        ] {
            let claim =
                Claim { name: claim.into(), used_bytes: 3 << 30, size_bytes: Some(1 << 30), ..Claim::default() };
            let stop = Stop { claim, ..Stop::default() };
            let text = format!("{}; {}", stop_message(&stop), stop_hint("shop", &stop));
            assert!(parts.iter().all(|part| text.contains(part)), "{text}");
        }
    }

    #[test]
    fn a_stop_within_the_size_is_explained_by_the_disk() {
        let claim = Claim { used_bytes: 3 << 30, size_bytes: Some(500 << 30), ..Claim::default() };
        let text = stop_message(&Stop { claim, ..Stop::default() });
        assert!(text.ends_with("3.0 GiB, although the disk cannot hold its size of 500.0 GiB"), "{text}");
    }
}
