//! One history. It has a thread of its own, and that thread holds its clock, its chance and its record.
//!
//! Time is tokio's paused clock, and every delay is drawn from the seed. So the code under test must be `biased` where
//! it selects among futures, must share no watch channel, and must sort what it reads where the order has an effect.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Once;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::{entropy, seeds};

/// The true time at which every history begins, in milliseconds.
const EPOCH: i64 = 1_800_000_000_000;

/// How often each state was reached.
pub type Counts = BTreeMap<String, u64>;

/// What came of a history.
#[derive(Default, PartialEq)]
pub struct Outcome {
    pub violation: Option<String>,
    pub reached: Counts,
    /// Of all that was said.
    digest: u64,
}

#[derive(Default)]
struct Record {
    outcome: Outcome,
    said: DefaultHasher,
    is_printed: bool,
    violated: Rc<Notify>,
}

thread_local! {
    static BEGIN: Cell<Option<Instant>> = const { Cell::new(None) };
    static LEAP_MS: Cell<i64> = const { Cell::new(0) };
    static HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
    static RECORD: RefCell<Record> = RefCell::default();
}

/// Runs a story until its end or its first violation. The history of `BKO_SEED` is printed.
pub fn play<F: Future<Output = ()>>(seed: u64, story: impl FnOnce() -> F + Send) -> Outcome {
    notice_panics();
    let history = async || {
        BEGIN.set(Some(Instant::now()));
        let violated = Rc::new(Notify::new());
        let is_printed = seeds::chosen() == Some(seed);
        RECORD.set(Record { is_printed, violated: Rc::clone(&violated), ..Record::default() });
        tokio::select! {
            biased;
            () = violated.notified() => {}
            () = story() => {}
        }
        require(!HAS_PANICKED.get(), "a task has panicked");
        let Record { outcome, said, .. } = RECORD.take();
        Outcome { digest: said.finish(), ..outcome }
    };
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    entropy::seeded(seed, || runtime().block_on(history())).unwrap_or_else(|_| panic!("seed {seed} panicked"))
}

/// Queues and tokio catch panics, which would hide them.
fn notice_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            HAS_PANICKED.set(true);
            print(panic);
        }));
    });
}

/// Milliseconds since the history began. Outside of one, time stands still.
pub fn ms() -> u64 {
    BEGIN.get().map_or(0, |begin| begin.elapsed().as_millis().try_into().unwrap())
}

/// What a wall clock shows that is wrong by `offset_ms`.
pub fn wall(offset_ms: i64) -> Timestamp {
    Timestamp::from_millisecond(EPOCH + LEAP_MS.get() + ms().cast_signed() + offset_ms).unwrap()
}

/// The true time, as objects carry it.
pub fn now() -> String {
    format!("{:.0}", wall(0))
}

/// Moves all wall clocks on. No timer fires for it.
pub fn leap(milliseconds: i64) {
    LEAP_MS.set(LEAP_MS.get() + milliseconds);
}

pub async fn seconds(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

pub async fn pause(milliseconds: Range<u64>) {
    sleep(Duration::from_millis(fastrand::u64(milliseconds))).await;
}

/// True so often in a hundred.
pub fn percent(percent: u8) -> bool {
    fastrand::u8(0..100) < percent
}

pub fn pick<T: Clone>(items: &[T]) -> T {
    fastrand::choice(items).unwrap().clone()
}

/// Writes down what happened.
pub fn say(who: &str, what: impl Display) {
    let ms = ms();
    let line = format!("{:>4}.{:03}  {who:<11} {what}", ms / 1000, ms % 1000);
    RECORD.with_borrow_mut(|record| {
        record.said.write(line.as_bytes());
        if record.is_printed {
            println!("{line}");
        }
    });
}

/// Counts a state that the seeds must reach, or their checks would be in vain.
pub fn reach(what: impl Into<String>) {
    RECORD.with_borrow_mut(|record| *record.outcome.reached.entry(what.into()).or_default() += 1);
}

pub fn has_reached(what: &str) -> bool {
    RECORD.with_borrow(|record| record.outcome.reached.contains_key(what))
}

/// Says something, and counts it.
pub fn announce(who: &str, what: &str) {
    say(who, what);
    reach(what);
}

/// An invariant did not hold. That ends the history.
pub fn violate(what: impl Display) {
    let what = what.to_string();
    say("VIOLATED", &what);
    RECORD.with_borrow_mut(|record| {
        record.outcome.violation.get_or_insert(what);
        record.violated.notify_one();
    });
}

pub fn require(holds: bool, otherwise: impl Display) {
    if !holds {
        violate(otherwise);
    }
}
