//! A ledger through faults, outages and restarts.

use super::*;
use crate::sight::Fault;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn failing(occurrence: &str) -> Sight {
    Sight::Failing(Fault { title: format!("down {occurrence}"), occurrence: occurrence.into(), ..Fault::default() })
}

fn addressed(mut ledger: Ledger, names: &[&str]) -> Ledger {
    ledger.address(&names.iter().map(|name| (*name).to_owned()).collect());
    ledger
}

/// Each look is that of a new process, which has only what was stored.
fn see(ledger: &mut Ledger, sight: Option<Sight>, second: i64) {
    *ledger = serde_json::from_str(&serde_json::to_string(ledger).unwrap()).unwrap();
    ledger.observe(&Sights::from_iter(sight.map(|sight| ("a".to_owned(), sight))), |_| false, at(second));
}

fn deliver(ledger: &mut Ledger, receiver: &str, second: i64) -> Vec<Message> {
    let mut taken = Vec::new();
    while let Some(attempt) = ledger.claim(receiver, None, at(second)) {
        ledger.finish(&attempt, None, at(second));
        taken.push(attempt.message);
    }
    taken
}

fn titles(messages: &[Message]) -> Vec<&str> {
    messages.iter().map(|message| message.title.as_str()).collect()
}

#[test]
fn each_occurrence_is_told_once_and_one_message_ends_them() {
    let mut ledger = addressed(Ledger::default(), &["ops"]);
    let sights = [Sight::Well, failing("1"), failing("1"), Sight::Unsure, failing("1"), failing("2"), Sight::Well];
    for (second, sight) in (0..).zip(sights.into_iter().chain([Sight::Well, failing("2")])) {
        see(&mut ledger, Some(sight), second);
    }
    see(&mut ledger, None, 20);
    let told = deliver(&mut ledger, "ops", 21);
    assert_eq!(titles(&told), ["down 1", "down 2", "Resolved: down 2", "down 2", "Resolved: down 2"]);
    assert_eq!([&told[2].detail, &told[4].detail], ["recovered after 5s", "removed or no longer in use after 12s"]);
    assert!(told[..3].iter().all(|message| message.fault == told[0].id) && told[4].fault == told[3].id);
    assert_eq!(BTreeSet::from_iter(told.iter().map(|message| &message.id)).len(), 5);
    assert!(ledger.open.is_empty() && ledger.outbox.is_empty());
}

#[test]
fn a_receiver_that_is_down_gets_all_in_order_and_holds_no_other_up() {
    let mut ledger = addressed(Ledger::default(), &["down", "up"]);
    see(&mut ledger, Some(failing("1")), 0);
    let mut tried = Vec::new();
    for second in 0..1000 {
        if let Some(attempt) = ledger.claim("down", None, at(second)) {
            ledger.finish(&attempt, Some("503"), at(second));
            tried.push(second);
        }
    }
    assert_eq!(tried, [0, 5, 15, 35, 75, 155, 315, 615, 915]);
    assert_eq!(ledger.unreachable_receiver().unwrap(), "down");
    see(&mut ledger, Some(Sight::Well), 1000);
    let told = deliver(&mut ledger, "up", 1000);
    assert_eq!((titles(&told), ledger.waiting("down")), (vec!["down 1", "Resolved: down 1"], 2));
    assert_eq!(deliver(&mut ledger, "down", 1215), told);
    assert_eq!(ledger.receivers["down"].error, None);
}

#[test]
fn an_attempt_keeps_a_second_leader_off_until_it_must_have_died() {
    let mut ledger = addressed(Ledger::default(), &["ops"]);
    see(&mut ledger, Some(failing("1")), 0);
    let first = ledger.claim("ops", None, at(0)).unwrap();
    assert!(ledger.claim("ops", None, at(39)).is_none());
    assert_eq!(ledger.claim("ops", None, at(40)).unwrap().message, first.message);
}

#[test]
fn a_new_receiver_hears_of_open_faults_and_a_removed_one_leaves_nothing() {
    let mut ledger = addressed(Ledger::default(), &["old"]);
    see(&mut ledger, Some(failing("1")), 0);
    let mut ledger = addressed(addressed(ledger, &["new", "old"]), &["new", "old"]);
    assert_eq!((ledger.waiting("old"), titles(&deliver(&mut ledger, "new", 1))), (1, vec!["down 1"]));
    assert!(addressed(ledger, &["new"]).outbox.is_empty());
}

#[test]
fn a_disk_is_reported_again_as_it_fills_but_not_as_it_wavers() {
    let mut ledger = addressed(Ledger::default(), &["ops"]);
    for (second, percent) in (0..).zip(["", "80", "84", "85", "81", "89", "96", "87", "96", "82", "87"]) {
        ledger.observe(&Sights::from([("disk/one".into(), failing(percent))]), |_| false, at(second));
    }
    assert_eq!(titles(&deliver(&mut ledger, "ops", 20)), ["down", "down 85", "down 96", "down 87"]);
}

#[test]
fn an_upgrade_neither_ends_nor_repeats_the_fault_of_a_crashing_app() {
    let mut ledger = addressed(Ledger::default(), &["ops"]);
    let crash = Sight::Failing(Fault { kind: "app", ..Fault::default() });
    ledger.observe(&Sights::from([("app/shop".into(), crash.clone())]), |_| false, at(0));
    let sights = Sights::from([("app/shop".into(), Sight::Well), ("instances/shop".into(), crash)]);
    ledger.observe(&sights, |_| false, at(1));
    assert_eq!((ledger.waiting("ops"), ledger.open.len()), (1, 1));
}

fn event(key: &str, second: i64) -> Notice {
    Notice { key: key.into(), time: at(second), title: format!("{key}{second}"), ..Notice::default() }
}

/// Each look is that of a new process, which has only what was stored.
fn announce(ledger: &mut Ledger, notices: &[Notice], second: i64) {
    *ledger = serde_json::from_str(&serde_json::to_string(ledger).unwrap()).unwrap();
    ledger.announce(notices, at(second));
}

#[test]
fn an_event_goes_once_to_the_receivers_that_existed_when_it_happened() {
    let (mut ledger, all) = (addressed(Ledger::default(), &["first"]), [event("a", 5), event("b", 20), event("c", 40)]);
    // A new controller sees no event until its watch has listed them.
    for (second, count) in [(10, 1), (21, 2), (22, 0), (23, 2)] {
        announce(&mut ledger, &all[..count], second);
    }
    let mut ledger = addressed(ledger, &["first", "later"]);
    announce(&mut ledger, &all, 41);
    assert_eq!(titles(&deliver(&mut ledger, "first", 42)), ["b20", "c40"]);
    assert_eq!(titles(&deliver(&mut ledger, "later", 42)), ["c40"]);
}

#[test]
fn an_event_that_is_forgotten_is_not_sent_again() {
    let mut ledger = addressed(Ledger::default(), &["ops"]);
    for (second, time) in [(0, 0), (10, 10), (11, 0), (NOTICE_MAX_AGE.as_secs() + 10, 10)] {
        announce(&mut ledger, &[event("a", time)], second);
    }
    assert_eq!(titles(&deliver(&mut ledger, "ops", 20)), ["a0", "a10"]);
    assert!(ledger.announced.is_empty());
}

#[test]
fn what_cannot_be_seen_has_not_ended() {
    let mut ledger = addressed(Ledger::default(), &["ops"]);
    see(&mut ledger, Some(failing("1")), 0);
    let before = ledger.clone();
    ledger.observe(&Sights::new(), |_| true, at(1));
    assert_eq!(ledger, before);
}

#[test]
fn a_test_goes_first_is_sent_once_and_ends_the_pause() {
    let (mut ledger, request) = (addressed(Ledger::default(), &["ops"]), "one".to_owned());
    see(&mut ledger, Some(failing("1")), 0);
    let attempt = ledger.claim("ops", None, at(0)).unwrap();
    ledger.finish(&attempt, Some("404"), at(0));
    let test = ledger.claim("ops", Some(&request), at(1)).unwrap();
    ledger.finish(&test, None, at(1));
    let next = ledger.claim("ops", Some(&request), at(1)).unwrap();
    assert_eq!([test.message.title, next.message.title], ["This is a test message", "down 1"]);
    assert_eq!(ledger.receivers["ops"].tested, Some(Tested { request, error: None }));
}

#[test]
fn a_flood_fits_its_config_map_and_every_message_is_delivered_or_counted() {
    let mut ledger = addressed(Ledger::default(), &["ops"]);
    let long = Sight::Failing(Fault { detail: "ü".repeat(2000), ..Fault::default() });
    let flood = Sights::from_iter((0..1000).map(|number| (number.to_string(), long.clone())));
    let mut made = 0;
    for second in 0..2 {
        ledger.observe(&flood, |_| false, at(second * 2));
        assert!(size(&ledger) < 1_000_000, "{}", size(&ledger));
        made += 2 * ledger.open.len();
        ledger.observe(&Sights::new(), |_| false, at(second * 2 + 1));
    }
    let (dropped, told) = (ledger.receivers["ops"].dropped, deliver(&mut ledger, "ops", 9));
    assert_eq!(told[0].title, format!("{dropped} messages were dropped"));
    assert_eq!(told.len() - 1 + usize::try_from(dropped).unwrap(), made);
}

/// A ledger that cannot be read begins anew in silence, so this compares all of it.
#[test]
#[expect(clippy::disallowed_methods, reason = "it reads a recording")]
fn the_state_that_a_release_has_stored_is_read_whole() {
    use serde_json::Value;

    use crate::store::{Receivers, Stored};

    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../../tests/released/d646bee/notifier.json");
    let recorded: Value = bko_base::json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    let stored = Stored::deserialize(&recorded["ConfigMap"]).unwrap();
    let ledger: Value = serde_json::from_str(recorded["ConfigMap"]["data"]["ledger.json"].as_str().unwrap()).unwrap();
    assert!(stored.settings.is_some() && !stored.ledger.open.is_empty());
    assert_eq!(serde_json::to_value(&stored.ledger).unwrap(), ledger);
    assert!(Receivers::deserialize(&recorded["Secret"]).unwrap().all["pager"].is_ok());
}
