//! A dump whose proof fails is kept, takes the place of no other, and can be restored.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_data_core::dump::FORMAT;
use bko_apps_data_core::dump::job::Report;
use bko_testkit::Cluster;

use super::{NAME, SMALL, fails, good, leave, place, servers};
use bko_testkit::apps::dump_job::url;

/// Only a superuser makes a wrapper, and the row of `offers` no longer passes its check.
const UNFIT: &str = "CREATE FOREIGN DATA WRAPPER far; SET ROLE app; INSERT INTO t VALUES (0);
    CREATE FUNCTION fits(int) RETURNS boolean LANGUAGE sql AS 'SELECT true';
    CREATE TABLE offers (n int CONSTRAINT fitting CHECK (fits(n))); INSERT INTO offers VALUES (1);
    CREATE OR REPLACE FUNCTION fits(int) RETURNS boolean LANGUAGE sql AS 'SELECT false'";

pub(super) fn is_unproved(report: &Report, parts: &[&str]) -> Result<()> {
    let why = report.unproved.as_deref().unwrap_or_default();
    ensure!(parts.iter().all(|part| why.contains(part)) && report.expired.is_empty(), "want {parts:?} in {report:?}");
    Ok(())
}

fn warns(report: &Report, name: &str, parts: &[&str]) -> Result<()> {
    let warning = report.warning.as_deref().unwrap_or_default();
    ensure!(report.name == name && parts.iter().all(|part| warning.contains(part)), "want {parts:?} in {report:?}");
    Ok(())
}

pub(super) async fn an_unproved_dump_is_kept_and_can_be_restored(cluster: Arc<Cluster>) -> Result<()> {
    const NEWER: &str = "20260302-020000";
    let servers = servers(&cluster).await?;
    servers.database("unfit", SMALL).await?;
    let mut job = servers.job("unfit", "unfit").await?;
    job.back_up(NAME).await?;
    servers.postgres.sql("unfit", UNFIT).await?;
    is_unproved(&job.back_up(NEWER).await?, &["foreign-data wrapper", "hint: only a superuser"])?;

    servers.database("older", "SELECT").await?;
    warns(&servers.job("older", "unfit").await?.restore().await?, NAME, &[NEWER, "not verified"])?;

    // Under its own name, as in a restored cluster, it does not fall back to older rows.
    servers.database("newer", "SELECT").await?;
    let mut copy = servers.job("newer", "unfit").await?;
    copy.order.keeps_data = true;
    fails(copy.restore().await, &[NEWER, "foreign-data wrapper", "spec.recovery.skipErrors", NAME])?;
    copy.order.skips_errors = true;
    warns(
        &copy.restore().await?,
        NEWER,
        &["skipped because of errors: FOREIGN DATA WRAPPER far", "the checks fitting are NOT VALID"],
    )?;
    let url = url(servers.postgres.port, "newer");
    ensure!(servers.postgres.sql_at(&url, "SELECT count(*), (TABLE offers) FROM t").await? == "1001|1");
    ensure!(servers.postgres.sql_at(&url, "SELECT to_regnamespace('bko_restoring') IS NULL").await? == "t");
    let refusal = servers.postgres.sql_at(&url, "INSERT INTO offers VALUES (2)").await.err();
    ensure!(refusal.is_some_and(|error| format!("{error:#}").contains("violates check constraint")));
    Ok(())
}

pub(super) async fn unproved_dumps_expire_nothing_and_count_for_no_proved_one(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    servers.database("cramped", SMALL).await?;
    let (place, old) = (place(servers, "cramped")?, [4, 3, 2, 1].map(|day| format!("2020010{day}-020000")));
    for name in &old {
        leave(&place, name, FORMAT).await?;
    }
    let mut job = servers.job("cramped", "cramped").await?;
    (job.order.retention_hours, job.order.disk_bytes) = (Some(1), Some(10 << 20));
    is_unproved(&job.back_up("20260301-020000").await?, &["needs more than 9 MiB", "spec.backups.diskSpace"])?;
    // The verdict on an earlier dump is none on this one.
    job.order.name = Some("20260302-020000".into());
    job.run(&["take", "upload"]).await?;
    is_unproved(&job.report()?, &["no result"])?;
    ensure!(good(&place).await?.len() == 6);

    // The only dumps of a database are restored without being named.
    job.order.folder = "only/".into();
    job.run(&["upload"]).await?;
    servers.database("roomy", "SELECT").await?;
    warns(&servers.job("roomy", "only").await?.restore().await?, "20260302-020000", &["was not verified"])?;

    (job.order.folder, job.order.disk_bytes) = ("cramped/".into(), None);
    let report = job.back_up("20260303-020000").await?;
    ensure!(report.unproved.is_none() && report.expired == old[2..], "{report:?}");
    Ok(())
}
