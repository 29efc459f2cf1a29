//! The entry point of the target `hello` for libFuzzer.

#![no_main]

#[path = "../hello.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    target::check(data);
});
