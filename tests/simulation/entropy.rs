//! Makes random numbers and the order of hash maps follow from the seed.
//!
//! The standard library draws the keys of its maps once a thread, through a weak symbol that `main.rs` replaces.

use std::cell::RefCell;
use std::thread;

use fastrand::Rng;

thread_local!(static SOURCE: RefCell<Rng> = const { RefCell::new(Rng::with_seed(0)) });

/// Runs `work` on a new thread, whose hash maps and `fastrand` depend on `seed` alone.
pub(crate) fn seeded<T: Send>(seed: u64, work: impl FnOnce() -> T + Send) -> thread::Result<T> {
    let seeded = || {
        SOURCE.set(Rng::with_seed(seed));
        fastrand::seed(seed);
        work()
    };
    thread::scope(|scope| thread::Builder::new().stack_size(8 << 20).spawn_scoped(scope, seeded).unwrap().join())
}

/// The next byte of this thread's entropy.
pub fn byte() -> u8 {
    SOURCE.with_borrow_mut(|source| source.u8(..))
}
