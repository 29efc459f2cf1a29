//! Turns the output of a build's steps into masked and numbered lines, in bounded memory. Pure.

use std::collections::{BTreeMap, VecDeque};

use bko_base::mask::{Before, Masker, head};

use crate::report::Line;

/// A longer line is cut.
const LINE: usize = 16 << 10;

/// So much of a line is looked at, so that a secret is recognised where the cut goes through it.
const HELD: usize = LINE + 4096;

/// The bytes and the lines of a log. Beyond them only its end is kept, where the error is.
const BYTES: usize = 32 << 20;
const LINES: u32 = 1_000_000;
const LAST_LINES: usize = 100;

/// About the memory that a line takes.
pub fn weight(line: &Line) -> usize {
    line.text.len() + size_of::<Line>()
}

/// Counts the lines of a log that are stored.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    pub(super) lines: u32,
    pub(super) by_step: BTreeMap<u32, u32>,
    pub(super) last_ms: i64,
    bytes: usize,
}

impl Tally {
    /// Counts further lines.
    pub fn add(&mut self, lines: &[Line]) {
        for line in lines {
            self.lines = self.lines.saturating_add(1);
            *self.by_step.entry(line.step).or_default() += 1;
            self.last_ms = self.last_ms.max(line.at_ms);
            self.bytes += line.text.len();
        }
    }
}

/// The log of one build.
#[derive(Default)]
pub(super) struct Log {
    pub(super) stored: Tally,
    pub(super) left_out: u32,
    /// By step and stream.
    unfinished: BTreeMap<(u32, bool), Unfinished>,
    /// By step, the lines that an earlier reader has stored, and that the stream will repeat.
    repeated: BTreeMap<u32, u32>,
    /// The lines and the bytes so far, until they have reached their limit.
    size: (u32, usize),
    waiting: Vec<Line>,
    pub(super) waiting_weight: usize,
    last: VecDeque<Line>,
}

/// The line that a stream is printing.
#[derive(Default)]
struct Unfinished {
    bytes: Vec<u8>,
    beyond: usize,
    at_ms: i64,
    before: Before,
}

impl Unfinished {
    fn end(&mut self, masker: &Masker, step: u32) -> Line {
        let bytes = std::mem::take(&mut self.bytes);
        let whole = String::from_utf8_lossy(bytes.strip_suffix(b"\r").unwrap_or(&bytes));
        let mut text = masker.line(&mut self.before, &whole, LINE);
        let cut = whole.len() - head(&whole, LINE).len() + std::mem::take(&mut self.beyond);
        if cut > 0 {
            text.push_str(&format!(" [{cut} more bytes]"));
        }
        Line { number: 0, step, at_ms: self.at_ms, text }
    }
}

impl Log {
    /// Goes on after these lines.
    pub(super) fn after(stored: Tally) -> Self {
        Self { repeated: stored.by_step.clone(), size: (stored.lines, stored.bytes), stored, ..Self::default() }
    }

    pub(super) fn print(&mut self, masker: &Masker, step: u32, is_stderr: bool, at_ms: i64, output: &[u8]) {
        let mut line = self.unfinished.remove(&(step, is_stderr)).unwrap_or_default();
        for piece in output.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')) {
            let text = piece.strip_suffix(b"\n").unwrap_or(piece);
            // A progress bar is one endless line, whose end matters most.
            if line.bytes.len() >= LINE / 2 && line.bytes.ends_with(b"\r") && !text.is_empty() {
                self.add(line.end(masker, step));
            }
            let held = text.len().min(HELD - line.bytes.len());
            line.bytes.extend_from_slice(&text[..held]);
            line.beyond += text.len() - held;
            line.at_ms = at_ms;
            if text.len() < piece.len() {
                self.add(line.end(masker, step));
            }
        }
        self.unfinished.insert((step, is_stderr), line);
    }

    /// Ends the last lines of a step, which may lack their line feed.
    pub(super) fn end_step(&mut self, masker: &Masker, step: u32) {
        for stream in [(step, false), (step, true)] {
            let unfinished = self.unfinished.get_mut(&stream).filter(|line| !line.bytes.is_empty());
            if let Some(line) = unfinished.map(|line| line.end(masker, step)) {
                self.add(line);
            }
        }
    }

    pub(super) fn end(&mut self, masker: &Masker) {
        for (step, _) in Vec::from_iter(self.unfinished.keys().copied()) {
            self.end_step(masker, step);
        }
        self.waiting.extend(self.last.drain(..));
    }

    fn add(&mut self, line: Line) {
        if let Some(repeated) = self.repeated.get_mut(&line.step).filter(|repeated| **repeated > 0) {
            *repeated -= 1;
        } else if self.size.0 < LINES && self.size.1 < BYTES {
            self.size = (self.size.0 + 1, self.size.1 + line.text.len());
            self.waiting_weight += weight(&line);
            self.waiting.push(line);
        } else {
            self.last.push_back(line);
            if self.last.len() > LAST_LINES {
                self.last.pop_front();
                self.left_out = self.left_out.saturating_add(1);
            }
        }
    }

    /// Numbers the waiting lines. Those that `store` refuses are left out, and their numbers go to the next.
    pub(super) fn store(&mut self, store: impl FnOnce(&[Line]) -> bool) {
        let mut lines = std::mem::take(&mut self.waiting);
        self.waiting_weight = 0;
        for (line, number) in lines.iter_mut().zip(self.stored.lines + 1..) {
            line.number = number;
        }
        if lines.is_empty() || store(&lines) {
            self.stored.add(&lines);
        } else {
            self.left_out = self.left_out.saturating_add(u32::try_from(lines.len()).unwrap_or(u32::MAX));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(log: &mut Log) -> Vec<(u32, String)> {
        let mut all = Vec::new();
        log.store(|lines| {
            all.extend(lines.iter().map(|line| (line.number, line.text.clone())));
            true
        });
        all
    }

    fn texts(chunks: &[&[u8]]) -> Vec<String> {
        let (mut log, masker) = (Log::default(), Masker::new(["correct-horse-battery"]));
        chunks.iter().for_each(|chunk| log.print(&masker, 1, false, 0, chunk));
        log.end(&masker);
        stored(&mut log).into_iter().map(|(_, text)| text).collect()
    }

    #[test]
    fn lines_do_not_depend_on_chunks() {
        let output = b"a correct-horse-battery\r\n\n\xc3\xa9 \xff\x1b[2J\n1%\r2%";
        for size in 1..=output.len() {
            let chunks: Vec<_> = output.chunks(size).collect();
            assert_eq!(texts(&chunks), ["a ***", "", "é \u{fffd}\x1b[2J", "1%\r2%"], "{size}");
        }
    }

    #[test]
    fn a_long_line_is_cut_without_showing_the_secret_at_the_cut() {
        let start = "x".repeat(LINE - 3);
        let got = texts(&[start.as_bytes(), b"correct-horse-battery", &vec![b'y'; 5_000_000], b"\nnext\n"]);
        assert_eq!(got, [format!("{start}*** [5000018 more bytes]"), "next".to_owned()]);
    }

    #[test]
    fn a_progress_bar_keeps_its_end() {
        let got = texts(&["....\r".repeat(LINE).as_bytes(), b"done\n"]);
        assert!(got.last().unwrap().ends_with("\rdone") && got.iter().all(|line| !line.contains("more bytes")));
    }

    #[test]
    fn numbers_have_no_gaps_when_lines_are_refused_or_repeated() {
        let (mut log, masker) = (Log::default(), Masker::new([]));
        log.print(&masker, 1, false, 0, b"no room\n");
        log.store(|_| false);
        log.print(&masker, 2, false, 0, b"a\n");
        assert_eq!((stored(&mut log), log.left_out), (vec![(1, "a".to_owned())], 1));
        let mut resumed = Log::after(log.stored);
        resumed.print(&masker, 3, false, 0, b"b\n");
        resumed.print(&masker, 2, false, 0, b"a\nc\n");
        assert_eq!(stored(&mut resumed), [(2, "b".to_owned()), (3, "c".to_owned())]);
    }

    #[test]
    fn a_log_beyond_its_limit_keeps_its_end() {
        let (mut log, masker) = (Log::after(Tally { lines: LINES - 1, ..Tally::default() }), Masker::new([]));
        (0..1000).for_each(|number| log.print(&masker, 1, false, 0, format!("{number}\n").as_bytes()));
        log.end(&masker);
        let got = stored(&mut log);
        assert_eq!(got[..2], [(LINES, "0".to_owned()), (LINES + 1, "900".to_owned())]);
        assert_eq!((got.len(), log.left_out), (101, 899));
    }
}
