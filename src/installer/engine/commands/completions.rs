//! `bko-install completions`.

use std::io::Write as _;

use clap::Command;
use clap_complete::Shell;

use crate::cli::exit::Failure;
use crate::cli::report;

/// Prints the script.
///
/// # Errors
/// Standard output cannot be written.
pub fn run(command: Command, shell: Shell) -> Result<(), Failure> {
    let mut out = report::stdout();
    out.write_all(script(command, shell).as_bytes())?;
    Ok(out.flush()?)
}

/// The script of a shell. For bash, `clap_complete` takes the hyphen in our
/// name for the border of a subcommand in one of two places that must agree.
fn script(mut command: Command, shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "bko-install", &mut script);
    let script = String::from_utf8_lossy(&script);
    match shell {
        Shell::Bash => script.replace("bko__subcmd__install__", "bko__install__"),
        _ => script.into_owned(),
    }
}
