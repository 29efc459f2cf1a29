//! Kills, cuts, freezes and restarts.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bko_sql_core::State;
use bko_testkit::tcp_proxy::Moment::{self, AfterSend, BeforeReply, BeforeSend};
use bko_testkit::{in_time, repetitions};
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use crate::migrations::runner;
use crate::migrations::support::{Database, Kind, Servers, TTL, inserts};

/// A statement with the word `made`, and what has one row after it. A second run fails or adds a row, unless the
/// form is repeatable. `@` is the database.
type Form = (&'static str, &'static str);

const RELATION: &str = "pg_class WHERE relname LIKE 'made%'";
const POSTGRES: [Form; 6] = [
    ("CREATE INDEX CONCURRENTLY made ON t (v)", RELATION),
    ("INSERT INTO t VALUES ('made')", "t WHERE v = 'made'"),
    ("CREATE TABLE made ()", RELATION),
    ("CREATE INDEX CONCURRENTLY IF NOT EXISTS made ON t (v)", RELATION),
    ("VACUUM /* made */ t", "pg_class WHERE relname = 't' AND reltuples >= 0"),
    ("CREATE DATABASE made_@", "pg_database WHERE datname = 'made_@'"),
];

const TABLE: &str = "system.tables WHERE database = '@' AND name = 'made'";
const CLICKHOUSE: [Form; 6] = [
    ("INSERT INTO t VALUES ('made')", "t WHERE v = 'made'"),
    ("CREATE TABLE made (a UInt8) ENGINE = Log", TABLE),
    ("CREATE TABLE IF NOT EXISTS made (a UInt8) ENGINE = Log", TABLE),
    ("ALTER TABLE t ADD COLUMN made UInt8", "system.columns WHERE database = '@' AND name = 'made'"),
    ("ALTER TABLE t DELETE WHERE v = 'made'", "system.mutations WHERE database = '@'"),
    ("RENAME TABLE t TO made", TABLE),
];

fn forms(database: &Database) -> [Form; 6] {
    if database.clickhouse().is_some() { CLICKHOUSE } else { POSTGRES }
}

/// Starts a process that migrates, and kills it at a request.
pub(crate) async fn kill(
    database: &Database,
    texts: &[String],
    (text, skip, moment): (&str, usize, Moment),
) -> Result<()> {
    let (proxy, victim) = database.proxied().await?;
    let trap = proxy.trap(text, skip, moment);
    let mut child = tokio::process::Command::from(runner::command(&victim.target, texts, TTL)?).spawn()?;
    tokio::select! {
        _held = trap => Ok(child.kill().await?),
        status = child.wait() => bail!("it ended before the trap: {status:?}"),
    }
}

/// Converges, with a person's help where the outcome may be unknown. The statement has then run once.
async fn converge(database: &Database, (text, probe): Form, may_be_unknown: bool) -> Result<()> {
    let [text, probe] = [text, probe].map(|it| it.replace('@', &database.target.database));
    let mut wanted = database.wanted(&[text]);
    let found = database.until(&wanted, "Applied OutcomeUnknown").await?;
    if found.reason == "OutcomeUnknown" {
        let form = wanted[0].script.clone()?.statements.remove(0).form;
        ensure!(may_be_unknown && !form.repeatable && !form.transactional, "{found}");
        ensure!(["statement 1 of 1", "query bko-", "is not in"].iter().all(|it| found.message.contains(it)), "{found}");
        database.resolve(&mut wanted[0], database.count(&probe).await? > 0).await?;
        database.apply(&wanted).await?;
    }
    ensure!(database.count(&probe).await? == 1);
    Ok(())
}

pub(crate) async fn every_form_survives_every_fault(first: Database) -> Result<()> {
    let faults =
        [(BeforeReply, true), (BeforeSend, true), (AfterSend, false), (BeforeReply, false), (BeforeSend, false)];
    let case = async |number: usize| {
        let (form, (moment, killed)) = (forms(&first)[number % 6], faults[number % 5]);
        let database = Database::new(&first.servers, first.kind).await?;
        let texts = [form.0.replace('@', &database.target.database)];
        if killed {
            kill(&database, &texts, ("made", 0, moment)).await?;
        } else {
            let (proxy, victim) = database.proxied().await?;
            let (trap, wanted) = (proxy.trap("made", 0, moment), victim.wanted(&texts));
            tokio::spawn(async { drop(trap.await) });
            victim.until(&wanted, "Unreachable").await?;
        }
        let logged = first.kind == Kind::Old && moment == BeforeReply;
        converge(&database, form, !logged).await.with_context(|| format!("{texts:?} {moment:?} killed: {killed}"))
    };
    // The first six have each form and each fault; thirty have each pair.
    stream::iter(0..repetitions(30).max(6)).map(case).buffer_unordered(6).try_collect().await
}

pub(crate) async fn random_kills_repeat_nothing(first: Database) -> Result<()> {
    let case = async |seed: usize| {
        let (database, texts) = (Database::new(&first.servers, first.kind).await?, inserts(4));
        let mut random = fastrand::Rng::with_seed(seed as u64);
        let moment = [BeforeSend, AfterSend, BeforeReply][random.usize(..3)];
        let requests = if first.clickhouse().is_some() { 28 } else { 17 };
        kill(&database, &texts, ("bko", random.usize(..requests), moment)).await?;
        let mut wanted = database.wanted(&texts);
        if database.until(&wanted, "Applied OutcomeUnknown").await?.reason != "Applied" {
            let ledger = database.pass(&wanted).await?.ledger;
            let order = ledger.entries().find(|entry| entry.state == State::Unknown).context("no row")?.order as usize;
            ensure!(first.clickhouse().is_some(), "a transaction's outcome is unknown");
            database.resolve(&mut wanted[order - 1], database.count("t").await? == order).await?;
            database.apply(&wanted).await?;
        }
        ensure!(database.sql("SELECT v FROM t ORDER BY v").await? == "1\n2\n3\n4", "seed {seed}");
        Ok(())
    };
    stream::iter(0..repetitions(50)).map(case).buffer_unordered(10).try_collect().await
}

/// The holder stands still before its row, and between look and send. It wakes after another has done the work.
pub(crate) async fn a_frozen_holder_is_refused(first: Database) -> Result<()> {
    let index = ("CREATE INDEX CONCURRENTLY ON t (v)", "pg_indexes WHERE tablename = 't'");
    let cases = match first.clickhouse() {
        Some(_) => vec![(CLICKHOUSE[0], "session_check=1"), (CLICKHOUSE[0], "query_id=")],
        None => vec![(POSTGRES[1], "BEGIN"), (POSTGRES[1], "COMMIT"), (index, "CONCURRENTLY")],
    };
    let case = async |(form, text): (Form, &str)| {
        let database = Database::new(&first.servers, first.kind).await?;
        let (proxy, victim) = database.proxied().await?;
        let (trap, wanted) = (proxy.trap(text, 0, BeforeSend), victim.wanted(&[form.0]));
        let frozen = tokio::spawn(async move { victim.apply(&wanted).await });
        let held = in_time(text, trap).await??;
        converge(&database, form, true).await?;
        held.resume();
        frozen.await??;
        ensure!(database.count(form.1).await? == 1, "frozen at {text}");
        ensure!(database.count("_bko_migrations WHERE state = 'applied'").await? == 1, "frozen at {text}");
        Ok(())
    };
    try_join_all(cases.into_iter().map(case)).await.map(drop)
}

pub(crate) async fn a_server_is_killed_in_between(servers: Arc<Servers>) -> Result<()> {
    let mut cases = Vec::new();
    for kind in [Kind::Postgres, Kind::Old, Kind::Current] {
        for (number, moment) in [(0, BeforeReply), (2, BeforeSend)] {
            let database = Database::new(&servers, kind).await?;
            let form = forms(&database)[number];
            kill(&database, &[form.0.into()], ("made", 0, moment)).await?;
            cases.push((database, form));
        }
    }
    servers.old.kill()?;
    servers.current.kill()?;
    tokio::try_join!(servers.postgres.crash(false), servers.old.start_again(), servers.current.start_again())?;
    try_join_all(cases.iter().map(|(database, form)| converge(database, *form, true))).await.map(drop)
}
