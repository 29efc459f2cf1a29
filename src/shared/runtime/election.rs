//! How a process takes part in leader elections, and the flags that say so on every server.
//!
//! In: flags. Out: a [`Candidate`]. IO: reads the host's name.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use clap::Args;

use crate::duration::{at_most_an_hour, whole_seconds};

/// Timers with which a holder has always stepped down before another may take over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    lease_duration: Duration,
    renew_deadline: Duration,
    retry_period: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        let [lease_duration, renew_deadline, retry_period] = [15, 10, 4].map(Duration::from_secs);
        Self { lease_duration, renew_deadline, retry_period }
    }
}

impl Timing {
    /// How long a lease is honoured after its last change.
    pub(crate) fn lease_duration(self) -> Duration {
        self.lease_duration
    }

    /// A holder that could not renew for this long steps down.
    pub(crate) fn renew_deadline(self) -> Duration {
        self.renew_deadline
    }

    /// How often the holder renews.
    pub(crate) fn retry_period(self) -> Duration {
        self.retry_period
    }
}

/// A process that competes for Leases.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// Its name in a Lease.
    pub identity: String,
    /// Its timers.
    pub timing: Timing,
}

/// The host's name and something random, because a restarted container keeps the name.
pub fn identity() -> String {
    // The keys of a `RandomState` come from the operating system.
    let random = RandomState::new().hash_one(());
    format!("{}_{random:016x}", rustix::system::uname().nodename().to_string_lossy())
}

/// The flags of the election, under the names that Kubernetes' own controllers give them.
#[derive(Clone, Copy, Debug, Args)]
pub struct ElectionArgs {
    /// Reconcile on one replica only; disable this for a single process
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = true, action = clap::ArgAction::Set)]
    pub leader_elect: bool,
    /// How long others wait for a leader that has stopped renewing its Lease; whole seconds, at most 1h
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = whole_seconds::<3600>)]
    leader_elect_lease_duration: Duration,
    /// How long a leader that cannot renew its Lease keeps leading; at most the lease duration minus the retry period
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = at_most_an_hour)]
    leader_elect_renew_deadline: Duration,
    /// How often the leader renews its Lease; less than the renew deadline
    #[arg(long, value_name = "DURATION", default_value = "4s", value_parser = at_most_an_hour)]
    leader_elect_retry_period: Duration,
}

/// Why timers make no election.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimingError {
    /// The deadline would pass before the first renewal.
    #[error(
        "--leader-elect-retry-period ({retry_period:?}) must be less than --leader-elect-renew-deadline \
         ({renew_deadline:?}), or no leader could keep its Lease"
    )]
    NeverRenewed {
        /// As given.
        retry_period: Duration,
        /// As given.
        renew_deadline: Duration,
    },
    /// A holder notices its deadline up to one retry period late.
    #[error(
        "--leader-elect-renew-deadline plus --leader-elect-retry-period ({together:?}) must not exceed \
         --leader-elect-lease-duration ({lease_duration:?}), or two replicas could lead at once"
    )]
    TwoLeaders {
        /// The sum of the two.
        together: Duration,
        /// As given.
        lease_duration: Duration,
    },
}

impl ElectionArgs {
    /// This process as a candidate, unless the election is switched off.
    ///
    /// # Errors
    /// See [`TimingError`].
    pub fn candidate(&self) -> Result<Option<Candidate>, TimingError> {
        let timing = self.timing()?;
        Ok(self.leader_elect.then(|| Candidate { identity: identity(), timing }))
    }

    /// Checks the timers against one another.
    ///
    /// # Errors
    /// See [`TimingError`].
    pub fn timing(&self) -> Result<Timing, TimingError> {
        let Self {
            leader_elect_lease_duration: lease_duration,
            leader_elect_renew_deadline: renew_deadline,
            leader_elect_retry_period: retry_period,
            ..
        } = *self;
        if retry_period >= renew_deadline {
            return Err(TimingError::NeverRenewed { retry_period, renew_deadline });
        }
        let together = renew_deadline + retry_period;
        if together > lease_duration {
            return Err(TimingError::TwoLeaders { together, lease_duration });
        }
        Ok(Timing { lease_duration, renew_deadline, retry_period })
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        election: ElectionArgs,
    }

    fn timing(flags: &[&str]) -> Result<Timing, String> {
        let flags = flags.iter().map(|flag| format!("--leader-elect-{flag}"));
        let flags = Flags::try_parse_from(["server".to_owned()].into_iter().chain(flags));
        flags.map_err(|error| error.to_string())?.election.timing().map_err(|error| error.to_string())
    }

    #[test]
    fn flags_set_the_timers() {
        assert_eq!(timing(&[]), Ok(Timing::default()));
        let set = timing(&["lease-duration=3s", "renew-deadline=2s", "retry-period=500ms"]).unwrap();
        let found = [set.lease_duration(), set.renew_deadline(), set.retry_period()];
        assert_eq!(found, [3000, 2000, 500].map(Duration::from_millis));
    }

    #[test]
    fn timers_that_cannot_work_are_refused() {
        for (flag, told) in [
            ("lease-duration=0s", "whole seconds from 1s to 1h"),
            ("lease-duration=15500ms", "whole seconds from 1s to 1h"),
            ("lease-duration=61m", "whole seconds from 1s to 1h"),
            ("renew-deadline=0s", "from 1ms to 1h"),
            ("retry-period=0s", "from 1ms to 1h"),
            ("retry-period=10s", "no leader could keep its Lease"),
            ("renew-deadline=15s", "two replicas could lead at once"),
            ("renew-deadline=12s", "(16s) must not exceed --leader-elect-lease-duration (15s)"),
        ] {
            let said = timing(&[flag]).unwrap_err();
            assert!(said.contains(told), "{flag}: {said}");
        }
    }
}
