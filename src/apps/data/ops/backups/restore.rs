//! Restores a backup of any kind of data: into a new object, or into one that has lost its data. Shell.

mod availability;
mod bodies;
mod copied_spec;
pub(crate) mod target;

use bko_apps_core::api::Recovery;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::restoration::Effect;
use bko_apps_data_core::postgres::{self, Provider};
use bko_apps_data_core::{dump, names};
use bko_base::clock::Clock;
use bko_base::{dns, json, point_in_time};
use jiff::{SignedDuration, Timestamp};
use kube::api::DynamicObject;
use serde_json::{Value, json};

pub(super) use self::availability::require_snapshot;
pub(crate) use self::bodies::DataRestore;
pub use self::bodies::DatabaseRestore;
pub(crate) use self::copied_spec::with_extensions;
use super::lost;
use crate::data::ops::addons::spec::{self, NewResource};
use crate::data::ops::objects::{absent, find, patch, status};
use crate::data::ops::volumes;
use crate::ops::context::{Context, Outcome, Reason, because, usage};

/// How far the caller's clock may be ahead.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(1);

/// Which backup is restored, and how the result differs from the original.
#[derive(Debug, Default)]
pub(crate) struct Restore {
    /// The name of the object that gets the data.
    pub name: String,
    /// A time with its zone, or a duration before now.
    pub to: Option<String>,
    /// The name of a backup. Without it and without a time, the newest verified backup is restored.
    pub backup: Option<String>,
    /// The size of the new disk.
    pub storage: Option<String>,
    /// The version of the new server.
    pub version: Option<String>,
    /// For a Redis: `valkey` or `redis`.
    pub engine: Option<String>,
    /// For a database: whether what cannot be restored is left out.
    pub skip_errors: Option<bool>,
    /// For a database: extensions beside those of the original.
    pub extensions: Vec<String>,
    /// For a database: whether it gets as many servers as the original, and not one.
    pub keeps_instances: bool,
}

impl Restore {
    /// Runs the checks that need no API request, and returns the time to restore to.
    fn check(&self, kind: DataKind, from: &str) -> Outcome<Option<Timestamp>> {
        if kind.is_database() {
            names::check(from).map_err(|why| usage(format!("the database to restore: {why}")))?;
        } else if !dns::is_label(from) {
            return Err(absent(kind, from));
        } else if kind != DataKind::Redis && (self.engine.is_some() || self.version.is_some()) {
            return Err(usage("engine and version: these apply only to Redis"));
        }
        if self.to.is_some() && self.backup.is_some() {
            return Err(usage("specify either a time or a backup, not both"));
        }
        check_backup_name(kind, from, self.backup.as_deref())?;
        let now = Clock::default().now();
        let time = self.to.as_ref().map(|text| point_in_time::parse(text, now)).transpose();
        let time = time.map_err(|why| usage(format!("to: {why}")))?;
        // For a database, that depends on whether it has a log.
        if !kind.is_database() && time.is_some_and(|time| time.duration_since(now) > CLOCK_SKEW) {
            return Err(usage("to: that time is in the future").hint("omit the time to restore the newest backup"));
        }
        Ok(time)
    }

    /// Checks a restore into the original itself, which has no data.
    fn check_in_place(&self, kind: DataKind, original: &DynamicObject) -> Outcome {
        let (name, verb) = (&self.name, kind.verb());
        if self.storage.is_some() || self.version.is_some() || self.engine.is_some() || !self.extensions.is_empty() {
            let mut failure =
                usage(format!("{name} already exists, so you can only choose which backup is restored into it"));
            let hint = format!("change its disk and its extensions with `bko-install app {verb} update {name}`");
            failure.hint = kind.is_database().then_some(hint);
            return Err(failure);
        }
        // The running try might succeed, and pass for the one that was asked for.
        if kind.is_database() && status(original).phase.as_deref() == Some("Restoring") {
            let hint =
                format!("wait for the restore to finish; `bko-install app {verb} info {name}` shows its progress");
            return Err(because(Reason::Refused, format!("{name} is being restored")).hint(hint));
        }
        Ok(())
    }
}

/// Refuses text that cannot be the name of a backup of `name`.
pub(super) fn check_backup_name(kind: DataKind, name: &str, backup: Option<&str>) -> Outcome {
    if backup.is_none_or(|backup| dump::begun(backup).is_some()) {
        return Ok(());
    }
    let name = bko_base::printable::line(name, 64);
    let hint = format!("list the backups with `bko-install app {} backups {name}`", kind.verb());
    Err(usage("backup: expected a name such as 20260301-020000").hint(hint))
}

/// Starts the restore of a backup of `from`, which may have been deleted. It does not wait for the data.
pub(crate) async fn start(ctx: &Context, kind: DataKind, from: &str, mut restore: Restore) -> Outcome {
    let time = restore.check(kind, from)?;
    let original = find(ctx, kind, from).await?;
    let (original, backup, skip_errors) = (original.as_ref(), restore.backup.clone(), restore.skip_errors);
    let effect = target::decide(ctx, kind, from, &restore.name).await?;
    let in_place = original.filter(|_| effect != Effect::Creates);
    if let Some(original) = in_place {
        restore.check_in_place(kind, original)?;
    }
    if kind.is_database() {
        names::check(&restore.name).map_err(|why| usage(format!("name: {why}")))?;
        availability::require_dump(ctx, (kind, from), original, (backup.as_deref(), time)).await?;
    } else {
        require_snapshot(ctx, (kind, from), original, (backup.as_deref(), time)).await?;
    }
    if in_place.is_some() {
        // The nulls remove what an earlier restore has set.
        let recovery = json!({"from": from, "backup": backup, "targetTime": time, "skipErrors": skip_errors});
        if effect == Effect::ReplacesDisk {
            return lost::answer(ctx, kind, from, recovery).await;
        }
        return patch(ctx, kind, from, json!({"spec": {"recovery": recovery}})).await.map(drop);
    }
    let original = original.map_or(&Value::Null, |original| &original.data);
    let has_version = ["status", "spec"].iter().any(|part| original[*part]["version"].is_string());
    if restore.version.is_none() && !has_version && original["status"]["provider"] == Provider::External.name() {
        restore.version = postgres::newest_version(&ctx.config().await.unwrap_or_default()).cloned();
    }
    let recovery = Recovery { from: from.into(), target_time: time.map(|time| time.to_string()), backup, skip_errors };
    let spec = copied_spec::build(kind, original, &restore, &recovery)?;
    match kind.addon() {
        Some(kind) => spec::create(ctx, NewResource { kind, name: restore.name, spec, url: None }).await.map(drop),
        None => volumes::create(ctx, &restore.name, json::from_value(&Value::Object(spec))?, false).await.map(drop),
    }
}
