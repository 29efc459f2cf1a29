//! What protects data from the release of a deployer: restore points, a rehearsal, and a person if either is missing.
//!
//! A release that cannot have them gets a Rehearsal with objections, so it is held and accepted like any other.

use std::collections::BTreeSet;

use bko_workload::fields::MetadataExt as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::context::Pass;
use super::{bindings, new_images, rehearsals, volume_points};
use crate::api::{Binding, Objection, Release, ReleaseSpec, Volume, VolumePhase};
use crate::backup_source::BackupSource;
use crate::data_kind::DataKind;
use crate::limited;
use crate::validate::RELEASE;
use crate::validate::order::is_stack;

/// How long the release of a restore point is kept. A project cannot delete its backups sooner either.
const RETENTION_SECONDS: i64 = 14 * 24 * 3600;

/// Whether a release is a deployer's, and gets data that is more than a copy.
pub(super) fn apply(pass: &Pass<'_>, spec: &ReleaseSpec, metadata: &ObjectMeta) -> bool {
    // The data of an app that comes from an archive has just come from its backups.
    let status = &pass.status;
    let is_restored = status.restored.is_some() || (status.live_release.is_some() && status.target_release.is_none());
    let is_copy = pass.preview.is_some() || pass.config.drill || is_restored;
    limited::is_marked(metadata) && !is_copy && (!databases(spec).is_empty() || !volumes(pass, spec).is_empty())
}

/// The volumes with a disk that a release writes to, also those that the live release does not mount.
pub(super) fn volumes<'a>(pass: &Pass<'a>, spec: &ReleaseSpec) -> Vec<&'a Volume> {
    let written = BTreeSet::from_iter(spec.processes.values().flat_map(new_images::written));
    let has_disk = |volume: &Volume| volume.status.as_ref().is_some_and(|it| it.phase == Some(VolumePhase::Bound));
    let all = pass.observed.volumes.iter().map(|volume| &**volume);
    all.filter(|volume| has_disk(volume) && written.contains(volume.metadata.name())).collect()
}

fn databases(spec: &ReleaseSpec) -> Vec<(DataKind, &Binding)> {
    let all = spec.bindings.iter().filter_map(|binding| Some((DataKind::from(binding.addon_kind()?), binding)));
    all.filter(|(kind, _)| kind.is_database()).collect()
}

/// Whether a rehearsal must copy all data and start all processes, and not only those of PostgreSQL's migrations.
pub(super) fn needs_whole_app(spec: &ReleaseSpec) -> bool {
    let all = databases(spec);
    all.is_empty() || all.iter().any(|(_, binding)| !rehearsals::is_database(binding)) || is_stack(&spec.processes)
}

/// Why a person must accept a release, whatever its rehearsal finds.
pub(super) fn objections(pass: &Pass<'_>, release: &Release) -> Vec<Objection> {
    if !apply(pass, &release.spec, &release.metadata) {
        return Vec::new();
    }
    let objection = |reason: &str, message: String| Objection { reason: reason.into(), message, fatal: false };
    let lacks = without_point(pass, &release.spec).into_iter();
    let lacks =
        lacks.map(|why| objection("NoRestorePoint", format!("the release gets no restore point, because {why}")));
    let unseen = uncompared(pass, &release.spec).into_iter().map(|data| {
        objection("NotCompared", format!("a rehearsal cannot tell whether the release command drops data in {data}"))
    });
    lacks.chain(unseen).collect()
}

fn without_point(pass: &Pass<'_>, spec: &ReleaseSpec) -> Vec<String> {
    if pass.config.backup.url.is_empty() {
        return vec!["the installation has no backup location".into()];
    }
    let external = databases(spec).into_iter().filter_map(|(kind, binding)| {
        let source = BackupSource::read(kind, &bindings::addon(pass, binding)?.object).ok()?;
        source.is_opted_out(None).then(|| format!("{kind} {} is external and has no backup schedule", binding.name))
    });
    let off = volumes(pass, spec).into_iter().filter(|volume| volume_points::are_backups_off(pass, volume));
    external.chain(off.map(|volume| format!("the backups of volume {} are off", volume.metadata.name()))).collect()
}

/// The data that a new release command may migrate unnoticed, since only PostgreSQL's tables are compared. An app
/// without a database may keep one on a volume.
fn uncompared(pass: &Pass<'_>, spec: &ReleaseSpec) -> Vec<String> {
    let Some(command) = spec.processes.get(RELEASE) else { return Vec::new() };
    let has_run = pass.release(pass.status.live_release).is_some_and(|live| {
        let old = live.spec.processes.get(RELEASE);
        old.is_some_and(|old| old.command == command.command && old.args == command.args)
            && !new_images::is_new(&live.spec, spec, RELEASE)
    });
    if has_run || pass.app.spec.rehearsal.allow_drops {
        return Vec::new();
    }
    let all = databases(spec);
    if all.is_empty() {
        return volumes(pass, spec).iter().map(|volume| format!("volume {}", volume.metadata.name())).collect();
    }
    let others = all.into_iter().filter(|(_, binding)| !rehearsals::is_database(binding));
    others.map(|(kind, binding)| format!("{kind} {}", binding.name)).collect()
}

/// The oldest release that the way back from a deployer's recent release needs: the one that was live before it.
pub(super) fn oldest_needed(pass: &Pass<'_>) -> Option<u32> {
    let is_recent = |release: &Release| {
        let mut times = release.restore_points().iter().filter_map(|point| point.time.as_ref());
        times.any(|time| pass.now.as_second() - time.0.as_second() < RETENTION_SECONDS)
    };
    let all = || pass.releases.iter().copied();
    let first = all().find(|release| limited::is_marked(&release.metadata) && is_recent(release))?.spec.number;
    Some(crate::rollback::previous(all(), Some(first)).map_or(first, |live| live.spec.number))
}
