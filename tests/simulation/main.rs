//! The simulations. Each runs the product's controllers against a model with faults, and each seed is one history.
//!
//! | | |
//! |---|---|
//! | `cargo test --test simulation apps::` | plays the default seeds of one simulation |
//! | `BKO_SEED=7 cargo test --test simulation apps::storm` | prints one history |
//! | `BKO_SEEDS=50 cargo test --test simulation farm::plot::sweep` | plays so many seeds of each test |
//! | `BKO_PART=simulation cargo test --test simulation` | the long run |

#![expect(clippy::disallowed_methods, reason = "tests read clocks")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, reason = "tests")]

mod apps;
mod delivery;
mod farm;
mod migrations;

use std::process::ExitCode;

use bko_simulation::{entropy, seeds};
use libtest_mimic::Arguments;

/// A history is mostly JSON that is made and dropped.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Replaces the C library's function, so that random numbers and the order of hash maps follow from the seed.
#[allow(unsafe_code, reason = "the standard library has no other way to seed its hash maps")]
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    for index in 0..length {
        // SAFETY: by getrandom(2), the caller passes `length` writable bytes.
        unsafe { buffer.add(index).write(entropy::byte()) };
    }
    length.cast_signed()
}

fn main() -> ExitCode {
    let mut arguments = Arguments::from_args();
    // Printed histories must not mix, and a test with many seeds takes all cores by itself.
    if seeds::chosen().is_some() || seeds::use_all_cores() {
        arguments.test_threads = Some(1);
    }
    let trials = [farm::trials(), apps::trials(), delivery::trials(), migrations::trials()];
    libtest_mimic::run(&arguments, trials.into_iter().flatten().collect()).exit_code()
}
