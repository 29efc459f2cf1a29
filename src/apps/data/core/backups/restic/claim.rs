//! Attaches the claim of a volume or a Redis to the pod that backs it up or restores it.
//!
//! In: a pod's spec, and what was observed of the project. Out: the spec with its mount, node and user. IO: none.

use bko_apps_core::api::AccessMode;
use bko_apps_core::backup_source::{BackupSource, Details};
use bko_apps_core::render::as_owner_of;
use bko_workload::fields::MetadataExt as _;
use bko_workload::parts::{claim_volume, mount};
use k8s_openapi::api::core::v1::{
    Affinity, NodeAffinity, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, PodSpec, PreferredSchedulingTerm,
    VolumeMount,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::last_user::LastUser;
use super::pass::ResticPass;
use super::site::Site;
use super::snapshot;
use crate::job_failure::Failure;
use crate::jobs::pod::USER;
use crate::restic::Kind;
use crate::restic::job::DATA;

const VOLUME: &str = "data";

/// How a pod uses the claim.
#[derive(Clone, Copy)]
pub(super) enum Access<'a> {
    /// The pod reads the claim itself, while the app may be writing.
    Read,
    /// The pod reads a temporary copy, made from the snapshot that belongs to the Job with this metadata.
    ReadSnapshot(&'a ObjectMeta),
    /// The pod restores files into the claim.
    Write,
}

/// Mounts the claim in the pod's main container. The pod of a volume runs as the user who owns the files.
pub(super) fn attach(pod: &mut PodSpec, pass: &ResticPass<'_>, site: &Site, access: Access<'_>) -> Result<(), Failure> {
    let claim =
        pass.method.observed.claim.as_ref().ok_or_else(|| Failure::other("the volume claim no longer exists"))?;
    let release = site.release(pass.method.observed.app.as_ref()).filter(|_| pass.method.kind == Kind::Volume);
    let volume = if let Access::ReadSnapshot(job) = access {
        snapshot::volume(VOLUME, claim, job)
    } else {
        let node = site.node_of(claim.metadata.name()).filter(|_| !is_shared(pass.source));
        pod.affinity = affinity(node, release.map_or(&[][..], |release| &release.app_image().architectures));
        claim_volume(VOLUME, claim.metadata.name())
    };
    pod.volumes.get_or_insert_default().push(volume);

    let writes = matches!(access, Access::Write);
    let mount = VolumeMount { read_only: Some(!writes), ..mount(VOLUME, DATA) };
    pod.containers[0].volume_mounts.get_or_insert_default().push(mount);
    if writes {
        let security = pod.security_context.get_or_insert_default();
        security.fs_group = Some(USER);
        security.fs_group_change_policy = Some("OnRootMismatch".into());
    }
    let destroyed = site.last_user.filter(|_| pass.method.kind == Kind::Volume).map(LastUser::to_release);
    if let Some(release) = release.or(destroyed.as_ref()) {
        let origin = pass.source.recovery.as_ref().map(|recovery| recovery.from.as_str());
        as_owner_of(pod, release, &Vec::from_iter([pass.source.name()].into_iter().chain(origin)), writes);
    }
    Ok(())
}

/// Whether the source is a volume that several nodes can mount at once.
fn is_shared(source: &BackupSource) -> bool {
    matches!(&source.details, Details::Volume(volume) if volume.spec.access_mode == AccessMode::ReadWriteMany)
}

/// Requires the `node` that has the disk mounted. Without one, it prefers a node that can run the app's image, because
/// a disk that is created for this pod may stay on that node.
fn affinity(node: Option<&str>, architectures: &[String]) -> Option<Affinity> {
    let one_of = |key: &str, values: Vec<String>| {
        Some(vec![NodeSelectorRequirement { key: key.into(), operator: "In".into(), values: Some(values) }])
    };
    let (mut affinity, mut term) = (NodeAffinity::default(), NodeSelectorTerm::default());
    if let Some(node) = node {
        term.match_fields = one_of("metadata.name", vec![node.into()]);
        let required = NodeSelector { node_selector_terms: vec![term] };
        affinity.required_during_scheduling_ignored_during_execution = Some(required);
    } else if architectures.is_empty() {
        return None;
    } else {
        term.match_expressions = one_of("kubernetes.io/arch", architectures.to_vec());
        let preferred = PreferredSchedulingTerm { weight: 100, preference: term };
        affinity.preferred_during_scheduling_ignored_during_execution = Some(vec![preferred]);
    }
    Some(Affinity { node_affinity: Some(affinity), ..Affinity::default() })
}
