//! How often an address may fail. IO: none.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Mutex;

use bko_api::{Outcome, Problem, Reason};
use bko_runtime::lock;
use bko_runtime::source::Prefix;
use jiff::Timestamp;

/// Addresses whose failures are counted in one minute.
const MOST_SOURCES: usize = 1 << 16;

/// Wrong credentials by the network that they come from, each counted for a minute from its first.
pub(crate) struct Failures {
    most: u32,
    counts: Mutex<HashMap<Option<Prefix>, (Timestamp, u32)>>,
}

impl Failures {
    pub(crate) fn new(most: u32) -> Self {
        Self { most, counts: Mutex::default() }
    }

    pub(crate) fn check(&self, source: &str, now: Timestamp) -> Outcome<()> {
        match lock(&self.counts).get(&network(source)) {
            Some((since, count)) if *count >= self.most && is_recent(*since, now) => {
                let error = format!(
                    "{} requests with invalid credentials came from your IP address within a minute",
                    self.most
                );
                Err(Problem::new(Reason::TooMany, error).hint("wait a minute"))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn add(&self, source: &str, now: Timestamp) {
        let mut counts = lock(&self.counts);
        if counts.len() >= MOST_SOURCES {
            counts.clear();
        }
        let entry = counts.entry(network(source)).or_insert((now, 0));
        *entry = if is_recent(entry.0, now) { (entry.0, entry.1.saturating_add(1)) } else { (now, 1) };
    }
}

fn network(source: &str) -> Option<Prefix> {
    source.parse::<IpAddr>().ok().map(Prefix::of)
}

fn is_recent(since: Timestamp, now: Timestamp) -> bool {
    (0..60).contains(&(now.as_second() - since.as_second()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_count_for_their_network_and_for_a_minute() {
        let (failures, at) = (Failures::new(2), |second| Timestamp::from_second(second).unwrap());
        failures.add("2001:db8::1", at(0));
        assert!(failures.check("2001:db8::1", at(1)).is_ok());
        failures.add("2001:db8::2", at(30));
        assert!(failures.check("2001:db8::3", at(59)).is_err());
        assert!(failures.check("2001:db8:1::1", at(59)).is_ok() && failures.check("2001:db8::3", at(60)).is_ok());
    }
}
