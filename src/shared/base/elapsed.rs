//! Lengths of time for people, with one function for each style. All round down. Pure.

use std::time::Duration;

use jiff::Timestamp;

/// The time from one moment to another; zero if they are the other way round.
pub fn between(from: Timestamp, to: Timestamp) -> Duration {
    Duration::try_from(to.duration_since(from)).unwrap_or_default()
}

/// The largest unit of which there are two: `90s`, `5m`, `47h`, `3d`.
pub fn one_unit(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ ..7200 => format!("{}m", seconds / 60),
        seconds @ ..172_800 => format!("{}h", seconds / 3600),
        seconds => format!("{}d", seconds / 86_400),
    }
}

/// The two largest units: `59s`, `1m30s`, `1d01h`.
pub fn two_units(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..60 => format!("{seconds}s"),
        seconds @ ..3600 => format!("{}m{:02}s", seconds / 60, seconds % 60),
        seconds @ ..86_400 => format!("{}h{:02}m", seconds / 3600, seconds % 3600 / 60),
        seconds => format!("{}d{:02}h", seconds / 86_400, seconds % 86_400 / 3600),
    }
}

/// [`two_units`], with tenths below ten seconds: `3.2s`, `1m30s`.
pub fn precise(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..10 => format!("{seconds}.{}s", time.subsec_millis() / 100),
        _ => two_units(time),
    }
}

/// For a step that is being watched: `3.2 s`, `42 s`, `61m 05s`.
pub fn stopwatch(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..10 => format!("{seconds}.{} s", time.subsec_millis() / 100),
        seconds @ ..60 => format!("{seconds} s"),
        seconds => format!("{}m {:02}s", seconds / 60, seconds % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_style_changes_its_unit_at_its_own_points() {
        let (s, ms) = (Duration::from_secs, Duration::from_millis);
        assert_eq!([119, 120, 7200, 172_800].map(s).map(one_unit), ["119s", "2m", "2h", "2d"]);
        let shown = [0, 59, 60, 3599, 3600, 90_000].map(s).map(two_units);
        assert_eq!(shown, ["0s", "59s", "1m00s", "59m59s", "1h00m", "1d01h"]);
        assert_eq!([0, 950, 9_999, 62_300].map(ms).map(precise), ["0.0s", "0.9s", "9.9s", "1m02s"]);
        assert_eq!([9_999, 10_000, 3_665_000].map(ms).map(stopwatch), ["9.9 s", "10 s", "61m 05s"]);
    }

    #[test]
    fn no_time_is_negative() {
        let [early, late] = [1, 3].map(|second| Timestamp::from_second(second).unwrap());
        assert_eq!([between(early, late), between(late, early)], [Duration::from_secs(2), Duration::ZERO]);
    }
}
