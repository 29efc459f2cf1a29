//! Writes what a socket sends into a file, or to standard output. Shell.

use std::io::{IsTerminal as _, Write};
use std::path::Path;

use bko_api::WebSocket;
use bko_api_client::{Received, Request, Session};
use bko_engine::cli::files::Replacement;
use bko_engine::cli::report;
use serde::Serialize;

use crate::api::NoDetails;
use crate::cli::session::Cli;
use crate::ops::{Outcome, failed, usage};
use crate::processes::cli::remote::{self, Printer};

const STANDARD_OUTPUT: &str = "-";

/// Refuses standard output where that is no pipe or file of its own. `example` is the name of a file for the hint.
pub(crate) fn refuse_terminal(cli: &Cli, file: &Path, what: &str, example: &str) -> Outcome {
    if file == Path::new(STANDARD_OUTPUT) && (cli.json || std::io::stdout().is_terminal()) {
        let failure = usage(format!("{what} cannot be written to a terminal or combined with JSON output"));
        return Err(failure.hint(format!("specify a file, such as {example}")));
    }
    Ok(())
}

/// Returns the size of the file, which appears only once it is whole. `None` for standard output.
pub(crate) async fn save<B: Serialize>(
    cli: &Cli,
    call: Request<(), B, WebSocket<NoDetails>>,
    start: &B,
    file: &Path,
) -> Outcome<Option<u64>> {
    let unwritable = |error| failed(format!("cannot write {}: {error}", file.display()));
    let target = (file != Path::new(STANDARD_OUTPUT)).then(|| Replacement::new(file, 0o600));
    let mut target = target.transpose().map_err(unwritable)?;
    let work = async |session: &mut Session<NoDetails>| match &mut target {
        Some(target) => receive(cli, session, target.writer()).await,
        None => receive(cli, session, &mut report::stdout()).await,
    };
    let bytes = remote::attend(call.connect(start).await?, work).await?;
    let Some(target) = target else { return Ok(None) };
    target.commit().map_err(unwritable)?;
    Ok(Some(bytes))
}

async fn receive(cli: &Cli, session: &mut Session<NoDetails>, to: &mut dyn Write) -> Outcome<u64> {
    let (mut count, mut errors) = (0, Printer::errors());
    loop {
        match remote::next(cli, session).await? {
            Received::Output(bytes) => count += to.write_all(&bytes).map(|()| bytes.len() as u64)?,
            Received::Errors(bytes) => errors.print(&bytes)?,
            Received::End(_) => return Ok(to.flush().map(|()| count)?),
            Received::Ready(_) | Received::Event(_) => {}
        }
    }
}
