//! Gives the scratch app a volume, writes a file to it, and backs it up. Shell.

use bko_apps::deploy::ops::order::Order;
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::dump::PROVED;
use bko_base::error::failed;
use bko_workload::fields::MetadataExt as _;
use serde_json::{Value, json};

use super::app::App;
use super::{Outcome, api, sources, unavailable};

const STEP: &str = "volume";
const VOLUME: &str = "files";
const PATH: &str = "/data";
const FILE_BYTES: i64 = 4096;

pub(super) async fn verify(app: &App<'_>) {
    let trial = app.trial;
    if let Some((why, hint)) = unavailable::volume_backups(&app.config) {
        return trial.skip(STEP, why, hint);
    }
    // A backup location that has already failed would only make this step wait.
    if trial.needs(STEP, &["backup"]) {
        let [project, _daemon] = app.watched();
        trial.step(STEP, &[project, app.scratch.dump_jobs()], back_up(app)).await;
    }
}

/// The volume takes the storage class of add-ons, because the cluster may have no default one. It has no schedule, so
/// no nightly backup gets in the way.
fn settings(storage_class: &str) -> Value {
    let mut settings = sources::settings();
    settings["processes"]["web"]["volumes"] = json!([{"name": VOLUME, "path": PATH}]);
    settings["volumes"] = json!({VOLUME: {"size": "1Gi", "backups": false}});
    if !storage_class.is_empty() {
        settings["volumes"][VOLUME]["storageClass"] = json!(storage_class);
    }
    settings
}

async fn back_up(app: &App<'_>) -> Outcome<String> {
    let deploy = app.same_image_with(&settings(&app.config.addons.storage_class)).await?;
    app.release(Order::Deploy(Box::new(deploy))).await?;

    // A snapshot has only what has reached the disk.
    let script = format!("dd if=/dev/urandom of={PATH}/file bs={FILE_BYTES} count=1 conv=fsync");
    let command = ["sh", "-c", &script].map(str::to_owned).into();
    api::exec(&app.trial.client, &app.scratch.project(), app.pod().await?.metadata.name(), command).await?;

    let backup = app.backend.back_up(DataKind::Volume, VOLUME, app.trial.args.timeout).await?;
    let message = backup.message.unwrap_or_default();
    if backup.phase != PROVED {
        return Err(failed(format!("the volume's backup is {}: {message}", backup.phase)));
    }
    if backup.bytes < Some(FILE_BYTES) {
        return Err(failed(format!("the volume's backup lacks the file that the app wrote: {message}")));
    }
    Ok("the app wrote a file to a volume, whose backup was stored and read back".into())
}

#[cfg(test)]
mod tests {
    use bko_apps_core::settings_file;

    use super::*;

    #[test]
    fn the_volume_is_mounted_and_has_the_class_of_addons_or_the_default_one() {
        for (class, want) in [("", None), ("fast", Some("fast"))] {
            let spec = settings_file::parse("shpyrd.yaml", &settings(class).to_string()).unwrap().settings;
            assert_eq!(spec.volumes[VOLUME].storage_class.as_deref(), want);
            assert_eq!(spec.processes["web"].volumes[0].path, PATH);
        }
    }
}
