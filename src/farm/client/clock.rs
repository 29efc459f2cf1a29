//! The client's clock. IO: reads the time.

#[expect(clippy::disallowed_methods, reason = "waiting is measured here, once")]
pub(super) fn now() -> tokio::time::Instant {
    tokio::time::Instant::now()
}
