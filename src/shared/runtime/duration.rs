//! Parsers of flags whose duration has limits.

use std::time::Duration;

/// A duration from a millisecond to an hour.
pub fn at_most_an_hour(text: &str) -> Result<Duration, &'static str> {
    let limits = Duration::from_millis(1)..=Duration::from_secs(3600);
    humantime::parse_duration(text)
        .ok()
        .filter(|time| limits.contains(time))
        .ok_or("expected a duration from 1ms to 1h")
}

/// From one to `MOST` whole seconds, which is what a Lease can state.
pub fn whole_seconds<const MOST: u64>(text: &str) -> Result<Duration, String> {
    let fits = |time: &Duration| time.subsec_nanos() == 0 && (1..=MOST).contains(&time.as_secs());
    let most = humantime::format_duration(Duration::from_secs(MOST));
    humantime::parse_duration(text).ok().filter(fits).ok_or_else(|| format!("expected whole seconds from 1s to {most}"))
}
