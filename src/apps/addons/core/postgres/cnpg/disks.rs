//! The claims of a Cluster. We grow them, since the operator makes no pod while the growth of one is refused, and
//! looks at none while a disk is full.

use bko_apps_core::quantity::{millis, show};
use serde_json::{Value, json};

use crate::pass::{Pass, State};
use crate::server;

/// What a Cluster is to say about its disks.
pub(super) struct Disks {
    /// Its field `storage`.
    pub(super) storage: Value,
    /// What the API server has granted to every claim.
    pub(super) granted: i128,
    /// What the status is to add.
    pub(super) remark: String,
}

fn amount(value: &Value) -> Option<i128> {
    millis(value.as_str()?)
}

pub(super) fn keep(pass: &mut Pass<'_>, live: Option<&Value>, wanted: i128, instances: usize) -> Result<Disks, State> {
    let (project, name) = (pass.project, pass.name);
    let claims = Vec::from_iter(project.objects.iter().filter(|it| {
        let labels = &it["metadata"]["labels"];
        let is_data = labels["cnpg.io/cluster"] == name && labels["cnpg.io/pvcRole"] == "PG_DATA";
        let stays = live.is_some() && it["metadata"]["deletionTimestamp"].is_null();
        it["kind"] == "PersistentVolumeClaim" && is_data && stays
    }));
    let has = live.and_then(|live| amount(&live["spec"]["storage"]["size"]));
    let asked = claims.iter().filter_map(|claim| amount(&claim["spec"]["resources"]["requests"]["storage"]));
    let granted = asked.min().or(has).unwrap_or(wanted);
    // A Cluster's size can never be lowered again, so it follows the claims.
    let size = has.map_or(granted, |has| has.max(granted));
    let had = live.and_then(|live| live["spec"]["instances"].as_u64()).unwrap_or(0);
    check_quota(pass, size * (instances as i128 - i128::from(had)))?;
    let remarks = Vec::from_iter(claims.iter().map(|claim| server::grow(pass, claim, wanted)));
    let class = match live {
        Some(live) => live["spec"]["storage"]["storageClass"].as_str(),
        None => Some(pass.config.addons.storage_class.as_str()).filter(|class| !class.is_empty()),
    };
    // A Cluster that is already larger than one of its claims gets its pods only without that growth.
    let mut storage = json!({"size": show("storage", size), "resizeInUseVolumes": granted == size});
    class.into_iter().for_each(|class| storage["storageClass"] = json!(class));
    Ok(Disks { storage, granted, remark: remarks.into_iter().max().unwrap_or_default() })
}

/// The operator would ask for a refused claim for ever, and say nothing of it.
fn check_quota(pass: &Pass<'_>, need: i128) -> Result<(), State> {
    const STORAGE: &str = "requests.storage";
    for quota in pass.project.objects.iter().filter(|it| need > 0 && it["kind"] == "ResourceQuota") {
        let used = amount(&quota["status"]["used"][STORAGE]).unwrap_or(0);
        if let Some(hard) = amount(&quota["spec"]["hard"][STORAGE]).filter(|hard| need + used > *hard) {
            let [need, used, hard] = [need, used, hard].map(|amount| show("storage", amount));
            let (name, cure) = (&quota["metadata"]["name"], "ask for less, or have the quota raised");
            let amounts = format!("its new disks need {need} beside the {used} that are used");
            return Err(State::failed("QuotaExceeded", format!("{amounts}, and quota {name} allows {hard}: {cure}")));
        }
    }
    Ok(())
}
