//! The pipes of one event loop, through which bulk is spliced.
//!
//! In: requests for a pipe, and the time. Out: an empty pipe, or none: then the stream copies.
//! IO: makes and closes pipes.

use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::time::{Duration, Instant};

use rustix::pipe::{PipeFlags, fcntl_setpipe_size, pipe_with};

/// What a pipe is asked to hold. Larger ones gain nothing, and use up the user's quota.
pub(super) const SIZE: usize = 256 * 1024;

/// Most pipes of one loop. Each blocked stream keeps one, with its bytes.
const MOST: usize = 128;

/// Pipes that nobody took for this long are closed, and a refusal is forgotten.
const REST: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Pipe {
    pub(super) inlet: OwnedFd,
    pub(super) outlet: OwnedFd,
    _counted: Rc<()>,
}

#[derive(Debug, Default)]
pub(super) struct Pipes {
    spare: Vec<Pipe>,
    /// Each open pipe has a clone.
    open: Rc<()>,
    /// The kernel has refused a pipe or a splice, so it is not asked for a while.
    refused: bool,
    taken: bool,
    tidy_at: Option<Instant>,
}

impl Pipes {
    pub(super) fn take(&mut self) -> Option<Pipe> {
        if self.refused {
            return None;
        }
        self.taken = true;
        self.spare.pop().or_else(|| self.make())
    }

    /// Takes back a pipe, which must be empty.
    pub(super) fn give(&mut self, pipe: Pipe) {
        self.spare.push(pipe);
    }

    pub(super) fn refuse(&mut self) {
        self.refused = true;
    }

    /// Closes spare pipes that have rested. Returns when to call it again at the latest.
    pub(super) fn tidy(&mut self, now: Instant) -> Option<Instant> {
        if self.tidy_at.take_if(|due| *due <= now).is_some() {
            if !std::mem::take(&mut self.taken) {
                self.spare.clear();
            }
            self.refused = false;
        }
        if self.refused || !self.spare.is_empty() {
            self.tidy_at.get_or_insert(now + REST);
        }
        self.tidy_at
    }

    fn make(&mut self) -> Option<Pipe> {
        if Rc::strong_count(&self.open) > MOST {
            return None;
        }
        let made = pipe_with(PipeFlags::CLOEXEC | PipeFlags::NONBLOCK);
        self.refused = made.is_err();
        let (outlet, inlet) = made.ok()?;
        // Beyond its quota a user gets small pipes. Any size works.
        let _ = fcntl_setpipe_size(&inlet, SIZE);
        Some(Pipe { inlet, outlet, _counted: self.open.clone() })
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "any point in time will do")]

    use super::*;

    #[test]
    fn so_many_are_open_and_a_dropped_one_makes_room() {
        let mut pipes = Pipes::default();
        let mut all: Vec<_> = std::iter::from_fn(|| pipes.take()).collect();
        assert_eq!(all.len(), MOST);
        all.pop();
        assert!(pipes.take().is_some());
    }

    #[test]
    fn spare_ones_are_closed_after_a_rest_and_a_refusal_is_forgotten() {
        let (mut pipes, began) = (Pipes::default(), Instant::now());
        let pipe = pipes.take().unwrap();
        pipes.give(pipe);
        pipes.refuse();
        assert!(pipes.take().is_none());
        assert_eq!(pipes.tidy(began), Some(began + REST));
        assert_eq!((pipes.tidy(began + REST), pipes.spare.len()), (Some(began + 2 * REST), 1));
        assert_eq!((pipes.tidy(began + 2 * REST), pipes.spare.len()), (None, 0));
        assert!(pipes.take().is_some());
    }
}
