//! The fuzz target of a stream's direction: a kernel whose every answer, split and event the input chooses.
//!
//! Bytes must leave as they came, no edge may be lost, and no pipe may stay behind.

use std::ops::Range;
use std::rc::Rc;

use bko_gateway_core::half::{Answer, Edges, Half, Kernel, Needs};

const BUFFER: usize = 64;

/// The byte at a position of the stream.
fn byte(position: usize) -> u8 {
    (position % 251) as u8
}

struct Pipe {
    holds: Range<usize>,
    _open: Rc<()>,
}

#[derive(Default)]
struct Scripted<'a> {
    script: &'a [u8],
    /// What waits in the source.
    waiting: Range<usize>,
    source_ended: bool,
    /// How much the destination takes, and how much it has.
    room: usize,
    received: usize,
    destination_ended: bool,
    /// Edges that are not reported yet. Room is one only after a write was blocked.
    readable: bool,
    writable: bool,
    wants_room: bool,
    has_failed: bool,
    open_pipes: Rc<()>,
}

impl Scripted<'_> {
    /// The next choice. After the script's end, nothing goes wrong any more.
    fn choose(&mut self) -> usize {
        self.script.split_off_first().map_or(0, |choice| usize::from(*choice))
    }

    /// A size: tiny, about a buffer, or bulk.
    fn size(&mut self) -> usize {
        let choice = self.choose();
        (choice / 4 + 1) * [1, 1, BUFFER, 1024][choice % 4]
    }

    /// What the peers do, also between two calls of a step.
    fn happen(&mut self) {
        match self.choose() % 16 {
            1..=5 if !self.source_ended => {
                self.waiting.end += self.size();
                self.readable = true;
            }
            6..=10 => {
                let more = self.size();
                self.make_room(more);
            }
            11 => self.end_source(),
            _ => {}
        }
    }

    fn make_room(&mut self, more: usize) {
        self.room += more;
        self.writable |= std::mem::take(&mut self.wants_room);
    }

    fn end_source(&mut self) {
        self.readable |= !std::mem::replace(&mut self.source_ended, true);
    }

    fn fails(&mut self) -> bool {
        self.happen();
        self.has_failed |= self.choose() == 255;
        self.has_failed
    }

    /// Takes at most `most` bytes from the source.
    fn take(&mut self, most: usize) -> Result<Range<usize>, Answer> {
        if self.fails() {
            return Err(Answer::Failed);
        }
        if self.waiting.is_empty() && !self.source_ended {
            return Err(Answer::Blocked);
        }
        let taken = self.waiting.start..self.waiting.end.min(self.waiting.start + most);
        self.waiting.start = taken.end;
        Ok(taken)
    }

    /// Gives at most `most` bytes to the destination. It may take fewer than it has room for.
    fn give(&mut self, most: usize) -> Result<usize, Answer> {
        assert!(most > 0 && !self.destination_ended, "{most} bytes, ended: {}", self.destination_ended);
        assert!(!self.wants_room, "a blocked write is retried without an event");
        if self.fails() {
            return Err(Answer::Failed);
        }
        let short = if self.choose() % 4 == 1 { self.size() } else { most };
        let count = most.min(self.room).min(short);
        self.wants_room = count == 0;
        (self.room, self.received) = (self.room - count, self.received + count);
        if count == 0 { Err(Answer::Blocked) } else { Ok(count) }
    }
}

impl Kernel for Scripted<'_> {
    type Pipe = Pipe;

    fn read(&mut self, buffer: &mut [u8]) -> Answer {
        assert_eq!(self.waiting.start, self.received, "a read while bytes are held");
        let read = self.take(buffer.len()).inspect(|taken| {
            buffer.iter_mut().zip(taken.clone()).for_each(|(slot, position)| *slot = byte(position));
        });
        read.map_or_else(|answer| answer, |taken| Answer::Moved(taken.len()))
    }

    fn write(&mut self, bytes: &[u8]) -> Answer {
        assert!(bytes.iter().zip(self.received..).all(|(written, position)| *written == byte(position)));
        self.give(bytes.len()).map_or_else(|answer| answer, Answer::Moved)
    }

    fn take_pipe(&mut self) -> Option<Pipe> {
        (self.choose() % 8 != 1).then(|| Pipe { holds: 0..0, _open: self.open_pipes.clone() })
    }

    fn give_pipe(&mut self, pipe: Pipe) {
        assert!(pipe.holds.is_empty(), "another stream would get {:?}", pipe.holds);
    }

    fn fill(&mut self, pipe: &mut Pipe) -> Answer {
        assert!(pipe.holds.is_empty() && self.waiting.start == self.received, "a splice while bytes are held");
        let most = match self.choose() % 8 {
            1 => return Answer::Refused,
            2 | 3 => self.size(),
            _ => 1 << 18,
        };
        let filled = self.take(most).inspect(|taken| pipe.holds = taken.clone());
        filled.map_or_else(|answer| answer, |taken| Answer::Moved(taken.len()))
    }

    fn drain(&mut self, pipe: &mut Pipe, bytes: usize) -> Answer {
        assert_eq!(pipe.holds, self.received..self.received + bytes);
        self.give(bytes).inspect(|count| pipe.holds.start += count).map_or_else(|answer| answer, Answer::Moved)
    }

    fn end(&mut self) -> bool {
        assert!(self.source_ended && self.received == self.waiting.end && !self.destination_ended);
        self.destination_ended = true;
        !self.fails()
    }
}

/// Panics if the direction breaks a promise. Returns whether it came to its end without a failure.
pub(crate) fn check(script: &[u8]) -> bool {
    let mut kernel = Scripted { script, ..Scripted::default() };
    let replay: Vec<u8> = (0..kernel.choose()).map(byte).collect();
    let sent = kernel.choose().min(replay.len());
    (kernel.waiting, kernel.received) = (replay.len()..replay.len(), sent);
    let mut half = Half::new(&replay, sent, Edges::default());
    let ended = loop {
        match half.step(&mut kernel, &mut [0; BUFFER]) {
            Ok(Needs::Nothing) => break true,
            Ok(Needs::Turn) => kernel.happen(),
            Ok(Needs::Event) => {
                let holds_pipe = Rc::strong_count(&kernel.open_pipes) > 1;
                assert!(!holds_pipe || kernel.received < kernel.waiting.start, "a pipe is kept at rest");
                await_event(&mut kernel);
            }
            Err(_) => break false,
        }
        if std::mem::take(&mut kernel.readable) {
            half.readable(kernel.source_ended);
        }
        if std::mem::take(&mut kernel.writable) {
            half.writable();
        }
    };
    assert_eq!((ended, half.written()), (!kernel.has_failed, kernel.received as u64));
    assert!(!ended || (kernel.destination_ended && Rc::strong_count(&kernel.open_pipes) == 1));
    ended
}

fn await_event(kernel: &mut Scripted<'_>) {
    let is_pending = |kernel: &Scripted<'_>| kernel.readable || kernel.writable;
    let is_dry = kernel.waiting.is_empty() && kernel.received == kernel.waiting.end && !kernel.source_ended;
    assert!(is_pending(kernel) || kernel.wants_room || is_dry, "it waits for an event that never comes");
    while !is_pending(kernel) {
        if kernel.script.is_empty() {
            kernel.make_room(1 << 30);
            kernel.end_source();
        }
        kernel.happen();
    }
}
