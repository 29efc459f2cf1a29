//! The wait of a pod for its pull secrets.
//!
//! A node may read a Secret once the API server has noted that a pod of that node names it, and the kubelet may ask
//! sooner. It then pulls without the Secret, is refused, and backs off for ten seconds. For a volume it asks until it has
//! the Secret, and volumes come before the pull. They cost each start a third of a second, so not every pod gets this one.
//!
//! An image that is already on the node does not help. From Kubernetes 1.35, the kubelet pulls it again for a pod that
//! lacks the credentials with which it was pulled.

use bko_workload::parts;
use k8s_openapi::api::core::v1::{
    KeyToPath, PodSpec, ProjectedVolumeSource, SecretProjection, Volume, VolumeProjection,
};

const NAME: &str = "bko-pull";
/// The kubelet skips a volume that no container mounts.
const PATH: &str = "/.bko-pull";
/// No Secret has this key, so the folder stays empty.
const ABSENT: &str = "bko-absent";

pub(super) fn await_secrets(pod: &mut PodSpec) {
    let source = |name: &String| {
        let items = Some(vec![KeyToPath { key: ABSENT.into(), path: name.clone(), mode: None }]);
        let secret = Some(SecretProjection { name: name.clone(), items, optional: Some(true) });
        VolumeProjection { secret, ..VolumeProjection::default() }
    };
    let mut names = Vec::from_iter(pod.image_pull_secrets.iter().flatten().map(|secret| &secret.name));
    // The API server refuses a path that stands twice.
    names.dedup();
    let sources = Some(names.into_iter().map(source).collect());
    let projected = Some(ProjectedVolumeSource { sources, default_mode: None });
    pod.volumes.get_or_insert_default().push(Volume { name: NAME.into(), projected, ..Volume::default() });
    for container in &mut pod.containers {
        container.volume_mounts.get_or_insert_default().push(parts::read_only_mount(NAME, PATH));
    }
}
