//! Passes signals on to the command, so that it behaves as if it had been started directly.
#![expect(clippy::disallowed_methods, reason = "reads which signals this process was told to ignore")]

use std::fs::File;
use std::io;
use std::process::ExitStatus;
use std::task::Poll;

use rustix::process::{Pid, Signal, getpgrp, kill_process};
use tokio::process::Child;
use tokio::signal::unix::{self, SignalKind};

const FORWARDED: [Signal; 6] = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT, Signal::USR1, Signal::USR2];

/// Listens for the signals that would otherwise terminate this process.
pub(super) struct Signals {
    listeners: Vec<(Signal, unix::Signal)>,
    any_received: bool,
}

impl Signals {
    /// A signal that is ignored, as under `nohup`, gets no handler, so the command inherits that it is ignored.
    pub(super) fn listen() -> io::Result<Self> {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let mut listeners = Vec::new();
        for signal in FORWARDED.into_iter().filter(|signal| !is_ignored(&status, *signal)) {
            listeners.push((signal, unix::signal(SignalKind::from_raw(signal.as_raw()))?));
        }
        Ok(Self { listeners, any_received: false })
    }

    /// Waits for the next signal. Cancel safe.
    pub(super) async fn next(&mut self) -> Signal {
        let signal = std::future::poll_fn(|context| {
            for (signal, listener) in &mut self.listeners {
                if listener.poll_recv(context).is_ready() {
                    return Poll::Ready(*signal);
                }
            }
            Poll::Pending
        })
        .await;
        self.any_received = true;
        signal
    }

    pub(super) fn any_received(&self) -> bool {
        self.any_received
    }

    /// Waits for the command without a time limit: only the command knows how long its cleanup takes.
    pub(super) async fn forward_until_exit(&mut self, child: &mut Child) -> io::Result<ExitStatus> {
        loop {
            let signal = tokio::select! {
                // A Ctrl-C that has also ended the command is consumed here, or it would cancel the release.
                biased;
                signal = self.next() => signal,
                status = child.wait() => return status,
            };
            // A child keeps its process id until it is waited for.
            let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
            if let Some(pid) = pid.filter(|_| !is_sent_by_terminal(signal)) {
                let _ = kill_process(pid, signal);
            }
        }
    }
}

/// The exit code of a program that the signal terminated.
pub(super) fn exit_code(signal: Signal) -> u8 {
    u8::try_from(128 + signal.as_raw()).unwrap_or(u8::MAX)
}

/// A terminal sends the signals of its keys to the command too. Compose would take a second Ctrl-C as an order to kill.
fn is_sent_by_terminal(signal: Signal) -> bool {
    let foreground = || rustix::termios::tcgetpgrp(File::open("/dev/tty").ok()?).ok();
    [Signal::INT, Signal::QUIT].contains(&signal) && foreground() == Some(getpgrp())
}

/// `status` is the text of `/proc/self/status`, which only Linux has.
fn is_ignored(status: &str, signal: Signal) -> bool {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or_default();
    mask & (1 << (signal.as_raw() - 1)) != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hangup_that_nohup_ignores_is_recognised() {
        let status = "SigBlk:\t0000000000004000\nSigIgn:\t0000000000001001\n";
        assert!(is_ignored(status, Signal::HUP));
        assert!(!is_ignored(status, Signal::INT) && !is_ignored(status, Signal::TERM));
        assert!(!is_ignored("", Signal::HUP));
    }
}
