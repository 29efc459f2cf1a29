use super::*;
use crate::api::DiscardScope::{Cache, Project};
use crate::api::Tier;
use crate::lifecycle::tests::{at, project};
use crate::status_ops::{self, Closing, Operation};

const LATER: i64 = 100_000;

fn run(project: &mut BuildProject, operation: Operation, second: i64) -> Outcome {
    status_ops::apply(project, &operation, &Settings::default(), at(second))
}

fn change(project: &mut BuildProject, change: Change, second: i64) -> Outcome {
    run(project, Operation::Discard(change), second)
}

fn begin(id: &str) -> Operation {
    Operation::Begin { id: id.to_owned() }
}

fn expire(used: i64) -> Change {
    Change::Expire { scope: Project, reason: DiscardReason::Unused, last_use: Some(at(used)) }
}

/// A project that was last used at second 10, and its expiry.
fn expiring() -> (BuildProject, Discard) {
    let mut unused = project("p1", &[], Some(10));
    assert_eq!(change(&mut unused, expire(10), LATER), Outcome::Done);
    let expiry = pending(&unused).unwrap().clone();
    (unused, expiry)
}

#[test]
fn a_reset_drains_a_busy_hot_project_and_holds_new_builds_until_it_has_finished() {
    let (mut hot, settings) = (project("p1", &[10], Some(10)), Settings::default());
    hot.spec.tier = Tier::Hot;
    hot.status.as_mut().unwrap().last_snapshot = "snap-p1-1".to_owned();
    change(&mut hot, Change::Request(Cache), 20);
    let reset = pending(&hot).unwrap().clone();
    assert_eq!(run(&mut hot, begin("new"), 21), Outcome::Discarding);
    assert_eq!(run(&mut hot, begin("id10"), 21), Outcome::Done, "a repeated write of a registered build");
    assert_eq!(run(&mut hot, Operation::CloseGate(Closing::Idle), 22), Outcome::StillWanted);
    assert_eq!(change(&mut hot, Change::Commit(reset.clone()), 22), Outcome::StillWanted);
    run(&mut hot, Operation::End { id: None }, 23);
    run(&mut hot, Operation::Touch, 23);
    assert_eq!(lifecycle::want(&hot, &settings, at(23)), Want::Zero);
    assert_eq!(change(&mut hot, Change::Withdraw(reset.clone()), 24), Outcome::Nothing);
    assert_eq!(change(&mut hot, Change::Finish(reset.clone()), 24), Outcome::Nothing, "not committed");
    assert_eq!(change(&mut hot, Change::Commit(reset.clone()), 24), Outcome::Done);
    assert_eq!(hot.status_or_default().gate, Gate { closed: true, epoch: 1 });
    assert_eq!(change(&mut hot, Change::Finish(reset), 25), Outcome::Done);
    assert_eq!(hot.status_or_default().last_snapshot, "");
    assert_eq!(run(&mut hot, begin("new"), 26), Outcome::Done);
}

#[test]
fn any_use_withdraws_an_expiry_until_it_is_committed() {
    for used in [begin("a"), Operation::Touch] {
        let (mut project, expiry) = expiring();
        assert_eq!(run(&mut project, used, LATER), Outcome::Done);
        assert_eq!(change(&mut project, Change::Commit(expiry), LATER), Outcome::Nothing);
        assert_eq!(pending(&project), None);
    }
    // The console writes this field directly.
    let (mut project, expiry) = expiring();
    project.status.as_mut().unwrap().last_build_time = Some(at(LATER).into());
    assert_eq!(change(&mut project, Change::Commit(expiry), 2 * LATER), Outcome::StillWanted);

    let (mut project, expiry) = expiring();
    assert_eq!(change(&mut project, Change::Commit(expiry), LATER), Outcome::Done);
    assert_eq!(run(&mut project, begin("a"), LATER), Outcome::Discarding);
}

#[test]
fn an_expiry_is_refused_for_a_project_that_is_wanted_or_was_used_since() {
    assert_eq!(change(&mut project("p1", &[], Some(20)), expire(10), LATER), Outcome::StillWanted);
    assert_eq!(change(&mut project("p1", &[], Some(10)), expire(10), 11), Outcome::StillWanted);
    assert_eq!(change(&mut expiring().0, expire(10), LATER), Outcome::Nothing);
}

#[test]
fn a_step_that_was_decided_for_another_request_does_nothing() {
    let (mut project, expiry) = expiring();
    change(&mut project, Change::Commit(expiry.clone()), LATER);
    // The requester's clock is behind.
    change(&mut project, Change::Request(Cache), 50);
    let prune = pending(&project).unwrap().clone();
    assert!(prune.committed && prune.is_reset() && prune.since > expiry.since, "{prune:?}");
    assert_eq!(change(&mut project, Change::Finish(expiry), LATER), Outcome::Nothing);
    for scope in [Project, Cache] {
        change(&mut project, Change::Request(scope), LATER);
        assert_eq!(pending(&project), Some(&Discard { scope: Project, ..prune.clone() }));
    }
    assert_eq!(change(&mut project, Change::Finish(prune), LATER), Outcome::Nothing);
}

#[test]
fn a_requester_tells_a_finished_reset_from_a_dropped_one() {
    let mut before = project("p1", &[], None);
    before.spec.restore_from_snapshot = Some("snap-p1-1".to_owned());
    let (asked, patch) = request_patch(&before, Cache, at(-5));
    let mut object = json!(before);
    bko_base::json::merge(&mut object, patch);
    let requested: BuildProject = bko_base::json::from_value(&object).unwrap();
    assert_eq!(progress(&before, &asked, Some(&requested)), Progress::Waiting("the controller".to_owned()));
    assert_eq!(progress(&before, &asked, Some(&before)), Progress::Dropped);
    assert_eq!(progress(&before, &asked, None), Progress::Finished);
    let mut after = before.clone();
    after.annotations_mut().insert(EMPTIED.to_owned(), asked.since.0.to_string());
    assert_eq!(progress(&before, &asked, Some(&after)), Progress::Finished);
    assert_eq!((source(&before).is_some(), source(&after)), (true, None));
    after.metadata.creation_timestamp = Some(at(60).into());
    assert!(source(&after).is_some(), "the annotation was copied to a new project");
}

#[test]
fn copies_are_recognised_and_a_fork_with_its_volume_delays_nothing() {
    let (key, settings): (ProjectKey, _) = ("p41bd34a2227aca39".parse().unwrap(), Settings::default());
    for (prefix, is_copy) in [("fork", true), ("fork7-", true), ("c1", true), ("", false), ("forkx", false)] {
        assert_eq!(copies::is_copy_of(&format!("{prefix}{key}"), &key), is_copy, "{prefix}");
    }
    let (fork, clone) = (project(key.fork().as_str(), &[0], None), project(key.clone_number(1).as_str(), &[], None));
    assert_eq!([&fork, &clone].map(copies::is_discarded), [false, true]);
    assert_eq!([&fork, &clone].map(|copy| copies::is_in_use(copy, &settings, at(1))), [true, false]);
    assert_eq!([&fork, &clone].map(|copy| copies::is_awaited(copy, true, &settings, at(1))), [false, true]);
    assert!(copies::is_awaited(&fork, false, &settings, at(1)));
    assert_eq!(request_patch(&clone, Cache, at(1)).0.scope, Project);
    assert_eq!(placeholder(&key).unwrap().spec.key, key.as_str());
}

#[test]
fn a_reset_admits_renewals_until_the_maximum_build_time_after_its_request() {
    let renew = |id: &str, previous: &str| Operation::Renew { id: id.to_owned(), previous: previous.to_owned() };
    let mut held = project("p1", &[10], Some(10));
    change(&mut held, Change::Request(Cache), 100);
    let reset = pending(&held).unwrap().clone();
    assert_eq!(run(&mut held, renew("x", "unknown"), 200), Outcome::Nothing);
    assert_eq!(run(&mut held, renew("a", "id10"), 4000), Outcome::Done);
    assert_eq!(run(&mut held, renew("b", "a"), 7300), Outcome::Done);
    assert_eq!(change(&mut held, Change::Commit(reset.clone()), 7300), Outcome::StillWanted);
    assert_eq!(run(&mut held, renew("c", "b"), 7301), Outcome::Nothing);
    assert_eq!(change(&mut held, Change::Commit(reset), 7301), Outcome::Done);
    assert_eq!(run(&mut held, renew("c", "b"), 7299), Outcome::Nothing, "committed, whatever the clock says");
}

#[test]
fn a_recently_used_project_stays_at_zero_after_a_reset_until_it_is_used() {
    let (mut recent, settings) = (project("p1", &[], Some(10)), Settings::default());
    change(&mut recent, Change::Request(Cache), 20);
    let reset = pending(&recent).unwrap().clone();
    assert_eq!(change(&mut recent, Change::Commit(reset.clone()), 21), Outcome::Done);
    assert_eq!(change(&mut recent, Change::Finish(reset), 22), Outcome::Done);
    assert_eq!(lifecycle::want(&recent, &settings, at(23)), Want::Zero);
    assert_eq!(last_use(&recent), Some(at(10)));
    run(&mut recent, Operation::Touch, 24);
    assert_eq!(lifecycle::want(&recent, &settings, at(25)), Want::Recent);
}
