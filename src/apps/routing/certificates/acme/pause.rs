//! How long a host waits after an order has failed. Pure.

use jiff::fmt::rfc2822::DateTimeParser;
use jiff::{SignedDuration, Timestamp};

use crate::failure::{Failure, Reason};

/// With these a host fails five times in its first hour, which is what Let's Encrypt allows.
const FIRST: SignedDuration = SignedDuration::from_secs(15);
const FACTOR: i32 = 4;
const LONGEST: SignedDuration = SignedDuration::from_hours(6);
/// For a limit that names no time.
const LIMITED: SignedDuration = SignedDuration::from_hours(1);
/// No known limit lasts longer, so a later time is a mistake.
const LONGEST_ASKED: SignedDuration = SignedDuration::from_hours(8 * 24);

/// The time that a header `Retry-After` names.
pub(super) fn retry_after(header: &str, now: Timestamp) -> Option<Timestamp> {
    match header.trim().parse::<u32>() {
        Ok(seconds) => Some(now + SignedDuration::from_secs(seconds.into())),
        Err(_) => DateTimeParser::new().parse_timestamp(header.trim()).ok(),
    }
}

/// Gives a failure its pause: longer for each one before it, and no shorter than the authority has asked for.
pub(super) fn after(failure: Failure, earlier: u32, now: Timestamp) -> Failure {
    let own = (FIRST * FACTOR.pow(earlier.min(8))).min(LONGEST);
    let unnamed = if failure.reason == Reason::RateLimited { LIMITED } else { SignedDuration::ZERO };
    let asked = failure.retry_at.map_or(unnamed, |at| at.duration_since(now).min(LONGEST_ASKED));
    let at = now + own.max(asked);
    let rounded_up = Timestamp::from_second(at.as_second() + i64::from(at.subsec_nanosecond() > 0));
    Failure { retry_at: Some(rounded_up.unwrap_or(at)), ..failure }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pair::tests::now;

    fn seconds(reason: Reason, header: &str, earlier: u32) -> i64 {
        let failure = Failure { retry_at: retry_after(header, now()), ..Failure::new(reason, "no", "wait") };
        after(failure, earlier, now()).retry_at.unwrap().duration_since(now()).as_secs()
    }

    #[test]
    fn the_pause_grows_with_each_failure() {
        let pauses = [0, 1, 2, 3, 4, 5, 6, u32::MAX].map(|earlier| seconds(Reason::Refused, "", earlier));
        assert_eq!(pauses, [15, 60, 240, 960, 3840, 15_360, 21_600, 21_600]);
    }

    #[test]
    fn the_authoritys_time_is_kept_within_reason() {
        let headers = ["90000", "Wed, 02 Jan 2030 00:00:00 GMT", "1", "soon", "4000000000"];
        assert_eq!(headers.map(|header| seconds(Reason::RateLimited, header, 0)), [90_000, 86_400, 15, 3600, 691_200]);
    }
}
