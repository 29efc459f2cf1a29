//! The tables' versions. They have a schema and a ledger of their own, so the database may serve others too.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::LazyLock;
use std::time::Duration;

use bko_api_core::problem::Problem;
use bko_sql::{Engine, Options, Report};
use bko_sql_core::{Dialect, Migration, Script, State};
use include_dir::{Dir, include_dir};

use crate::{Outcome, credentials, unavailable};

pub(crate) const NAME: &str = "bko_console";

/// A migration's name and text.
pub(crate) type File = (&'static str, &'static str);

static FOLDER: Dir<'static> = include_dir!("$CARGO_MANIFEST_DIR/migrations");

/// The files `NNNN_name.sql` in their order. The version is their count. `adding-migrations.txt` has their rules.
pub(crate) static FILES: LazyLock<Vec<File>> = LazyLock::new(|| {
    let numbered = |file: &'static include_dir::File<'static>| {
        let (number, name) = file.path().to_str()?.strip_suffix(".sql")?.split_once('_')?;
        Some((number, (name, file.contents_utf8()?)))
    };
    BTreeMap::from_iter(FOLDER.files().filter_map(numbered)).into_values().collect()
});

/// The first version that stores the keys of authenticator apps.
pub(crate) const FIRST_WITH_TOTP_KEYS: usize = 2;
/// The last version whose console cannot decrypt those keys.
pub(crate) const LAST_WITH_PLAIN_TOTP_KEYS: usize = 2;
/// The first version that has the role `deployer`.
pub(crate) const FIRST_WITH_DEPLOYERS: usize = 6;

/// How long the lock of a console that was killed holds the others back.
const LOCK: Duration = Duration::from_secs(10);

pub(crate) fn migrations(files: &[File]) -> Vec<Migration> {
    let one =
        |(order, (name, sql))| Migration::new(order, name, Script::parse(Dialect::Postgres, sql), &BTreeMap::new());
    (1..).zip(files.iter().copied()).map(one).collect()
}

/// Brings the database to the version of these files. One that has it is only read.
pub(crate) async fn migrate(engine: &mut dyn Engine, files: &[File]) -> Outcome<()> {
    let holder = format!("console-{}", hex::encode(credentials::random::<4>()?));
    let (wanted, options) = (migrations(files), Options { lock_ttl: LOCK, ..Options::new(&holder) });
    let report = bko_sql::migrate(engine, &wanted, &options, &mut |_| ControlFlow::Continue(())).await;
    let report = report.map_err(|problem| unavailable(format!("cannot be migrated: {problem}")))?;
    obstacle(&wanted, &report).map_or(Ok(()), Err)
}

fn obstacle(wanted: &[Migration], report: &Report) -> Option<Problem> {
    let known = wanted.len() as u64;
    if let Some(found) = report.ledger.highest().filter(|found| *found > known) {
        let error = format!(
            "has version {found}, which a later release wrote; this release supports only up to version {known}"
        );
        return Some(unavailable(error).hint(
            "a rollback downgrades the database when the later console has stopped; otherwise install that release \
             again, or restore the dump from before the upgrade with `bko-install cluster database revert`",
        ));
    }
    let (Migration { order, name, .. }, why) =
        wanted.iter().zip(&report.standings).find_map(|(it, standing)| Some((it, standing.as_ref().err()?)))?;
    let is_half_done = report.ledger.get(*order).is_some_and(|entry| entry.state == State::Unknown);
    Some(if is_half_done {
        unavailable(format!("cannot be used: migration {order} ({name}) was interrupted, and may be half done")).hint(
            format!("restore a dump, or undo it and run: DELETE FROM {NAME}._bko_migrations WHERE \"order\" = {order}"),
        )
    } else if why.reason == "LockHeld" {
        unavailable(format!("is waiting for migration {order} ({name}), which is running or was interrupted: {why}"))
            .hint("wait: an interrupted migration has changed nothing, and runs again when its lock expires")
    } else {
        unavailable(format!("is missing migration {order} ({name}): {why}"))
            .hint("fix the cause; the console retries automatically")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_migration_is_one_transaction_and_keeps_its_released_text() {
        let facts = |migration: &Migration| {
            let script = migration.script.as_ref().unwrap();
            assert!(migration.bound.is_ok() && script.statements.iter().all(|it| it.form.transactional));
            (script.segments().len(), script.checksum[..16].to_owned())
        };
        assert_eq!(
            migrations(&FILES).iter().map(facts).collect::<Vec<_>>(),
            [
                "aebfc1e53138ea93",
                "d676382da4f64da0",
                "ccc6f0aca47b95cf",
                "7a283e1b3849c7d6",
                "35a4bc1d8c1005c6",
                "7da77bb0d0270bdd"
            ]
            .map(|checksum| (1, checksum.to_owned()))
        );
    }
}
