//! `bko-install logs`. IO: the log files in the state folder, the console or the API server, and standard output.

use std::io::{IsTerminal as _, Write as _};
use std::pin::pin;
use std::time::Duration;

use bko_api_client::is_temporary;
use bko_base::printable::printable;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Examples as _, Global, block_on, report};
use bko_farm_core::key::ProjectKey;
use bko_farm_dashboard::DaemonLogQuery;
use clap::Args;
use futures::TryStreamExt as _;

use super::layout;
use super::target::{Effect, HELP, Target, TargetArgs, or_cluster};
use crate::host::layout::Layout;
use crate::ops::host as ops;
use crate::ops::remote::Remote;

const RECONNECT_INTERVAL: Duration = Duration::from_secs(2);

/// Print the log of a project's daemon.
#[derive(Debug, Args)]
#[command(after_long_help = HELP)]
#[command(examples = [
    "logs p41bd34a2227aca39  # What the daemon has printed so far",
    "logs p41bd34a2227aca39 --cluster --follow  # Follow a daemon in a cluster",
])]
pub struct LogsArgs {
    /// Key of the project
    #[arg(value_parser = super::project_key)]
    key: ProjectKey,
    /// Keep printing new output, also after the daemon has stopped and started again
    #[arg(long, short)]
    follow: bool,
    /// Where the farm is.
    #[command(flatten)]
    target: TargetArgs,
}

/// Runs `logs` for the farm on this host.
///
/// # Errors
/// The daemon has never run here, or its output cannot be read.
pub fn logs(args: &LogsArgs) -> Result<(), Failure> {
    block_on(of_host(&layout(&args.target.state)?, args))
}

/// Runs `logs` for the farm that the flags choose.
pub(crate) fn logs_of_any_farm(args: &LogsArgs, global: &Global) -> Result<(), Failure> {
    block_on(async {
        match args.target.find(Effect::Keeps, global).await? {
            Target::Host(layout) if args.target.state.named().is_none() => {
                of_host(&layout, args).await.map_err(or_cluster)
            }
            Target::Host(layout) => of_host(&layout, args).await,
            Target::Remote(farm) => of_remote(&farm, args, global).await,
        }
    })
}

async fn of_host(layout: &Layout, args: &LogsArgs) -> Result<(), Failure> {
    let mut chunks = pin!(ops::logs(layout, &args.key, args.follow));
    let mut printer = Printer::new();
    while let Some(chunk) = chunks.try_next().await? {
        printer.print(&chunk)?;
    }
    Ok(())
}

/// A log that is followed resumes after its last line when the console goes away for a while.
async fn of_remote(farm: &Remote, args: &LogsArgs, global: &Global) -> Result<(), Failure> {
    let mut query = DaemonLogQuery { follow: args.follow, ..DaemonLogQuery::default() };
    let (mut printer, mut was_opened) = (Printer::new(), false);
    loop {
        let printed = async {
            let mut items = farm.daemon_log(&args.key, query).await?;
            was_opened = true;
            while let Some(item) = items.try_next().await? {
                query.after = item.time.or(query.after);
                if let Some(problem) = item.problem {
                    return Err(bko_api_client::failure(problem));
                }
                if let Some(note) = item.note {
                    report::message(global, &format!("note: {note}"));
                }
                if let Some(text) = item.text {
                    printer.print(format!("{text}\n").as_bytes())?;
                }
            }
            Ok::<(), Failure>(())
        };
        let outcome = printed.await;
        match outcome {
            Err(failure) if args.follow && was_opened && is_temporary(&failure) => {
                report::message(global, &format!("trying again: {}", failure.into_problem().error));
                tokio::time::sleep(RECONNECT_INTERVAL).await;
            }
            outcome => return outcome,
        }
    }
}

/// Writes a daemon's output: unchanged to a file or a pipe, and cleaned to a terminal.
struct Printer(Option<Cleaner>);

impl Printer {
    fn new() -> Self {
        Self(std::io::stdout().is_terminal().then(Cleaner::default))
    }

    fn print(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        let mut out = report::stdout();
        match &mut self.0 {
            Some(cleaner) => out.write_all(cleaner.clean(bytes).as_bytes())?,
            None => out.write_all(bytes)?,
        }
        out.flush()
    }
}

/// Strips control sequences from a daemon's output, for a terminal.
#[derive(Default)]
struct Cleaner {
    /// The first bytes of an incomplete character.
    rest: Vec<u8>,
}

impl Cleaner {
    fn clean(&mut self, bytes: &[u8]) -> String {
        self.rest.extend_from_slice(bytes);
        let whole = match std::str::from_utf8(&self.rest) {
            Err(error) if error.error_len().is_none() => error.valid_up_to(),
            _ => self.rest.len(),
        };
        let rest = self.rest.split_off(whole);
        printable(&String::from_utf8_lossy(&std::mem::replace(&mut self.rest, rest)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_obeys_nothing_that_a_daemon_says() {
        let mut cleaner = Cleaner::default();
        let mut text = cleaner.clean("a \u{1b}[31mred\u{1b}]0;title\u{7}\n\u{e9}".as_bytes());
        // A character that is split across two writes stays intact.
        let letter = "\u{20ac}".as_bytes();
        text += &cleaner.clean(&letter[..1]);
        text += &cleaner.clean(&letter[1..]);
        assert_eq!(text, "a \u{fffd}[31mred\u{fffd}]0;title\u{fffd}\n\u{e9}\u{20ac}");
        assert_eq!(cleaner.clean(b"\xff\xfe\n"), "\u{fffd}\u{fffd}\n");
    }
}
