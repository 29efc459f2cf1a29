//! What the store learns about projects.

use bko_farm_history_core::answer::Overview;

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
