//! `app volumes`. Shell.

use bko_apps_core::api::{AccessMode, DeletionPolicy, Volume, VolumePhase, VolumeSpec, label};
use bko_apps_core::{project, quantity, validate};
use clap::Subcommand;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use super::Outcome;
use super::session::{Session, ask, cell, failed, ready, refused, table, until, usage};

#[derive(Subcommand)]
pub(super) enum VolumeVerb {
    /// List volumes
    List,
    /// Make a volume, which processes mount by `volumes` in shpyrd.yaml
    Create {
        /// Its name
        name: String,
        /// Such as 1Gi
        #[arg(long, value_parser = size)]
        size: String,
        /// Its storage class [default: the cluster's]
        #[arg(long, value_name = "C")]
        storage_class: Option<String>,
        /// Let many instances mount it (ReadWriteMany)
        #[arg(long)]
        shared: bool,
        /// Do not wait for the controller
        #[arg(long)]
        no_wait: bool,
    },
    /// Let a volume grow
    Resize {
        /// Its name
        name: String,
        /// Such as 5Gi
        #[arg(value_parser = size)]
        size: String,
        /// Do not wait for the controller
        #[arg(long)]
        no_wait: bool,
    },
    /// Delete a volume that nothing mounts. Its claim, with the data, is kept
    Delete {
        /// Its name
        name: String,
    },
}

fn size(text: &str) -> Result<String, &'static str> {
    quantity::millis(text).filter(|size| *size > 0).map(|_| text.into()).ok_or("want a size, such as 1Gi")
}

pub(super) async fn run(session: &Session, verb: VolumeVerb) -> Outcome {
    let (app, volumes) = (session.app().await?, session.api::<Volume>());
    match verb {
        VolumeVerb::List => {
            let all = session.list::<Volume>("").await?;
            session.cli.show(&all.iter().map(describe).collect(), &rows(&all))
        }
        VolumeVerb::Create { name, size, storage_class, shared, no_wait } => {
            validate::name(&name).map_err(usage)?;
            let access_mode = if shared { AccessMode::ReadWriteMany } else { AccessMode::ReadWriteOnce };
            let mut volume =
                Volume::new(&name, VolumeSpec { size, storage_class, access_mode, ..VolumeSpec::default() });
            volume.labels_mut().insert(label::APP.into(), session.name.clone());
            let volume = ask(format!("create volume {name}"), volumes.create(&PostParams::default(), &volume)).await?;
            answered(session, volume, no_wait).await
        }
        VolumeVerb::Resize { name, size, no_wait } => {
            let has = get(session, &name).await?.spec.size;
            if quantity::millis(&size) < quantity::millis(&has) {
                return Err(usage(format!("volume {name} has {has}, and cannot shrink")));
            }
            let patch = Patch::Merge(json!({"spec": {"size": size}}));
            let volume =
                ask(format!("resize volume {name}"), volumes.patch(&name, &PatchParams::default(), &patch)).await?;
            answered(session, volume, no_wait).await
        }
        VolumeVerb::Delete { name } => {
            let volume = get(session, &name).await?;
            let mut users = std::collections::BTreeSet::from_iter(volume.status.unwrap_or_default().mounted_by);
            let mounting =
                app.spec.processes.into_iter().filter(|(_, of)| of.volumes.iter().any(|mount| mount.name == name));
            users.extend(mounting.map(|(process, _)| process));
            if !users.is_empty() {
                let failure = refused(format!("volume {name} is mounted by {}", Vec::from_iter(users).join(", ")));
                return Err(failure.hint("take it out of shpyrd.yaml, and deploy"));
            }
            ask(format!("delete volume {name}"), volumes.delete(&name, &DeleteParams::default())).await?;
            let (claim, kept) = (project::claim(&name), volume.spec.deletion_policy == DeletionPolicy::Retain);
            let mut text = format!("Deleted volume {name}.");
            if kept {
                let delete = format!("kubectl -n {} delete pvc {claim}", session.namespace);
                text += &format!(" Its claim {claim} is kept, with the data; `{delete}` deletes that.");
            }
            session.cli.show(&json!({"name": name, "claim": claim, "claimKept": kept}), &text)
        }
    }
}

async fn get(session: &Session, name: &str) -> Outcome<Volume> {
    let none = || failed(format!("there is no volume \"{name}\"")).hint("see `bko-install app volumes list`");
    session.get(name).await?.ok_or_else(none)
}

/// Waits for the controller, not for the disk: many classes make one only for the first pod.
async fn answered(session: &Session, mut volume: Volume, no_wait: bool) -> Outcome {
    let (name, generation) = (volume.name_any(), volume.metadata.generation);
    if !no_wait {
        let seen = |now: &Volume| now.status.as_ref().is_some_and(|status| status.observed_generation >= generation);
        volume = until(|| async { Ok(session.get(&name).await?.filter(seen)) }).await?;
        if let Some(status) = volume.status.as_ref().filter(|status| status.phase == Some(VolumePhase::Failed)) {
            let (reason, message) = ready(&status.conditions);
            return Err(failed(format!("volume {name}: {reason}: {message}")));
        }
    }
    session.cli.show(&describe(&volume), &rows(&[volume]))
}

fn describe(volume: &Volume) -> Value {
    let (spec, status) = (&volume.spec, volume.status.clone().unwrap_or_default());
    let (reason, message) = ready(&status.conditions);
    json!({
        "name": volume.name_any(), "size": spec.size, "storageClass": spec.storage_class, "accessMode": spec.access_mode,
        "phase": status.phase.unwrap_or_default(), "mountedBy": status.mounted_by, "reason": reason, "message": message,
    })
}

fn rows(volumes: &[Volume]) -> String {
    let row = |volume: &Volume| {
        let (spec, status) = (&volume.spec, volume.status.clone().unwrap_or_default());
        let (phase, mode) = (format!("{:?}", status.phase.unwrap_or_default()), format!("{:?}", spec.access_mode));
        let users = cell((!status.mounted_by.is_empty()).then(|| status.mounted_by.join(", ")));
        [volume.name_any(), spec.size.clone(), phase, mode, cell(spec.storage_class.as_ref()), users]
    };
    table(["NAME", "SIZE", "PHASE", "ACCESS", "CLASS", "MOUNTED BY"], volumes.iter().map(row))
}
