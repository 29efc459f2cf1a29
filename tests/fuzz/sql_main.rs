//! The entry point of the target `sql` for libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    bko_simulation::sql::fuzz::check(data);
});
