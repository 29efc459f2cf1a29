//! The installer's clocks. IO: reads the time.

use jiff::Timestamp;

#[expect(clippy::disallowed_methods, reason = "the record says when a run began and ended")]
pub(super) fn now() -> Timestamp {
    Timestamp::now()
}

#[expect(clippy::disallowed_methods, reason = "durations of levels are reported")]
pub(super) fn clock() -> std::time::Instant {
    std::time::Instant::now()
}
