//! Clusters, mutations, and statements that outlive their client.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use bko_sql::connect;
use bko_testkit::clickhouse::ClickHouse;
use bko_testkit::repetitions;
use bko_testkit::tcp_proxy::{Moment, TcpProxy};

use crate::migrations::common::contend;
use crate::migrations::faults::kill;
use crate::migrations::support::{Database, member};

pub(crate) async fn a_host_that_is_down_is_waited_for(mut one: Database) -> Result<()> {
    let (second, name) = (ClickHouse::start_with("", &member(2)).await?, one.target.database.clone());
    second.sql(&format!("CREATE DATABASE {name}")).await?;
    one.sql("DROP TABLE t").await?;
    let mut wanted =
        one.wanted(&["a", "b"].map(|it| format!("CREATE TABLE {name}.{it} ON CLUSTER c2 (n UInt8) ENGINE = Log")));
    let balancer = TcpProxy::start(&[one.target.addresses[0].1, second.http_port]).await?;
    one.at(balancer.port).expect(&wanted, "ClusterRequired", "set `cluster`").await?;
    one.target.cluster = Some("nowhere".into());
    one.expect(&wanted, "ClusterNotFound", "system.clusters").await?;
    one.target.cluster = Some("c2".into());
    let two = one.at(second.http_port);
    one.apply(&wanted[..1]).await?;
    two.apply(&wanted[..1]).await?;
    tokio::try_join!(the_other_host_takes_over(&one, &second, true), the_other_host_takes_over(&one, &second, false))?;
    contend(&[&one.target, &two.target], repetitions(30)).await?;
    one.apply(&wanted[..1]).await?;

    second.kill()?;
    one.until_any(&format!("system.replicas WHERE database = '{name}' AND active_replicas < total_replicas")).await?;
    // The server waits 20 s for the hosts. The rest is for its answer to arrive on a busy machine.
    wanted[1].timeout = Duration::from_secs(80);
    one.expect(&wanted, "WaitingForHosts", "192.168.64.2:9002 has not run the statement").await?;
    ensure!(!connect(&one.target, &bko_sql::Scope::default()).await?.hosts().await?[1].reachable);
    second.start_again().await?;
    one.apply(&wanted).await?;
    ensure!(second.sql_in(&name, "EXISTS TABLE b").await? == "1");
    a_later_replica_lacks_them(one).await
}

/// The holder is killed before the reply to a statement that both hosts have run, or only the first could.
async fn the_other_host_takes_over(like: &Database, second: &ClickHouse, on_both: bool) -> Result<()> {
    let mut one = Database::new(&like.servers, like.kind).await?;
    one.target.cluster = Some("c2".into());
    let (two, name) = (one.at(second.http_port), &one.target.database);
    second.sql(&format!("CREATE DATABASE {name}")).await?;
    let shape = if on_both { "(n UInt8) ENGINE = Log".to_owned() } else { format!("AS {name}.t") };
    let texts = ["SELECT 1".to_owned(), format!("CREATE TABLE {name}.made ON CLUSTER c2 {shape}")];
    let mut wanted = one.wanted(&texts);
    one.apply(&wanted[..1]).await?;
    kill(&one, &texts, ("made", 0, Moment::BeforeReply)).await?;
    one.sql("SYSTEM FLUSH LOGS").await?;
    if !on_both {
        let hosts = "192.168.64.2:9001 is in sync with the other hosts; 192.168.64.2:9002 lacks made, t";
        two.expect(&wanted, "OutcomeUnknown", hosts).await?;
        two.resolve(&mut wanted[1], true).await?;
    }
    two.apply(&wanted).await?;
    ensure!(one.pass(&wanted).await?.ledger.get(2).is_some_and(|row| row.detail.attempt == 1));
    ensure!((second.sql_in(name, "EXISTS TABLE made").await? == "1") == on_both);
    Ok(())
}

async fn a_later_replica_lacks_them(mut database: Database) -> Result<()> {
    let _third = ClickHouse::start_with("", &member(3)).await?;
    database.target.cluster = Some("c3".into());
    let hosts = connect(&database.target, &bko_sql::Scope::default()).await?.hosts().await?;
    ensure!(hosts.iter().map(|host| host.lacks.join(" ")).eq(["", "", "a b"]), "{hosts:?}");
    Ok(())
}

pub(crate) async fn a_long_alter_outlives_its_client(database: Database) -> Result<()> {
    let alter = "ALTER TABLE t UPDATE v = concat(v, '!') WHERE 1";
    let mut wanted = database.wanted(&["INSERT INTO t VALUES ('1')", "SYSTEM STOP MERGES t", alter]);
    database.apply(&wanted[..2]).await?;
    let mutations = "system.mutations WHERE database = currentDatabase()";
    tokio::select! {
        ended = database.apply(&wanted) => bail!("{ended:?}"),
        ended = database.until_any(mutations) => ended?,
    }
    for _ in 0..3 {
        tokio::time::sleep(Duration::from_secs(10)).await;
        database.expect(&wanted, "StatementRunning", "order 3").await?;
    }
    database.sql("SYSTEM START MERGES t").await?;
    database.expect(&wanted, "OutcomeUnknown", "system.query_log").await?;
    database.resolve(&mut wanted[2], true).await?;
    database.apply(&wanted).await?;
    ensure!(database.sql("SELECT v FROM t").await? == "1!" && database.count(mutations).await? == 1);
    Ok(())
}

pub(crate) async fn a_mutation_is_waited_for(database: Database) -> Result<()> {
    let stop = format!("SYSTEM STOP MERGES {}.t", database.target.database);
    let wanted = database.wanted(&["INSERT INTO t VALUES ('1')", &stop, "ALTER TABLE t DELETE WHERE v = '1'"]);
    database.expect(&wanted, "MutationRunning", "mutation_2.txt").await?;
    database.sql(&stop.replace("STOP", "START")).await?;
    database.apply(&wanted).await?;
    ensure!(database.count("t").await? == 0);
    Ok(())
}

pub(crate) async fn a_stuck_mutation_is_named(database: Database) -> Result<()> {
    let wanted = database.wanted(&["INSERT INTO t VALUES ('x'); ALTER TABLE t DELETE WHERE toUInt8(v) = 1"]);
    database.expect(&wanted, "MutationStuck", "mutation_2.txt is failing with code 6").await?;
    database.sql(&format!("KILL MUTATION WHERE database = '{}'", database.target.database)).await?;
    database.expect(&wanted, "OutcomeUnknown", "mutation_2.txt is no longer in system.mutations").await
}

/// The reply is lost and there is no query log, or the reply is an error that does not name the mutation.
pub(crate) async fn a_live_mutation_is_not_sent_again(first: Database) -> Result<()> {
    let case = async |setting: &str, lost: bool| {
        let database = Database::new(&first.servers, first.kind).await?;
        let alter = format!("ALTER TABLE t UPDATE v = concat(v, '!') WHERE 1 SETTINGS {setting}");
        let texts = [format!("INSERT INTO t VALUES ('1'); SYSTEM STOP MERGES t; {alter}")];
        if lost {
            kill(&database, &texts, ("UPDATE v", 0, Moment::BeforeReply)).await?;
        }
        let mut wanted = database.wanted(&texts);
        database.expect(&wanted, "MutationRunning", "mutation_2.txt").await?;
        database.resolve(&mut wanted[0], false).await?;
        database.expect(&wanted, "MutationRunning", "mutation_2.txt").await?;
        wanted[0].decision = None;
        database.sql("SYSTEM START MERGES t").await?;
        database.expect(&wanted, "OutcomeUnknown", "mutation_2.txt of the statement's table has finished").await?;
        ensure!(database.sql("SELECT v FROM t").await? == "1!");
        Ok(())
    };
    tokio::try_join!(case("mutations_sync = 0", true), case("max_execution_time = 1", false)).map(drop)
}

pub(crate) async fn a_failure_halfway_is_not_retried(database: Database) -> Result<()> {
    database.expect(&database.wanted(&["INSERT INTO nowhere VALUES (1)"]), "ExecutionFailed", "Code: 60").await?;
    let mut wanted = database.wanted(&["INSERT INTO t SELECT toString(throwIf(number = 5)) FROM numbers(9)"]);
    database.expect(&wanted, "OutcomeUnknown", "may be partly applied").await?;
    database.resolve(&mut wanted[0], true).await?;
    database.apply(&wanted).await?;
    ensure!(database.pass(&wanted).await?.ledger.get(1).unwrap().detail.decision == wanted[0].decision);
    Ok(())
}

pub(crate) async fn a_list_that_fails_halfway_is_not_retried(first: Database) -> Result<()> {
    for text in [
        "EXCHANGE TABLES t AND u, u AND nowhere",
        "RENAME TABLE u TO w, nowhere TO u",
        "DROP TABLE u, nowhere",
        "ALTER TABLE t ADD COLUMN w UInt8, UPDATE nowhere = 1 WHERE 1",
    ] {
        let database = Database::new(&first.servers, first.kind).await?;
        database
            .expect(&database.wanted(&["CREATE TABLE u AS t", text]), "OutcomeUnknown", "may be partly applied")
            .await?;
    }
    Ok(())
}

pub(crate) async fn a_body_that_is_cut_short_does_not_run(database: Database) -> Result<()> {
    let texts = ["INSERT INTO t SELECT 'all' WHERE 1 = 2".to_owned()];
    kill(&database, &texts, ("WHERE 1 = 2", 0, Moment::Midway)).await?;
    database.until(&database.wanted(&texts), "OutcomeUnknown").await?;
    ensure!(database.count("t").await? == 0);
    Ok(())
}

pub(crate) async fn a_setting_holds_for_its_file_also_after_a_stop(database: Database) -> Result<()> {
    database.sql("CREATE TABLE seen (step UInt8, size String) ENGINE = Log").await?;
    let note =
        |step| format!("INSERT INTO seen SELECT {step}, value FROM system.settings WHERE name = 'max_block_size'");
    let first = format!(
        "SET max_block_size = 7, log_queries = false, alter_sync = 0; {}; set max_block_size = '9'; \
         CREATE TABLE IF NOT EXISTS copy AS late; {}",
        note(1),
        note(2)
    );
    let mut wanted = database.wanted(&[first, note(3), "SET max_blok_size = 1".to_owned()]);
    database.expect(&wanted[..2], "ExecutionFailed", "late").await?;
    database.sql("CREATE TABLE late (n UInt8) ENGINE = Log").await?;
    database.resolve(&mut wanted[0], false).await?;
    database.expect(&wanted, "ExecutionFailed", "max_blok_size").await?;
    let seen = database.sql("SELECT toUInt64(size) > 9 ? 'default' : size FROM seen ORDER BY step").await?;
    assert_eq!(seen, "7\n9\ndefault");
    Ok(())
}

pub(crate) async fn a_look_lists_no_tables_and_knows_its_own_lock(database: Database) -> Result<()> {
    let ((proxy, proxied), options) = (database.proxied().await?, &database.options);
    let (mut first, mut second) = (
        connect(&database.target, &bko_sql::Scope::default()).await?,
        connect(&proxied.target, &bko_sql::Scope::default()).await?,
    );
    ensure!(first.acquire(1, options).await?);
    first.look().await?;
    ensure!(second.acquire(2, options).await?);
    ensure!(first.look().await.is_err_and(|problem| problem.reason == "LockLost"));
    // A late rival of the same name creates the table of the first epoch again.
    ensure!(!second.acquire(1, options).await? && database.sql("EXISTS TABLE _bko_lock_1").await? == "1");
    ensure!(first.look().await.is_err_and(|problem| problem.reason == "LockLost"));
    // The first look opens the session.
    second.look().await?;
    let trap = proxy.trap("system.", 0, Moment::BeforeSend);
    tokio::select! {
        _ = trap => bail!("the look reads a system table"),
        looked = second.look() => Ok(looked?),
    }
}
