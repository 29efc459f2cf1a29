use bko_farm_history_core::usage::{Usage, UsageQuery, UsageRow};

use super::*;

const SHOP: &str = "p41bd34a2227aca39";
const SHOP_ARM: &str = "p2611681bb1b2345e";
const BLOG: &str = "p0123456789abcdef";
/// When October 2024 begins. [`NOW`] is on its fourth day.
const OCTOBER: i64 = 19_997 * DAY;

fn daemon(key: &str, repo: &str, cache_bytes: Option<u64>) -> Project {
    Project { key: key.into(), repo: format!("github.com/acme/{repo}"), cache_bytes, ..Project::default() }
}

fn between(since: &str, until: &str) -> UsageQuery {
    UsageQuery { since: since.parse().ok(), until: until.parse().ok(), repo: None }
}

async fn report(it: &Fixture, asked: UsageQuery) -> Usage {
    it.ask(Question::Usage(asked)).await
}

async fn all_rows(it: &Fixture) -> Vec<UsageRow> {
    report(it, UsageQuery::default()).await.rows
}

fn labels(rows: &[UsageRow]) -> Vec<String> {
    let label = |row: &UsageRow| {
        let name = row.project.as_deref().unwrap_or(row.repo.trim_start_matches("github.com/acme/"));
        format!("{} {name} {}", row.month, row.builds)
    };
    rows.iter().map(label).collect()
}

fn figures(row: &UsageRow) -> [i64; 6] {
    [row.builds, row.failed, row.build_ms, row.succeeded_ms, row.untimed_builds, row.saved_ms]
}

#[tokio::test]
async fn a_build_counts_in_the_month_in_which_it_began() {
    let it = Fixture::new().await;
    assert_eq!(report(&it, UsageQuery::default()).await.history_begins, None);
    it.store.mirror(vec![daemon(SHOP, "shop", None)]).await.unwrap();
    for (name, started) in [("september", OCTOBER - 1), ("october", OCTOBER)] {
        let failed = with_status(Status::Failed, built(SHOP, &format!("{name}-failed"), started));
        it.record([built(SHOP, name, started), failed]).await;
    }
    it.record([built(SHOP, "today", NOW - HOUR)]).await;

    let all = report(&it, UsageQuery::default()).await;
    assert_eq!([all.since, all.until].map(String::from), ["2023-11", "2024-10"]);
    assert_eq!(labels(&all.rows), ["2024-09 shop 2", "2024-10 shop 3"]);
    assert_eq!(figures(&all.rows[0]), [2, 1, 2000, 1000, 0, 5000]);
    assert_eq!(figures(&all.rows[1]), [3, 1, 3000, 2000, 0, 10_000]);
    assert_eq!(report(&it, between("2024-09", "2024-09")).await.rows, all.rows[..1]);
    assert_eq!(report(&it, between("2024-10", "9999-12")).await.rows, all.rows[1..]);
    assert!(report(&it, between("", "1970-01")).await.rows.is_empty());
    let refusal = it.refusal(Question::Usage(between("2024-10", "2024-09"))).await;
    assert!(refusal.contains("2024-10, is after the last month, 2024-09"), "{refusal}");
}

#[tokio::test]
async fn forks_clones_and_architectures_count_for_their_repository() {
    let it = Fixture::new().await;
    let (clone, fork, pull_request) = (format!("c1{SHOP}"), format!("fork{SHOP}"), format!("fork7-{SHOP}"));
    let daemons = [(SHOP, "shop", 100), (SHOP_ARM, "shop", 20), (clone.as_str(), "shop", 3), (BLOG, "blog", 7)];
    it.store.mirror(daemons.map(|(key, repo, bytes)| daemon(key, repo, Some(bytes))).into()).await.unwrap();
    // The daemons of the forks are gone before their builds arrive.
    let keys = [SHOP, SHOP_ARM, clone.as_str(), fork.as_str(), pull_request.as_str()];
    it.record(keys.map(|key| built(key, "a", NOW - HOUR))).await;
    it.record([built(SHOP, "b", OCTOBER - DAY)]).await;

    let rows = all_rows(&it).await;
    assert_eq!(labels(&rows), ["2024-09 shop 1", "2024-10 blog 0", "2024-10 shop 5"]);
    assert_eq!(figures(&rows[2]), [5, 0, 5000, 5000, 0, 25_000]);
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.cache_bytes)), [None, Some(7), Some(123)]);
    let of = |repo: &str| UsageQuery { repo: Some(repo.into()), ..UsageQuery::default() };
    assert_eq!(labels(&report(&it, of("https://github.com/Acme/blog.git")).await.rows), ["2024-10 blog 0"]);
    assert!(it.refusal(Question::Usage(of(" "))).await.contains("repo is required"));
}

#[tokio::test]
async fn a_running_build_counts_once_it_has_ended_and_a_canceled_one_saves_nothing() {
    let it = Fixture::new().await;
    let build = |status, reference: &str| with_status(status, built(SHOP, reference, NOW - HOUR));
    it.record([build(Status::Running, "runs")]).await;
    assert!(all_rows(&it).await.is_empty());
    it.record([build(Status::Canceled, "canceled")]).await;
    assert_eq!(figures(&all_rows(&it).await[0]), [1, 0, 1000, 0, 0, 0]);
    it.store.lose(SHOP, "runs").await.unwrap();
    assert_eq!(figures(&all_rows(&it).await[0]), [2, 1, 1000, 0, 1, 0]);
    it.record([build(Status::Succeeded, "runs"), build(Status::Canceled, "canceled")]).await;
    assert_eq!(figures(&all_rows(&it).await[0]), [2, 0, 2000, 1000, 0, 5000]);
}

#[tokio::test]
async fn dropped_builds_lose_only_the_time_of_failures_and_the_name_of_a_removed_project() {
    let it = Fixture::new().await;
    it.store.mirror(vec![daemon(SHOP, "shop", Some(1))]).await.unwrap();
    it.record([built(SHOP, "a", OCTOBER), with_status(Status::Failed, built(SHOP, "b", OCTOBER))]).await;
    it.store.mirror(Vec::new()).await.unwrap();
    let rows = all_rows(&it).await;
    assert_eq!(labels(&rows), ["2024-10 shop 2"]);
    assert_eq!((figures(&rows[0]), rows[0].cache_bytes), ([2, 1, 2000, 1000, 0, 5000], None));

    it.pass(91 * DAY).await;
    let rows = all_rows(&it).await;
    assert_eq!(labels(&rows), [format!("2024-10 {SHOP} 2")]);
    assert_eq!((figures(&rows[0]), rows[0].is_partial), ([2, 1, 1000, 1000, 1, 5000], false));
}

#[tokio::test]
async fn a_month_that_retention_has_cut_is_partial() {
    let it = Fixture::with(Bounds { sum_months: 1, ..small() }).await;
    it.store.mirror(vec![daemon(SHOP, "shop", None)]).await.unwrap();
    // The sums of the first of September have expired, although its builds are still kept.
    let expired = with_status(Status::Failed, built(SHOP, "a", OCTOBER - 30 * DAY));
    it.record([expired, built(SHOP, "b", OCTOBER - 10 * DAY), built(SHOP, "c", OCTOBER + DAY)]).await;
    let before = report(&it, UsageQuery::default()).await;
    assert_eq!(before.history_begins.unwrap().to_string(), "2024-09-21");
    assert_eq!(Vec::from_iter(before.rows.iter().map(|row| row.is_partial)), [true, false]);
    assert_eq!(figures(&before.rows[0]), [1, 0, 1000, 1000, 0, 5000]);

    // Longer retention does not bring the deleted sums back.
    it.pass(0).await;
    let it = it.restart(small(), |_| ()).await;
    assert_eq!(report(&it, UsageQuery::default()).await, before);
}
