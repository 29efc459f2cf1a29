//! What only Linux runs. On another system its verbs are there too, and say so.

use std::ffi::OsString;

use bko_base::error::usage;
use clap::Args;

use super::exit::Failure;

/// Whether this executable is one for Linux.
pub const IS_LINUX: bool = cfg!(target_os = "linux");

/// The hint for what our pods run.
pub const IN_PODS: &str =
    "this command runs in a cluster's pods; you can install those from this machine with `bko-install cluster init`";

/// The arguments of a verb that this system lacks. Any are taken, so that the verb's refusal is the only error.
#[derive(Debug, Args)]
#[command(after_help = "This command needs Linux.")]
pub struct Ignored {
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<OsString>,
}

/// Says that `what` needs Linux, with exit code 2.
pub fn refusal(what: &str, hint: &str) -> Failure {
    usage(format!("{what} needs Linux, and this executable is for {}", std::env::consts::OS)).hint(hint)
}

/// Passes on Linux only.
///
/// # Errors
/// The [`refusal`].
pub fn require(what: &str, hint: &str) -> Result<(), Failure> {
    if IS_LINUX { Ok(()) } else { Err(refusal(what, hint)) }
}

#[cfg(test)]
mod tests {
    use clap::Command;

    use super::*;

    #[test]
    fn a_verb_that_is_lacking_takes_any_arguments() {
        for line in ["up", "up --listen lo:1 -x", "up run -- a", "up --roles=a,b"] {
            let parsed = Ignored::augment_args(Command::new("up")).try_get_matches_from(line.split(' '));
            assert!(parsed.is_ok(), "{line}: {parsed:?}");
        }
    }
}
