//! The system calls of one direction of a stream. It decides nothing.

use std::os::fd::OwnedFd;

use bko_gateway_core::half::{Answer, Kernel};
use prometheus_client::metrics::counter::Counter;
use rustix::net::{Shutdown, shutdown};
use rustix::pipe::{SpliceFlags, splice};

use crate::pipes::{self, Pipe, Pipes};
use crate::socket::{Interest, Socket, Token, answer};

pub(super) struct Direction<'a, F> {
    pub(super) from: &'a Socket,
    pub(super) to: &'a mut Socket,
    /// Where `to` is watched, and under which token.
    pub(super) registration: (&'a OwnedFd, Token),
    /// None for a stream that may not splice.
    pub(super) pipes: Option<&'a mut Pipes>,
    pub(super) spliced: &'a Counter,
    /// The other direction has ended, so the end of this one closes both sockets.
    pub(super) is_last: bool,
    /// Sees every byte that is copied.
    pub(super) look: F,
}

impl<F> Direction<'_, F> {
    /// Keeps the promise of `Blocked`: an event will tell of room.
    fn written(&mut self, answer: Answer) -> Answer {
        let (epoll, token) = self.registration;
        if answer == Answer::Blocked && self.to.watch(epoll, token, Interest::BytesAndRoom).is_err() {
            return Answer::Failed;
        }
        answer
    }
}

impl<F: FnMut(&[u8])> Kernel for Direction<'_, F> {
    type Pipe = Pipe;

    fn read(&mut self, buffer: &mut [u8]) -> Answer {
        let answer = self.from.read(buffer);
        if let Answer::Moved(count) = answer {
            (self.look)(&buffer[..count]);
        }
        answer
    }

    fn write(&mut self, bytes: &[u8]) -> Answer {
        self.written(self.to.write(bytes))
    }

    fn take_pipe(&mut self) -> Option<Pipe> {
        self.pipes.as_mut()?.take()
    }

    fn give_pipe(&mut self, pipe: Pipe) {
        if let Some(pipes) = &mut self.pipes {
            pipes.give(pipe);
        }
    }

    fn fill(&mut self, pipe: &mut Pipe) -> Answer {
        let answer = answer(|| splice(&self.from.fd, None, &pipe.inlet, None, pipes::SIZE, SpliceFlags::NONBLOCK));
        if let (Answer::Refused, Some(pipes)) = (answer, &mut self.pipes) {
            pipes.refuse();
        }
        answer
    }

    fn drain(&mut self, pipe: &mut Pipe, bytes: usize) -> Answer {
        let answer = answer(|| splice(&pipe.outlet, None, &self.to.fd, None, bytes, SpliceFlags::NONBLOCK));
        if let Answer::Moved(count) = answer {
            self.spliced.inc_by(count as u64);
        }
        self.written(answer)
    }

    fn end(&mut self) -> bool {
        self.is_last || shutdown(&self.to.fd, Shutdown::Write).is_ok()
    }
}
