//! Passwords and tokens, from a terminal that does not show them or from standard input. Shell.

use std::io::{self, BufRead as _, IsTerminal as _, Read as _, Write as _};

use bko_api_core::valid::{self, Secret};
use bko_engine::cli::exit::{Code, Failure};
use bko_runtime::os::Stops;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

use super::session::Invocation;
use crate::Outcome;
use crate::error::{failure, usage};

/// In bytes. It is more than any password or token has.
const LONGEST_LINE: u64 = 8192;

/// One line. `what` is such as `token`.
pub async fn secret(what: &str) -> Outcome<String> {
    let line = if io::stdin().is_terminal() { unseen(what).await? } else { line() };
    let line = line.map_err(|error| usage(format!("cannot read the {what}: {error}")))?;
    let line = line.trim_start_matches(bko_base::text::MARK).trim_end_matches(['\r', '\n']);
    if line.is_empty() { Err(usage(format!("no {what} was given on standard input"))) } else { Ok(line.into()) }
}

impl Invocation<'_> {
    /// One line that must not be seen, for the verbs of a family. `what` is such as `token`.
    pub async fn secret(&self, what: &str) -> Outcome<String> {
        secret(what).await
    }
}

/// A terminal asks twice.
pub(super) async fn new_password() -> Outcome<Secret> {
    let password = Secret(secret("new password").await?);
    valid::password(&password).map_err(failure)?;
    if io::stdin().is_terminal() && secret("new password again").await? != password.0 {
        return Err(usage("the passwords do not match; nothing was changed"));
    }
    Ok(password)
}

fn line() -> io::Result<String> {
    let mut line = String::new();
    io::stdin().lock().take(LONGEST_LINE).read_line(&mut line).map(|_| line)
}

async fn unseen(what: &str) -> Outcome<io::Result<String>> {
    // Ctrl-C must leave the terminal as it was.
    let (mut stops, _unseen) = (Stops::listen()?, Unseen::begin()?);
    write!(io::stderr(), "Type the {what}: ")?;
    let (sender, typed) = tokio::sync::oneshot::channel();
    // The runtime would wait for a read of its own.
    std::thread::spawn(move || sender.send(line()));
    tokio::select! {
        line = typed => Ok(line?),
        _ = stops.next() => Err(Failure::silent(Code::Interrupted)),
    }
}

/// While this lives, the terminal shows only the ends of lines.
struct Unseen(Termios);

impl Unseen {
    fn begin() -> io::Result<Self> {
        let before = tcgetattr(io::stdin())?;
        let mut quiet = before.clone();
        quiet.local_modes = (quiet.local_modes - LocalModes::ECHO) | LocalModes::ECHONL;
        tcsetattr(io::stdin(), OptionalActions::Now, &quiet)?;
        Ok(Self(before))
    }
}

impl Drop for Unseen {
    fn drop(&mut self) {
        // It fails only if the terminal has gone.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}
