//! The entry point of the target `proxy` for libFuzzer.

#![no_main]

#[path = "../proxy.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    target::check(data);
});
