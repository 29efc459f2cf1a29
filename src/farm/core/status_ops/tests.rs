use super::*;
use crate::lifecycle::tests::{at, project};

fn ids(project: &BuildProject) -> Vec<String> {
    project.status_or_default().inflight.iter().map(|e| e.id.clone()).collect()
}

#[test]
fn an_entry_is_added_counted_and_released_once() {
    let (mut p, settings) = (project("p1", &[], None), Settings::default());
    assert_eq!(apply(&mut p, &Operation::Begin { id: "a".into() }, &settings, at(5)), Outcome::Done);
    let status = p.status_or_default();
    assert_eq!(
        (status.inflight_builds, status.last_build_time, status.recent_build_times.len()),
        (1, Some(Time(at(5))), 1)
    );
    let release = Operation::End { id: Some("a".into()) };
    assert_eq!(apply(&mut p, &release, &settings, at(6)), Outcome::Done);
    assert_eq!(apply(&mut p, &release, &settings, at(6)), Outcome::Nothing);
    assert_eq!(p.status_or_default().inflight_builds, 0);
}

#[test]
fn a_nameless_release_takes_the_oldest() {
    let (mut p, settings) = (project("p1", &[30, 10, 20], Some(30)), Settings::default());
    assert_eq!(apply(&mut p, &Operation::End { id: None }, &settings, at(40)), Outcome::Done);
    assert_eq!(ids(&p), ["id30", "id20"]);
}

#[test]
fn unused_entries_expire_and_no_others() {
    let (mut p, settings) = (project("p1", &[10, 20, 30], Some(30)), Settings::default());
    let expire = Operation::Expire { ids: vec!["id10".into(), "id30".into(), "gone".into()] };
    assert_eq!(apply(&mut p, &expire, &settings, at(700)), Outcome::Done);
    assert_eq!((ids(&p), p.status_or_default().inflight_builds), (vec!["id20".to_owned()], 1));
    assert_eq!(apply(&mut p, &expire, &settings, at(700)), Outcome::Nothing);
}

#[test]
fn a_renewal_needs_a_live_route_and_does_not_count_towards_the_cadence() {
    let (mut p, settings) = (project("p1", &[0], Some(0)), Settings::default());
    let renew = |id: &str, previous: &str| Operation::Renew { id: id.into(), previous: previous.into() };
    assert_eq!(apply(&mut p, &renew("a", "unknown"), &settings, at(1000)), Outcome::Nothing);
    for _ in 0..2 {
        assert_eq!(apply(&mut p, &renew("a", "id0"), &settings, at(1000)), Outcome::Done);
    }
    assert_eq!(apply(&mut p, &renew("b", "id0"), &settings, at(7201)), Outcome::Nothing, "expired");
    assert_eq!(ids(&p), ["id0", "a"]);
    let status = p.status_or_default();
    assert_eq!((status.last_build_time, status.recent_build_times.len()), (Some(Time(at(1000))), 0));
}

#[test]
fn forks_do_not_count_towards_the_cadence() {
    let (mut p, settings) = (project("forkp1", &[], None), Settings::default());
    apply(&mut p, &Operation::Begin { id: "a".into() }, &settings, at(5));
    assert!(p.status_or_default().recent_build_times.is_empty());
}

#[test]
fn nothing_is_unpinned_and_the_limit_counts_live_entries_only() {
    let mut p = project("p1", &[0, 7000, 7100], Some(7100));
    let settings = Settings { max_inflight: 2, ..Settings::default() };
    assert_eq!(apply(&mut p, &Operation::Begin { id: "x".into() }, &settings, at(7201)), Outcome::Saturated(2));
    assert_eq!(ids(&p).len(), 3, "a refusal changes nothing");
    assert_eq!(apply(&mut p, &Operation::Begin { id: "x".into() }, &settings, at(14201)), Outcome::Done);
    assert_eq!(ids(&p), ["id7100", "x"]);
}

#[test]
fn a_gate_does_not_close_on_a_wanted_daemon() {
    let (mut p, settings) = (project("p1", &[0], Some(0)), Settings::default());
    let close = Operation::CloseGate(Closing::Idle);
    assert_eq!(apply(&mut p, &close, &settings, at(5000)), Outcome::StillWanted);
    assert_eq!(p.status_or_default().gate, Gate::default());
    apply(&mut p, &Operation::End { id: None }, &settings, at(5000));
    assert_eq!(apply(&mut p, &close, &settings, at(5000)), Outcome::Done);
    assert_eq!(p.status_or_default().gate, Gate { closed: true, epoch: 1 });
    let open = Operation::OpenGate { epoch: 1 };
    assert_eq!(apply(&mut p, &open, &settings, at(5001)), Outcome::Done);
    assert_eq!(p.status_or_default().gate, Gate { closed: false, epoch: 2 });
    assert_eq!(apply(&mut p, &close, &settings, at(9000)), Outcome::Done);
    assert_eq!(apply(&mut p, &open, &settings, at(9001)), Outcome::Nothing, "decided under an older epoch");
    assert_eq!(p.status_or_default().gate, Gate { closed: true, epoch: 3 });
}

#[test]
fn the_size_of_the_cache_is_written_when_it_has_changed_noticeably() {
    let (mut p, settings) = (project("p1", &[], None), Settings::default());
    for (measured, outcome, stored) in [
        (None, Outcome::Nothing, None),
        (Some(0), Outcome::Done, Some(0)),
        (Some(1000), Outcome::Done, Some(1000)),
        (Some(1009), Outcome::Nothing, Some(1000)),
        (Some(900 << 20), Outcome::Done, Some(900 << 20)),
        (Some(901 << 20), Outcome::Done, Some(901 << 20)),
        (None, Outcome::Done, None),
    ] {
        assert_eq!(apply(&mut p, &Operation::CacheMeasured(measured), &settings, at(100)), outcome);
        assert_eq!(p.status_or_default().cache_bytes, stored);
    }
}

#[test]
fn the_last_builds_are_kept_and_nothing_changes_without_a_new_one() {
    let build = |reference: &str, second| EndedBuild {
        reference: reference.into(),
        started: None,
        completed: at(second).into(),
        steps_total: 3,
        steps_cached: 1,
        steps_completed: 3,
        error: String::new(),
        insight: None,
        by: None,
    };
    let ended = |builds: Vec<EndedBuild>, used| {
        Operation::Ended(Box::new(Ended { builds, cache: Some(CacheRoom { bytes_used: used, bytes_total: 9 }) }))
    };
    let (mut p, settings) = (project("p1", &[], None), Settings::default());
    let told: Vec<_> = (0..8).map(|i| build(&i.to_string(), 10 * i)).collect();
    assert_eq!(apply(&mut p, &ended(told.clone(), 1), &settings, at(100)), Outcome::Done);
    let refs =
        |p: &BuildProject| p.status_or_default().last_builds.iter().map(|b| b.reference.clone()).collect::<String>();
    assert_eq!(refs(&p), "76543");
    assert_eq!(apply(&mut p, &ended(told, 2), &settings, at(110)), Outcome::Nothing);
    assert_eq!(p.status_or_default().cache.map(|c| c.bytes_used), Some(1), "room alone is worth no write");
    assert_eq!(apply(&mut p, &ended(vec![build("x", 75)], 3), &settings, at(120)), Outcome::Done);
    assert_eq!((refs(&p).as_str(), p.status_or_default().cache.map(|c| c.bytes_used)), ("x7654", Some(3)));
    assert_eq!(apply(&mut p, &ended(vec![build("old", 1)], 4), &settings, at(130)), Outcome::Nothing);
}

#[test]
fn a_dial_wakes_what_was_routed_lately_and_keeps_it_for_two_minutes() {
    const DAY: i64 = 24 * 3600;
    let (mut p, settings) = (project("p1", &[], Some(0)), Settings::default());
    let wake = |p: &mut BuildProject, second| apply(p, &Operation::Wake, &settings, at(second));
    assert_eq!(wake(&mut p, 100), Outcome::Nothing, "it is wanted for minutes to come");
    assert_eq!(wake(&mut p, 5000), Outcome::Done);
    let until = p.status_or_default().wake_until;
    assert_eq!(until, Some(Time(at(5150))));
    assert_eq!(lifecycle::want(&p, &settings, at(5149)), Want::Woken);
    assert_eq!(lifecycle::next_change(&p, &settings, at(5000)), Some(std::time::Duration::from_millis(150_050)));
    assert_eq!(lifecycle::want(&p, &settings, at(5150)), Want::Zero);
    assert_eq!(wake(&mut p, 5011), Outcome::Nothing, "further dials cost no write for a moment");
    assert_eq!(wake(&mut p, 5012), Outcome::Done);
    assert_eq!(wake(&mut p, DAY - 1), Outcome::Done);
    assert_eq!(wake(&mut p, DAY + 1000), Outcome::Forgotten, "a wake is no route");
    assert_eq!(p.status_or_default().last_build_time, Some(Time(at(0))));
    let never = Settings { wake_window: std::time::Duration::ZERO, ..Settings::default() };
    assert_eq!(apply(&mut p, &Operation::Wake, &never, at(5000)), Outcome::Nothing, "woken by then");
    p.status.as_mut().unwrap().wake_until = None;
    assert_eq!(apply(&mut p, &Operation::Wake, &never, at(5000)), Outcome::Forgotten);
    assert_eq!(wake(&mut project("p2", &[], None), 0), Outcome::Forgotten, "never routed");
}

#[test]
fn the_gate_does_not_close_on_a_woken_daemon() {
    let (mut p, settings) = (project("p1", &[], Some(0)), Settings::default());
    let close = Operation::CloseGate(Closing::Idle);
    assert_eq!(apply(&mut p, &close, &settings, at(5000)), Outcome::Done);
    assert!(Closing::Idle.holds(&p, &settings, at(5001)));
    apply(&mut p, &Operation::Wake, &settings, at(5001));
    assert!(!Closing::Idle.holds(&p, &settings, at(5001)), "the wake wins");
    let epoch = p.status_or_default().gate.epoch;
    apply(&mut p, &Operation::OpenGate { epoch }, &settings, at(5002));
    assert_eq!(apply(&mut p, &close, &settings, at(5100)), Outcome::StillWanted);
    assert_eq!(apply(&mut p, &close, &settings, at(5151)), Outcome::Done);
}

#[test]
fn a_burst_does_not_erase_the_day_before_it() {
    let (mut p, settings) = (project("p1", &[], None), Settings::default());
    let day = (0..20).map(|i| i * 1800);
    for (i, t) in day.chain((0..100).map(|i| 40_000 + i)).enumerate() {
        apply(&mut p, &Operation::Begin { id: i.to_string() }, &settings, at(t));
    }
    assert_eq!(p.status_or_default().recent_build_times.len(), 30);
    assert_eq!(lifecycle::effective_idle(&p, &settings, at(40_100)).as_secs(), 21 * 900);
}

#[test]
fn builds_that_an_older_controller_counted_hold_their_daemon() {
    let (mut p, settings) = (project("p1", &[], Some(0)), Settings::default());
    p.status.as_mut().unwrap().inflight_builds = 2;
    let close = Operation::CloseGate(Closing::Idle);
    assert_eq!(apply(&mut p, &close, &settings, at(3600)), Outcome::StillWanted);
    assert_eq!(ids(&p), ["adopted-0", "adopted-1"]);
    assert_eq!(p.status_or_default().inflight[0].since, Time(at(0)));
    assert_eq!(apply(&mut p, &Operation::End { id: None }, &settings, at(3601)), Outcome::Done);
    assert_eq!(ids(&p), ["adopted-1"], "and are released like others");
    assert_eq!(apply(&mut p, &close, &settings, at(7201)), Outcome::Done, "and expire like others");
}

#[test]
fn the_cadence_keeps_thirty_routes_of_a_day() {
    let (mut p, settings) = (project("p1", &[], None), Settings::default());
    for i in 0..40 {
        apply(&mut p, &Operation::Begin { id: i.to_string() }, &settings, at(i));
    }
    let recent = p.status_or_default().recent_build_times;
    assert_eq!((recent.len(), recent[0].0), (30, at(10)));
    apply(&mut p, &Operation::Begin { id: "late".into() }, &settings, at(24 * 3600 + 20));
    assert_eq!(p.status_or_default().recent_build_times.len(), 20);
}
