//! The volumes of an app. Shell.

pub(crate) mod shell;

use std::collections::BTreeSet;

use bko_apps_core::api::{AppSpec, DeletionPolicy, Volume, VolumePhase, VolumeSpec, label};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::{quantity, validate};
use bko_base::dns;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use serde_json::json;

use super::{disk_limit, safety};
use crate::ops::context::{Context, Outcome, Reason, ask, because, ready, refused, unless, until, usage};
use crate::ops::update::retry_on_conflict;
use crate::ops::version;

/// All of them.
pub(crate) async fn list(ctx: &Context) -> Outcome<Vec<Volume>> {
    ctx.app().await?;
    ctx.list("").await
}

/// Makes a volume. With `wait`, it is returned once the controller has seen it.
pub(crate) async fn create(ctx: &Context, name: &str, spec: VolumeSpec, wait: bool) -> Outcome<Volume> {
    let app = ctx.app().await?;
    validate::name(name).map_err(usage)?;
    let mut volume = Volume::new(name, spec);
    volume.labels_mut().insert(label::APP.into(), ctx.name.clone());
    let volume = ask(format!("create volume {name}"), ctx.api().create(&PostParams::default(), &volume)).await?;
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

/// Refuses what is not the size of a disk.
pub(crate) fn check_size(field: &str, text: &str) -> Outcome {
    let is_size = text.len() <= 32 && quantity::millis(text).is_some_and(|size| size > 0);
    if is_size { Ok(()) } else { Err(usage(format!("{field}: expected a size, such as 1Gi"))) }
}

fn check_growth(name: &str, old: &str, new: &str) -> Outcome {
    if quantity::millis(new) >= quantity::millis(old) {
        Ok(())
    } else if new.ends_with(|last: char| last.is_ascii_digit()) {
        Err(usage(format!("size: {new} has no unit, so it means bytes"))
            .hint(format!("add one, as in {new}Mi or {new}Gi")))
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

/// Deletes a volume that nothing mounts. Returns whether its claim is kept.
pub(crate) async fn delete(ctx: &Context, name: &str) -> Outcome<bool> {
    let (app, volume) = (ctx.app().await?, get(ctx, name).await?);
    let mut users = BTreeSet::from_iter(volume.status.unwrap_or_default().mounted_by);
    let mounting = app.spec.processes.into_iter().filter(|(_, of)| of.volumes.iter().any(|mount| mount.name == name));
    users.extend(mounting.map(|(process, _)| process));
    if !users.is_empty() {
        let failure = refused(format!("volume {name} is mounted by {}", Vec::from_iter(users).join(", ")));
        return Err(failure.hint("unmount it in the dashboard, or remove it from shpyrd.yaml and deploy"));
    }
    version::delete::<Volume>(ctx, &format!("delete volume {name}"), name, DeleteParams::default()).await?;
    Ok(volume.spec.deletion_policy == DeletionPolicy::Retain)
}

pub(crate) async fn get(ctx: &Context, name: &str) -> Outcome<Volume> {
    // Other text could lead to another path of the API server.
    let volume = if dns::is_name(name) { ctx.get(name).await? } else { None };
    let none = || because(Reason::NotFound, format!("volume \"{name}\" does not exist"));
    volume.ok_or_else(|| none().hint("see `bko-install app volumes list`"))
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
        let error = |new: &str| check_growth("data", "1Gi", new).err().map(|failure| failure.into_problem().error);
        assert_eq!(error("200").unwrap(), "size: 200 has no unit, so it means bytes");
        assert_eq!(error("200Mi").unwrap(), "volume data has the size 1Gi, and cannot shrink");
        assert_eq!(["1024Mi", "2147483648"].map(error), [None, None]);
    }
}
