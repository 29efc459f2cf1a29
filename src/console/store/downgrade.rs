//! Returns the database to an earlier version in one transaction, and keeps what people have changed since.
//!
//! The earlier tables are created anew and filled from the dump that preceded the migration. Then each row takes its
//! present state, unless a migration wrote that state: such a row has the `xmin` of the migration's ledger entry.

mod formats;

use bko_api_core::problem::{Problem, Reason};
use jiff::SignedDuration;
use tokio_postgres::Client;

use crate::address::Settings;
use crate::dump::{self, SETTINGS, Summary, Tables, ask, run};
use crate::load::{self, REPLACED};
use crate::{Outcome, kept, schema};

/// If later changes cannot be kept, a dump up to this age is restored without consent.
const MAX_AUTOMATIC_LOSS: SignedDuration = SignedDuration::from_hours(24);

/// If the rows of these tables do not fit, people only have to sign in again.
const DISPENSABLE: [&str; 4] = ["device_codes", "edge_codes", "failed_sign_ins", "sessions"];

/// The tables that dumps leave out. A console of 0.3.0 uses the first without a migration.
const UNDUMPED: [&str; 2] = [
    "CREATE TABLE IF NOT EXISTS _bko_lifetimes_v1 (id uuid PRIMARY KEY, incarnation json NOT NULL);
     INSERT INTO _bko_lifetimes_v1 SELECT id, incarnation FROM bko_console_replaced._bko_lifetimes_v1",
    "INSERT INTO _bko_receipts SELECT hash, receipt, expires_at FROM bko_console_replaced._bko_receipts",
];

const PRIMARY_KEYS: &str = "
  SELECT coalesce(json_object_agg(quote_ident(relname), ARRAY(
    SELECT quote_ident(attname) FROM pg_attribute WHERE attrelid = conrelid AND attnum = ANY(conkey))), '{}')
  FROM pg_constraint JOIN pg_class c ON c.oid = conrelid
  WHERE contype = 'p' AND connamespace = 'bko_console'::regnamespace";

const HAS_OWNER: &str = "SELECT to_json(EXISTS (SELECT FROM owners))";

/// The result of a return to an earlier version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Downgraded {
    /// The version that the database had.
    pub from: usize,
    /// A sentence for each thing that could not be kept.
    pub losses: Vec<String>,
}

/// `files` are those of the earlier version. `None` means that the database has no later migration.
pub(crate) async fn downgrade(
    settings: &Settings,
    files: &[schema::File],
    console_key: &[u8],
) -> Outcome<Option<Downgraded>> {
    let (client, wanted) = (&settings.client().await?, files.len());
    run(client, &format!("BEGIN; {SETTINGS}")).await?;
    if dump::version(client).await? > wanted {
        run(client, &format!("LOCK TABLE _bko_lock, {}", dump::names(&dump::tables(client).await?))).await?;
    }
    // Another run may have finished while this one waited for the locks.
    let (from, mut downgraded) = (dump::version(client).await?, None);
    if from > wanted {
        downgraded = Some(Downgraded { from, losses: replace_tables(settings, client, files).await? });
    }
    // A console encrypts the keys before it migrates, so also if its migration has failed.
    if wanted == schema::LAST_WITH_PLAIN_TOTP_KEYS && from >= schema::FIRST_WITH_TOTP_KEYS {
        formats::decrypt_totp_keys(client, console_key).await?;
    }
    run(client, "COMMIT").await?;
    Ok(downgraded)
}

/// Returns the losses.
async fn replace_tables(settings: &Settings, client: &Client, files: &[schema::File]) -> Outcome<Vec<String>> {
    let migrations = migration_transactions(client, files.len()).await?;
    let has_dump = kept::latest(client, files.len()).await? == Some(files.len() as i64);
    let lowered =
        if files.len() < schema::FIRST_WITH_DEPLOYERS { formats::lower_deployers(client).await? } else { None };
    load::make_tables(client, files).await?;
    let mut saved = None;
    if has_dump {
        saved = Some(kept::fill(settings, client, files.len()).await?);
        run(client, load::SIGN_OUT).await?;
    } else {
        run(client, &format!("TRUNCATE {}", dump::names(&dump::tables(client).await?))).await?;
    }
    let losses = match attempt(client, keep_changes(client, &migrations, saved.as_ref())).await? {
        Ok(losses) => losses.into_iter().chain(lowered).collect(),
        Err(problem) => vec![fall_back_to_dump(client, saved.as_ref(), &problem).await?],
    };
    for statement in UNDUMPED {
        // Either version may lack the table, and the console works with an empty one.
        drop(attempt(client, run(client, statement)).await?);
    }
    run(client, &format!("DROP SCHEMA {REPLACED} CASCADE")).await?;
    Ok(losses)
}

/// The ids of the transactions that ran the later migrations. After a restore by `psql` all rows may share one id,
/// which then identifies no migration.
async fn migration_transactions(client: &Client, wanted: usize) -> Outcome<Vec<u64>> {
    let ids = "SELECT xmin::text::bigint AS id FROM _bko_migrations WHERE \"order\"";
    ask(client, &format!("SELECT coalesce(json_agg(id), '[]') FROM ({ids} > {wanted} EXCEPT {ids} <= {wanted}) ids"))
        .await
}

/// Runs some work in a savepoint. If the inner result is an error, the work is undone and the transaction continues.
async fn attempt<T>(client: &Client, work: impl Future<Output = Outcome<T>>) -> Outcome<Outcome<T>> {
    run(client, "SAVEPOINT attempt").await?;
    let result = work.await;
    run(client, if result.is_ok() { "RELEASE attempt" } else { "ROLLBACK TO attempt; RELEASE attempt" }).await?;
    Ok(result)
}

/// Gives the new tables the present rows, and returns the losses.
async fn keep_changes(client: &Client, migrations: &[u64], saved: Option<&Summary>) -> Outcome<Vec<String>> {
    let (earlier, later) = (dump::tables(client).await?, dump::tables_in(client, REPLACED).await?);
    let (keys, had_owner): (Tables, bool) = (ask(client, PRIMARY_KEYS).await?, ask(client, HAS_OWNER).await?);
    let (add_foreign_keys, mut removed) = (load::drop_foreign_keys(client).await?, Vec::new());
    for (table, columns) in &earlier {
        let is_shared = |column: &String| later.get(table).is_some_and(|columns| columns.contains(column));
        let (shared, missing): (Vec<_>, Vec<_>) = columns.iter().cloned().partition(is_shared);
        let key = keys.get(table).filter(|key| key.iter().all(is_shared));
        let statements = key.map(|key| merge(table, key, &shared, migrations)).unwrap_or_default();
        if DISPENSABLE.contains(&table.as_str()) {
            drop(attempt(client, run(client, &statements)).await?);
        } else if key.is_some() {
            run(client, &statements).await?;
            removed.extend(missing.iter().map(|column| format!("{table}.{column}")));
        } else {
            removed.push(table.clone());
        }
    }
    load::copy_sequences(client, REPLACED).await?;
    run(client, &add_foreign_keys).await?;
    if had_owner && !ask::<bool>(client, HAS_OWNER).await? {
        return Err(Problem::new(Reason::Failed, "no owner would be left"));
    }
    let mut losses = Vec::from_iter(formats::rehash_audit(client, &earlier, &later).await?);
    if !removed.is_empty() {
        let what = format!("the later release has removed {}", removed.join(", "));
        let Some(Summary { taken_at, .. }) = saved else { return Err(Problem::new(Reason::Failed, what)) };
        losses.push(format!("{what}, so those values are back in their state of {taken_at:.0}"));
    }
    Ok(losses)
}

/// The statements that apply the deletions, updates and insertions since the dump to one table.
fn merge(table: &str, key: &[String], columns: &[String], migrations: &[u64]) -> String {
    let row = |alias: &str, columns: &[String]| {
        format!("ROW({})", Vec::from_iter(columns.iter().map(|column| format!("{alias}.{column}"))).join(", "))
    };
    let (same_key, names) = (format!("{} = {}", row("saved", key), row("live", key)), columns.join(", "));
    let (saved, live) = (row("saved", columns), row("live", columns));
    format!(
        "DELETE FROM {table} saved WHERE NOT EXISTS (SELECT FROM {REPLACED}.{table} live WHERE {same_key});
         UPDATE {table} saved SET ({names}) = {live} FROM {REPLACED}.{table} live
         WHERE {same_key} AND {saved}::text <> {live}::text
           AND live.xmin::text::bigint <> ALL(ARRAY{migrations:?}::bigint[]);
         INSERT INTO {table} ({names}) SELECT {names} FROM {REPLACED}.{table} live
         WHERE NOT EXISTS (SELECT FROM {table} saved WHERE {same_key})"
    )
}

/// Keeps the dump's rows if the dump is recent, and returns the loss.
async fn fall_back_to_dump(client: &Client, saved: Option<&Summary>, cause: &Problem) -> Outcome<String> {
    let unfit = format!("the rows of the console's database do not fit the earlier release ({})", cause.error);
    let Some(Summary { taken_at, .. }) = saved else {
        return Err(Problem::new(Reason::Refused, unfit).hint("upgrade again, or restore a backup of that release"));
    };
    let now: jiff::Timestamp = ask(client, "SELECT to_json(now())").await?;
    if now.duration_since(*taken_at) > MAX_AUTOMATIC_LOSS {
        return Err(Problem::new(Reason::Refused, unfit).hint(format!(
            "upgrade again, or give up all changes since {taken_at:.0} with `bko-install cluster database revert` of \
             the earlier release"
        )));
    }
    let revoked = attempt(client, run(client, load::KEEP_REVOCATIONS)).await?;
    let except = if revoked.is_ok() { ", except for revoked tokens and disabled people" } else { "" };
    Ok(format!("{unfit}, so everybody is signed out, and the database is back in its state of {taken_at:.0}{except}"))
}
