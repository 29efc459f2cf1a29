//! The entry point for libFuzzer.

#![no_main]

mod package;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    package::check(data);
});
