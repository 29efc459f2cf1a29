//! Finds out what exists under the name that a restore is given, and predicts the restore. Shell.

use bko_apps_core::api::{ObjectBucket, ObjectBucketSpec};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::consequences::Consequences;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::project;
use bko_apps_core::restoration::{self, Effect, NameUse};
use bko_apps_data_core::dump::PROVED;
use bko_apps_data_core::{bucket, names};
use bko_base::dns;
use k8s_openapi::api::core::v1::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::check_backup_name;
use crate::data::ops::backups::{awaits_restore, history, lost};
use crate::data::ops::deleted;
use crate::data::ops::objects::{absent, find};
use crate::ops::context::{Context, Outcome, Reason, because};

/// How many names are tried for a copy.
const MAX_NAME_ATTEMPTS: u32 = 20;

/// The restore that is to be predicted.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RestoreQuery {
    /// The name that gets the data. Default: a free name, or the original's own if that has lost its data.
    #[serde(rename = "as", skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The name of a backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
}

/// What a restore would do.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RestorePlan {
    /// The name that gets the data.
    pub name: String,
    /// Whether the original has been deleted, so that its settings are unknown.
    pub is_deleted: bool,
    /// The size of the disk that a deleted original has left.
    pub storage: Option<String>,
    /// What is restored, in a sentence.
    pub summary: String,
    /// What is kept and what is lost.
    pub consequences: Consequences,
}

/// What the project has under this name.
pub(crate) async fn name_use(ctx: &Context, kind: DataKind, name: &str) -> Outcome<NameUse> {
    Ok(match find(ctx, kind, name).await? {
        Some(object) if lost::is_lost(&object) => NameUse::LostData,
        Some(object)
            if kind.is_database() && awaits_restore(&object) && object.data["spec"]["recovery"]["from"] == name =>
        {
            NameUse::AwaitedData
        }
        Some(_) => NameUse::Object,
        None if dns::is_name(name) && has_kept_data(ctx, kind, name).await? => NameUse::KeptData,
        None => NameUse::Free,
    })
}

/// An add-on's Secret stays for as long as its data.
async fn has_kept_data(ctx: &Context, kind: DataKind, name: &str) -> Outcome<bool> {
    let secret = match kind.addon() {
        None => return Ok(deleted::claim_of(ctx, kind, name).await?.is_some_and(|claim| claim.has_disk)),
        Some(kind @ (AddonKind::Postgres | AddonKind::MariaDb)) => names::database_secret(kind, name),
        Some(AddonKind::Redis) => names::redis_secret(name),
        Some(AddonKind::ObjectBucket) => bucket::secret_name(&ObjectBucket::new(name, ObjectBucketSpec::default())),
    };
    Ok(ctx.get::<Secret>(&secret).await?.is_some())
}

/// The first name for a copy of `from` that nothing uses. If all are taken, it is the first, which a restore refuses.
async fn free_name(ctx: &Context, kind: DataKind, from: &str) -> Outcome<String> {
    let longest = if kind == DataKind::Volume { project::LONGEST_NAME } else { names::LONGEST_NAME };
    for attempt in 1..=MAX_NAME_ATTEMPTS {
        let name = restoration::copy_name(from, longest, attempt);
        if name_use(ctx, kind, &name).await? == NameUse::Free {
            return Ok(name);
        }
    }
    Ok(restoration::copy_name(from, longest, 1))
}

/// Decides what the restore of `from` as `name` does, or refuses that name.
pub(super) async fn decide(ctx: &Context, kind: DataKind, from: &str, name: &str) -> Outcome<Effect> {
    let used = name_use(ctx, kind, name).await?;
    match restoration::decide(kind, from, name, used) {
        Ok(effect) => Ok(effect),
        Err(why) => {
            let mut hint = format!("choose another name, such as {}", free_name(ctx, kind, from).await?);
            if used == NameUse::KeptData {
                hint += &format!(", or get the kept data back with `bko-install app {} create {name}`", kind.verb());
            }
            Err(because(Reason::Refused, why).hint(hint))
        }
    }
}

/// Predicts a restore by the last listing of the backup location. It does not check that the backup exists.
pub(crate) async fn predict(ctx: &Context, kind: DataKind, from: &str, query: RestoreQuery) -> Outcome<RestorePlan> {
    check_backup_name(kind, from, query.backup.as_deref())?;
    let (object, original) = (find(ctx, kind, from).await?, name_use(ctx, kind, from).await?);
    let backups = history::restorable(ctx, kind, from, object.as_ref()).await;
    if object.is_none() && backups.is_empty() {
        return Err(absent(kind, from));
    }
    let (name, effect) = match (query.name, original) {
        (Some(name), _) => (name.clone(), decide(ctx, kind, from, &name).await?),
        (None, NameUse::LostData | NameUse::AwaitedData) => (from.to_owned(), decide(ctx, kind, from, from).await?),
        (None, _) => (free_name(ctx, kind, from).await?, Effect::Creates),
    };
    // Without the name of a backup, a Postgres may be restored from its log.
    let is_default = |phase: &str| phase == PROVED && kind != DataKind::Postgres;
    let backup =
        backups.iter().find(|one| query.backup.as_ref().map_or(is_default(&one.phase), |name| one.name == *name));
    let claim = if object.is_none() { deleted::claim_of(ctx, kind, from).await? } else { None };
    Ok(RestorePlan {
        name,
        is_deleted: object.is_none(),
        storage: claim.map(|claim| claim.size),
        summary: restoration::summary(kind, from, effect, backup),
        consequences: restoration::consequences(from, original, effect),
    })
}
