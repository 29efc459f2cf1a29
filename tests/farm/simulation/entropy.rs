//! Makes the order of hash maps follow from the seed.
//!
//! kube polls the reconciles of several projects in the order of a `HashMap`. The standard library
//! draws the keys of its maps once a thread, through a weak symbol that a program may replace.

use std::cell::Cell;
use std::thread;

thread_local! {
    static STATE: Cell<u64> = const { Cell::new(0) };
}

/// Runs `work` on a new thread, whose hash maps depend on `seed` alone.
pub(crate) fn seeded<T: Send>(seed: u64, work: impl FnOnce() -> T + Send) -> thread::Result<T> {
    let seeded = || {
        STATE.set(seed);
        fastrand::seed(seed);
        work()
    };
    thread::scope(|scope| thread::Builder::new().stack_size(8 << 20).spawn_scoped(scope, seeded).unwrap().join())
}

/// Replaces the C library's function in this test program.
#[expect(unsafe_code, reason = "the standard library has no other way to seed its hash maps")]
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    let mut chance = fastrand::Rng::with_seed(STATE.get());
    for index in 0..length {
        // SAFETY: by getrandom(2), the caller passes `length` writable bytes.
        unsafe { buffer.add(index).write(chance.u8(..)) };
    }
    STATE.set(chance.get_seed());
    length.cast_signed()
}
