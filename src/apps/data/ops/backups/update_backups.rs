//! Which of an app's volumes and databases an update backs up. The controller takes the backups. Shell.

use std::collections::BTreeSet;

use bko_apps_core::api::{App, ReleaseSpec};
use bko_apps_core::data_kind::DataKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::source;
use crate::data::ops::objects::existing;
use crate::data::ops::safety::lack;
use crate::ops::context::{Context, Outcome, failed, refused};

/// A volume or a database.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "UpdateData")]
pub(crate) struct DataName {
    /// The `kind` of its object.
    pub(crate) kind: String,
    /// Its name.
    pub(crate) name: String,
}

/// The kind that a request or an annotation names.
pub(super) fn kind(name: &str) -> Outcome<DataKind> {
    DataKind::from_name(name).ok_or_else(|| failed(format!("this version does not know data of the kind {name:?}")))
}

/// The data that a new image could change and that is backed up first, and a sentence about each that is not.
pub(crate) async fn covered(ctx: &Context, app: &App, live: &ReleaseSpec) -> Outcome<(Vec<DataName>, Vec<String>)> {
    let mounts = live.processes.values().flat_map(|process| &process.volumes).filter(|mount| !mount.read_only);
    let volumes = mounts.map(|mount| (DataKind::Volume.name(), mount.name.as_str()));
    let addons = live.bindings.iter().filter_map(|one| Some((one.addon_kind()?.name(), one.name.as_str())));
    let all = BTreeSet::from_iter(volumes.chain(addons));
    let (mut data, mut warnings) = (Vec::new(), Vec::new());
    for (kind_name, name) in all {
        let kind = kind(kind_name)?;
        let object = existing(ctx, kind, name).await?;
        let why_not = if kind == DataKind::Volume {
            source(kind, &object)?.is_opted_out(Some(&app.spec)).then_some("its backups are off")
        } else if kind.is_database() {
            source(kind, &object)?.is_opted_out(None).then_some("it is an external database")
        } else {
            Some("an update covers only volumes and databases")
        };
        match why_not {
            Some(why) => warnings.push(format!("{kind} {name} is not backed up first, because {why}")),
            None => data.push(DataName { kind: kind_name.into(), name: name.into() }),
        }
    }
    Ok((data, warnings))
}

/// Refuses an update if the installation cannot take its backups.
pub(crate) async fn require_location(ctx: &Context, app: &App, live: &ReleaseSpec) -> Outcome {
    let ((all, _), config) = (covered(ctx, app, live).await?, ctx.config().await.ok());
    for DataName { kind: kind_name, name } in &all {
        let kind = kind(kind_name)?;
        if let Some(why) = config.as_ref().and_then(|config| lack(&config.backup, kind)) {
            let hint = "nothing was updated; to update without a backup, pass --no-backup";
            return Err(refused(format!("{kind} {name} cannot be backed up: {why}")).hint(hint));
        }
    }
    Ok(())
}
