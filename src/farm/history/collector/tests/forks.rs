//! The limits on what the daemons of untrusted builds can take.

use super::*;

fn fork(number: usize, feed: &Arc<Played>) -> (String, Arc<dyn Feed>) {
    (format!("forkp{number:016x}"), feed.clone())
}

#[tokio::test]
async fn a_fork_cannot_fill_the_store_with_reports() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    (0..7).for_each(|number| feed.tell(&format!("large-{number}"), "succeeded", 0));
    for (_, report) in lock(&feed.builds).iter_mut() {
        report.summary.target = Some("x".repeat(pull::FORK_REPORTS / 4));
    }
    let farm = Farm::start(folder.path(), None);
    farm.collector.daemons(vec![fork(0, &feed)]);
    farm.until(Question::Builds(Builds::default()), |list: &BuildList| list.rows.len() >= 4).await;
    farm.collector.end().await;
    assert_eq!(feed.reports.load(Ordering::SeqCst), 4);
}

#[tokio::test(start_paused = true)]
async fn slow_forks_give_up_their_turns() {
    let (folder, honest) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    let slow = Arc::new(Played { delay: Duration::from_secs(9), ..Played::default() });
    for number in 0..8 {
        slow.tell(&format!("running-{number}"), "running", 0);
        slow.tell(&format!("ended-{number}"), "succeeded", 0);
    }
    honest.tell("one", "succeeded", 0);
    let farm = Farm::start(folder.path(), None);
    let mut forks = Vec::from_iter((0..FORKS).map(|number| fork(number, &slow)));
    farm.collector.daemons(forks.clone());
    farm.until(Question::State, |_: &Value| slow.reports.load(Ordering::SeqCst) >= FORKS).await;
    forks.push(fork(FORKS, &honest));
    farm.collector.daemons(forks.clone());
    farm.build(id::of_build(&forks[FORKS].0, "one"), Status::Succeeded).await;
    assert!(slow.reports.load(Ordering::SeqCst) < 16 * FORKS);
}
