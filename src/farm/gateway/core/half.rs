//! One direction of a stream, as a state machine for an edge-triggered event loop.
//!
//! In: readiness events, and the answers of a [`Kernel`]. Out: its next calls. IO: none of its own.
//!
//! Small reads are copied. After a read that fills the buffer, bytes are spliced through a pipe.
//! A direction holds a pipe or bytes only while its destination is full, and reads nothing meanwhile.

/// Reads in one step, so that one busy direction does not keep out the rest.
pub(crate) const TURNS: usize = 2;

/// A splice of fewer bytes costs more than their copy, since only a further call shows that the source is dry.
pub const SMALL: usize = 16 * 1024;

/// What the kernel says to a call that moves bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// So many bytes moved. Zero is the end of a source.
    Moved(usize),
    /// Not now. An event follows when that changes.
    Blocked,
    /// The call is not allowed here, and the socket is unharmed.
    Refused,
    /// The socket has failed.
    Failed,
}

/// The system calls of one direction. None of them waits.
pub trait Kernel {
    /// A pipe. Dropping it closes it.
    type Pipe;

    /// Reads from the source.
    fn read(&mut self, buffer: &mut [u8]) -> Answer;
    /// Writes to the destination.
    fn write(&mut self, bytes: &[u8]) -> Answer;
    /// An empty pipe of any size, if one can be had.
    fn take_pipe(&mut self) -> Option<Self::Pipe>;
    /// Takes back an empty pipe.
    fn give_pipe(&mut self, pipe: Self::Pipe);
    /// Splices from the source into an empty pipe.
    fn fill(&mut self, pipe: &mut Self::Pipe) -> Answer;
    /// Splices at most `bytes` from a pipe to the destination.
    fn drain(&mut self, pipe: &mut Self::Pipe, bytes: usize) -> Answer;
    /// Tells the destination that nothing more comes. False if it has failed.
    fn end(&mut self) -> bool;
}

/// What events have said about a socket that is read. An edge is reported once, so it is kept until it is used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Edges {
    readable: bool,
    hung_up: bool,
}

impl Edges {
    /// Notes that there may be something to read. `hung_up`: the peer has ended its half, or failed.
    pub fn raise(&mut self, hung_up: bool) {
        self.readable = true;
        self.hung_up |= hung_up;
    }

    /// Whether a read may find something.
    pub fn is_readable(self) -> bool {
        self.readable
    }

    /// Notes the answer to a read into `room` bytes. A short read has emptied the socket, unless the
    /// peer's end waits behind it: that end raises no second event.
    pub fn spend(&mut self, answer: Answer, room: usize) {
        self.readable = matches!(answer, Answer::Moved(count) if count == room || self.hung_up);
    }
}

/// Which socket of a direction failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The one that is read.
    Source,
    /// The one that is written.
    Destination,
}

/// What a direction needs after a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// An event of one of its sockets.
    Event,
    /// Another step, once others have had theirs. No event will say so.
    Turn,
    /// Nothing: its end has been passed on.
    Nothing,
}

/// What was read and not yet written.
#[derive(Debug)]
enum Held<P> {
    Nothing,
    Bytes { bytes: Box<[u8]>, sent: usize },
    Pipe { pipe: P, bytes: usize },
}

/// One direction.
#[derive(Debug)]
pub struct Half<P> {
    held: Held<P>,
    source: Edges,
    /// The destination is full, and has not reported room since.
    blocked: bool,
    /// The next read is a splice.
    bulk: bool,
    ended: bool,
    written: u64,
}

impl<P> Half<P> {
    /// A direction whose first bytes were already read: `replay`, of which `sent` are written too.
    /// `source` carries over the events that came before it existed.
    pub fn new(replay: &[u8], sent: usize, source: Edges) -> Self {
        let held = Held::of(replay.get(sent..).unwrap_or_default());
        Self { held, source, blocked: false, bulk: false, ended: false, written: sent as u64 }
    }

    /// Bytes written so far.
    pub fn written(&self) -> u64 {
        self.written
    }

    /// Whether its end has been passed on.
    pub fn has_ended(&self) -> bool {
        self.ended
    }

    /// An event of the source. See [`Edges::raise`].
    pub fn readable(&mut self, hung_up: bool) {
        self.source.raise(hung_up);
    }

    /// An event of the destination: it has room.
    pub fn writable(&mut self) {
        self.blocked = false;
    }

    /// Moves bytes until a socket would block, the source has ended, or others should have their
    /// turn. The end is passed on behind the last byte. `buffer` is used during the call only.
    ///
    /// # Errors
    /// A socket has failed. The direction is to be dropped.
    pub fn step(&mut self, kernel: &mut impl Kernel<Pipe = P>, buffer: &mut [u8]) -> Result<Needs, Failure> {
        let mut turns = 0;
        loop {
            if self.ended {
                return Ok(Needs::Nothing);
            }
            self.flush(kernel)?;
            if self.blocked || !self.source.readable {
                return Ok(Needs::Event);
            }
            if turns == TURNS {
                return Ok(Needs::Turn);
            }
            turns += 1;
            match self.bulk.then(|| kernel.take_pipe()).flatten() {
                Some(pipe) => self.splice(kernel, pipe)?,
                None => self.copy(kernel, buffer)?,
            }
        }
    }

    /// Writes what is held, until nothing is or the destination is full.
    fn flush(&mut self, kernel: &mut impl Kernel<Pipe = P>) -> Result<(), Failure> {
        if self.blocked {
            return Ok(());
        }
        match std::mem::replace(&mut self.held, Held::Nothing) {
            Held::Nothing => {}
            Held::Bytes { bytes, sent } => {
                let sent = sent + self.push(bytes.len() - sent, |done| kernel.write(&bytes[sent + done..]))?;
                if self.blocked {
                    self.held = Held::Bytes { bytes, sent };
                }
            }
            Held::Pipe { mut pipe, bytes } => {
                let bytes = bytes - self.push(bytes, |done| kernel.drain(&mut pipe, bytes - done))?;
                if self.blocked { self.held = Held::Pipe { pipe, bytes } } else { kernel.give_pipe(pipe) }
            }
        }
        Ok(())
    }

    /// Calls `write` with the count of bytes done until `all` are. Only `Blocked` promises an event,
    /// so a short write is followed by another.
    fn push(&mut self, all: usize, mut write: impl FnMut(usize) -> Answer) -> Result<usize, Failure> {
        let mut done = 0;
        while done < all && !self.blocked {
            match write(done) {
                Answer::Moved(count @ 1..) => {
                    done += count;
                    self.written += count as u64;
                }
                Answer::Blocked => self.blocked = true,
                Answer::Moved(0) | Answer::Refused | Answer::Failed => return Err(Failure::Destination),
            }
        }
        Ok(done)
    }

    fn copy(&mut self, kernel: &mut impl Kernel<Pipe = P>, buffer: &mut [u8]) -> Result<(), Failure> {
        let answer = kernel.read(buffer);
        self.source.spend(answer, buffer.len());
        match answer {
            Answer::Moved(0) => self.end(kernel),
            Answer::Moved(count) => {
                self.bulk = count == buffer.len();
                let sent = self.push(count, |done| kernel.write(&buffer[done..count]))?;
                self.held = Held::of(&buffer[sent..count]);
                Ok(())
            }
            Answer::Blocked => Ok(()),
            Answer::Refused | Answer::Failed => Err(Failure::Source),
        }
    }

    /// The pipe is empty, so `Blocked` can only mean that the source is dry. A short splice means
    /// nothing: the pipe may have run out of slots.
    fn splice(&mut self, kernel: &mut impl Kernel<Pipe = P>, mut pipe: P) -> Result<(), Failure> {
        let answer = kernel.fill(&mut pipe);
        if let Answer::Moved(bytes @ 1..) = answer {
            self.bulk = bytes >= SMALL;
            self.held = Held::Pipe { pipe, bytes };
            return Ok(());
        }
        kernel.give_pipe(pipe);
        match answer {
            Answer::Moved(_) => return self.end(kernel),
            Answer::Blocked => self.source.readable = false,
            Answer::Refused => self.bulk = false,
            Answer::Failed => return Err(Failure::Source),
        }
        Ok(())
    }

    fn end(&mut self, kernel: &mut impl Kernel<Pipe = P>) -> Result<(), Failure> {
        self.ended = kernel.end();
        if self.ended { Ok(()) } else { Err(Failure::Destination) }
    }
}

impl<P> Held<P> {
    fn of(bytes: &[u8]) -> Self {
        if bytes.is_empty() { Self::Nothing } else { Self::Bytes { bytes: bytes.into(), sent: 0 } }
    }
}

#[cfg(test)]
mod tests;
