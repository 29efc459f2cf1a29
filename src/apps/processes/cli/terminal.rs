//! The user's standard input, and the terminal that it may be. Shell.

use std::io::{self, IsTerminal as _, Read as _};

use bko_api_client::SessionInput;
use bko_engine::cli::report::complain;
use rustix::fs::{FileType, fstat};
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr};

use crate::ops::{Outcome, refused};
use crate::processes::ops::one_off::Input;

/// Goes on only if the user repeats the name of what is lost: by `--confirm`, or else when asked on a terminal.
pub(crate) fn confirm(action: &str, lost: &str, name: &str, given: Option<&str>) -> Outcome {
    let typed = match given {
        Some(typed) => typed.to_owned(),
        None if io::stdin().is_terminal() => {
            complain(&format!("This deletes {lost}. Type its name to continue:"));
            io::stdin().lines().next().transpose()?.unwrap_or_default()
        }
        None => return Err(refused(format!("{action} needs a confirmation")).hint(format!("pass --confirm {name}"))),
    };
    let mismatch = || refused(format!("the confirmation does not match \"{name}\"; nothing was deleted"));
    if typed.trim() == name { Ok(()) } else { Err(mismatch()) }
}

/// Whether somebody is there to see a question and to answer it.
pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal() && detect(false) != Input::None
}

/// Asks for a yes or a no. Only a yes counts.
pub(crate) fn agrees(question: &str) -> io::Result<bool> {
    complain(&format!("{question} [y/N]"));
    let typed = io::stdin().lines().next().transpose()?.unwrap_or_default();
    Ok(["y", "yes"].iter().any(|yes| typed.trim().eq_ignore_ascii_case(yes)))
}

/// What there is to pass on.
pub(crate) fn detect(may_be_terminal: bool) -> Input {
    let stdin = io::stdin();
    if !stdin.is_terminal() {
        // Such as /dev/null.
        let is_device = |stat: rustix::fs::Stat| FileType::from_raw_mode(stat.st_mode) == FileType::CharacterDevice;
        return if fstat(&stdin).map_or(true, is_device) { Input::None } else { Input::Stream };
    }
    // The system stops a program in the background that reads its terminal.
    if tcgetpgrp(&stdin).is_ok_and(|group| group != rustix::process::getpgrp()) {
        return Input::None;
    }
    if may_be_terminal && io::stdout().is_terminal() { Input::Terminal } else { Input::Stream }
}

/// While this lives, the terminal passes each key on and shows none.
pub(crate) struct Raw(Termios);

impl Raw {
    pub(crate) fn enter() -> io::Result<Self> {
        let before = tcgetattr(io::stdin())?;
        let mut raw = before.clone();
        raw.make_raw();
        tcsetattr(io::stdin(), OptionalActions::Now, &raw)?;
        Ok(Self(before))
    }
}

impl Drop for Raw {
    fn drop(&mut self) {
        // It fails only if the terminal has gone.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}

/// Copies standard input to its end, or until nobody takes it.
///
/// # Errors
/// Standard input cannot be read. It is then not ended, so that a part is not taken for the whole.
pub(crate) async fn pass_input(to: &SessionInput) -> io::Result<()> {
    let (sender, mut chunks) = tokio::sync::mpsc::channel(4);
    // The runtime would wait for a read of its own, and so the command would end only with the next key.
    std::thread::spawn(move || {
        let mut buffer = vec![0; 32 << 10];
        loop {
            let chunk = match io::stdin().read(&mut buffer) {
                Ok(0) => return,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                // Another program has left it without blocking.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    std::thread::sleep(std::time::Duration::from_millis(10));
                    continue;
                }
                read => read.map(|count| buffer[..count].to_vec()),
            };
            if sender.blocking_send(chunk).is_err() {
                return;
            }
        }
    });
    while let Some(chunk) = chunks.recv().await {
        if !to.send(chunk?).await {
            return Ok(());
        }
    }
    to.end().await;
    Ok(())
}
