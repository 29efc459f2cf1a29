//! Deletes a volume, and on request its data. Shell.
//!
//! Only the controller may delete a claim, and it does so for a Volume with the annotation [`ERASE`]. The claim of a
//! volume that was deleted earlier gets a Volume again for that moment.

use std::collections::BTreeSet;

use bko_apps_core::api::{App, DataBackups, Release, Volume, VolumeSpec, label};
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::deletion::{Deletion, ERASE, ERASED, erase_request};
use bko_apps_core::project;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, PostParams};

use crate::data::ops::deleted;
use crate::data::ops::deletion::Target;
use crate::data::ops::objects::annotate;
use crate::ops::context::{Context, Outcome, ask, ready, refused, until};
use crate::ops::version;

/// Deletes a volume that nothing mounts, or the claim that a deleted one has left. Returns what it has done.
pub(crate) async fn delete(ctx: &Context, name: &str, delete_data: bool) -> Outcome<Deletion> {
    let app = ctx.app().await?;
    let deletion = Target::read(ctx, DataKind::Volume, name).await?.plan(delete_data)?;
    let volume = ctx.get::<Volume>(name).await?;
    refuse_mounted(&app, name, volume.as_ref())?;
    if !deletion.deletes_data {
        return remove(ctx, name).await.map(|()| deletion);
    }
    refuse_live(ctx, &app, name).await?;
    let request = erase_request(&app);
    match &volume {
        Some(volume) => {
            version::check(ctx, volume)?;
            annotate(ctx, DataKind::Volume, name, ERASE, Some(&request)).await?;
        }
        None => adopt_claim(ctx, name, request).await?,
    }
    let is_erased =
        |volume: &Volume| volume.status.as_ref().is_some_and(|status| ready(&status.conditions).0 == ERASED);
    let erased = until(|| async { Ok(ctx.get::<Volume>(name).await?.filter(is_erased)) }).await;
    if erased.is_err() && volume.is_some() {
        // A controller that returns later must not delete the data of a volume that is still listed.
        annotate(ctx, DataKind::Volume, name, ERASE, None).await?;
    } else {
        remove(&ctx.based_on(None), name).await?;
    }
    erased.map(|_| deletion).map_err(|failure| failure.hint("check that the controller is running, and try again"))
}

async fn remove(ctx: &Context, name: &str) -> Outcome {
    version::delete::<Volume>(ctx, &format!("delete volume {name}"), name, DeleteParams::default()).await
}

fn refuse_mounted(app: &App, name: &str, volume: Option<&Volume>) -> Outcome {
    let running = volume.and_then(|volume| volume.status.as_ref()).into_iter().flat_map(|status| &status.mounted_by);
    let mounting = app.spec.processes.iter().filter(|(_, of)| of.volumes.iter().any(|mount| mount.name == name));
    let users = BTreeSet::from_iter(running.chain(mounting.map(|(process, _)| process)).map(String::as_str));
    if users.is_empty() {
        return Ok(());
    }
    let failure = refused(format!("volume {name} is mounted by {}", Vec::from_iter(users).join(", ")));
    Err(failure.hint("unmount it in the dashboard, or remove it from shpyrd.yaml and deploy"))
}

/// The app returns to its live release if the next one fails, so the data that this release mounts must stay.
async fn refuse_live(ctx: &Context, app: &App, name: &str) -> Outcome {
    let Some(number) = app.status.as_ref().and_then(|status| status.live_release) else { return Ok(()) };
    let live = ctx.get::<Release>(&project::release(&ctx.name, number)).await?;
    let mut mounts =
        live.iter().flat_map(|release| release.spec.processes.values()).flat_map(|process| &process.volumes);
    if mounts.all(|mount| mount.name != name) {
        return Ok(());
    }
    let failure = refused(format!("volume {name} is still mounted by the live release, v{number}"));
    Err(failure.hint("wait until a release without it is live"))
}

/// Creates a Volume that asks for the deletion of the kept claim with its name.
async fn adopt_claim(ctx: &Context, name: &str, request: String) -> Outcome {
    let claim = deleted::claim_of(ctx, DataKind::Volume, name).await?.ok_or_else(|| super::absent(name))?;
    let backups = Some(DataBackups { enabled: Some(false), ..DataBackups::default() });
    let mut volume = Volume::new(name, VolumeSpec { size: claim.size, backups, ..VolumeSpec::default() });
    volume.labels_mut().insert(label::APP.into(), ctx.name.clone());
    volume.annotations_mut().insert(ERASE.into(), request);
    let (api, params) = (ctx.api::<Volume>(), PostParams::default());
    ask(format!("adopt the kept claim of volume {name}"), api.create(&params, &volume)).await.map(drop)
}
