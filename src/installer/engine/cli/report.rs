//! How events reach people and programs: one line each, as text or JSON.

mod waits;

use std::io::{self, Write};
use std::sync::Arc;

use bko_base::printable::printable;

use super::exit::Failure;
use super::{Global, Output};
use crate::cluster::{Event, Reporter};

/// Why standard output could not be written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OutputError {
    /// Its reader has gone away, as `head` does: nothing to complain about.
    #[error("standard output was closed")]
    Closed,
    /// It is full, for example.
    #[error("cannot write to standard output")]
    Failed(#[source] io::Error),
}

impl From<io::Error> for OutputError {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe { Self::Closed } else { Self::Failed(error) }
    }
}

/// Standard output, whose errors are [`OutputError`]s within an `io::Error`.
#[derive(Debug)]
pub struct Out(io::StdoutLock<'static>);

/// Standard output for results.
pub fn stdout() -> Out {
    Out(io::stdout().lock())
}

impl Write for Out {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).map_err(marked)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush().map_err(marked)
    }
}

fn marked(error: io::Error) -> io::Error {
    match error.kind() {
        // Left as it is: the writer tries again by itself.
        io::ErrorKind::Interrupted => error,
        kind => io::Error::new(kind, OutputError::from(error)),
    }
}

/// Prints a result to standard output.
///
/// # Errors
/// An [`OutputError`].
pub fn print(text: &str) -> Result<(), Failure> {
    let mut out = stdout();
    writeln!(out, "{}", text.trim_end_matches('\n'))?;
    Ok(out.flush()?)
}

/// Prints text from any source safely to standard error. Ignores a closed stream.
pub fn complain(text: &str) {
    let _ = writeln!(io::stderr().lock(), "{}", printable(text));
}

/// Prints a message for people to standard error.
pub fn message(global: &Global, text: &str) {
    if !global.quiet {
        complain(text);
    }
}

/// Prints a value as one line of JSON.
///
/// # Errors
/// An [`OutputError`].
pub fn print_json(value: &impl serde::Serialize) -> Result<(), Failure> {
    print(&serde_json::to_string(value)?)
}

/// A reporter that prints events: in JSON all of them, as text what people
/// wait for; repetitions and warnings go to standard error. A reader that has
/// gone away does not end a run that writes to a cluster.
pub fn reporter(global: &Global, output: Output) -> Reporter {
    let lines = every_event(global.clone(), output);
    if output == Output::Text && global.verbose == 0 { waits::calmed(lines) } else { lines }
}

fn every_event(global: Global, output: Output) -> Reporter {
    Arc::new(move |event| match (output, &event) {
        (Output::Json, event) => {
            // The user who pressed Ctrl-C is watching the terminal, wherever the events go.
            if *event == Event::Stopping {
                message(&global, &event.to_string());
            }
            drop(print_json(event));
        }
        (Output::Text, Event::Warning { .. } | Event::Retrying { .. } | Event::Stopping) => {
            message(&global, &event.to_string())
        }
        (Output::Text, Event::ReturnFailed { .. }) => complain(&event.to_string()),
        (Output::Text, _) if global.quiet => {}
        (Output::Text, event) => drop(print(&printable(&event.to_string()))),
    })
}

/// A reporter for commands whose result is all that counts: warnings only.
pub fn warnings(global: &Global) -> Reporter {
    let global = global.clone();
    Arc::new(move |event| {
        if matches!(event, Event::Warning { .. } | Event::Retrying { .. } | Event::Stopping) {
            message(&global, &event.to_string());
        }
    })
}
