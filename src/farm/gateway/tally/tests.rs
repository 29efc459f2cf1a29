use super::*;
use crate::mailbox::Id;

const NONE: Limits = Limits { connections: 0, per_source: 0, per_daemon: 0, unidentified: 0, held: 0, hello_bytes: 0 };

const OWNER: Owner = Owner { home: 0, id: Id { key: 0, serial: 0 } };

fn tally() -> ConnectionLimits {
    ConnectionLimits::new(|_| {})
}

fn source(text: &str) -> Prefix {
    Prefix::of(text.parse().unwrap())
}

fn evicted(place: &Place<'_>) -> Option<Full> {
    place.evicted_by()
}

fn admitted<'a>(
    tally: &'a ConnectionLimits,
    from: &str,
    daemon: Option<&DaemonName>,
    limits: &Limits,
) -> Result<Place<'a>, Full> {
    let place = tally.enter(OWNER, source(from), false, limits);
    place.admit(daemon, limits).map(|()| place)
}

fn proven<'a>(
    tally: &'a ConnectionLimits,
    from: &str,
    daemon: Option<&DaemonName>,
    limits: &Limits,
) -> Result<Place<'a>, Full> {
    admitted(tally, from, daemon, limits).inspect(Place::prove)
}

#[test]
fn connections_are_counted_in_all_by_source_and_by_daemon() {
    let tally = tally();
    let limits = Limits { connections: 4, per_source: 2, per_daemon: 3, ..NONE };
    let (a, b) = ("buildkitd-a".parse().unwrap(), "buildkitd-b".parse().unwrap());
    let admit = |from: &str, daemon| proven(&tally, from, daemon, &limits);
    let one = admit("192.0.2.1", Some(&a)).unwrap();
    let _two = admit("192.0.2.1", Some(&a)).unwrap();
    assert_eq!(admit("192.0.2.1", Some(&b)).err().unwrap(), Full::Source);
    let _three = admit("192.0.2.2", Some(&a)).unwrap();
    assert_eq!(admit("192.0.2.3", Some(&a)).err().unwrap(), Full::Daemon);
    let _four = admit("192.0.2.3", None).unwrap();
    assert_eq!(admit("192.0.2.4", Some(&b)).err().unwrap(), Full::Connections);
    drop(one);
    let _five = admit("192.0.2.1", Some(&a)).unwrap();
    drop((_two, _three, _four, _five));
    let counts = tally.lock();
    assert!(counts.admitted == 0 && counts.sources.is_empty() && counts.daemons.is_empty());
    assert!(counts.clients.is_empty() && counts.unfinished.is_empty());
}

#[test]
fn zero_is_no_limit_and_a_limit_may_fall_below_what_is_there() {
    let tally = tally();
    let all: Vec<_> = (0..100).map(|_| proven(&tally, "::1", None, &NONE).unwrap()).collect();
    let fewer = Limits { connections: 10, ..NONE };
    assert_eq!(admitted(&tally, "::1", None, &fewer).err().unwrap(), Full::Connections);
    drop(all);
    admitted(&tally, "::1", None, &fewer).unwrap();
}

#[test]
fn whoever_has_not_finished_its_handshake_makes_way_for_its_own_source() {
    let (tally, limits) = (tally(), Limits { per_source: 4, ..NONE });
    let proven = proven(&tally, "192.0.2.1", None, &limits).unwrap();
    let mut crowd: Vec<_> = (0..3).map(|_| admitted(&tally, "192.0.2.1", None, &limits).unwrap()).collect();
    crowd.push(admitted(&tally, "192.0.2.1", None, &limits).unwrap());
    assert_eq!(crowd.iter().map(evicted).collect::<Vec<_>>(), [Some(Full::Source), None, None, None]);
    assert_eq!(evicted(&proven), None);
    // Where most are proven, newcomers wait: a handshake under way may end.
    crowd[1].prove();
    let refused = admitted(&tally, "192.0.2.1", None, &limits);
    assert_eq!(refused.err().unwrap(), Full::Source);
    assert_eq!(evicted(&crowd[2]), None);
}

#[test]
fn many_sources_with_unfinished_handshakes_keep_out_no_other() {
    let (tally, limits) = (tally(), Limits { connections: 8, per_source: 4, ..NONE });
    let crowds = ["192.0.2.1", "192.0.2.2"];
    let crowd: Vec<_> =
        crowds.iter().flat_map(|from| [from; 4]).map(|from| admitted(&tally, from, None, &limits).unwrap()).collect();
    let one = admitted(&tally, "192.0.2.3", None, &limits).unwrap();
    assert_eq!(crowd.iter().filter(|place| evicted(place) == Some(Full::Connections)).count(), 1);
    // It came alone, so it stays.
    let others: Vec<_> = (10..14).map(|n| admitted(&tally, &format!("192.0.2.{n}"), None, &limits)).collect();
    assert!(others.iter().all(Result::is_ok));
    assert_eq!(evicted(&one), None);
    assert!(tally.lock().admitted <= 8);
}

#[test]
fn a_limit_of_one_daemon_is_not_used_up_by_unfinished_handshakes() {
    let (tally, limits, daemon) =
        (tally(), Limits { per_daemon: 2, ..NONE }, "buildkitd-a".parse::<DaemonName>().unwrap());
    let first = admitted(&tally, "192.0.2.1", Some(&daemon), &limits).unwrap();
    let second = admitted(&tally, "192.0.2.1", Some(&daemon), &limits).unwrap();
    let third = proven(&tally, "192.0.2.2", Some(&daemon), &limits).unwrap();
    assert_eq!((evicted(&first), evicted(&second)), (Some(Full::Daemon), None));
    second.prove();
    assert_eq!(admitted(&tally, "192.0.2.3", Some(&daemon), &limits).err().unwrap(), Full::Daemon);
    assert_eq!(evicted(&third), None);
}

#[test]
fn so_many_wait_and_no_more_and_no_source_takes_all_their_places() {
    let (tally, limits) = (tally(), Limits { held: 2, ..NONE });
    let places: Vec<_> = [1, 1, 1, 2, 3]
        .map(|last| admitted(&tally, &format!("192.0.2.{last}"), None, &limits).unwrap())
        .into_iter()
        .collect();
    let first = tally.hold(places[0].ticket(), &limits).unwrap();
    let _second = tally.hold(places[1].ticket(), &limits).unwrap();
    assert_eq!(tally.hold(places[2].ticket(), &limits).err().unwrap(), Full::Held, "its own source has them");
    let _other = tally.hold(places[3].ticket(), &limits).unwrap();
    assert_eq!((evicted(&places[0]), evicted(&places[1])), (Some(Full::Held), None));
    assert_eq!(tally.hold(places[4].ticket(), &limits).err().unwrap(), Full::Held, "each has one");
    drop(first);
    assert_eq!(tally.lock().held.len(), 2, "what made way does not count twice");
}

#[test]
fn a_full_lobby_gives_the_longest_silent_ones_seat_away() {
    let (tally, limits) = (tally(), Limits { unidentified: 2, ..NONE });
    let enter = |last: u8| tally.enter(OWNER, source(&format!("192.0.2.{last}")), false, &limits);
    let (first, second) = (enter(1), enter(2));
    assert_eq!(evicted(&first), None);
    let third = enter(3);
    assert_eq!((evicted(&first), evicted(&second)), (Some(Full::Unidentified), None));
    drop(first);
    assert_eq!(tally.lock().unidentified.len(), 2, "an evicted one does not give up a seat twice");
    drop((second, third));
    assert_eq!(tally.lock().unidentified.len(), 0);
}

#[test]
fn one_source_has_a_quarter_of_the_seats_unless_it_is_a_load_balancer() {
    let (tally, limits) = (tally(), Limits { unidentified: 8, ..NONE });
    let other = tally.enter(OWNER, source("192.0.2.9"), false, &limits);
    let crowd: Vec<_> = (0..20).map(|_| tally.enter(OWNER, source("192.0.2.1"), false, &limits)).collect();
    assert_eq!(crowd.iter().filter(|place| evicted(place).is_none()).count(), 2);
    assert_eq!(evicted(&other), None);
    let balanced: Vec<_> = (0..5).map(|_| tally.enter(OWNER, source("192.0.2.2"), true, &limits)).collect();
    assert!(balanced.iter().all(|place| evicted(place).is_none()));
    // After its PROXY header, each connection counts towards the real client.
    balanced.iter().for_each(|place| place.comes_from(source("192.0.2.3"), &limits));
    assert_eq!(balanced.iter().filter(|place| evicted(place).is_none()).count(), 2);
}

#[test]
fn the_largest_hello_makes_way_when_all_together_are_too_large() {
    let (tally, limits) = (tally(), Limits { hello_bytes: 10_000, ..NONE });
    let places: Vec<_> = (0..4).map(|_| tally.enter(OWNER, source("192.0.2.1"), false, &limits)).collect();
    for (place, bytes) in places.iter().zip([2000, 4000, 3000, 2000]) {
        place.takes(bytes, &limits);
    }
    assert_eq!(places.iter().map(evicted).collect::<Vec<_>>(), [None, Some(Full::HelloBytes), None, None]);
    assert_eq!(tally.lock().bytes, 7000);
    places[0].takes(16_000, &limits);
    assert_eq!(evicted(&places[0]), Some(Full::HelloBytes), "itself");
    places[2].takes(0, &limits);
    assert_eq!(tally.lock().bytes, 2000);
    drop(places);
    assert_eq!(tally.lock().bytes, 0);
    assert!(tally.lock().hellos.is_empty());
}

#[test]
fn when_files_run_out_some_of_the_silent_ones_make_way() {
    let tally = tally();
    let silent: Vec<_> = (0..16).map(|_| tally.enter(OWNER, source("192.0.2.1"), false, &NONE)).collect();
    let served = proven(&tally, "192.0.2.1", None, &NONE).unwrap();
    tally.make_room();
    assert_eq!(silent.iter().filter(|place| evicted(place) == Some(Full::OpenFiles)).count(), 2);
    assert_eq!(evicted(&served), None);
}

#[test]
fn the_owner_of_an_evicted_client_is_told_once() {
    let (sender, told) = std::sync::mpsc::channel();
    let tally = ConnectionLimits::new(move |owner| sender.send(owner.home).unwrap());
    let limits = Limits { unidentified: 1, ..NONE };
    let enter = |home| tally.enter(Owner { home, ..OWNER }, source("192.0.2.1"), false, &limits);
    let _places = [7, 8, 9].map(enter);
    assert_eq!(told.try_iter().collect::<Vec<_>>(), [7, 8]);
}

#[test]
fn the_ticket_of_a_client_that_left_holds_no_place_of_its_successor() {
    let tally = tally();
    let ticket = admitted(&tally, "192.0.2.1", None, &NONE).unwrap().ticket();
    let _successor = admitted(&tally, "192.0.2.1", None, &NONE).unwrap();
    assert!(tally.hold(ticket, &NONE).is_err());
}
