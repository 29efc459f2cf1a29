//! Samples, and the steps into which they fall. Times are milliseconds since 1970. Pure.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::wire::MetricsRange;

pub(crate) const MINUTE: i64 = 60_000;

pub(crate) type Labels = BTreeMap<String, String>;
/// Values by their time.
pub(crate) type Samples = BTreeMap<i64, f64>;
/// An answer of Prometheus.
pub(crate) type Series = BTreeMap<Labels, Samples>;

pub(crate) fn label<'a>(labels: &'a Labels, name: &str) -> &'a str {
    labels.get(name).map_or("", String::as_str)
}

/// Steps of equal length. Each leaves out its beginning, and has its end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    pub(crate) start: i64,
    pub(crate) step: i64,
    pub(crate) steps: usize,
    /// When the app was made. What is older belongs to an earlier app of its name.
    pub(crate) since: i64,
}

impl Window {
    pub(crate) fn new(range: MetricsRange, now: Timestamp, since: Timestamp) -> Self {
        let (minutes, steps) = match range {
            MetricsRange::Quarter => (1, 15),
            MetricsRange::Hour => (1, 60),
            MetricsRange::SixHours => (6, 60),
            MetricsRange::Day => (24, 60),
            MetricsRange::Week => (168, 60),
        };
        let (end, step) = ((now.as_second() + 1) * 1000, minutes * MINUTE);
        Self { start: end - step * steps as i64, step, steps, since: since.as_millisecond() }
    }

    pub(crate) fn end(&self) -> i64 {
        self.end_of(self.steps - 1)
    }

    pub(crate) fn end_of(&self, index: usize) -> i64 {
        self.start + self.step * (index as i64 + 1)
    }

    pub(crate) fn time_of(&self, index: usize) -> Timestamp {
        Timestamp::from_millisecond(self.end_of(index)).unwrap_or_default()
    }

    /// The step that has this time of the app's life.
    pub(crate) fn index_of(&self, time: i64) -> Option<usize> {
        let is_inside = time > self.start && time >= self.since && time <= self.end();
        is_inside.then(|| ((time - self.start - 1) / self.step) as usize)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Fifteen minutes from the time 0.
    pub(crate) const QUARTER: Window = Window { start: 0, step: MINUTE, steps: 15, since: 0 };

    /// Labels as `a=b,c=d`, and samples by their second.
    pub(crate) fn series(all: &[(&str, &[(i64, f64)])]) -> Series {
        let pair = |text: &str| text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
        let samples = |samples: &[(i64, f64)]| samples.iter().map(|(second, value)| (second * 1000, *value)).collect();
        all.iter().map(|(labels, values)| (labels.split(',').filter_map(pair).collect(), samples(values))).collect()
    }

    #[test]
    fn a_window_ends_now_and_has_nothing_from_before_its_app() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let week = Window::new(MetricsRange::Week, at(999_999), at(0));
        assert_eq!((week.end(), week.end() - week.start), (1_000_000_000, 7 * 24 * 60 * MINUTE));
        let indexes = [0, 1, MINUTE, MINUTE + 1, 15 * MINUTE, 15 * MINUTE + 1].map(|time| QUARTER.index_of(time));
        assert_eq!(indexes, [None, Some(0), Some(0), Some(1), Some(14), None]);
        assert_eq!(Window { since: 5000, ..QUARTER }.index_of(4000), None);
    }
}
