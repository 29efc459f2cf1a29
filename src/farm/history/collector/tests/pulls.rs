//! Pulls from daemons that restart, vanish or send bad reports.

use super::*;

#[tokio::test]
async fn a_build_is_lost_with_its_daemon_until_the_next_one_tells_its_end() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    let mut farm = Farm::start(folder.path(), Some(&feed));
    farm.route("a").await;
    feed.tell("one", "running", 1);
    farm.build(id::of_route("a"), Status::Running).await;
    feed.is_dead.store(true, Ordering::SeqCst);
    farm.runs(None);
    farm.build(id::of_route("a"), Status::Lost).await;

    let next = Arc::new(Played { builds: Mutex::new(lock(&feed.builds).clone()), ..Played::default() });
    next.tell("one", "failed", 2);
    farm.collector.end().await;
    drop(farm);
    // This collector has never seen the route.
    let farm = Farm::start(folder.path(), Some(&next));
    let found = farm.build(id::of_route("a"), Status::Failed).await;
    assert_eq!(found.build.unwrap().row.by.unwrap().subject, SUBJECT);
    let is_released = |found: &Option<Found>| found.iter().flat_map(|it| &it.route).any(|it| it.released.is_some());
    farm.until(Question::Build(id::of_route("a")), is_released).await;
}

#[tokio::test]
async fn an_empty_store_is_filled_from_the_spool_and_a_filled_one_asks_for_nothing_twice() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    (0..20).for_each(|number| feed.tell(&format!("old-{number}"), "succeeded", 1));
    for (builds, reports) in [(21, 21), (22, 22)] {
        feed.tell(&format!("new-{builds}"), "succeeded", 1);
        let farm = Farm::start(folder.path(), Some(&feed));
        farm.until(Question::Builds(Builds::default()), |list: &BuildList| list.rows.len() == builds).await;
        farm.collector.end().await;
        assert_eq!(feed.reports.load(Ordering::SeqCst), reports);
    }
}

#[tokio::test]
async fn a_report_under_another_reference_is_not_stored_and_holds_up_no_other() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    feed.tell("honest", "succeeded", 0);
    feed.tell("forged", "succeeded", 0);
    lock(&feed.builds)[1].0 = "offered".into();
    let farm = Farm::start(folder.path(), Some(&feed));
    farm.build(id::of_build(KEY, "honest"), Status::Succeeded).await;
    // The other report may be pulled later.
    farm.until(Question::Builds(Builds::default()), |_: &BuildList| farm.collector.metrics.pull_failures.get() > 0)
        .await;
    assert_eq!(farm.collector.ask::<BuildList>(Question::Builds(Builds::default())).await.unwrap().rows.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_build_that_cannot_be_read_holds_up_no_other_and_does_not_run_for_ever() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    feed.tell("spoilt", "running", 0);
    let farm = Farm::start(folder.path(), Some(&feed));
    farm.build(id::of_build(KEY, "spoilt"), Status::Running).await;
    lock(&feed.builds)[0].1.summary.reference = "other".into();
    feed.tell("honest", "succeeded", 0);
    farm.build(id::of_build(KEY, "honest"), Status::Succeeded).await;
    lock(&feed.builds)[0].1.summary.status = Status::Failed;
    farm.build(id::of_build(KEY, "spoilt"), Status::Lost).await;
}
