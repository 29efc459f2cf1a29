//! The fuzz targets over their corpus, unoptimised. `make fuzz` runs them optimised and guided by coverage.

#[path = "../../fuzz/gateway/hello.rs"]
pub(super) mod hello;
#[path = "../../fuzz/gateway/proxy.rs"]
mod proxy;
#[path = "../../fuzz/gateway/relay.rs"]
mod relay;

use base64::prelude::{BASE64_STANDARD, Engine as _};

/// Each corpus has inputs that pass, and inputs that are refused.
fn replay(target: &str, check: fn(&[u8]) -> bool) {
    let corpus = std::fs::read_to_string(format!("tests/fuzz/gateway/corpus/{target}.txt")).unwrap();
    let mut seen = [false; 2];
    for line in corpus.lines() {
        let data = BASE64_STANDARD.decode(line).unwrap();
        let passed = std::panic::catch_unwind(|| check(&data)).unwrap_or_else(|_| panic!("{line}"));
        seen[usize::from(passed)] = true;
    }
    assert_eq!(seen, [true; 2]);
}

#[test]
fn hellos_are_read_as_rustls_reads_them() {
    replay("hello", hello::check);
}

#[test]
fn proxy_headers_end_where_they_say() {
    replay("proxy", proxy::check);
}

#[test]
fn bytes_leave_as_they_came_whatever_the_kernel_answers() {
    replay("relay", relay::check);
}
