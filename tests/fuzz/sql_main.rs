//! The entry point of the target `sql` for libFuzzer.

#![no_main]

mod sql;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    sql::check(data);
});
