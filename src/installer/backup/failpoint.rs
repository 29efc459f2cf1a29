//! The points at which a test kills a backup or a restore.

use std::cell::Cell;

use rustix::process::{Signal, getpid, kill_process};

/// Counts the points that a run passes.
#[derive(Debug)]
pub(crate) struct Countdown(Cell<Option<usize>>);

impl Countdown {
    pub(crate) fn new(points: Option<usize>) -> Self {
        Self(Cell::new(points))
    }

    /// Kills the process at the last point, as a crash would.
    pub(crate) fn tick(&self) {
        self.0.set(self.0.get().map(|left| left.saturating_sub(1)));
        if self.0.get() == Some(0) {
            // If the signal cannot be sent, the run goes on, and the test that asked for it fails.
            let _ = kill_process(getpid(), Signal::KILL);
        }
    }
}
