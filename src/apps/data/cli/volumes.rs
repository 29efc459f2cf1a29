//! `app volumes`. Shell.

use bko_apps_core::api::Volume;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::{project, quantity};
use bko_base::quantity::size as readable;
use bko_base::table;
use clap::Subcommand;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::backups::{AcceptArgs, BackupFlags, BackupVerb, FetchArgs};
use super::deletion;
use super::restore::RestoreArgs;
use crate::api::{Backend, Wait};
use crate::cli::session::{Cli, age, cell};
use crate::data::api::addons::ResourceDeletion;
use crate::data::api::backups::CHANGE_DATA_BACKUPS;
use crate::data::api::volumes::{CREATE_VOLUME, DELETE_VOLUME, LIST_VOLUMES, NewVolume, RESIZE_VOLUME, VolumeSize};
use crate::data::api::volumes::{SWITCH_VOLUME, VolumeSwitch};
use crate::data::ops::backups::BackupSettings;
use crate::deploy::cli::follow::ChangeArgs;
use crate::monitoring::api::LIST_VOLUME_USE;
use crate::monitoring::ops::metrics::VolumeUse;
use crate::ops::{Outcome, instant, ready, usage};
use crate::processes::cli::shell::{self, VolumeShellArgs};

#[derive(Subcommand)]
pub(crate) enum VolumeVerb {
    /// List volumes, and deleted volumes whose claim is kept
    List {
        /// List only deleted volumes whose claim is kept, which --json otherwise omits
        #[arg(long)]
        kept: bool,
    },
    /// Create a volume, which processes mount with `volumes` in shpyrd.yaml
    Create {
        /// The volume's name
        name: String,
        /// The volume's size, such as 1Gi
        #[arg(long)]
        size: String,
        /// The storage class [default: the cluster's]
        #[arg(long, value_name = "C")]
        storage_class: Option<String>,
        /// Allow several instances to mount the volume (ReadWriteMany)
        #[arg(long)]
        shared: bool,
        #[command(flatten)]
        backups: BackupFlags,
        /// Do not wait for the controller
        #[arg(long)]
        no_wait: bool,
    },
    /// Enlarge a volume
    Resize {
        /// The volume's name
        name: String,
        /// The new size, such as 5Gi
        size: String,
        /// Do not wait for the controller
        #[arg(long)]
        no_wait: bool,
    },
    /// Open a shell, or run a command, in a volume, even while its app is stopped
    Shell(VolumeShellArgs),
    /// Change whether and when a volume is backed up
    Update {
        /// The volume's name
        name: String,
        #[command(flatten)]
        backups: BackupFlags,
    },
    #[command(flatten)]
    Snapshots(BackupVerb),
    /// Create a new volume from a backup
    Restore(RestoreArgs),
    /// Mount a volume in place of another, in one release. The other volume keeps its files
    Switch {
        /// The volume to mount, such as a restored one
        name: String,
        /// The mounted volume that it replaces [default: the volume that it was restored from]
        #[arg(long, value_name = "OLD")]
        replace: Option<String>,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Download one file from a backup
    Fetch(FetchArgs),
    /// Use a volume without its data after its disk was lost or its restore failed, so that the app can start
    AcceptEmpty(AcceptArgs),
    /// Delete a volume that is not mounted. Its data is kept, unless you pass --delete-data
    Delete {
        /// The volume's name
        name: String,
        /// Delete the volume's data too, or the data that a deleted volume has left
        #[arg(long)]
        delete_data: bool,
        /// Confirm the deletion of data by repeating the volume's name, instead of at a prompt
        #[arg(long, value_name = "NAME")]
        confirm: Option<String>,
    },
}

pub(crate) async fn run(cli: &Cli, verb: VolumeVerb) -> Outcome<u8> {
    let show =
        |volume: Volume, measured: &[VolumeUse]| cli.show(&describe(&volume, measured), &rows(&[volume], measured));
    let outcome = match verb {
        VolumeVerb::Shell(args) => return shell::in_volume(cli, args).await,
        VolumeVerb::List { kept: true } => {
            let kept = deletion::kept_volumes(&cli.open().await?).await?;
            let text = if kept.is_empty() {
                "No deleted volume has left a claim.".into()
            } else {
                deletion::kept_table(&kept)
            };
            cli.print(&kept, &text)
        }
        VolumeVerb::List { kept: false } => {
            let app = cli.open().await?;
            let all = Vec::from_iter(app.call(LIST_VOLUMES, &[]).send().await?.into_iter().map(|volume| volume.value));
            let measured = measure(cli, &app, &all).await?;
            let (kept, mut text) = (deletion::kept_volumes(&app).await.unwrap_or_default(), rows(&all, &measured));
            if !kept.is_empty() {
                text += &format!("\n\n{}", deletion::kept_table(&kept));
            }
            cli.show(&all.iter().map(|volume| describe(volume, &measured)).collect(), &text)
        }
        VolumeVerb::Create { name, size, storage_class, shared, backups, no_wait } => {
            let body = NewVolume { name, size, storage_class, shared, backups: backups.settings() };
            body.backups.as_ref().map(BackupSettings::checked).transpose()?;
            let app = cli.open().await?;
            let call = app.call(CREATE_VOLUME, &[]).query(&Wait { wait: !no_wait }).json(&body);
            show(app.reported(call).await?.value, &[])
        }
        VolumeVerb::Resize { name, size, no_wait } => {
            let app = cli.open().await?;
            let call = app.call(RESIZE_VOLUME, &[&name]).query(&Wait { wait: !no_wait });
            let volume = call.json(&VolumeSize { size }).send().await?.value;
            let measured = measure(cli, &app, std::slice::from_ref(&volume)).await?;
            show(volume, &measured)
        }
        VolumeVerb::Update { name, backups } => {
            let none = || usage("no setting was specified").hint("see `bko-install app volumes update --help`");
            let settings = backups.settings().ok_or_else(none)?;
            let call = cli.open().await?.call(CHANGE_DATA_BACKUPS, &[DataKind::Volume.name(), &name]);
            let data = call.json(&settings).send().await?;
            cli.print(&data, &format!("Changed the backup settings of volume {name}."))
        }
        VolumeVerb::Snapshots(verb) => verb.run(cli, DataKind::Volume).await,
        VolumeVerb::Restore(args) => args.run(cli, DataKind::Volume, None, None).await,
        VolumeVerb::Switch { name, replace, change } => {
            let app = &cli.open().await?;
            let call = app.call(SWITCH_VOLUME, &[&name]).json(&VolumeSwitch { replace, note: change.note() });
            change.carry_out(cli, app, Box::pin(app.reported(call)), instant(), None).await
        }
        VolumeVerb::Fetch(args) => args.run(cli, DataKind::Volume).await,
        VolumeVerb::AcceptEmpty(args) => args.run(cli, DataKind::Volume).await,
        VolumeVerb::Delete { name, delete_data, confirm } => {
            let (app, volume) = (cli.open().await?, (DataKind::Volume, name.as_str()));
            if delete_data {
                deletion::confirm(cli, &app, volume, confirm.as_deref()).await?;
            }
            let done = app.call(DELETE_VOLUME, &[&name]).query(&ResourceDeletion { delete_data }).send().await?;
            let mut text = deletion::report(&app, volume, &done.deletion, true).await;
            if done.claim_kept {
                text +=
                    &format!("\nTo delete its data later, run `bko-install app volumes delete {name} --delete-data`.");
            }
            let json = json!({
                "name": name, "claim": project::claim(&name), "claimKept": done.claim_kept,
                "consequences": done.deletion.consequences,
            });
            cli.show(&json, &text)
        }
    };
    outcome.map(|()| 0)
}

/// Reads the use of the app's volumes, and warns of each of `volumes` that exceeds its size.
async fn measure(cli: &Cli, app: &Backend, volumes: &[Volume]) -> Outcome<Vec<VolumeUse>> {
    // The volumes are shown even if their use cannot be measured.
    let measured = app.call(LIST_VOLUME_USE, &[]).send().await.unwrap_or_default();
    for warning in volumes.iter().filter_map(|volume| excess_warning(volume, &measured)) {
        cli.say(&warning);
    }
    Ok(measured)
}

fn excess_warning(volume: &Volume, measured: &[VolumeUse]) -> Option<String> {
    let (name, size, used) = (volume.name_any(), &volume.spec.size, used_bytes(volume, measured)?);
    (i128::from(used) * 1000 > quantity::millis(size)?).then(|| {
        format!(
            "warning: volume {name} contains {}, more than its size of {size}, so the app may be stopped when \
                 the disk fills up; delete files, or enlarge the volume",
            readable(used)
        )
    })
}

fn used_bytes(volume: &Volume, measured: &[VolumeUse]) -> Option<u64> {
    measured.iter().find(|one| one.name == volume.name_any()).map(|one| one.used_bytes)
}

fn describe(volume: &Volume, measured: &[VolumeUse]) -> Value {
    let (spec, status) = (&volume.spec, volume.status.clone().unwrap_or_default());
    let (reason, message) = ready(&status.conditions);
    json!({
        "name": volume.name_any(), "size": spec.size, "storageClass": spec.storage_class, "accessMode": spec.access_mode,
        "phase": status.phase.unwrap_or_default(), "mountedBy": status.mounted_by, "reason": reason, "message": message,
        "lastGoodBackup": status.data.last_good_backup, "usedBytes": used_bytes(volume, measured),
    })
}

fn rows(volumes: &[Volume], measured: &[VolumeUse]) -> String {
    let row = |volume: &Volume| {
        let (spec, status) = (&volume.spec, volume.status.clone().unwrap_or_default());
        let (phase, mode) = (format!("{:?}", status.phase.unwrap_or_default()), format!("{:?}", spec.access_mode));
        let users = cell((!status.mounted_by.is_empty()).then(|| status.mounted_by.join(", ")));
        let proved = age(status.data.last_good_backup.as_ref());
        let used = cell(used_bytes(volume, measured).map(readable));
        [volume.name_any(), spec.size.clone(), phase, mode, cell(spec.storage_class.as_ref()), users, proved, used]
    };
    let heads = ["NAME", "SIZE", "PHASE", "ACCESS", "CLASS", "MOUNTED BY", "LAST BACKUP", "USED"];
    table::plain(heads, volumes.iter().map(row))
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::VolumeSpec;

    use super::*;

    #[test]
    fn the_released_columns_keep_their_positions() {
        let volume = Volume::new("data", VolumeSpec { size: "5Gi".into(), ..VolumeSpec::default() });
        let table = rows(&[volume], &[VolumeUse { name: "data".into(), used_bytes: 3 << 30 }]);
        let row = Vec::from_iter(table.lines().nth(1).unwrap().split_whitespace()).join(" ");
        assert!(row.starts_with("data 5Gi Pending ReadWriteOnce ") && row.ends_with(" 3.0 GiB"), "{table}");
    }

    #[test]
    fn only_a_volume_beyond_its_size_gets_a_warning() {
        let volume = Volume::new("data", VolumeSpec { size: "1Gi".into(), ..VolumeSpec::default() });
        let warning = |bytes: u64| excess_warning(&volume, &[VolumeUse { name: "data".into(), used_bytes: bytes }]);
        assert_eq!([warning(1 << 30), excess_warning(&volume, &[])], [None, None]);
        assert!(warning(3 << 30).unwrap().contains("data contains 3.0 GiB, more than its size of 1Gi"));
    }
}
