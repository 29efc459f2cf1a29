//! A command in the cluster, joined to the user's input and output. Shell.

use std::future::pending;
use std::io::{self, IsTerminal as _, Write};

use bko_api::WebSocket;
use bko_api::socket::{CHUNK, WindowSize};
use bko_api_client::{Received, Request, Session, SessionInput};
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::{report, screen};
use bko_runtime::os::Stops;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};

use super::terminal::{Raw, pass_input};
use crate::cli::session::Cli;
use crate::logs::colour;
use crate::ops::{Outcome, failed};
use crate::processes::api::sockets::{CommandEnd, CommandStart};
use crate::processes::ops::one_off::Input;

/// Makes a line safe for a terminal.
pub(crate) type Filter = fn(&str) -> String;

/// Writes bytes as they are, or else whole lines through a filter.
pub(crate) struct Printer {
    to: Box<dyn Write>,
    filter: Option<Filter>,
    /// The start of a line.
    held: Vec<u8>,
}

impl Printer {
    fn new(to: impl Write + 'static, filter: Option<Filter>) -> Self {
        Self { to: Box::new(to), filter, held: Vec::new() }
    }

    pub(crate) fn errors() -> Self {
        Self::new(io::stderr(), io::stderr().is_terminal().then_some(colour::plain))
    }

    /// With `--json`, standard output is for the result alone.
    fn output(cli: &Cli, input: Input, lines: Option<Filter>) -> Self {
        let is_terminal = if cli.json { io::stderr().is_terminal() } else { io::stdout().is_terminal() };
        let filter = lines.or(is_terminal.then_some(colour::plain)).filter(|_| input != Input::Terminal);
        if cli.json { Self::new(io::stderr(), filter) } else { Self::new(report::stdout(), filter) }
    }

    pub(crate) fn print(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.filter.is_none() {
            return self.to.write_all(bytes).and_then(|()| self.to.flush());
        }
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.held.extend_from_slice(piece);
            if piece.ends_with(b"\n") || self.held.len() > 16 * CHUNK {
                self.finish()?;
            }
        }
        Ok(())
    }

    /// Writes the line that has begun.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        let (Some(filter), false) = (self.filter, self.held.is_empty()) else { return Ok(()) };
        let held = std::mem::take(&mut self.held);
        writeln!(self.to, "{}", filter(String::from_utf8_lossy(&held).trim_end_matches(['\r', '\n'])))?;
        self.to.flush()
    }
}

/// Does the work with a socket until it ends or the user interrupts it, and closes the socket.
pub(crate) async fn attend<E, T>(
    mut session: Session<E>,
    work: impl AsyncFnOnce(&mut Session<E>) -> Outcome<T>,
) -> Outcome<T> {
    let mut stops = Stops::listen()?;
    let result = tokio::select! {
        result = work(&mut session) => result,
        _ = stops.next() => Err(Failure::silent(Code::Interrupted)),
    };
    session.close().await;
    result
}

/// The next thing that is no event. Those are shown.
pub(crate) async fn next<T: DeserializeOwned>(cli: &Cli, session: &mut Session<T>) -> Outcome<Received<T>> {
    loop {
        match session.next().await? {
            Received::Event(event) => bko_base::json::from_value(&event).into_iter().for_each(cli.events()),
            other => return Ok(other),
        }
    }
}

/// Runs a command. Without a terminal its output goes through `lines`, if there is such a filter.
pub(crate) async fn run(
    cli: &Cli,
    call: Request<(), CommandStart, WebSocket<CommandEnd>>,
    start: CommandStart,
    lines: Option<Filter>,
) -> Outcome<CommandEnd> {
    let start = CommandStart { size: (start.input == Input::Terminal).then(window), ..start };
    let end = attend(call.connect(&start).await?, async |session| converse(cli, session, lines).await).await?;
    // A command that did not start cannot say why.
    end.error.iter().for_each(|why| report::complain(&format!("error: {}", bko_base::printable::printable(why))));
    Ok(end)
}

/// Prints the result for `--json`, and returns the command's exit code.
pub(crate) fn conclude(cli: &Cli, end: &CommandEnd, mut result: Value) -> Outcome<u8> {
    if cli.json {
        (result["pod"], result["exitCode"]) = (end.pod.clone().into(), end.exit_code.into());
        cli.show(&result, "")?;
    }
    Ok(u8::try_from(end.exit_code).unwrap_or(1))
}

async fn converse(cli: &Cli, session: &mut Session<CommandEnd>, lines: Option<Filter>) -> Outcome<CommandEnd> {
    let (mut output, mut errors) = (Printer::output(cli, Input::None, lines), Printer::errors());
    let (mut typing, mut _raw): (LocalBoxFuture<'_, Failure>, _) = (pending().boxed_local(), None);
    loop {
        let received = tokio::select! {
            received = next(cli, session) => received?,
            failure = &mut typing => return Err(failure),
        };
        match received {
            Received::Output(bytes) => output.print(&bytes)?,
            Received::Errors(bytes) => errors.print(&bytes)?,
            Received::Ready(details) => {
                // It may be less than was asked for.
                let input = bko_base::json::from_value(&details["input"])?;
                _raw = (input == Input::Terminal).then(Raw::enter).transpose()?;
                (output, typing) = (Printer::output(cli, input, lines), feed(session.input(), input).boxed_local());
            }
            Received::End(end) => return Ok(output.finish().and(errors.finish()).map(|()| end)?),
            Received::Event(_) => {}
        }
    }
}

fn window() -> WindowSize {
    let screen::Size { columns, rows } = screen::size();
    WindowSize { columns, rows }
}

/// Passes on standard input and each size of the window. It returns only if the input cannot be read.
async fn feed(to: SessionInput, input: Input) -> Failure {
    let resize = async {
        let (Input::Terminal, Ok(mut changes)) = (input, signal(SignalKind::window_change())) else { return };
        loop {
            to.resize(window()).await;
            changes.recv().await;
        }
    };
    tokio::select! {
        Err(error) = pass_input(&to), if input != Input::None => failed(format!("cannot read standard input: {error}")),
        never = resize.then(|()| pending()) => never,
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Seek as _};

    use super::*;

    #[test]
    fn a_control_sequence_that_is_cut_in_two_is_still_removed() {
        let mut file = tempfile::tempfile().unwrap();
        let mut printer = Printer::new(file.try_clone().unwrap(), Some(colour::plain));
        for piece in [&b"a\x1b["[..], b"2Jb\n\nc"] {
            printer.print(piece).unwrap();
        }
        printer.finish().unwrap();
        let mut printed = String::new();
        file.rewind().and_then(|()| file.read_to_string(&mut printed)).unwrap();
        assert_eq!(printed, "ab\n\nc\n");
    }
}
