//! Erased logs, which the daemons must drop too.

use super::*;

#[tokio::test]
async fn each_run_of_a_daemon_is_asked_once_to_drop_an_erased_log() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    ["kept", "leaky"].into_iter().for_each(|reference| feed.tell(reference, "failed", 3));
    let mut farm = Farm::start(folder.path(), Some(&feed));
    farm.build(id::of_build(KEY, "leaky"), Status::Failed).await;
    let erased = farm.collector.ask::<String>(Question::Erase(id::of_build(KEY, "leaky"))).await;
    assert_eq!(erased.unwrap(), KEY);
    let next = Arc::new(Played { builds: Mutex::new(lock(&feed.builds).clone()), ..Played::default() });
    farm.route("a").await;
    for (run, feed) in [feed, next].iter().enumerate() {
        farm.runs(Some(feed));
        for build in ["a", "b"].map(|build| format!("{build}{run}")) {
            feed.tell(&build, "succeeded", 0);
            farm.build(id::of_build(KEY, &build), Status::Succeeded).await;
        }
        assert_eq!(*lock(&feed.erased), ["leaky"]);
    }
    assert_eq!((farm.log("kept", 3).await, farm.log("leaky", 3).await), (vec![1, 2, 3], vec![]));
}

#[tokio::test]
async fn a_daemon_that_has_kept_an_erased_log_is_asked_again_when_the_erasure_is_repeated() {
    let (folder, feed) =
        (tempfile::tempdir().unwrap(), Arc::new(Played { keeps_logs: true.into(), ..Played::default() }));
    feed.tell("leaky", "failed", 3);
    let mut farm = Farm::start(folder.path(), Some(&feed));
    farm.build(id::of_build(KEY, "leaky"), Status::Failed).await;
    farm.route("a").await;
    for (round, asked) in [(0, 3), (1, 4)] {
        farm.collector.ask::<String>(Question::Erase(id::of_build(KEY, "leaky"))).await.unwrap();
        // Each build takes a pull of its own.
        for build in (0..5).map(|build| format!("b{round}{build}")) {
            feed.tell(&build, "succeeded", 0);
            farm.build(id::of_build(KEY, &build), Status::Succeeded).await;
        }
        assert_eq!(lock(&feed.erased).len(), asked);
        feed.keeps_logs.store(false, Ordering::SeqCst);
    }
}
