//! What the command line asks before it deletes data, and what it says afterwards. Shell.

use bko_apps_core::data_kind::DataKind;
use bko_apps_core::deletion::Deletion;
use bko_base::table;

use crate::api::Backend;
use crate::cli::session::Cli;
use crate::data::api::predictions::{CHECK_DELETION, DeletedDataQuery, LIST_DELETED_DATA};
use crate::data::ops::deleted::DeletedData;
use crate::ops::Outcome;
use crate::processes::cli::terminal;

/// Shows what `--delete-data` would do and asks for the name, unless `--confirm` has `given` it.
pub(super) async fn confirm(cli: &Cli, app: &Backend, (kind, name): (DataKind, &str), given: Option<&str>) -> Outcome {
    if given.is_none() {
        let choices = app.call(CHECK_DELETION, &[kind.name(), name]).send().await?;
        cli.say(choices.with_data.consequences.to_string().trim_start());
    }
    terminal::confirm("deleting data", &format!("{kind} {name}"), name, given)
}

/// What a deletion has done. Once the object `is_gone`, its final backup is looked up in the backup location.
pub(super) async fn report(app: &Backend, (kind, name): (DataKind, &str), done: &Deletion, is_gone: bool) -> String {
    let mut text = format!("{} {kind} {name}.{}", if is_gone { "Deleted" } else { "Deleting" }, done.consequences);
    if is_gone
        && done.takes_final_backup
        && let Some(newest) = app.backups(kind, name).await.unwrap_or_default().first()
    {
        text += &format!("\nIts newest backup is {} ({}).", newest.name, newest.phase);
    }
    text
}

/// The deleted volumes whose claims are kept.
pub(super) async fn kept_volumes(app: &Backend) -> Outcome<Vec<DeletedData>> {
    let mut all = app.call(LIST_DELETED_DATA, &[]).query(&DeletedDataQuery { refresh: false }).send().await?.data;
    all.retain(|one| one.kind == DataKind::Volume.name() && one.claim.is_some());
    Ok(all)
}

/// Their table, and how to use or delete them.
pub(super) fn kept_table(kept: &[DeletedData]) -> String {
    let rows = kept.iter().filter_map(|one| {
        let claim = one.claim.as_ref()?;
        let data = if claim.has_disk { "kept" } else { "none" };
        Some([one.name.clone(), claim.name.clone(), claim.size.clone(), data.to_owned()])
    });
    format!(
        "{}\nA new volume with such a name gets its data. To delete the data, run `bko-install app volumes delete NAME \
         --delete-data`.",
        table::plain(["DELETED VOLUME", "CLAIM", "SIZE", "DATA"], rows).trim_end()
    )
}
