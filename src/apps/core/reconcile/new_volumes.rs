//! Makes the Volumes that the App asks for and mounts. They have no owner, since their data outlives the App.

use super::Write;
use super::context::{Pass, Step, Stop};
use crate::api::{AccessMode, Volume, VolumeRequest, VolumeSpec, label};
use crate::validate;

/// Ends the pass if one is missing, so that no release finds it so.
pub(super) fn provide(pass: &Pass<'_>) -> Step {
    let spec = &pass.app.spec;
    // The fault is told where the whole spec is checked.
    if validate::volumes::check(spec).is_err() {
        return Ok(());
    }
    // One that nothing mounts can be deleted, and must not come back.
    let is_mounted = |name: &str| spec.processes.values().flat_map(|one| &one.volumes).any(|mount| mount.name == name);
    let exists = |name: &str| pass.observed.volumes.iter().any(|one| one.metadata.name.as_deref() == Some(name));
    let missing = spec.volumes.iter().filter(|(name, _)| is_mounted(name) && !exists(name));
    let writes = Vec::from_iter(missing.map(|(name, request)| Write::create(&volume(pass, name, request))));
    if writes.is_empty() { Ok(()) } else { Err(Stop::Change(writes)) }
}

fn volume(pass: &Pass<'_>, name: &str, request: &VolumeRequest) -> Volume {
    let VolumeRequest { size, storage_class, shared, .. } = request.clone();
    let access_mode = if shared { AccessMode::ReadWriteMany } else { AccessMode::ReadWriteOnce };
    let mut volume = Volume::new(name, VolumeSpec { size, storage_class, access_mode, ..VolumeSpec::default() });
    volume.metadata.namespace.clone_from(&pass.app.metadata.namespace);
    volume.metadata.labels = Some([(label::APP.into(), pass.name.into())].into());
    volume
}
