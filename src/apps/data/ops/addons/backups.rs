//! The backups of a database. Shell.

use bko_apps_core::api::{DatabaseBackup, PostgresSpec, PostgresStatus, RESTORED, Recovery, annotation};
use bko_apps_core::bindings::AddonKind::{self, Postgres};
use bko_apps_core::data_loss;
use bko_apps_data_core::dump::job::NO_BACKUP;
use bko_apps_data_core::dump::listing::{Listing, MOST, MOST_OF_LOGS};
use bko_apps_data_core::postgres::Provider;
use bko_apps_data_core::{dump, names, postgres};
use bko_base::clock::Clock;
use bko_base::{condition, point_in_time};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::spec::{self, Wanted};
use super::{Resource, annotate, existing, find, get, listing, patch};
use crate::ops::context::{Context, Outcome, Reason, because, timestamp, usage, uuid};

/// How far the caller's clock may be behind that of a database.
const SKEW: SignedDuration = SignedDuration::from_mins(5);

/// A new database, made of a backup.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Restore {
    /// Its name.
    #[serde(rename = "as")]
    pub name: String,
    /// A time with its zone, as in RFC 3339, or a duration before now, such as `10m`.
    /// The log is replayed up to it. Without one, the newest proved dump that is not later is taken.
    pub to: Option<String>,
    /// Or the name of a backup. Default: the newest proved one.
    pub backup: Option<String>,
    /// Its major version. Default: that of the old database, if that still exists.
    pub version: Option<String>,
    /// The size of its disk, with the same default.
    pub storage: Option<String>,
    /// Whether what cannot be restored is left out and named. The default backup is then the newest, proved or not.
    #[serde(rename = "skipErrors", skip_serializing_if = "Option::is_none")]
    pub skip_errors: Option<bool>,
    /// Extensions that it gets beside those of the old database.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extensions: Vec<String>,
}

impl Resource {
    /// The newest first. Only a database has any.
    pub fn backups(&self) -> Vec<DatabaseBackup> {
        self.status_as::<PostgresStatus>().backups
    }
}

/// Asks for a backup. Returns the `request` that it will have.
pub async fn ask_for(ctx: &Context, name: &str) -> Outcome<String> {
    ask_for_one_of(ctx, Postgres, name).await
}

/// Asks for a backup of a Postgres or a MariaDB. Returns the `request` that it will have.
pub(crate) async fn ask_for_one_of(ctx: &Context, kind: AddonKind, name: &str) -> Outcome<String> {
    let request = uuid()?;
    existing(ctx, kind, name).await?;
    annotate(ctx, kind, name, annotation::BACKUP_AT, Some(&request)).await?;
    Ok(request)
}

/// Makes a new database of a backup of `from`, which may have been deleted. One that has lost its disk, or still
/// waits for its own data, takes that backup itself.
pub async fn restore(ctx: &Context, from: &str, restore: Restore) -> Outcome<Resource> {
    restore_of(ctx, Postgres, from, restore).await
}

/// Restores a Postgres or a MariaDB as [`restore`] does. The fields of a MariaDB are a subset of those of a Postgres.
pub(crate) async fn restore_of(ctx: &Context, kind: AddonKind, from: &str, restore: Restore) -> Outcome<Resource> {
    let verb = kind.verb();
    let Restore { name, to, backup, version, storage, skip_errors, extensions } = restore;
    names::check(from).map_err(|why| usage(format!("the database to restore: {why}")))?;
    if to.is_some() && backup.is_some() {
        return Err(usage("specify either a time or a backup, not both"));
    }
    if backup.as_ref().is_some_and(|name| dump::begun(name).is_none()) {
        let failure = usage("backup: expected a name such as 20260301-020000");
        return Err(failure.hint(format!("list the backups with `bko-install app {verb} backups {from}`")));
    }
    let time = to.map(|text| point_in_time::parse(&text, Clock::default().now())).transpose();
    let time = time.map_err(|why| usage(format!("to: {why}")))?;
    let old = find(ctx, kind, from).await?.map(|old| Resource::new(kind, &old, &[]));
    let is_in_place = old.is_some() && name == from;
    let (old, status): (PostgresSpec, PostgresStatus) =
        old.map(|old| (old.spec_as(), old.status_as())).unwrap_or_default();
    let is_lost = data_loss::find(&status.addon.conditions).is_some();
    if is_in_place && !is_lost && !awaits_itself(from, &old, &status) {
        let failure = because(Reason::Refused, format!("a restore creates a new database, but {name} already exists"));
        return Err(failure.hint(format!("choose another name, such as {name}-restored")));
    }
    if is_in_place && (version.is_some() || storage.is_some() || !extensions.is_empty()) {
        let failure = usage(format!("{name} already exists, so you can only choose which backup is restored into it"));
        return Err(
            failure.hint(format!("change its disk and its extensions with `bko-install app {verb} update {name}`"))
        );
    }
    // That try might succeed, and pass for the one that was asked for.
    if is_in_place && status.addon.phase.as_deref() == Some("Restoring") {
        let failure = because(Reason::Refused, format!("{name} is being restored"));
        return Err(failure
            .hint(format!("wait for the restore to finish; `bko-install app {verb} info {name}` shows its progress")));
    }
    // A restore onto kept data fails, and under its own name that would pass for the backup. The Secret stays with it.
    names::check(&name).map_err(|why| usage(format!("name: {why}")))?;
    let has_secret = ctx.get::<Secret>(&names::database_secret(kind, &name)).await?.is_some();
    if has_secret && find(ctx, kind, &name).await?.is_none() {
        let failure = because(
            Reason::Refused,
            format!("the disk of the deleted database {name} still exists, and a restore never overwrites data"),
        );
        let hint = format!(
            "choose another name, or get the data on that disk back with `bko-install app {verb} create {name}`"
        );
        return Err(failure.hint(hint));
    }
    refuse_what_cannot_be_found(ctx, kind, from, backup.as_deref(), &status.backups).await?;
    refuse_what_the_location_lacks(ctx, kind, from, time).await?;
    if is_in_place {
        let recovery = json!({"from": from, "backup": backup, "targetTime": time, "skipErrors": skip_errors});
        if is_lost {
            crate::data::ops::backups::lost::answer(ctx, kind.into(), from, recovery).await?;
        } else {
            patch(ctx, kind, from, json!({"spec": {"recovery": recovery}})).await?;
        }
        return get(ctx, kind, from).await;
    }
    let provider = Provider::named(status.provider.as_deref());
    let mut version = version.or(status.version).or(old.version);
    if version.is_none() && provider == Some(Provider::External) {
        version = postgres::newest_version(&ctx.config().await.unwrap_or_default()).cloned();
    }
    let recovery = Recovery { from: from.into(), target_time: time.map(|time| time.to_string()), backup, skip_errors };
    let spec = PostgresSpec {
        extensions: with_extensions(old.extensions, &extensions),
        provider: provider.filter(|provider| *provider != Provider::External).map(|provider| provider.name().into()),
        recovery: Some(recovery),
        version,
        size: old.size,
        storage: storage.or(old.storage),
        backups: old.backups,
        ..PostgresSpec::default()
    };
    spec::create(ctx, kind, &name, Wanted::from_spec(&spec)).await
}

/// Whether it is yet to be filled from its own backups, as after a restore of the cluster.
fn awaits_itself(name: &str, spec: &PostgresSpec, status: &PostgresStatus) -> bool {
    spec.recovery.as_ref().is_some_and(|recovery| recovery.from == name)
        && !condition::is_true(&status.addon.conditions, RESTORED)
}

/// Each once, in their order, since one may need another.
pub(crate) fn with_extensions(mut all: Vec<String>, more: &[String]) -> Vec<String> {
    for name in more {
        if !all.contains(name) {
            all.push(name.clone());
        }
    }
    all
}

/// What is certain without a look at the place for backups.
async fn refuse_what_cannot_be_found(
    ctx: &Context,
    kind: AddonKind,
    from: &str,
    backup: Option<&str>,
    listed: &[DatabaseBackup],
) -> Outcome {
    ctx.app().await?;
    let refusal = |why: &str| because(Reason::Refused, format!("{why}, so no database was created"));
    if ctx.config().await.is_ok_and(|config| config.backup.url.is_empty()) {
        let hint = "ask an administrator to set the value backup.url";
        return Err(refusal("the installation has no backup location").hint(hint));
    }
    // No dump is written, found or opened without it.
    if ctx.get::<Secret>(dump::SEED_SECRET).await?.is_none() {
        let hint = "to get the backups of a destroyed project, restore the project with `bko-install cluster restore \
             --project`";
        return Err(refusal("this project has no verified backup").hint(hint));
    }
    let Some(name) = backup.filter(|name| is_ruled_out(name, listed)) else { return Ok(()) };
    let hint = format!("list the backups with `bko-install app {} backups {from}`", kind.verb());
    Err(refusal(&format!("{from} has no verified backup {name}")).hint(hint))
}

/// Without a listing of this moment, the Job finds out.
async fn refuse_what_the_location_lacks(
    ctx: &Context,
    kind: AddonKind,
    from: &str,
    time: Option<Timestamp>,
) -> Outcome {
    let is_answered = listing::refresh(ctx).await.is_some();
    let (listed, warning) = listing::current(ctx).await;
    let lacking =
        lack(&listed.of_kind(kind), kind, from, time, timestamp()).filter(|_| is_answered && warning.is_none());
    let Some((why, hint)) = lacking else { return Ok(()) };
    Err(because(Reason::Refused, format!("{why}, so no database was created")).hint(hint))
}

/// Why nothing that is listed can be the state of a database at a time, and a hint.
fn lack(
    listed: &Listing,
    kind: AddonKind,
    from: &str,
    time: Option<Timestamp>,
    now: Timestamp,
) -> Option<(String, String)> {
    let (dumps, log) = (listed.databases.get(from).map_or(&[][..], Vec::as_slice), listed.logs.get(from));
    // A listing that is full may have left it out.
    let is_full = dumps.len() >= MOST / listed.databases.len().max(1) || listed.logs.len() >= MOST_OF_LOGS.0;
    if dumps.is_empty() && log.is_none() && !is_full {
        let hint = match Vec::from_iter(listed.databases.keys().take(20).map(String::as_str)).join(", ") {
            names if names.is_empty() => format!("take a backup with `bko-install app {} backup NAME`", kind.verb()),
            names => format!("the backup location has backups of {names}"),
        };
        return Some((NO_BACKUP.into(), hint));
    }
    let time = time?;
    // The log would be replayed to its end, and so past the mistake that is to be undone.
    if log.is_some() && time.duration_since(now) > SKEW {
        return Some((format!("{time} is in the future"), format!("it is now {now:.0}")));
    }
    // A base that is not proved has no span, and can be restored all the same.
    let spans = log.map_or(Some(&[][..]), |log| Some(&log.spans[..]).filter(|all| !all.is_empty()))?;
    let begun = dumps.iter().filter_map(|dump| dump.started_at.as_ref()).map(|time| time.0);
    let first = begun.chain(spans.iter().map(|span| span.from)).min()?;
    (time < first && !is_full && spans.len() < MOST_OF_LOGS.1)
        .then(|| (format!("{from} has no backup from {time} or earlier"), format!("the oldest backup is from {first}")))
}

/// A status lists every proved backup from its oldest entry on. An earlier database of the name may have older ones.
fn is_ruled_out(name: &str, listed: &[DatabaseBackup]) -> bool {
    listed.iter().any(|one| one.name.as_str() <= name)
        && !listed.iter().any(|one| one.name == name && [dump::PROVED, dump::UNPROVED].contains(&one.phase.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_name_and_a_time_that_no_backup_can_have_are_refused() {
        let at = |hour: u8| format!("2026-03-01T{hour:02}:00:00Z");
        let dumps = json!([{"name": "a", "phase": "Proved", "startedAt": at(4)}]);
        let log = json!({"spans": [{"from": at(2), "to": at(9), "version": 17}]});
        let listed = json!({"databases": {"db": dumps, "dumped": dumps}, "logs": {"db": log, "unproved": {}}});
        let listed: Listing = bko_base::json::from_value(&listed).unwrap();
        let hint = |from: &str, hour: Option<u8>| {
            let time = hour.map(|hour| at(hour).parse().unwrap());
            lack(&listed, Postgres, from, time, at(10).parse().unwrap()).map(|(_, hint)| hint)
        };
        assert_eq!(hint("bd", None).unwrap(), "the backup location has backups of db, dumped");
        assert_eq!(hint("db", Some(11)).unwrap(), "it is now 2026-03-01T10:00:00Z");
        assert_eq!(hint("db", Some(1)).unwrap(), "the oldest backup is from 2026-03-01T02:00:00Z");
        assert_eq!(hint("dumped", Some(3)).unwrap(), "the oldest backup is from 2026-03-01T04:00:00Z");
        for (from, hour) in
            [("db", None), ("db", Some(2)), ("db", Some(10)), ("dumped", Some(11)), ("unproved", Some(1))]
        {
            assert_eq!(hint(from, hour), None, "{from} {hour:?}");
        }
    }

    #[test]
    fn a_backup_is_ruled_out_only_by_a_list_that_would_have_it() {
        let listed = [("20260304-020000", "Failed"), ("20260302-020000", "Proved")]
            .map(|(name, phase)| DatabaseBackup { name: name.into(), phase: phase.into(), ..Default::default() });
        let ruled_out = [1, 2, 3, 4, 5].map(|day| is_ruled_out(&format!("2026030{day}-020000"), &listed));
        assert_eq!(ruled_out, [false, false, true, true, true]);
        assert!(!is_ruled_out("20260301-020000", &[]));
    }
}
