//! The volumes of an app. Shell.

pub(crate) mod classes;
pub(crate) mod deletion;
pub(crate) mod shell;
pub(crate) mod switch;

use bko_apps_core::api::{AppSpec, Mount, Volume, VolumePhase, VolumeSpec, label};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::{quantity, validate};
use bko_base::dns;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::json;

use super::{disk_limit, safety};
use crate::ops::context::{Context, Failure, Outcome, Reason, ask, because, ready, unless, until, usage};
use crate::ops::update::retry_on_conflict;
use crate::ops::version;

/// All of them.
pub(crate) async fn list(ctx: &Context) -> Outcome<Vec<Volume>> {
    ctx.app().await?;
    without_copies(ctx).await
}

/// Lists the project's volumes, apart from the temporary copies of rehearsals.
pub(crate) async fn without_copies(ctx: &Context) -> Outcome<Vec<Volume>> {
    ctx.list(&format!("!{}", label::REHEARSAL)).await
}

/// Makes a volume. With `wait`, it is returned once the controller has seen it.
pub(crate) async fn create(ctx: &Context, name: &str, spec: VolumeSpec, wait: bool) -> Outcome<Volume> {
    let app = ctx.app().await?;
    validate::volume_name(name).map_err(usage)?;
    classes::check(ctx, "storageClass", spec.storage_class.as_deref()).await?;
    let mut volume = Volume::new(name, spec);
    volume.labels_mut().insert(label::APP.into(), ctx.name.clone());
    let (volumes, params) = (ctx.api::<Volume>(), PostParams::default());
    let made = ask(format!("create volume {name}"), unless(409, volumes.create(&params, &volume))).await?;
    let taken = || because(Reason::Refused, format!("volume {name} already exists")).hint("choose another name");
    let volume = made.ok_or_else(taken)?;
    if !BackupSource::from(&volume).is_opted_out(Some(&app.spec)) {
        safety::warn_of_new(ctx, &app, DataKind::Volume, name).await;
    }
    if wait { answered(ctx, volume).await } else { Ok(volume) }
}

/// Says so if the volumes that a deploy newly asks for will have no backup.
pub(crate) async fn warn_of_requests(ctx: &Context, spec: &AppSpec) {
    let wanted = Vec::from_iter(spec.volumes.iter().filter(|(_, request)| request.backups != Some(false)));
    if !wanted.is_empty()
        && let Ok(app) = ctx.app().await
    {
        for (name, _) in wanted.into_iter().filter(|(name, _)| !app.spec.volumes.contains_key(*name)) {
            safety::warn_of_new(ctx, &app, DataKind::Volume, name).await;
        }
    }
}

/// Refuses to mount a volume that does not exist, or at a path where the process has another one.
pub(crate) async fn check_mount(ctx: &Context, process: &str, mount: &Mount, unmounted: Option<&str>) -> Outcome {
    get(ctx, &mount.name).await?;
    let mounts = ctx.app().await?.spec.processes.remove(process).unwrap_or_default().volumes;
    let stays = |other: &&Mount| other.name != mount.name && Some(other.name.as_str()) != unmounted;
    let Some(Mount { name, path, .. }) = mounts.iter().filter(stays).find(|other| other.path == mount.path) else {
        return Ok(());
    };
    let hint =
        format!("to replace it in one release, run `bko-install app volumes switch {} --replace {name}`", mount.name);
    Err(usage(format!("{process} already mounts volume {name} at {path}")).hint(hint))
}

/// Refuses what is not the size of a disk.
pub(crate) fn check_size(field: &str, text: &str) -> Outcome {
    quantity::bytes(text, quantity::MI).map(drop).map_err(|fault| usage(format!("{field}: {fault}")))
}

fn check_growth(name: &str, old: &str, new: &str) -> Outcome {
    if quantity::millis(new) >= quantity::millis(old) {
        Ok(())
    } else {
        Err(usage(format!("volume {name} has the size {old}, and cannot shrink")))
    }
}

/// Lets a volume grow. With `wait`, it is returned once the controller has seen that.
pub(crate) async fn resize(ctx: &Context, name: &str, size: &str, wait: bool) -> Outcome<Volume> {
    ctx.app().await?;
    let (volumes, params, what) = (ctx.api::<Volume>(), PatchParams::default(), format!("resize volume {name}"));
    let attempt = || async {
        let old = get(ctx, name).await?;
        version::check(ctx, &old)?;
        check_growth(name, &old.spec.size, size)?;
        disk_limit::check(ctx, (DataKind::Volume, name), &old.spec.size, size).await?;
        let patch =
            Patch::Merge(json!({"metadata": {"resourceVersion": old.resource_version()}, "spec": {"size": size}}));
        ask(&what, unless(409, volumes.patch(name, &params, &patch))).await
    };
    let volume = retry_on_conflict(&what, attempt).await?;
    if wait { answered(ctx, volume).await } else { Ok(volume) }
}

pub(crate) async fn get(ctx: &Context, name: &str) -> Outcome<Volume> {
    // Other text could lead to another path of the API server.
    let volume = if dns::is_name(name) { ctx.get(name).await? } else { None };
    volume.ok_or_else(|| absent(name))
}

/// The failure for a volume that does not exist.
pub(super) fn absent(name: &str) -> Failure {
    because(Reason::NotFound, format!("volume \"{name}\" does not exist")).hint("see `bko-install app volumes list`")
}

/// Waits for the controller, not for the disk: many classes make one only for the first pod.
async fn answered(ctx: &Context, volume: Volume) -> Outcome<Volume> {
    let (name, generation) = (volume.name_any(), volume.metadata.generation);
    let seen = |now: &Volume| now.status.as_ref().is_some_and(|status| status.observed_generation >= generation);
    let volume = until(|| async { Ok(ctx.get(&name).await?.filter(seen)) }).await?;
    if let Some(status) = volume.status.as_ref().filter(|status| status.phase == Some(VolumePhase::Failed)) {
        let (reason, message) = ready(&status.conditions);
        return Err(because(Reason::Refused, format!("volume {name}: {reason}: {message}")));
    }
    Ok(volume)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_unit_is_not_reported_as_shrinking() {
        let error = |new: &str| {
            let checked = check_size("size", new).and_then(|()| check_growth("data", "1Gi", new));
            checked.err().map(|failure| failure.into_problem().error)
        };
        assert!(error("200").unwrap().starts_with("size: expected a number with the unit"));
        assert_eq!(error("200Mi").unwrap(), "volume data has the size 1Gi, and cannot shrink");
        assert_eq!(["1024Mi", "2147483648"].map(error), [None, None]);
    }
}
