//! The dump that is kept before a migration, and the way back to it.
//!
//! It lies in the database itself, in parts: that is the one place which every console can write to.

use bko_api_core::problem::{Problem, Reason};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio_postgres::Client;
use tokio_postgres::types::Type;

use crate::address::Settings;
use crate::dump::{self, SETTINGS, Summary, ask, failure, run};
use crate::{Loaded, Outcome, load, schema, unavailable};

/// Bytes of one row.
const PART: usize = 1 << 20;

/// Replicas take turns. A migration that fails is tried again and again, and gets a new dump every ten minutes.
const BEGIN: &str = "
  SELECT pg_advisory_xact_lock(1651208032);
  CREATE TABLE IF NOT EXISTS _bko_dumps (
    version bigint, part bigint, taken_at timestamptz NOT NULL DEFAULT now(), bytes bytea NOT NULL,
    PRIMARY KEY (version, part));
  DELETE FROM _bko_dumps WHERE taken_at < now() - interval '30 days'";

fn broken(error: std::io::Error) -> Problem {
    Problem::new(Reason::Failed, format!("the dump was interrupted: {error}"))
}

/// Brings the database to the version of these files. One that has tables is dumped first, or else not migrated.
///
/// `encrypt_totp_keys` runs before the dump, which would otherwise preserve the keys in plain text.
pub(crate) async fn migrate(
    settings: &Settings,
    files: &[schema::File],
    encrypt_totp_keys: impl Future<Output = Outcome<()>>,
) -> Outcome<()> {
    let mut engine = settings.engine().await?;
    let snapshot = engine.read().await.map_err(|problem| unavailable(format!("cannot be migrated: {problem}")))?;
    if snapshot.ledger.highest().is_some_and(|found| found < files.len() as u64) {
        if dump::version(&settings.client().await?).await? >= schema::FIRST_WITH_TOTP_KEYS {
            encrypt_totp_keys.await?;
        }
        keep(settings, files.len()).await.map_err(|problem| {
            unavailable(format!("was not migrated, because it cannot be dumped first: {problem}"))
                .hint("fix the cause, such as a full disk; the console retries automatically")
        })?;
    }
    schema::migrate(&mut *engine, files).await
}

async fn keep(settings: &Settings, wanted: usize) -> Outcome<()> {
    let keeper = settings.client().await?;
    run(&keeper, &format!("BEGIN ISOLATION LEVEL READ COMMITTED; {SETTINGS}; {BEGIN}")).await?;
    let version = dump::version(&keeper).await?;
    let recent = format!(
        "SELECT to_json(count(*) > 0) FROM _bko_dumps WHERE version = {version} AND taken_at > now() - interval '10 minutes'"
    );
    if version >= wanted || ask::<bool>(&keeper, &recent).await? {
        return run(&keeper, "ROLLBACK").await;
    }
    run(&keeper, &format!("DELETE FROM _bko_dumps WHERE version = {version}")).await?;
    let (reader, (to, from)) = (settings.client().await?, duplex(PART));
    let (summary, ()) = tokio::try_join!(dump::write(&reader, to), insert(&keeper, version as i64, from))?;
    if summary.version != version {
        return Err(unavailable("is being migrated"));
    }
    run(&keeper, "COMMIT").await?;
    tracing::info!(version, summary.people, "a dump of the control-plane database is kept before its migration");
    Ok(())
}

async fn insert(client: &Client, version: i64, mut from: DuplexStream) -> Outcome<()> {
    for part in 0_i64.. {
        let mut bytes = Vec::new();
        if (&mut from).take(PART as u64).read_to_end(&mut bytes).await.map_err(broken)? == 0 {
            break;
        }
        let sql = "INSERT INTO _bko_dumps (version, part, bytes) VALUES ($1, $2, $3)";
        let row = client.query_typed(sql, &[(&version, Type::INT8), (&part, Type::INT8), (&bytes, Type::BYTEA)]).await;
        row.map_err(failure)?;
    }
    Ok(())
}

async fn select(client: &Client, version: i64, mut to: DuplexStream) -> Outcome<()> {
    for part in 0_i64.. {
        let sql = "SELECT bytes FROM bko_console._bko_dumps WHERE version = $1 AND part = $2";
        let rows = client.query_typed(sql, &[(&version, Type::INT8), (&part, Type::INT8)]).await.map_err(failure)?;
        let Some(row) = rows.first() else { break };
        to.write_all(row.try_get(0).map_err(failure)?).await.map_err(broken)?;
    }
    Ok(())
}

/// The highest version up to `known` of which a dump is kept.
pub(crate) async fn latest(client: &Client, known: usize) -> Outcome<Option<i64>> {
    if !ask::<bool>(client, "SELECT to_json(to_regclass('bko_console._bko_dumps') IS NOT NULL)").await? {
        return Ok(None);
    }
    ask(client, &format!("SELECT max(version) FROM bko_console._bko_dumps WHERE version <= {known}")).await
}

/// Fills the tables that the transaction of `client` has just created from the kept dump of this version.
pub(crate) async fn fill(settings: &Settings, client: &Client, version: usize) -> Outcome<Summary> {
    let (reader, (to, from)) = (settings.client().await?, duplex(PART));
    let filling = async {
        let mut lines = load::Lines::new(from);
        let header = load::header(&lines.next().await?, version)?;
        load::fill(client, &header, &mut lines).await?;
        lines.finish().await.map(|()| header.summary)
    };
    Ok(tokio::try_join!(filling, select(&reader, version as i64, to))?.0)
}

/// Only an earlier release goes back. The consoles of the later one would migrate again at once.
pub(crate) async fn revert(settings: &Settings, files: &[schema::File]) -> Outcome<Loaded> {
    let (client, known) = (settings.client().await?, files.len());
    let refused = |what: String| Problem::new(Reason::Refused, format!("the control-plane database {what}"));
    let found = dump::version(&client).await?;
    if found <= known {
        return Err(refused(format!("has version {found}, which this release can use, so there is nothing to revert"))
            .hint("`bko-install cluster rollback` downgrades the database by itself"));
    }
    let version = latest(&client, known).await?.ok_or_else(|| {
        refused(format!("has no dump of version {known} or earlier")).hint("restore a backup from before the upgrade")
    })?;
    let (to, from) = duplex(PART);
    Ok(tokio::try_join!(load::read(settings, files, from, true), select(&client, version, to))?.0)
}
