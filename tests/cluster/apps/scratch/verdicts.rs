//! Migrations run on a real scratch server, and the controller's own rules judge what the agent has found.
//!
//! Each is judged with the default limits, for an app that has a live release and no `rehearsal.command`.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_core::api::{DatabaseReport, MigrationReport, Rehearsal, RehearsalPhase, RehearsalStatus};
use bko_apps_data_core::rehearsal::objections;
use bko_apps_data_core::rehearsal_agent::Serve;
use bko_apps_data_core::rehearsal_report;
use bko_testkit::Cluster;
use rustix::process::Signal;

use super::server::Scratch;

const DATA: &str = include_str!("verdicts.sql");
const ERASE: &str = "UPDATE users SET email = NULL";
const BACKFILL: &[&str] = &["ALTER TABLE users ADD domain text", "UPDATE users SET domain = split_part(email, '@', 2)"];

/// The reasons for which a release is held, and the report.
struct Verdict {
    reasons: Vec<String>,
    report: String,
}

impl Verdict {
    /// Fails unless these are all the reasons, in any order, and the report has all these phrases.
    fn is(&self, reasons: &[&str], phrases: &[&str]) -> Result<()> {
        let (report, mut reasons) = (&self.report, reasons.to_vec());
        reasons.sort_unstable();
        ensure!(self.reasons == reasons, "want {reasons:?}, found {:?}:\n{report}", self.reasons);
        for phrase in phrases.iter().chain(&["\nNot checked:\n"]) {
            ensure!(report.contains(phrase), "{phrase:?} is missing:\n{report}");
        }
        Ok(())
    }
}

/// Runs a migration of several transactions on a fresh copy of `data`.
async fn rehearse_on(cluster: &Cluster, version: u32, data: &str, migration: &[&str]) -> Result<Verdict> {
    let mut copy = Scratch::start(cluster.tools(), version, Serve::default()).await?;
    copy.sql(&[data]).await?;
    let sidecar = copy.begin().await?;
    copy.sql(migration).await?;
    let findings = copy.end(sidecar, Signal::TERM).await?;

    let (mut rehearsal, mut status) = (Rehearsal::default(), RehearsalStatus::default());
    let report = &mut status.report;
    report.migration = Some(MigrationReport { millis: findings.millis, exit_code: Some(0) });
    report.databases = vec![DatabaseReport { name: "db".into(), findings: Some(findings), ..Default::default() }];
    report.objections = objections(&rehearsal.spec.settings, &report.databases, true);
    ensure!(report.objections.iter().all(|objection| !objection.fatal), "a user could not accept {report:?}");
    let mut reasons = Vec::from_iter(report.objections.iter().map(|objection| objection.reason.clone()));
    reasons.sort();
    status.phase = Some(if reasons.is_empty() { RehearsalPhase::Passed } else { RehearsalPhase::Held });
    rehearsal.status = Some(status);
    let report = rehearsal_report::text(&rehearsal);
    eprintln!("{migration:?}\n{report}\n");
    Ok(Verdict { reasons, report })
}

async fn rehearse(cluster: &Cluster, migration: &[&str]) -> Result<Verdict> {
    rehearse_on(cluster, 15, DATA, migration).await
}

pub(super) async fn erased_values_are_held_and_a_backfill_passes(cluster: Arc<Cluster>) -> Result<()> {
    let verdict = rehearse(&cluster, &[BACKFILL, &["UPDATE orders SET note = NULL"]].concat()).await?;
    verdict.is(&["ValuesLost"], &["erases 1 value in the column \"note\"", "2,000 rows written or locked"])
}

pub(super) async fn five_harmful_migrations_are_held_each_alone(cluster: Arc<Cluster>) -> Result<()> {
    rehearse(&cluster, &[ERASE]).await?.is(&["ValuesLost"], &["erases 2,000 values in the column \"email\""])?;

    let rename = ["ALTER TABLE orders RENAME note TO remark"];
    rehearse(&cluster, &rename).await?.is(&["ColumnRenamed"], &["column note renamed to remark"])?;

    let narrow = ["ALTER TABLE prices ALTER amount TYPE integer, ALTER valid TYPE date"];
    let types = [
        "amount narrowed from numeric(10,2) to integer with 2,000 values changed",
        "valid narrowed from timestamp with time zone to date with 2,000 values changed",
    ];
    rehearse(&cluster, &narrow).await?.is(&["TypeNarrowed"; 2], &types)?;

    let drop_enum_value = [
        "DROP VIEW revenue",
        "CREATE TYPE st2 AS ENUM ('new', 'paid')",
        "ALTER TABLE payments ALTER state TYPE st2 USING NULLIF(state::text, 'refunded')::st2",
    ];
    let losses = ["state converted from st to st2 with 667 values lost", "drops the view \"revenue\""];
    rehearse(&cluster, &drop_enum_value).await?.is(&["ValuesLost", "ViewDropped"], &losses)?;

    let lock = ["BEGIN; UPDATE stock SET n = n + 0; SELECT pg_sleep(12); COMMIT"];
    rehearse(&cluster, &lock).await?.is(&["LongRowLock"], &["locks 2,000 rows of the table \"stock\""])
}

pub(super) async fn five_harmless_migrations_pass_each_alone(cluster: Arc<Cluster>) -> Result<()> {
    rehearse(&cluster, BACKFILL).await?.is(&[], &["2,000 rows written or locked"])?;
    rehearse(&cluster, &["ALTER TABLE users ADD born date"]).await?.is(&[], &[])?;
    rehearse(&cluster, &["CREATE INDEX ON users (email)"]).await?.is(&[], &[])?;
    let widen = ["ALTER TABLE prices ALTER id TYPE bigint, ALTER amount TYPE numeric(14,4)"];
    rehearse(&cluster, &widen).await?.is(&[], &["amount converted from numeric(10,2) to numeric(14,4)"])?;
    let table = ["CREATE TABLE refunds (id int PRIMARY KEY, payment int REFERENCES payments)"];
    rehearse(&cluster, &table).await?.is(&[], &["refunds"])
}

pub(super) async fn other_losses_are_held(cluster: Arc<Cluster>) -> Result<()> {
    losses(&cluster, 15).await
}

pub(super) async fn other_harmless_changes_pass(cluster: Arc<Cluster>) -> Result<()> {
    harmless_changes(&cluster, 15).await
}

pub(super) async fn values_are_compared_with_postgresql_18(cluster: Arc<Cluster>) -> Result<()> {
    losses(&cluster, 18).await?;
    harmless_changes(&cluster, 18).await
}

async fn losses(cluster: &Cluster, version: u32) -> Result<()> {
    let cases = [
        ("UPDATE users SET email = '' WHERE id <= 3", "ValuesLost", "column email has 3 values lost"),
        ("ALTER TABLE users ALTER name TYPE varchar(17) USING left(name, 17)", "TypeNarrowed", "1,001 values changed"),
        ("UPDATE prices SET amount = 0", "ValuesChanged", "column amount has 2,000 values changed"),
        ("UPDATE documents SET body = '{}'", "ValuesChanged", "column body has 30 values changed"),
        ("UPDATE events SET what = NULL WHERE id > 15", "ValuesLost", "column what has 35 values lost"),
        (r#"UPDATE "Odd ""one"""."%s;--" SET "ü'%I" = 'x'"#, "ValuesChanged", "column ü'%I has 1 value changed"),
        ("DELETE FROM orders; INSERT INTO orders DEFAULT VALUES", "RowsDeleted", "1 row deleted or given another key"),
        ("ALTER TYPE st RENAME VALUE 'new' TO 'open'", "ValuesChanged", "column state has 666 values changed"),
        ("DROP VIEW names; CREATE VIEW names AS SELECT id FROM posts", "ViewDropped", "title removed from the view"),
        ("ALTER TABLE measures RENAME TO readings", "TableRenamed", "renamed to readings"),
        ("SELECT FROM stock WHERE id <= 5 FOR UPDATE; SELECT pg_sleep(4)", "LongRowLock", "locks 5 rows"),
    ];
    let verdict = rehearse_on(cluster, version, DATA, &cases.map(|case| case.0)).await?;
    verdict.is(&cases.map(|case| case.1), &cases.map(|case| case.2))
}

async fn harmless_changes(cluster: &Cluster, version: u32) -> Result<()> {
    let migration = [
        "ALTER TABLE measures ALTER amount TYPE numeric(14,2), ALTER ratio TYPE float8, ALTER day TYPE timestamp, \
         ALTER code TYPE text, ALTER body TYPE jsonb",
        "UPDATE measures SET amount = 1 WHERE amount IS NULL",
        "ALTER TABLE users ALTER name TYPE varchar(50)",
        "ALTER TABLE documents ADD size int; UPDATE documents SET size = 1; INSERT INTO documents DEFAULT VALUES",
        "ALTER TABLE posts ADD slug text; UPDATE posts SET slug = title || id, updated_at = now()",
        "UPDATE alembic_version SET version_num = 'canary2'",
        "DROP VIEW names; CREATE VIEW names AS SELECT id, title, slug FROM posts",
        "ALTER TABLE events DETACH PARTITION events_1; CREATE TABLE events_3 PARTITION OF events FOR VALUES IN (3)",
        "INSERT INTO stock VALUES (0, 0); SELECT pg_sleep(3)",
        "VACUUM FULL prices",
    ];
    let phrases = ["name narrowed from text to character varying(50)", "column updated_at has 10 values changed"];
    rehearse_on(cluster, version, DATA, &migration).await?.is(&[], &phrases)
}

pub(super) async fn a_large_table_is_sampled_and_the_report_says_so(cluster: Arc<Cluster>) -> Result<()> {
    let data = "CREATE TABLE keyed AS SELECT n AS id, n AS a, n AS b FROM generate_series(1, 500000) n;
        CREATE TABLE keyless AS TABLE keyed; ALTER TABLE keyed ADD PRIMARY KEY (id); CREATE INDEX ON keyless (id)";
    // The one NULL lies outside the sample of the table without a key.
    let migration = [
        "UPDATE keyed SET a = 0 WHERE id <= 1000",
        "UPDATE keyless SET a = 0 WHERE id <= 1000",
        "UPDATE keyless SET b = NULL WHERE id = 499999",
    ];
    let verdict = rehearse_on(&cluster, 15, data, &migration).await?;
    let phrases = ["column b has about 1 value lost", "keyed in db outside a sample", "keyless in db outside a sample"];
    verdict.is(&["ValuesChanged", "ValuesChanged", "ValuesLost"], &phrases)?;
    // All changed rows of that table lie in its sample, and the estimate stops at the number of written rows.
    ensure!(verdict.report.contains("column a has about 1,001 values changed"), "{}", verdict.report);
    Ok(())
}
