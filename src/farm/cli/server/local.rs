//! The flags of buildkit-operator's backend for one host, with its names, defaults and forms of values.

use std::ffi::OsString;
use std::time::Duration;

use bko_base::names::domain_or_nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, ValueEnum};

/// Where daemons run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Backend {
    /// In a cluster
    K8s,
    /// On this host, as `up` runs them
    Local,
}

/// How buildkit-operator ran daemons on one host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Runtime {
    /// Containers of Incus, with caches on ZFS
    #[value(alias = "")]
    Incus,
    /// Processes of this host, with caches in the state folder; Docker is not used
    Docker,
}

/// Flags of `--backend local`.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "One host, with --backend local")]
pub(super) struct LocalArgs {
    /// How daemons are run
    #[arg(long, value_enum, value_name = "RUNTIME", default_value = "incus")]
    pub(super) local_runtime: Runtime,
    /// Parent ZFS dataset of the caches, such as tank/bko; with docker, a folder whose caches are taken over
    #[arg(long, value_name = "DATASET")]
    pub(super) incus_pool: Option<String>,
    /// Image of the containers; with docker, the image that BuildKit is taken from
    #[arg(long, value_name = "IMAGE")]
    pub(super) incus_image: Option<String>,
    /// Image of the virtual machines for untrusted builds
    #[arg(long, value_name = "IMAGE")]
    pub(super) incus_vm_image: Option<String>,
    /// Cache path inside an instance; has no effect, because the farm configures each daemon itself
    #[arg(long, value_name = "PATH", default_value = "/var/lib/buildkit")]
    pub(super) local_mount_path: String,
    /// Idle time after which a daemon scales to zero
    #[arg(long, value_name = "DURATION", default_value = "15m", value_parser = seconds, allow_hyphen_values = true)]
    pub(super) local_idle_timeout: u32,
    /// Minimum time between snapshots of a cache, taken when its daemon scales to zero; 0 disables snapshots
    #[arg(long, value_name = "DURATION", default_value = "0", value_parser = seconds, allow_hyphen_values = true)]
    pub(super) local_snapshot_every: u32,
    /// Snapshots to keep of each cache; 0 keeps all
    #[arg(long, value_name = "N", default_value_t = 3, allow_negative_numbers = true)]
    pub(super) local_keep_snapshots: i32,
    /// Whether to block untrusted builds from reaching private addresses
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value = "true", value_parser = boolean, action = clap::ArgAction::Set)]
    pub(super) fork_egress_strict: bool,
    /// Domain whose names `buildkitd-<key>.<domain>` resolve to this host; without it, loopback addresses are used
    #[arg(long, value_name = "DOMAIN", value_parser = domain_or_nothing)]
    pub(super) local_endpoint_domain: Option<String>,
    /// Folder with ca.pem, and with cert.pem and key.pem for `*.<domain>`, which all daemons use
    #[arg(long, value_name = "DIR")]
    pub(super) local_certs_path: Option<String>,
    /// Flags of `up`, which override all others
    #[arg(last = true, value_name = "FLAGS OF UP")]
    pub(super) up_flags: Vec<OsString>,
}

/// A duration as Go writes it, rounded up to seconds.
fn seconds(text: &str) -> Result<u32, &'static str> {
    const WANT: &str = "expected a duration such as 90s, 1.5h or 1h30m, or 0";
    // Go has no months, so `15M` is a slip.
    let is_go = !text.contains(|c: char| c.is_alphabetic() && !"hmsuµn".contains(c));
    let duration = humantime::parse_duration(text).ok().filter(|_| is_go).ok_or(WANT)?;
    u32::try_from(duration.saturating_add(Duration::new(0, 999_999_999)).as_secs()).map_err(|_| WANT)
}

/// A boolean as Go reads it.
fn boolean(text: &str) -> Result<bool, &'static str> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Ok(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
        _ => Err("expected true or false"),
    }
}

/// The command line as it was given, which tells a flag from its default.
#[derive(Clone)]
pub(super) struct Given(pub(super) ArgMatches);

/// It may hold tokens.
impl std::fmt::Debug for Given {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Given").finish_non_exhaustive()
    }
}

impl FromArgMatches for Given {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self(matches.clone()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.clone_from(matches);
        Ok(())
    }
}

impl Args for Given {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_and_booleans_are_gos() {
        let durations = ["0", "0s", "20s", "15m", "1h30m", "1.5h", "15m0s", "1500ms", "1µs"].map(seconds);
        assert_eq!(durations, [0, 0, 20, 900, 5400, 5400, 900, 2, 1].map(Ok));
        for text in ["", "15", "15M", "1d", "-1m", "2562047h"] {
            assert!(seconds(text).is_err(), "{text:?}");
        }
        assert_eq!(["1", "T", "True", "0", "f", "FALSE"].map(boolean), [true, true, true, false, false, false].map(Ok));
        assert!(boolean("no").is_err() && boolean("").is_err());
    }
}
