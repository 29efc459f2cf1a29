//! Lists what deleted volumes and add-ons have left: their claims and their backups. Shell.

use std::collections::BTreeSet;

use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::claims::{is_unbound, owner_by_labels};
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::quantity::show;
use bko_workload::capacity::requested_size;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;
use kube::api::ListParams;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::backups::history;
use super::objects::api;
use crate::ops::context::{Context, Outcome, ask, unless, unless_unknown};

/// What the deleted volumes and add-ons of a project have left.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct DeletedDataList {
    /// One entry for each name that nothing uses now.
    pub data: Vec<DeletedData>,
    /// Why the backups may be out of date.
    pub warning: Option<String>,
}

/// What one deleted volume or add-on has left.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct DeletedData {
    /// `Volume`, or the kind of the add-on.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// Its claim, if that is kept.
    pub claim: Option<KeptClaim>,
    /// Its backups, the newest first.
    pub backups: Vec<DatabaseBackup>,
}

/// The PersistentVolumeClaim of a deleted volume or add-on. It counts towards the quota.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct KeptClaim {
    /// Its name.
    pub name: String,
    /// Such as `5Gi`.
    pub size: String,
    /// Whether it has a disk. Otherwise it holds no data.
    pub has_disk: bool,
}

impl From<&PersistentVolumeClaim> for KeptClaim {
    fn from(claim: &PersistentVolumeClaim) -> Self {
        let size = show("storage", requested_size(claim).unwrap_or(0));
        Self { name: claim.name_any(), size, has_disk: !is_unbound(claim) }
    }
}

/// The project's claims that are not being deleted, or `None` for a caller who may not list them.
pub(super) async fn claims(ctx: &Context) -> Outcome<Option<Vec<PersistentVolumeClaim>>> {
    let (api, params) = (ctx.api::<PersistentVolumeClaim>(), ListParams::default());
    let listed = ask(format!("list claims in {}", ctx.namespace), unless(403, api.list(&params))).await?;
    Ok(listed.map(|list| list.into_iter().filter(|claim| claim.metadata.deletion_timestamp.is_none()).collect()))
}

/// The claim that has the labels of this volume or add-on, if the caller can see one.
pub(super) async fn claim_of(ctx: &Context, kind: DataKind, name: &str) -> Outcome<Option<KeptClaim>> {
    Ok(claim_among(&claims(ctx).await?.unwrap_or_default(), kind, name))
}

fn claim_among(claims: &[PersistentVolumeClaim], kind: DataKind, name: &str) -> Option<KeptClaim> {
    claims.iter().find(|claim| owner_by_labels(claim.labels()) == Some((kind, name))).map(KeptClaim::from)
}

/// With `refresh`, the controller reads the backup location again first.
pub(crate) async fn list(ctx: &Context, refresh: bool) -> Outcome<DeletedDataList> {
    ctx.app().await?;
    let claims = claims(ctx).await?.unwrap_or_default();
    let (listing, warning) = history::listing(ctx, refresh).await;
    let mut known = listing.names();
    known.extend(claims.iter().filter_map(|claim| owner_by_labels(claim.labels())));
    let mut data = Vec::new();
    for kind in DataKind::ALL {
        let names = BTreeSet::from_iter(known.iter().filter(|(other, _)| *other == kind).map(|(_, name)| *name));
        let live = if names.is_empty() { Vec::new() } else { live_names(ctx, kind).await? };
        for name in names.into_iter().filter(|name| live.iter().all(|other| other != name)) {
            let (claim, backups) = (claim_among(&claims, kind, name), listing.stored(kind, name).to_vec());
            if claim.is_some() || !backups.is_empty() {
                data.push(DeletedData { kind: kind.name().into(), name: name.into(), claim, backups });
            }
        }
    }
    Ok(DeletedDataList { data, warning })
}

async fn live_names(ctx: &Context, kind: DataKind) -> Outcome<Vec<String>> {
    let (api, params, plural) = (api(ctx, kind), ListParams::default(), kind.row().plural);
    let listed = ask(format!("list {plural} in {}", ctx.namespace), unless_unknown(plural, api.list(&params))).await?;
    Ok(listed.into_iter().flatten().map(|object| object.name_any()).collect())
}
