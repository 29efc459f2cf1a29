//! The entry point of the target `relay` for libFuzzer.

#![no_main]

#[path = "../relay.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    target::check(data);
});
