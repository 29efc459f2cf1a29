//! What holds on every engine.

use anyhow::{Result, ensure};
use bko_sql::{Options, Target, connect};
use bko_testkit::repetitions;
use futures::future::try_join_all;

use crate::migrations::runner::PASSWORD;
use crate::migrations::support::{Database, SECRET, inserts};

pub(crate) async fn two_clusters_run_each_statement_once(east: Database) -> Result<()> {
    let (west, wanted) = (east.at(east.target.addresses[0].1), east.wanted(&inserts(50)));
    let release = async |database: &Database, step: usize| {
        for count in (step..50).step_by(step).chain([50]) {
            database.apply(&wanted[..count]).await?;
        }
        anyhow::Ok(())
    };
    tokio::try_join!(release(&east, 20), release(&west, 30))?;
    ensure!(east.count("t").await? == 50 && east.count("(SELECT DISTINCT v FROM t) AS d").await? == 50);
    let before = connect(&east.target, &bko_sql::Scope::default()).await?.read().await?;
    west.apply(&wanted).await?;
    let after = connect(&west.target, &bko_sql::Scope::default()).await?.read().await?;
    ensure!(before.lock == after.lock && before.ledger == after.ledger && after.lock.until.is_none());
    Ok(())
}

/// Eight connections, spread over the targets, ask for each epoch at once.
pub(crate) async fn contend(targets: &[&Target], rounds: usize) -> Result<()> {
    let scope = bko_sql::Scope::default();
    let mut engines = try_join_all(targets.iter().cycle().take(8).map(|target| connect(target, &scope))).await?;
    try_join_all(engines.iter_mut().map(|engine| engine.read())).await?;
    let (first, options) = (engines[0].read().await?.lock.epoch + 1, Options::new("rival"));
    for epoch in (first..).take(rounds) {
        let won = try_join_all(engines.iter_mut().map(|engine| engine.acquire(epoch, &options))).await?;
        ensure!(won.iter().filter(|won| **won).count() == 1, "epoch {epoch}: {won:?}");
        engines[won.iter().position(|won| *won).unwrap()].release().await?;
    }
    ensure!(!engines[0].acquire(first, &options).await?, "an old epoch was given out again");
    Ok(())
}

pub(crate) async fn one_of_eight_wins_the_lock(database: Database) -> Result<()> {
    contend(&[&database.target], repetitions(100)).await?;
    let options = Options { lock_ttl: std::time::Duration::from_secs(3600), ..Options::new("rival") };
    ensure!(connect(&database.target, &bko_sql::Scope::default()).await?.acquire(101, &options).await?);
    database.expect(&database.wanted(&inserts(1)), "LockHeld", "(epoch 101) is held by \"rival\" since 20").await
}

pub(crate) async fn a_secret_arrives_whole_and_is_never_told(database: Database) -> Result<()> {
    let (number, hex) =
        if database.clickhouse().is_some() { ("Int8", "hex(v)") } else { ("int", "encode(textsend(v), 'hex')") };
    let mut failing = vec![
        "SELECT * FROM ${WORD}".to_owned(),
        "SELECT 1 AS a '${SECRET}' 1".to_owned(),
        format!("SELECT CAST(v AS {number}) FROM t"),
    ];
    failing.extend((database.target.password == PASSWORD).then(|| format!("SELECT * FROM \"{PASSWORD}\"")));
    for text in &failing {
        let found =
            database.until(&database.wanted(&["INSERT INTO t VALUES ('${SECRET}')", text]), "ExecutionFailed").await?;
        let told = format!("{found} {}", database.sql("SELECT * FROM _bko_migrations").await?).to_lowercase();
        ensure!(found.message.contains("***"), "{found}");
        ensure!(["xylo", "kanarie", "jq8wv", "canary"].iter().all(|part| !told.contains(part)), "{told}");
    }
    let expected: String = SECRET.bytes().map(|byte| format!("{byte:02x}")).collect();
    ensure!(database.sql(&format!("SELECT lower({hex}) FROM t")).await? == expected);
    Ok(())
}

pub(crate) async fn a_restored_ledger_is_the_truth(database: Database) -> Result<()> {
    let mut wanted = database.wanted(&inserts(3));
    let engine = if database.clickhouse().is_some() { "ENGINE = Log" } else { "" };
    database.apply(&wanted[..1]).await?;
    for table in ["t", "_bko_migrations"] {
        database.sql(&format!("CREATE TABLE old{table} {engine} AS SELECT * FROM {table}")).await?;
    }
    database.apply(&wanted).await?;
    // The cluster is restored: fewer objects, and new ones.
    wanted[0].uid = "another".into();
    ensure!(database.pass(&wanted[..1]).await?.ledger.highest() == Some(3) && database.count("t").await? == 3);
    for table in ["t", "_bko_migrations"] {
        database.sql(&format!("TRUNCATE TABLE {table}")).await?;
        database.sql(&format!("INSERT INTO {table} SELECT * FROM old{table}")).await?;
    }
    database.sql(if engine.is_empty() { "DROP TABLE _bko_lock" } else { "DROP TABLE _bko_lock_2" }).await?;
    database.apply(&wanted).await?;
    ensure!(database.sql("SELECT v FROM t ORDER BY v").await? == "1\n2\n3");
    Ok(())
}

pub(crate) async fn the_server_splits_as_we_do(database: Database) -> Result<()> {
    let composed =
        (0..repetitions(100) as u64).map(|seed| crate::migrations::texts::compose(database.target.dialect, seed));
    let (texts, statements): (Vec<_>, Vec<_>) = composed.unzip();
    database.apply(&database.wanted(&texts)).await?;
    ensure!(database.count("t").await? == statements.concat().len());
    Ok(())
}

pub(crate) async fn each_failure_to_connect_has_its_reason(plain: Database) -> Result<()> {
    let (postgres, wanted) = (&plain.servers.postgres, plain.wanted(&inserts(1)));
    let (port, ca, password) = match plain.clickhouse() {
        Some(server) => (server.https_port, &server.ca, ""),
        None => postgres.create("reader", PASSWORD).await.map(|()| (postgres.port, &postgres.ca, PASSWORD))?,
    };
    let mut database = plain.at(port);
    database.target.tls = Some(bko_registry::tls_config(ca.as_bytes())?);
    let good = || database.target.clone();
    for (target, reason, part) in [
        (Target { tls: Some(bko_registry::tls_config(b"")?), ..good() }, "TlsFailed", "check the CA"),
        (Target { password: "stale".into(), ..good() }, "LoginFailed", "password"),
        (Target { database: "nowhere".into(), ..good() }, "DatabaseNotFound", "nowhere"),
        (Target { user: "reader".into(), password: password.into(), ..good() }, "PermissionDenied", ", CREATE "),
        (plain.at(1).target, "Unreachable", "port"),
    ] {
        Database { target, ..plain.clone() }.expect(&wanted, reason, part).await?;
    }
    database.apply(&wanted).await
}
