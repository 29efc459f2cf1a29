//! A daemon that trusts only clients of its own: `identity.dataPath: project`.
//!
//! In: a project, the seeds, its daemon's objects. Out: the daemon with its authorities, and the
//! seed whose certificates a running daemon accepts. IO: none.

use bko_core::certificate::derived::{DeriveError, Seed};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{DownwardAPIVolumeFile, ObjectFieldSelector};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{TEMPLATE_HASH, template_hash};
use crate::cached::Metadata;

/// Annotation of the pod with the authorities of its clients; mounted beside `buildkitd.toml`.
pub const CLIENT_CA: &str = "buildkit-operator.socialgouv.github.io/client-ca.pem";

/// Label of the pod with the ids of their seeds.
pub(crate) const SEEDS: &str = "buildkit-operator.socialgouv.github.io/client-seeds";

/// In a folder of its own: the daemon believes every file directly in `/etc/buildkit` of registries.
const FILE: &str = "clients/ca.pem";

/// What an authority is derived for. Forks and clones are projects of their own. The uid keeps a
/// deleted project's certificates out of a new one with the same key.
pub fn scope(project: &ObjectMeta) -> String {
    format!("{}/{}", project.name.as_deref().unwrap_or_default(), project.uid.as_deref().unwrap_or_default())
}

/// The value of [`SEEDS`].
pub fn ids(seeds: &[Seed]) -> String {
    seeds.iter().map(Seed::id).collect::<Vec<_>>().join(".")
}

/// The seeds that a pod was made with; `None` if it trusts the shared authority.
pub fn trusted(pod: &ObjectMeta) -> Option<&str> {
    pod.labels.as_ref()?.get(SEEDS).map(String::as_str)
}

/// The first seed among those that a pod [trusts](trusted). The pod decides, because a busy daemon keeps what it began
/// with.
pub fn signer<'a>(seeds: &'a [Seed], trusted: &str) -> Option<&'a Seed> {
    seeds.iter().find(|seed| trusted.split('.').any(|id| id == seed.id()))
}

/// Whether a pod was made at an earlier stage of these seeds' rotation.
pub fn lags(seeds: &[Seed], pod: &ObjectMeta) -> bool {
    trusted(pod).is_some_and(|trusted| signer(seeds, trusted).is_some() && trusted != ids(seeds))
}

/// Whether a pod accepts other clients than it should.
pub fn differs(pod: &Metadata, desired: &StatefulSet) -> bool {
    pod.labels.client_seeds.as_deref()
        != desired.spec.as_ref().and_then(|spec| trusted(spec.template.metadata.as_ref()?))
}

/// Makes a daemon trust its project's authorities instead of the shared one.
///
/// # Errors
/// See [`DeriveError`].
pub fn confine(set: &mut StatefulSet, project: &ObjectMeta, seeds: &[Seed]) -> Result<(), DeriveError> {
    let scope = scope(project);
    let authorities = seeds.iter().map(|seed| seed.authority(&scope)).collect::<Result<String, _>>()?;
    let template = &mut set.spec.get_or_insert_default().template;
    let metadata = template.metadata.get_or_insert_default();
    metadata.annotations.get_or_insert_default().insert(CLIENT_CA.to_owned(), authorities);
    metadata.labels.get_or_insert_default().insert(SEEDS.to_owned(), ids(seeds));
    let pod = template.spec.get_or_insert_default();
    let arguments = pod.containers.iter_mut().filter_map(|container| container.args.as_mut()).flatten();
    if let Some(path) = arguments.skip_while(|argument| *argument != "--tlscacert").nth(1) {
        *path = format!("/etc/buildkit/{FILE}");
    }
    for volume in pod.volumes.iter_mut().flatten().filter(|volume| volume.name == "config") {
        let field_path = format!("metadata.annotations['{CLIENT_CA}']");
        volume.downward_api.get_or_insert_default().items.get_or_insert_default().push(DownwardAPIVolumeFile {
            path: FILE.to_owned(),
            field_ref: Some(ObjectFieldSelector { field_path, ..ObjectFieldSelector::default() }),
            ..DownwardAPIVolumeFile::default()
        });
    }
    set.metadata.annotations.get_or_insert_default().insert(TEMPLATE_HASH.to_owned(), template_hash(template));
    Ok(())
}
