//! Whether a command line and a console can work together. Pure.
//!
//! They can if the first two numbers of their versions are equal. The command line sends its version as its
//! `User-Agent`, and the console sends its own in [`HEADER`].

use std::fmt;

use crate::problem::{Problem, Reason};

/// The response header in which a console gives its [`Version`] to a command line.
pub const HEADER: &str = "bko-version";

/// The first two numbers of a release's version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(u32, u32);

impl Version {
    /// The last version whose console neither sends [`HEADER`] nor checks its clients.
    pub const WITHOUT_HEADER: Self = Self(0, 3);

    /// The version of this executable.
    pub fn own() -> Self {
        Self::parse(bko_base::VERSION).unwrap_or(Self::WITHOUT_HEADER)
    }

    /// Reads a version such as `0.3` or `0.3.1`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split('.').map(|number| number.parse().ok());
        Some(Self(numbers.next()??, numbers.next()??))
    }

    /// The version of the command line that sends this `User-Agent`. Other clients, such as curl, have none.
    pub fn of_user_agent(agent: &str) -> Option<Self> {
        Self::parse(agent.strip_prefix("bko-install/")?)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}.{}", self.0, self.1)
    }
}

/// Checks that a command line can use a console.
///
/// # Errors
/// When their versions differ. The hint says which of them to replace.
pub fn check(client: Version, console: Version) -> Result<(), Problem> {
    if client == console {
        return Ok(());
    }
    let (age, upgrade) = match client < console {
        true => ("old", ""),
        false => ("new", ", or upgrade the cluster with `bko-install cluster init`"),
    };
    let error = format!("bko-install {client} is too {age} for this console, which runs {console}");
    Err(Problem::new(Reason::Refused, error).hint(format!("use bko-install {console}{upgrade}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_command_line_has_a_version() {
        for agent in ["bko-install/0.3.0", "bko-install/0.3.12-rc.1"] {
            assert_eq!(Version::of_user_agent(agent), Some(Version(0, 3)), "{agent}");
        }
        for agent in ["", "curl/8.5.0", "git/2 bko-install/0.2.0", "bko-install/", "bko-install/1", "bko-install/a.b"] {
            assert_eq!(Version::of_user_agent(agent), None, "{agent}");
        }
        assert!(bko_base::VERSION.starts_with(&format!("{}.", Version::own())));
    }

    #[test]
    fn the_refusal_says_which_side_is_behind() {
        let line = |client, console| check(client, console).unwrap_err().line();
        assert!(check(Version(0, 4), Version(0, 4)).is_ok());
        assert_eq!(
            line(Version(0, 9), Version(0, 10)),
            "bko-install 0.9 is too old for this console, which runs 0.10; hint: use bko-install 0.10"
        );
        assert_eq!(
            line(Version(1, 0), Version(0, 10)),
            "bko-install 1.0 is too new for this console, which runs 0.10; hint: use bko-install 0.10, or upgrade the \
             cluster with `bko-install cluster init`"
        );
    }
}
