//! What the store learns about projects.

use bko_farm_history_core::answer::Overview;
use bko_farm_history_core::usage::{Usage, UsageQuery};

use super::*;

#[tokio::test]
async fn projects_move_up_in_the_queue() {
    let folder = tempfile::tempdir().unwrap();
    let farm = Farm::start(folder.path(), None);
    for (key, round) in [("p1", 3), ("p2", 1), ("p3", 2)] {
        farm.collector.project(&project(key, json!({"phase": "Scaling", "queue": {"round": round, "number": 1}})));
    }
    let queue = async |length: u32| {
        let overview = farm.until(Question::Overview, |it: &Overview| it.queued_total == length).await;
        json!(Vec::from_iter(overview.queued.into_iter().map(|project| (project.key, project.position))))
    };
    assert_eq!(queue(3).await, json!([["p2", 1], ["p3", 2], ["p1", 3]]));
    farm.collector.removed("p2");
    assert_eq!(queue(2).await, json!([["p3", 1], ["p1", 2]]));
}

#[tokio::test]
async fn projects_on_one_disk_report_their_own_caches_and_never_the_disk() {
    let folder = tempfile::tempdir().unwrap();
    let farm = Farm::start(folder.path(), None);
    let sizes = async |measured: [Option<i64>; 3], unmeasured_caches: i64| {
        for (key, bytes) in ["p1", "p2", "p3"].into_iter().zip(measured) {
            let status = json!({"cache": {"bytesUsed": 9000, "bytesTotal": 10_000}, "cacheBytes": bytes});
            farm.collector.project(&project(key, status));
        }
        let has_all = |usage: &Usage| usage.rows.iter().any(|row| row.unmeasured_caches == unmeasured_caches);
        let usage = farm.until(Question::Usage(UsageQuery::default()), has_all).await;
        Vec::from_iter(usage.rows.iter().map(|row| row.cache_bytes))
    };
    assert_eq!(sizes([None; 3], 3).await, [None]);
    assert_eq!(sizes([Some(100), Some(20), None], 1).await, [Some(120)]);
}
