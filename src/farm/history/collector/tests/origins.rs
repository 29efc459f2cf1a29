//! Builds and the routes that they belong to.

use super::*;

#[tokio::test]
async fn a_build_is_followed_from_its_route_to_its_end() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    let mut farm = Farm::start(folder.path(), Some(&feed));
    farm.route("a").await;
    feed.tell("one", "running", 3);
    farm.build(id::of_route("a"), Status::Running).await;
    assert_eq!(farm.log("one", 3).await, [1, 2, 3]);
    feed.tell("one", "succeeded", 21);
    let row = farm.build(id::of_route("a"), Status::Succeeded).await.build.unwrap().row;
    assert_eq!(farm.log("one", 21).await, Vec::from_iter(1..=21));
    assert_eq!((row.by.unwrap().subject.as_str(), row.branch.as_deref()), (SUBJECT, Some("main")));
    assert_eq!((row.repo.as_str(), row.waited_ms), ("acme/shop", Some(0)));
}

#[tokio::test]
async fn the_builds_of_one_route_are_charged_its_wait_once() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    let mut farm = Farm::start(folder.path(), Some(&feed));
    farm.route("a").await;
    for status in [Status::Running, Status::Succeeded] {
        ["one", "two", "three"].into_iter().for_each(|reference| feed.tell(reference, status.as_str(), 0));
        let has_all = |found: &Found| found.builds.iter().filter(|row| row.status == status).count() == 3;
        let found = farm.until(Question::Build(id::of_route("a")), |it: &Option<Found>| it.iter().any(has_all)).await;
        assert_eq!(found.unwrap().builds.iter().filter_map(|row| row.waited_ms).count(), 1);
    }
}

#[tokio::test]
async fn a_route_that_is_over_before_any_pull_leads_to_its_build() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    let mut farm = Farm::start(folder.path(), None);
    for (digest, reference) in [("a", "one"), ("b", "two")] {
        farm.route(digest).await;
        feed.tell(reference, "succeeded", 0);
        farm.apply(Operation::End { id: Some(digest.into()) }).await;
    }
    farm.runs(Some(&feed));
    for (digest, reference) in [("a", "one"), ("b", "two")] {
        let found = farm.build(id::of_route(digest), Status::Succeeded).await;
        assert_eq!(found.build.unwrap().summary.reference, reference);
    }
}
