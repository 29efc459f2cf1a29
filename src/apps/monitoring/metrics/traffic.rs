//! The edge's counters → requests, errors and latency. Pure.
//!
//! PromQL's `increase` extrapolates, and misses all that a series has counted before its first sample. So the counters
//! are read as they are, and subtracted here.

use std::collections::{BTreeMap, BTreeSet};

use crate::series::{MINUTE, Samples, Series, Window, label};
use crate::wire::{Traffic, TrafficPoint};

/// The reported start of one process moves by so many seconds when the clock is adjusted.
const JITTER: f64 = 2.0;

/// What the edge's pods have said, with the last sample of each step.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    /// When the process of each pod has started, in seconds.
    pub(crate) starts: Series,
    pub(crate) requests: Series,
    /// The histogram of durations.
    pub(crate) buckets: Series,
}

/// What is known of a pod's counters.
struct Life {
    /// Its first sample, if it had been counting unseen for long. That is where our count begins.
    joined: Option<i64>,
    /// The first sample after each restart.
    restarts: BTreeSet<i64>,
}

impl Life {
    fn of(starts: &Samples, window: &Window) -> Self {
        let is_old = |(time, start): &(&i64, &f64)| **time - (**start * 1000.0) as i64 > window.step + MINUTE;
        let pairs = starts.values().zip(starts.iter().skip(1));
        Self {
            joined: starts.first_key_value().filter(is_old).map(|(time, _)| *time),
            restarts: pairs.filter(|(old, (_, new))| **new - **old > JITTER).map(|(_, (time, _))| *time).collect(),
        }
    }
}

#[derive(Clone, Default)]
struct Sums {
    is_measured: bool,
    requests: f64,
    errors: f64,
    /// Requests by the microseconds that they took at most.
    within: BTreeMap<u64, f64>,
}

impl Counters {
    /// The steps in which a count begins. Their last sample does not tell enough.
    pub(crate) fn unclear_steps(&self, window: &Window) -> BTreeSet<usize> {
        let lives = self.starts.values().map(|starts| Life::of(starts, window));
        let times = lives.flat_map(|life| life.restarts.into_iter().chain(life.joined)).chain([window.since]);
        times.filter_map(|time| window.index_of(time)).collect()
    }

    /// Takes all samples of the step that ends at `end`, in place of its last.
    pub(crate) fn refine(&mut self, end: i64, all: Self) {
        let pairs =
            [(&mut self.starts, all.starts), (&mut self.requests, all.requests), (&mut self.buckets, all.buckets)];
        for (coarse, fine) in pairs {
            coarse.values_mut().for_each(|samples| _ = samples.remove(&end));
            fine.into_iter().for_each(|(labels, samples)| coarse.entry(labels).or_default().extend(samples));
        }
    }

    /// The figures of the whole window, and of each step.
    pub(crate) fn figures(&self, window: &Window) -> (Traffic, Vec<TrafficPoint>) {
        let life = |(labels, starts)| (label(labels, "pod"), Life::of(starts, window));
        let lives: BTreeMap<_, _> = self.starts.iter().map(life).collect();
        let (mut whole, mut steps) = (Sums::default(), vec![Sums::default(); window.steps]);
        let mut count = |time, add: &dyn Fn(&mut Sums)| {
            if let Some(index) = window.index_of(time) {
                for sums in [&mut whole, &mut steps[index]] {
                    sums.is_measured = true;
                    add(sums);
                }
            }
        };
        // An edge that is scraped has no counter for an app that nobody has asked for.
        self.starts.values().flat_map(Samples::keys).for_each(|time| count(*time, &|_| {}));
        for (labels, samples) in &self.requests {
            let is_error = label(labels, "code").starts_with('5');
            for (time, more) in increases(samples, lives.get(label(labels, "pod"))) {
                count(time, &|sums| {
                    sums.requests += more;
                    sums.errors += if is_error { more } else { 0.0 };
                });
            }
        }
        for (labels, samples) in &self.buckets {
            // `+Inf` becomes the largest number.
            let Ok(bound) = label(labels, "le").parse().map(|seconds: f64| (seconds * 1e6).round() as u64) else {
                continue;
            };
            for (time, more) in increases(samples, lives.get(label(labels, "pod"))) {
                count(time, &|sums| *sums.within.entry(bound).or_default() += more);
            }
        }
        let point =
            |(index, sums): (usize, &Sums)| TrafficPoint { time: window.time_of(index), traffic: sums.traffic() };
        (whole.traffic(), steps.iter().enumerate().map(point).collect())
    }
}

/// What each sample adds to the one before it.
fn increases<'a>(samples: &'a Samples, life: Option<&'a Life>) -> impl Iterator<Item = (i64, f64)> + 'a {
    let has_restarted =
        move |from: i64, to| life.is_some_and(|life| life.restarts.range(from + 1..=to).next().is_some());
    let mut last = None;
    samples.iter().map(move |(&time, &value)| match last.replace((time, value)) {
        None if life.is_some_and(|life| life.joined == Some(time)) => (time, 0.0),
        Some((then, before)) if value >= before && !has_restarted(then, time) => (time, value - before),
        _ => (time, value),
    })
}

impl Sums {
    fn traffic(&self) -> Traffic {
        let whole = |count: f64| self.is_measured.then_some(count.round() as u64);
        let [p50_ms, p95_ms, p99_ms] = [0.5, 0.95, 0.99].map(|share| self.quantile(share));
        Traffic { requests: whole(self.requests), errors: whole(self.errors), p50_ms, p95_ms, p99_ms }
    }

    /// In milliseconds, as if the requests of a bucket were spread evenly. Beyond the last bound it is that bound.
    fn quantile(&self, share: f64) -> Option<f64> {
        let rank = share * self.within.get(&u64::MAX).filter(|all| **all > 0.0)?;
        let (mut lower, mut below) = (0.0, 0.0);
        for (&bound, &count) in self.within.range(..u64::MAX) {
            if count >= rank {
                return Some((lower + (bound as f64 - lower) * (rank - below) / (count - below)).round() / 1000.0);
            }
            (lower, below) = (bound as f64, count);
        }
        Some(lower / 1000.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::series::tests::{QUARTER, series};

    const LONG_AGO: f64 = -9000.0;

    fn counts(counters: &Counters, window: &Window) -> (Option<u64>, Option<u64>, Vec<Option<u64>>) {
        let (whole, points) = counters.figures(window);
        (whole.requests, whole.errors, points[..3].iter().map(|point| point.traffic.requests).collect())
    }

    #[test]
    fn a_burst_between_two_scrapes_counts_in_full_and_a_gap_is_no_zero() {
        let counters = Counters {
            starts: series(&[("pod=a", &[(0, LONG_AGO), (60, LONG_AGO), (120, LONG_AGO)]), ("pod=b", &[(120, 100.0)])]),
            requests: series(&[
                ("pod=a,code=200", &[(0, 70.0), (60, 70.0), (120, 570.0)]),
                ("pod=a,code=503", &[(120, 100.0)]),
                ("pod=b,code=404", &[(120, 400.0)]),
            ]),
            ..Counters::default()
        };
        assert!(counters.unclear_steps(&QUARTER).is_empty());
        assert_eq!(counts(&counters, &QUARTER), (Some(1000), Some(100), vec![Some(0), Some(1000), None]));
        assert_eq!(Counters::default().figures(&QUARTER).0, Traffic::default());
    }

    #[test]
    fn a_restart_loses_nothing_even_if_the_counter_is_as_high_again() {
        let mut counters = Counters {
            starts: series(&[("pod=a", &[(0, LONG_AGO), (60, 25.0)])]),
            requests: series(&[
                ("pod=a,code=200", &[(0, 100.0), (60, 400.0)]),
                ("pod=a,code=500", &[(0, 5.0), (60, 7.0)]),
            ]),
            ..Counters::default()
        };
        assert_eq!(counters.unclear_steps(&QUARTER), [0].into());
        let all = Counters {
            starts: series(&[("pod=a", &[(20, LONG_AGO), (50, 25.0)])]),
            requests: series(&[("pod=a,code=200", &[(20, 300.0), (50, 400.0)]), ("pod=a,code=500", &[(20, 7.0)])]),
            ..Counters::default()
        };
        counters.refine(MINUTE, all);
        assert_eq!(counts(&counters, &QUARTER), (Some(602), Some(2), vec![Some(602), None, None]));
    }

    #[test]
    fn what_was_counted_before_prometheus_or_before_the_app_is_left_out() {
        let counters = Counters {
            starts: series(&[("pod=a", &[(70, LONG_AGO), (100, LONG_AGO), (180, LONG_AGO)])]),
            requests: series(&[("pod=a,code=200", &[(70, 1e6), (100, 1e6 + 3.0), (180, 1e6 + 8.0)])]),
            ..Counters::default()
        };
        assert_eq!(counters.unclear_steps(&QUARTER), [1].into());
        assert_eq!(counts(&counters, &QUARTER), (Some(8), Some(0), vec![None, Some(3), Some(5)]));
        assert_eq!(counts(&counters, &Window { since: 130_000, ..QUARTER }).0, Some(5));
    }

    #[test]
    fn quantiles_lie_within_their_buckets() {
        let buckets = series(&[
            ("le=0.01", &[(60, 40.0)]),
            ("le=0.11", &[(60, 90.0)]),
            ("le=1.11", &[(60, 98.0)]),
            ("le=+Inf", &[(60, 100.0)]),
        ]);
        let (whole, points) = Counters { buckets, ..Counters::default() }.figures(&QUARTER);
        assert_eq!([whole.p50_ms, whole.p95_ms, whole.p99_ms], [Some(30.0), Some(735.0), Some(1110.0)]);
        assert_eq!((points[0].traffic, points[1].traffic.p50_ms), (whole, None));
    }
}
