//! Questions in the terminal. IO: standard input and standard error.

use std::io::{self, IsTerminal as _, Read as _, Write as _};

use bko_base::error::{Code, Failure, refused};
use bko_engine::cli::report;
use rustix::termios::{self, LocalModes, OptionalActions, SpecialCodeIndex};

const CTRL_C: u8 = 3;

pub(super) fn is_present() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks until the answer is valid. `parse` gets it without surrounding space.
pub(super) async fn ask<T>(question: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<T, Failure> {
    loop {
        write!(io::stderr(), "{question}: ")?;
        // On its own thread, so that Ctrl-C ends the command.
        match parse(&tokio::task::spawn_blocking(read_line).await??) {
            Ok(answer) => return Ok(answer),
            Err(problem) => report::complain(&problem),
        }
    }
}

/// Asks for a text that may be empty.
pub(super) async fn ask_optional(question: &str) -> Result<Option<String>, Failure> {
    ask(question, |text| Ok((!text.is_empty()).then(|| text.to_owned()))).await
}

/// Asks without showing the answer.
pub(super) fn ask_secret(question: &str) -> Result<String, Failure> {
    let before = termios::tcgetattr(io::stdin())?;
    let mut hidden = before.clone();
    // Ctrl-C ends the line instead of the process, so that the terminal gets its echo back.
    hidden.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    hidden.special_codes[SpecialCodeIndex::VEOL] = CTRL_C;
    termios::tcsetattr(io::stdin(), OptionalActions::Now, &hidden)?;
    let _ = write!(io::stderr(), "{question}: ");
    let answer = read_line();
    termios::tcsetattr(io::stdin(), OptionalActions::Now, &before)?;
    report::complain("");
    answer
}

pub(super) async fn confirm() -> Result<bool, Failure> {
    ask("Apply this plan? Type yes or no", |text| match text.to_lowercase().as_str() {
        "y" | "yes" => Ok(true),
        "n" | "no" => Ok(false),
        _ => Err("expected yes or no".to_owned()),
    })
    .await
}

/// The terminal limits a line to 4,096 bytes.
fn read_line() -> Result<String, Failure> {
    let mut line = Vec::new();
    for byte in io::stdin().lock().bytes() {
        match byte? {
            b'\n' => return Ok(String::from_utf8_lossy(&line).trim().to_owned()),
            CTRL_C => return Err(Failure::silent(Code::Interrupted)),
            byte => line.push(byte),
        }
    }
    Err(refused("the question was not answered").hint("pass the answers as flags, with --yes"))
}
