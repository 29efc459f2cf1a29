//! Batch packages on a schedule. Moving `lastScheduleTime` back makes the real CronJob controller act at once.

use std::sync::Arc;

use anyhow::Result;
use bko_testkit::Cluster;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _, Zoned};
use serde_json::json;

use super::tenant::{Tenant, distant, text};

async fn last_scheduled(tenant: &Tenant, name: &str, at: Timestamp) -> Result<()> {
    tenant.reaches(name, "Scheduled").await?;
    tenant.patch("CronJob", name, json!({"status": {"lastScheduleTime": at}})).await
}

pub(super) async fn a_change_neither_cuts_a_run_nor_catches_up(cluster: Arc<Cluster>) -> Result<()> {
    let (tenant, now) = (Tenant::shared(&cluster, "w-schedule").await?, Timestamp::now());
    let name = &"n".repeat(52);
    let daily = |ago: i64| json!({"schedule": {"cron": (now - ago.minutes()).strftime("%-M %-H * * *").to_string()}});
    let old = tenant.push("1.0.0", json!({}), &[]).await?;
    let new = tenant.push("2.0.0", json!({}), &[]).await?;
    tenant.deploy(name, "1.0.0", daily(3)).await?;
    last_scheduled(&tenant, name, now - 1.hour()).await?;
    let run = tenant.has_run(name, &["Running"]).await?;

    tenant.deploy(name, "2.0.0", daily(2)).await?;
    tenant.reaches(name, "Scheduled").await?;
    tenant.exit(&run, 0).await?;
    tenant.has_run(name, &["Succeeded"]).await?;
    tenant.linger().await?;
    assert_eq!(tenant.has_run(name, &["Succeeded"]).await?["digest"], old);

    let mut suspended = daily(2);
    suspended["schedule"]["suspend"] = true.into();
    suspended["backoffLimit"] = 0.into();
    tenant.deploy(name, "2.0.0", suspended).await?;
    tenant.reaches(name, "Suspended").await?;
    assert_eq!(tenant.get("CronJob", tenant.name, name).await?["spec"]["suspend"], true);
    tenant.request_run(name, Some("now")).await?;
    let asked = tenant.has_run(name, &["Running", "Succeeded"]).await?;
    assert_eq!(asked["digest"], new);
    tenant.exit(&asked, 1).await?;
    tenant.reaches(name, "JobFailed").await?;

    // Times have whole seconds, and the failure must be older than the next spec.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    tenant.deploy(name, "2.0.0", daily(2)).await?;
    tenant.reaches(name, "Scheduled").await?;
    tenant.has_run(name, &["Failed", "Succeeded"]).await.map(drop)
}

/// A change of the clocks in the last 300 days. Both zones skip or repeat the hour from 02:00.
fn transition(now: Timestamp, forward: bool) -> (&'static str, Zoned) {
    let zones = [("Europe/Vienna", "CET-1CEST,M3.5.0,M10.5.0/3"), ("Australia/Sydney", "AEST-10AEDT,M10.1.0,M4.1.0/3")];
    let latest = zones.map(|(name, rule)| {
        let zone = TimeZone::posix(rule).unwrap();
        let at = zone.preceding(now - 48.hours()).find(|change| change.dst().is_dst() == forward).unwrap().timestamp();
        (name, at.to_zoned(zone))
    });
    latest.into_iter().max_by_key(|(_, at)| at.timestamp()).unwrap()
}

pub(super) async fn missed_starts_and_daylight_saving_time(cluster: Arc<Cluster>) -> Result<()> {
    let (tenant, now) = (Tenant::shared(&cluster, "w-clocks").await?, Timestamp::now());
    tenant.push("1.0.0", json!({}), &[]).await?;
    let ((spring_zone, spring), (autumn_zone, autumn)) = (transition(now, true), transition(now, false));
    let (half, latest) = (30.minutes(), now - 5.minutes());
    let cases = [
        ("missed", "UTC", latest.strftime("%-M * * * *"), now - 101.hours(), latest),
        // 02:30 does not exist, so 01:30 is that day's last start.
        (
            "skipped",
            spring_zone,
            spring.strftime("30 1,2 %-d %-m *"),
            spring.timestamp() - 2.hours(),
            spring.timestamp() - half,
        ),
        // The first 02:30 has run, and the second runs too.
        (
            "repeated",
            autumn_zone,
            autumn.strftime("30 2 %-d %-m *"),
            autumn.timestamp() - half,
            autumn.timestamp() + half,
        ),
    ];
    for (name, zone, cron, last, expected) in &cases {
        let schedule = json!({"cron": cron.to_string(), "timezone": zone});
        let spec = json!({"schedule": schedule, "startingDeadlineSeconds": 31_000_000, "concurrencyPolicy": "Allow"});
        tenant.deploy(name, "1.0.0", spec).await?;
        last_scheduled(&tenant, name, *last).await?;
        let run = tenant.has_run(name, &["Running"]).await?;
        assert_eq!(text(&run["id"]), format!("{name}-{}", expected.as_second() / 60));
    }
    tenant.linger().await?;
    for (name, ..) in cases {
        assert_eq!(tenant.made("Job", name).await?.len(), 1, "{name}");
    }
    Ok(())
}

pub(super) async fn suspend_acts_although_the_rest_is_refused(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::shared(&cluster, "w-brake").await?;
    tenant.push("1.0.0", json!({}), &[]).await?;
    tenant.deploy("a", "1.0.0", json!({"schedule": {"cron": distant()}})).await?;
    tenant.reaches("a", "Scheduled").await?;
    tenant.deploy("a", "1.0.0", json!({"schedule": {"cron": "61 * * * *", "suspend": true}})).await?;
    tenant.until("CronJob", tenant.name, "a", "suspended", |live| live["spec"]["suspend"] == true).await?;
    tenant.reaches("a", "ValidationFailed").await.map(drop)
}
