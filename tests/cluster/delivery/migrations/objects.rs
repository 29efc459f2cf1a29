//! Migrations that are written by hand.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_delivery_core::api::annotation;
use bko_testkit::Cluster;
use serde_json::json;

use super::{CANARY, CLICKHOUSE, POSTGRES, Site};

const TABLE: &str = "CREATE TABLE runs (at serial, what text); GRANT ALL ON runs, runs_at_seq TO public";
const RUNS: &str = "select string_agg(what, ' ' order by at) from runs";

fn insert(what: &str) -> String {
    format!("INSERT INTO runs (what) VALUES ({what})")
}

pub(super) async fn bad_input_is_one_condition(cluster: Arc<Cluster>) -> Result<()> {
    let site = Site::shared(&cluster, "mbad").await?;
    site.secret("values", json!({"NAME": format!("{CANARY}; --")})).await?;
    let from =
        |kind: &str, name| json!({"sql": "SELECT ${X_NAME}", "envFrom": [{kind: {"name": name}, "prefix": "X_"}]});
    let cases = [
        (json!({"sql": "SELECT 1;\nSELECT 'a"}), "Unsplittable", "line 2, column"),
        (json!({"sql": "BEGIN; SELECT 1"}), "TransactionControl", "line 1"),
        (json!({"sql": "\\i other.sql"}), "ClientCommand", "psql"),
        (json!({"sql": "COPY t FROM STDIN"}), "InlineData", "INSERT"),
        (json!({"sql": "SELECT ${NAME}"}), "VariableMissing", "NAME"),
        (from("secretRef", "values"), "VariableUnsafe", "X_NAME"),
        (from("secretRef", "absent"), "SecretNotFound", "absent"),
        (from("configMapRef", "values"), "ConfigMapNotFound", "values"),
        (json!({"timeout": "0s"}), "ValidationFailed", "timeout"),
        (json!({"store": "absent"}), "StoreNotFound", "absent"),
        (json!({"store": "events"}), "WrongEngine", "clickhouse"),
        (json!({"database": "absent"}), "DatabaseNotFound", ""),
        (json!({"database": "postgres"}), "PermissionDenied", "GRANT"),
        (json!({}), "WaitingForLower", "mbad/case-0"),
    ];
    for (order, (mut spec, ..)) in cases.iter().cloned().enumerate() {
        spec["order"] = order.into();
        site.add_with(POSTGRES, &format!("case-{order}"), spec).await?;
    }
    for (order, (_, state, words)) in cases.iter().enumerate() {
        site.is(POSTGRES, &format!("case-{order}"), state, words).await?;
    }
    assert!(!site.all(POSTGRES).await?.contains(CANARY));
    assert_eq!(site.sql("select to_regclass('_bko_migrations')").await?, "");
    for (code, line) in
        [(5, "accept case-0"), (5, "resolve case-0 --applied"), (2, "resolve case-0"), (1, "baseline 99")]
    {
        site.migrate(code, &format!("{line} --reason=why")).await?;
    }
    Ok(())
}

pub(super) async fn two_stores_share_one_order_and_keep_their_logins(cluster: Arc<Cluster>) -> Result<()> {
    let site = Site::shared(&cluster, "morder").await?;
    site.sql(&format!("create role second login password '{CANARY}' in role morder")).await?;
    site.store(
        "other",
        "postgres",
        json!({"port": site.postgres.port.to_string(), "username": "second", "sslmode": "disable"}),
    )
    .await?;
    site.add(POSTGRES, "table", 1, "SELECT 1; CREATE TABEL runs").await?;
    site.add(POSTGRES, "last", 30, &insert("'30:' || user")).await?;
    site.add_with(POSTGRES, "middle", json!({"store": "other", "order": 20, "sql": insert("'20:' || user")})).await?;
    site.add(POSTGRES, "twin", 20, &insert("'twin'")).await?;
    site.is(POSTGRES, "table", "ExecutionFailed", "TABEL").await?;
    assert!(site.migrate(5, "resolve table --applied --reason=why").await?.contains("rolled back"));
    site.add(POSTGRES, "table", 1, TABLE).await?;
    site.is(POSTGRES, "table", "Applied", "").await?;
    site.is(POSTGRES, "twin", "DuplicateOrder", "morder/middle").await?;
    site.is(POSTGRES, "middle", "DuplicateOrder", "morder/twin").await?;
    assert_eq!(site.sql(RUNS).await?, "");
    site.remove(POSTGRES, site.name, "twin").await?;
    site.is(POSTGRES, "last", "Applied", "").await?;

    site.add(POSTGRES, "late", 10, &insert("'late'")).await?;
    site.is(POSTGRES, "late", "OutOfOrder", "order 30").await?;
    assert!(site.migrate(5, "baseline 10 --reason=why").await?.contains("order 20"));
    site.patch(POSTGRES, "late", json!({"metadata": {"annotations": {annotation::ALLOW_OUT_OF_ORDER: "true"}}}))
        .await?;
    assert!(site.migrate(0, "status --refresh").await?.contains("BaselineRefused"));
    site.patch(POSTGRES, "late", json!({"metadata": {"annotations": {annotation::REQUEST: null}}})).await?;
    site.is(POSTGRES, "late", "Applied", "").await?;
    assert_eq!(site.sql(RUNS).await?, "20:second 30:morder late");
    Ok(())
}

pub(super) async fn a_restore_is_told_and_a_lost_ledger_runs_nothing(cluster: Arc<Cluster>) -> Result<()> {
    let (site, once) = (Site::shared(&cluster, "mrestore").await?, insert("'once'"));
    site.add(POSTGRES, "table", 1, TABLE).await?;
    site.is(POSTGRES, "table", "Applied", "").await?;
    site.sql("create table backup as table _bko_migrations").await?;
    for (name, sql, state) in
        [("row", &*once, "Applied"), ("other", "SELECT 1", "OrderTaken"), ("other", &once, "Renamed")]
    {
        site.add(POSTGRES, name, 2, sql).await?;
        site.is(POSTGRES, name, state, "row").await?;
        site.remove(POSTGRES, site.name, name).await?;
    }
    assert!(site.migrate(0, "status --refresh").await?.contains("also has the orders [2]"));
    site.add(POSTGRES, "row", 2, &once).await?;
    site.is(POSTGRES, "row", "Applied", "").await?;
    assert_eq!(site.sql(RUNS).await?, "once");

    site.sql("truncate runs, _bko_migrations; insert into _bko_migrations table backup").await?;
    site.migrate(0, "status --refresh").await?;
    site.has_event("LedgerBehind").await?;
    site.is(POSTGRES, "row", "Applied", "").await?;
    assert_eq!(site.sql(RUNS).await?, "once");

    site.sql("drop table _bko_migrations, _bko_lock").await?;
    for _ in ["finds it", "remembers it"] {
        assert!(site.migrate(0, "status --refresh").await?.contains("LedgerMissing"));
    }
    site.migrate(0, "baseline 2 --reason=dropped").await?;
    site.is(POSTGRES, "table", "Applied", "Baselined by").await?;
    assert_eq!(site.sql(RUNS).await?, "once");
    Ok(())
}

pub(super) async fn the_last_source_of_a_variable_wins(cluster: Arc<Cluster>) -> Result<()> {
    let site = Site::shared(&cluster, "msources").await?;
    site.secret("of-store", json!({"A": "store", "B": "store", "C": "store"})).await?;
    site.secret("first", json!({"B": "first", "C": "first"})).await?;
    site.secret("second", json!({"C": "second"})).await?;
    let from = |name| json!({"secretRef": {"name": name}});
    site.patch("Store", "warehouse", json!({"spec": {"migrations": {"envFrom": [from("of-store")]}}})).await?;
    let sql = "CREATE TABLE bound AS SELECT '${A} ${B} ${C}' AS text";
    site.add_with(POSTGRES, "a", json!({"sql": sql, "envFrom": [from("first"), from("second")]})).await?;
    site.is(POSTGRES, "a", "Applied", "").await?;
    assert_eq!(site.sql("table bound").await?, "store first second");
    Ok(())
}

pub(super) async fn no_secret_is_told(cluster: Arc<Cluster>) -> Result<()> {
    let site = Site::shared(&cluster, "msecret").await?;
    site.secret("login", json!({"P": format!("old-{CANARY}")})).await?;
    let from = json!([{"secretRef": {"name": "values"}}]);
    site.add_with(POSTGRES, "a", json!({"sql": "SELECT '${V}'::int", "envFrom": from})).await?;
    site.patch("Store", "events", json!({"spec": {"migrations": {"envFrom": from}}})).await?;
    site.add(CLICKHOUSE, "a", 1, "CREATE TABLE IF NOT EXISTS '${V}'").await?;
    for (state, secret, data) in [
        ("LoginFailed", "unused", json!({})),
        ("SecretNotFound", "login", json!({"P": CANARY})),
        ("ExecutionFailed", "values", json!({"V": "it's a \\ chaffinch"})),
    ] {
        site.secret(secret, data).await?;
        site.is(POSTGRES, "a", state, "").await?;
        site.is(CLICKHOUSE, "a", state, "").await?;
        site.has_event(state).await?;
    }
    let metrics = bko_testkit::eventually("both are counted", async || {
        let metrics = site.metrics().await?;
        ensure!(metrics.contains("dk_migrations{namespace=\"msecret\",state=\"ExecutionFailed\"} 2"), "{metrics}");
        Ok(metrics)
    });
    for told in [
        metrics.await?,
        site.all(POSTGRES).await?,
        site.all(CLICKHOUSE).await?,
        site.all("Event").await?,
        site.log()?,
        site.migrate(3, "plan").await?,
        site.sql("table _bko_migrations").await?,
        site.clickhouse.sql("SELECT * FROM msecret._bko_migrations").await?,
    ] {
        ensure!(told.contains("msecret") && !told.contains("finch"), "{told}");
    }
    Ok(())
}
