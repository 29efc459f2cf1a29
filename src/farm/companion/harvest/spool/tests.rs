use std::fs;
use std::path::Path;

use bko_farm_core::insight::Timings;
use bko_farm_core::observation::Build;
use bko_farm_history_core::harvest::{Draft, Options};
use tempfile::TempDir;

use super::*;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// In memory, where the volume is not nearly full.
fn cache() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn open(cache: &Path, owner: &str, bytes: u64) -> Spool {
    Spool::open(Place { cache_dir: cache.to_owned(), owner: owner.to_owned(), bytes }, at(1000)).unwrap()
}

/// Lines that hardly compress.
fn lines(numbers: std::ops::RangeInclusive<u32>) -> Vec<Line> {
    let text = |number: u32| hex::encode(Sha256::digest(number.to_string()));
    numbers.map(|number| Line { number, step: 1, at_ms: 0, text: text(number) }).collect()
}

fn begin(spool: &mut Spool, reference: &str, second: i64) -> Checkpoint {
    let build = Build { reference: reference.to_owned(), started: Some(at(second)), ..Build::default() };
    let mut draft = Draft::begin(build, &Options::default(), spool.fingerprints());
    let checkpoint = draft.checkpoint(&Timings::default(), at(second));
    spool.add(reference, at(second));
    spool.checkpoint(reference, &checkpoint);
    checkpoint
}

fn keep(spool: &mut Spool, reference: &str, second: i64) {
    let checkpoint = begin(spool, reference, second);
    spool.append(reference, &lines(1..=200));
    spool.finish(checkpoint.lost(&Tally::default()));
}

fn offered(spool: &Spool) -> Vec<String> {
    spool.offers().into_iter().map(|offer| offer.reference).collect()
}

#[test]
fn builds_outlive_the_process_and_a_log_is_read_from_any_line() {
    let cache = cache();
    let mut spool = open(cache.path(), "p1", 1 << 20);
    keep(&mut spool, "../ended", 2);
    begin(&mut spool, "runs", 1);
    assert!(spool.append("runs", &lines(1..=3)) && spool.append("runs", &lines(4..=6000)));

    let mut spool = open(cache.path(), "p1", 1 << 20);
    assert_eq!(offered(&spool), ["runs", "../ended"]);
    assert!(spool.lacks("runs", at(1)) && !spool.lacks("../ended", at(2)));
    assert_eq!(spool.report("../ended").unwrap().unwrap().summary.reference, "../ended");
    for (from, want) in [(5999, 5999..=6000), (2, 2..=5001), (0, 1..=5000), (4, 4..=5003)] {
        assert_eq!(spool.log("runs", from).unwrap(), lines(want), "{from}");
    }
    assert!(spool.log("runs", 6001).unwrap().is_empty() && spool.log("unknown", 1).unwrap().is_empty());
}

#[test]
fn a_log_that_a_kill_has_torn_goes_on_after_its_last_whole_frame() {
    let cache = cache();
    let mut spool = open(cache.path(), "p1", 1 << 20);
    begin(&mut spool, "a", 1);
    assert!(spool.append("a", &lines(1..=2)) && spool.append("a", &lines(3..=90)));
    let log = spool.folder.for_writing(&file("a", LOG)).unwrap();
    log.set_len(log.metadata().unwrap().len() - 1).unwrap();

    let mut spool = open(cache.path(), "p1", 1 << 20);
    assert!(spool.recover("a").0.is_some() && spool.append("a", &lines(3..=4)));
    assert_eq!(spool.log("a", 1).unwrap(), lines(1..=4));
}

#[test]
fn the_oldest_builds_make_room_and_are_not_read_again() {
    let cache = cache();
    let mut spool = open(cache.path(), "p1", 30_000);
    (1..=9).for_each(|second| keep(&mut spool, &second.to_string(), second));
    begin(&mut spool, "large", 10);
    let before = offered(&spool);
    assert!(!spool.append("large", &lines(1..=2000)), "it is larger than the spool");
    assert_eq!(offered(&spool), before, "nothing is removed in vain");

    let spool = open(cache.path(), "p1", 30_000);
    assert!(spool.is_final("9") && !spool.is_final("1") && !spool.lacks("1", at(1)));
    assert!(spool.folder.names().map(|name| spool.folder.size(&name)).sum::<u64>() < 31_000);
}

#[test]
fn without_room_the_newest_reports_are_offered_from_memory() {
    let cache = cache();
    let mut spool = open(cache.path(), "p1", 0);
    (10..30).for_each(|second| keep(&mut spool, &second.to_string(), second));
    assert_eq!(offered(&spool).len(), HELD);
    assert!(spool.report("29").unwrap().is_some() && spool.log("29", 1).unwrap().is_empty());
    let volume = |bytes_available| Volume { bytes_total: 1000, bytes_available, ..Volume::default() };
    assert!(is_nearly_full(&volume(49)) && !is_nearly_full(&volume(50)));
}

#[test]
fn a_copy_of_a_cache_has_none_of_its_projects_builds() {
    let cache = cache();
    keep(&mut open(cache.path(), "p1", 1 << 20), "a", 1);
    for _start in 0..2 {
        let mut spool = open(cache.path(), "forkp1", 1 << 20);
        assert!(offered(&spool).is_empty() && spool.report("a").unwrap().is_none());
        assert!(!spool.lacks("a", at(1)) && spool.lacks("own", at(1001)));
    }
    let left: Vec<_> = fs::read_dir(cache.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, [".bko-history.forkp1"]);
}

#[test]
fn a_spool_of_a_later_release_is_left_alone() {
    let cache = cache();
    let folder = Folder::new(cache.path(), "p1").unwrap();
    folder.replace(INDEX, br#"{"version": 2}"#).unwrap();
    folder.replace("new", b"kept").unwrap();
    let place = Place { cache_dir: cache.path().to_owned(), owner: "p1".to_owned(), bytes: 1 };
    assert!(Spool::open(place, at(0)).err().unwrap().to_string().contains("newer release"));
    assert_eq!(folder.read("new", 9).unwrap(), b"kept");
}

#[test]
fn links_are_not_followed_and_pipes_not_waited_for() {
    let (cache, elsewhere) = (cache(), cache());
    let (folder, other) = (cache.path().join(".bko-history.p1"), elsewhere.path().join("other"));
    fs::write(&other, "untouched").unwrap();
    std::os::unix::fs::symlink(elsewhere.path(), &folder).unwrap();
    let mut spool = open(cache.path(), "p1", 1 << 20);
    keep(&mut spool, "pipe", 1);
    let report = folder.join(file("pipe", REPORT));
    fs::remove_file(&report).unwrap();
    rustix::fs::mkfifoat(rustix::fs::CWD, &report, rustix::fs::Mode::RWXU).unwrap();
    assert!(spool.report("pipe").unwrap().is_none());

    begin(&mut spool, "link", 2);
    std::os::unix::fs::symlink(&other, folder.join(file("link", LOG))).unwrap();
    assert!(!spool.append("link", &lines(1..=1)));
    assert_eq!(
        (fs::read(&other).unwrap(), fs::read_dir(elsewhere.path()).unwrap().count()),
        (b"untouched".to_vec(), 1)
    );
}
