//! How often a secret may be guessed. The database counts for all replicas, and before a guess is checked, so that
//! many guesses at once gain nothing.

use std::net::IpAddr;
use std::time::Duration;

use bko_api::{Outcome, Problem, Reason};
use bko_api_store::Store;
use bko_runtime::source::Prefix;

pub(super) const WINDOW: Duration = Duration::from_secs(300);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// Attempts that count together, and how many of them may fail in the window.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Counter {
    key: String,
    most: u32,
    window: Duration,
}

impl Counter {
    pub(super) fn new(what: &str, who: &str, most: u32) -> Self {
        Self { key: format!("{what} {who}"), most, window: WINDOW }
    }

    pub(super) fn of_source(what: &str, source: &str, most: u32) -> Self {
        Self::new(what, &network(source), most)
    }

    /// For a password, in the order in which they are asked. One source is stopped long before it has used up the
    /// account's attempts, and a browser that has signed in to the account before shares its attempts with nobody.
    pub(super) fn of_password(account: &str, source: &str, known_browser: Option<&str>) -> Vec<Self> {
        match known_browser {
            Some(browser) => vec![Self::new("browser", &format!("{browser} {account}"), 5)],
            None => vec![
                Self::of_source("source", source, 50),
                Self::new("pair", &format!("{} {account}", network(source)), 5),
                Self::new("account", account, 25),
            ],
        }
    }

    /// For the password that somebody who is signed in confirms a change with.
    pub(super) fn of_confirmation(account: &str) -> Vec<Self> {
        vec![Self::new("change", account, 5)]
    }

    /// For a code, whatever its source. Three of a million TOTP codes are valid at any time, so the short window alone
    /// would let a patient guesser in within months. Recovery codes are too long for that, and need no daily limit.
    pub(super) fn of_second_factor(account: &str, is_totp: bool) -> Vec<Self> {
        let daily = is_totp.then(|| Self { window: DAY, ..Self::new("daily second factor", account, 20) });
        [Self::new("second factor", account, 5)].into_iter().chain(daily).collect()
    }
}

/// Why an attempt has failed.
pub(super) struct Refusal {
    pub(super) problem: Problem,
    /// Until the next one is taken, if there have been too many.
    pub(super) wait: Option<Duration>,
}

impl From<Problem> for Refusal {
    fn from(problem: Problem) -> Self {
        Self { problem, wait: None }
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        refusal.problem
    }
}

/// Counts an attempt, or refuses it.
pub(super) async fn count(store: &Store, counters: &[Counter]) -> Result<(), Refusal> {
    for counter in counters {
        if let Some(wait) = store.count_attempt(&counter.key, counter.most, counter.window).await? {
            let hint = format!("try again in {} seconds", wait.as_secs());
            let problem = Problem::new(Reason::TooMany, "too many failed attempts").hint(hint);
            return Err(Refusal { problem, wait: Some(wait) });
        }
    }
    Ok(())
}

/// Takes back an attempt that was no wrong guess.
pub(super) async fn forgive(store: &Store, counters: &[Counter]) -> Outcome<()> {
    for counter in counters {
        store.forgive_attempt(&counter.key).await?;
    }
    Ok(())
}

/// What counts as one address: that of IPv4, or 64 bits of IPv6.
pub(super) fn network(source: &str) -> String {
    match source.parse() {
        Ok(address @ IpAddr::V6(_)) => Prefix::of(address).to_string(),
        _ => source.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_of_ipv6_is_one_address() {
        assert_eq!(["2001:db8::1", "192.0.2.1"].map(network), ["2001:db8::/64", "192.0.2.1"]);
    }

    #[test]
    fn a_stranger_shares_only_the_last_counter_with_the_owner_and_none_with_a_known_browser() {
        let of = |source, browser| Counter::of_password("ana@example.com", source, browser);
        let (stranger, owner) = (of("2001:db8::1", None), of("192.0.2.1", None));
        assert_eq!(of("2001:db8::2", None), stranger);
        assert_eq!(stranger.iter().map(|it| owner.contains(it)).collect::<Vec<_>>(), [false, false, true]);
        assert!(stranger[1].most < stranger[2].most);
        assert!(!stranger.contains(&of("2001:db8::1", Some("laptop"))[0]));
    }
}
