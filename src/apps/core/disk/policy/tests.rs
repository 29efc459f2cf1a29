//! Time series on a disk of 8,000 MB, with a round every two seconds.

use super::*;

const MB: u64 = 1_000_000;
const CAPACITY: u64 = 8000 * MB;
/// A stopped app goes on writing for its grace period, and for the time that the controller and the kubelet take.
const LINGER_SECONDS: i64 = 60;

struct Writer {
    name: &'static str,
    used: u64,
    size: u64,
    bytes_per_second: u64,
}

#[derive(Default)]
struct Server {
    policy: Policy,
    round: Round,
    second: i64,
    other_bytes: u64,
    grace_seconds: u64,
    apps: Vec<Writer>,
}

fn app(name: &'static str, used_mb: u64, bytes_per_second: u64) -> Writer {
    Writer { name, used: used_mb * MB, size: 1000 * MB, bytes_per_second }
}

impl Server {
    fn new(other_mb: u64, apps: Vec<Writer>) -> Self {
        Self { other_bytes: other_mb * MB, apps, ..Self::default() }
    }

    /// A server whose only app has just been stopped, and writes no more.
    fn with_stopped_app() -> Self {
        let mut server = Self::new(3000, vec![app("shop", 0, 20 * MB)]);
        assert_eq!(server.run(130), ["130 s: stop shop at 70%"]);
        server.apps[0].bytes_per_second = 0;
        server
    }

    fn space(&self) -> Space {
        let used = self.other_bytes + self.apps.iter().map(|app| app.used).sum::<u64>();
        Space { capacity_bytes: CAPACITY, available_bytes: CAPACITY.saturating_sub(used) }
    }

    fn run(&mut self, duration: i64) -> Vec<String> {
        let mut events = Vec::new();
        for _ in 0..duration / 2 {
            self.second += 2;
            let now = Timestamp::from_second(self.second).unwrap();
            let mut claims = Vec::new();
            for app in &mut self.apps {
                if self.round.stopped.get(app.name).is_none_or(|stop| seconds(stop.since, now) <= LINGER_SECONDS) {
                    app.used += 2 * app.bytes_per_second;
                }
                let (namespace, name) = (app.name.into(), "vol-data".into());
                let claim = Claim { namespace, name, used_bytes: app.used, size_bytes: Some(app.size) };
                claims.push(AppClaim {
                    claim,
                    measured_at: now,
                    is_preview: app.name == "preview",
                    grace_seconds: self.grace_seconds,
                });
            }
            let space = self.space();
            self.round.disks = vec![SharedDisk { space, claims }];
            for action in self.policy.decide(&self.round, now) {
                self.policy.record(&action, now);
                let verb = if action.stop.is_some() { "stop" } else { "start" };
                events.push(format!("{} s: {verb} {} at {}%", self.second, action.namespace, space.used_percent()));
                self.round.stopped.remove(&action.namespace);
                self.round.stopped.extend(action.stop.map(|stop| (action.namespace, stop)));
            }
        }
        events
    }
}

#[test]
fn only_the_fast_writer_is_stopped_and_it_ends_before_the_kubelet_evicts() {
    let mut server = Server::new(1000, vec![app("shop", 0, 20 * MB), app("archive", 2000, 1000)]);
    assert_eq!(server.run(3600), ["130 s: stop shop at 70%"]);
    assert_eq!(server.space().used_percent(), 85);
}

#[test]
fn an_image_that_is_pulled_during_a_stop_causes_no_eviction() {
    let mut server = Server::new(3000, vec![app("shop", 0, 20 * MB)]);
    assert_eq!(server.run(160).len(), 1);
    server.other_bytes += 500 * MB;
    assert_eq!(server.run(600), [""; 0]);
    assert_eq!(server.space().used_percent(), 91);
}

#[test]
fn a_writer_with_a_longer_grace_period_is_stopped_that_much_earlier() {
    let mut server = Server { grace_seconds: 55, ..Server::new(3000, vec![app("shop", 0, 10 * MB)]) };
    assert_eq!(server.run(600), ["320 s: stop shop at 77%"]);
    assert_eq!(Server::new(3000, vec![app("shop", 0, 10 * MB)]).run(600), ["340 s: stop shop at 80%"]);
}

#[test]
fn a_slow_writer_is_stopped_just_above_ninety_percent() {
    let mut server = Server::new(5190, vec![app("shop", 2000, 10_000)]);
    assert_eq!(server.run(7200), ["5002 s: stop shop at 90%"]);
}

#[test]
fn a_burst_on_a_disk_with_enough_space_stops_nothing() {
    let mut server = Server::new(1000, vec![app("shop", 0, 200 * MB)]);
    assert_eq!(server.run(22), [""; 0]);
    assert_eq!(server.space().used_percent(), 67);
}

#[test]
fn no_app_is_blamed_for_what_others_write() {
    let within_size = Writer { size: CAPACITY, ..app("shop", 0, 20 * MB) };
    let mut server = Server::new(1000, vec![app("archive", 2000, 0), app("blog", 2000, 10_000), within_size]);
    assert_eq!(server.run(300), [""; 0]);
    assert_eq!(server.space().used_percent(), 100);
}

#[test]
fn a_preview_is_stopped_first_and_production_only_if_it_goes_on() {
    let mut server = Server::new(1000, vec![app("preview", 1000, 10 * MB), app("shop", 1000, 15 * MB)]);
    assert_eq!(server.run(600), ["104 s: stop preview at 70%", "112 s: stop shop at 72%"]);
    assert_eq!(server.space().used_percent(), 90);
}

#[test]
fn a_sufficient_resize_starts_the_app_at_once() {
    let mut server = Server::with_stopped_app();
    server.apps[0].size = 2599 * MB;
    assert_eq!(server.run(2), [""; 0]);
    server.apps[0].size = 2600 * MB;
    assert_eq!(server.run(600), ["134 s: start shop at 70%"]);
}

#[test]
fn deleted_files_start_the_app_and_a_repeated_stop_lasts_longer() {
    let mut server = Server::with_stopped_app();
    server.apps[0].used = 0;
    assert_eq!(server.run(60), ["190 s: start shop at 37%"]);
    server.apps[0].bytes_per_second = 20 * MB;
    assert_eq!(server.run(130), ["320 s: stop shop at 70%"]);
    server.apps[0] = app("shop", 0, 0);
    assert_eq!(server.run(900), ["920 s: start shop at 37%"]);
}

#[test]
fn an_oversized_app_starts_only_with_ample_space_even_under_a_new_leader() {
    let mut server = Server::with_stopped_app();
    (server.policy, server.other_bytes) = (Policy::default(), 2200 * MB);
    assert_eq!(server.run(1000), [""; 0]);
    server.other_bytes -= MB;
    assert_eq!(server.run(1000), ["1132 s: start shop at 59%"]);
}

#[test]
fn a_missing_claim_starts_the_app_only_if_all_nodes_are_measured() {
    let mut server = Server::with_stopped_app();
    server.apps.clear();
    assert_eq!(server.run(1000), [""; 0]);
    server.round.is_complete = true;
    assert_eq!(server.run(2), ["1132 s: start shop at 37%"]);
}

#[test]
fn the_rate_of_a_rarely_measured_claim_spans_its_measurements() {
    let mut trend = Trend::default();
    let samples = [(0, 0), (0, 0), (100, 500), (100, 500), (200, 600), (50, 900)];
    let rates = samples.map(|(second, bytes)| trend.add(Usage { bytes, at: Timestamp::from_second(second).unwrap() }));
    assert_eq!(rates, [0, 0, 5, 5, 1, 0]);
}

#[test]
fn a_size_above_the_disks_neither_prevents_nor_ends_a_stop() {
    let mut server = Server::new(3000, vec![Writer { size: CAPACITY + 1, ..app("shop", 0, 20 * MB) }]);
    assert_eq!(server.run(130), ["130 s: stop shop at 70%"]);
    server.apps[0].size = 2 * CAPACITY;
    assert_eq!(server.run(1000), [""; 0]);
    server.apps[0].used = 2000 * MB;
    assert_eq!(server.run(2), ["1132 s: start shop at 62%"]);
}
