//! Which lines of the kubelet's answers are new, and whether any are missing. Pure.
//!
//! An answer begins at a whole second, and has only the container's present file. So it repeats the line of the
//! [`Mark`] unless that file has been rotated away, and this is how a gap shows.

use std::io::{BufRead as _, Read as _};
use std::ops::Range;

use jiff::Timestamp;
use jiff::fmt::temporal::DateTimeParser;

use crate::position::Mark;

/// A longer line goes in pieces.
const LONGEST_LINE: usize = 64 << 10;
const LONGEST_STAMP: usize = 40;
/// Half of the shortest life of a file, since the kubelet rotates every ten seconds at most.
const LEAP_SECONDS: i64 = 5;
/// A first line that is no later than this is taken for the start of the log.
const START_SECONDS: i64 = 10;

#[derive(Debug, PartialEq)]
pub(crate) enum Step<'a> {
    Line(Timestamp, &'a [u8]),
    /// The node has nothing between the mark, or the start, and this time. The answer is of no further use.
    Missing(Timestamp),
    /// Time leaps in an answer that is read late. If the log was rotated twice meanwhile, the kubelet has left out a
    /// file. Only a new answer can tell.
    Leap,
}

/// The reading of one answer.
#[derive(Default)]
pub(crate) struct Cursor {
    pub(crate) mark: Option<Mark>,
    opened: Timestamp,
    /// From when on lines are due.
    begun: Option<Timestamp>,
    /// How many lines of the mark's count are still to come.
    repeated: Option<u64>,
    has_lines: bool,
    is_late: bool,
    /// A line so far. The first `used` bytes have been given out.
    line: Vec<u8>,
    used: usize,
    /// The time of the line that it continues.
    continued: Option<Timestamp>,
}

/// Where an answer is to begin. A line may be a moment older than the one before it.
pub(crate) fn since(mark: Mark) -> Option<Timestamp> {
    Timestamp::from_second(mark.time.as_second() - 1).ok()
}

/// The time of a line, and where its text begins.
pub(crate) fn stamp(line: &[u8]) -> Option<(Timestamp, usize)> {
    static PARSER: DateTimeParser = DateTimeParser::new();
    let end = line.iter().take(LONGEST_STAMP).position(|byte| *byte == b' ')?;
    Some((PARSER.parse_timestamp(&line[..end]).ok()?, end + 1))
}

impl Cursor {
    pub(crate) fn new(mark: Option<Mark>, opened: Timestamp) -> Self {
        Self { mark, opened, repeated: mark.map(|mark| mark.count), ..Self::default() }
    }

    /// Without a mark, a file may have been rotated away if the first line is long after this, and was not awaited.
    pub(crate) fn due_from(self, begun: Option<Timestamp>) -> Self {
        Self { begun, ..self }
    }

    fn may_lack_start(&self, first: Timestamp) -> bool {
        first < self.opened && self.begun.is_some_and(|begun| first.as_second() - begun.as_second() > START_SECONDS)
    }

    /// Takes bytes up to the next step. Without one it has taken all.
    pub(crate) fn next(&mut self, bytes: &mut &[u8], now: Timestamp) -> Option<Step<'_>> {
        loop {
            let (time, text) = self.cut(bytes)?;
            // An answer may begin within a long line.
            let Some(time) = time.or(self.mark.filter(|_| self.has_lines).map(|mark| mark.time)) else { continue };
            let had_lines = std::mem::replace(&mut self.has_lines, true);
            match (self.mark, self.repeated) {
                (None, _) if self.may_lack_start(time) => return Some(Step::Missing(time)),
                (Some(mark), Some(_)) if time > mark.time && !had_lines => return Some(Step::Missing(time)),
                (Some(mark), Some(left)) if time < mark.time && left == mark.count => continue,
                (Some(mark), Some(left)) if time <= mark.time && left > 0 => self.repeated = Some(left - 1),
                (Some(mark), _) if self.is_late && time > self.opened && is_leap(mark.time, time) => {
                    return Some(Step::Leap);
                }
                (mark, _) => {
                    let same = mark.filter(|mark| time <= mark.time).map(|mark| Mark { count: mark.count + 1, ..mark });
                    (self.mark, self.repeated) = (same.or(Some(Mark { time, count: 1 })), None);
                    self.is_late = is_leap(time.max(self.opened), now);
                    return Some(Step::Line(time, &self.line[text]));
                }
            }
        }
    }

    /// The next line or piece: its time, and its place in `self.line`.
    fn cut(&mut self, bytes: &mut &[u8]) -> Option<(Option<Timestamp>, Range<usize>)> {
        const ROOM: usize = LONGEST_STAMP + LONGEST_LINE + "\r\n".len();
        self.line.drain(..std::mem::take(&mut self.used));
        if !self.line.ends_with(b"\n") {
            bytes.take((ROOM - self.line.len()) as u64).read_until(b'\n', &mut self.line).ok()?;
        }
        let whole = self.line.strip_suffix(b"\n").map(|line| line.strip_suffix(b"\r").unwrap_or(line));
        let end = whole.map(<[u8]>::len).or((self.line.len() == ROOM).then_some(ROOM))?;
        let (time, start) = self.continued.take().map(|time| (time, 0)).or_else(|| stamp(&self.line)).unzip();
        let start = start.unwrap_or(0).min(end);
        if end - start <= LONGEST_LINE {
            self.used = self.line.len();
            return Some((time, start..end));
        }
        let most = start + LONGEST_LINE;
        // Not within a character of UTF-8.
        self.used = (most - 3..=most).rfind(|at| self.line[*at] & 0xc0 != 0x80).unwrap_or(most);
        self.continued = time;
        Some((time, start..self.used))
    }

    /// What an answer that has ended has after its last line break: a line that is not finished.
    pub(crate) fn rest(&self) -> Option<(Timestamp, &[u8])> {
        let rest = &self.line[self.used..];
        let (time, start) = self.continued.map(|time| (time, 0)).or_else(|| stamp(rest))?;
        Some((time, &rest[start..]))
    }

    /// Whether an answer that has ended was the log. The kubelet answers 200 also when it has lost that.
    pub(crate) fn has_found_log(&self) -> bool {
        let is_excuse = [&b"unable to "[..], b"failed to "].iter().any(|words| self.line.starts_with(words));
        self.has_lines || (self.mark.is_none() && !is_excuse)
    }
}

fn is_leap(from: Timestamp, to: Timestamp) -> bool {
    to.as_second() - from.as_second() > LEAP_SECONDS
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: &str) -> Timestamp {
        format!("2026-01-01T00:00:{seconds}Z").parse().unwrap()
    }

    /// The steps of an answer that comes in pieces of `size` bytes.
    fn steps(cursor: &mut Cursor, answer: &str, size: usize, now: &str) -> Vec<String> {
        let mut all = Vec::new();
        for mut bytes in answer.replace('@', "2026-01-01T00:00:").as_bytes().chunks(size) {
            while let Some(step) = cursor.next(&mut bytes, at(now)) {
                let Step::Line(_, text) = step else { return [all, vec![format!("{step:?}")]].concat() };
                all.push(String::from_utf8(text.to_vec()).unwrap());
            }
        }
        all
    }

    #[test]
    fn an_answer_goes_on_after_any_line_of_the_one_before() {
        let lines = ["@01.2Z a\n", "@01.2Z a\n", "@01.1Z err\r\n", "@01.2Z \n", "@01.4Z  b\n", "@01.3Z c\rd\n"];
        for cut in 0..=lines.len() {
            let mut first = Cursor::new(None, at("02"));
            let mut got = steps(&mut first, &lines[..cut].concat(), 7, "02");
            let again = format!("the end of a long line\n{}", lines.concat());
            got.extend(steps(&mut Cursor::new(first.mark, at("02")), &again, 1000, "02"));
            assert_eq!(got, ["a", "a", "err", "", " b", "c\rd"], "{cut}");
        }
    }

    #[test]
    fn a_long_line_is_whole_up_to_the_limit_and_then_in_pieces_that_count() {
        let (fits, long) = ("x".repeat(LONGEST_LINE), "€".repeat(LONGEST_LINE));
        let (answer, mut cursor) = (format!("@01Z {fits}\n@02Z {long}\n"), Cursor::new(None, at("02")));
        let got = steps(&mut cursor, &answer, 5000, "02");
        assert!(got[0] == fits && got[1..].concat() == long && got.iter().all(|piece| piece.len() <= LONGEST_LINE));
        assert_eq!(cursor.mark, Some(Mark { time: at("02"), count: 4 }));
        let mut resumed = Cursor::new(Some(Mark { time: at("02"), count: 1 }), at("02"));
        assert!(steps(&mut resumed, &answer, 1 << 20, "02") == got[2..]);
    }

    #[test]
    fn only_an_answer_without_the_mark_is_a_gap() {
        let after_mark = |answer| {
            let mut cursor = Cursor::new(Some(Mark { time: at("01"), count: 1 }), at("50"));
            (steps(&mut cursor, answer, 99, "50").join(","), cursor.has_found_log())
        };
        assert_eq!(after_mark("@01Z a\n@40Z b\n"), ("b".into(), true));
        assert_eq!(after_mark("@40Z b\n").0, "Missing(2026-01-01T00:00:40Z)");
        assert_eq!([after_mark(""), after_mark("unable to retrieve")], [const { (String::new(), false) }; 2]);
    }

    #[test]
    fn a_late_first_line_is_doubted_unless_it_was_awaited() {
        let read = |opened, answer| {
            steps(&mut Cursor::new(None, at(opened)).due_from(Some(at("00"))), answer, 99, "40").join(",")
        };
        assert_eq!(read("40", "@30Z a\n"), "Missing(2026-01-01T00:00:30Z)");
        assert_eq!([read("40", "@02Z a\n@30Z b\n"), read("01", "@30Z a\n")], ["a,b", "a"]);
        let mut skipped = Cursor::new(Some(Mark { time: at("30"), count: 0 }), at("40")).due_from(Some(at("00")));
        assert_eq!(steps(&mut skipped, "@30Z a\n", 99, "40"), ["a"]);
    }

    #[test]
    fn a_leap_is_doubted_only_in_an_answer_that_is_read_late() {
        let read = |opened, now| steps(&mut Cursor::new(None, at(opened)), "@01Z a\n@20Z b\n", 99, now).join(",");
        assert_eq!([read("00", "01"), read("30", "50"), read("00", "30")], ["a,b", "a,b", "a,Leap"]);
    }

    #[test]
    fn a_line_without_its_break_is_kept_and_the_kubelets_excuse_is_not() {
        let mut cursor = Cursor::new(None, at("02"));
        assert_eq!(steps(&mut cursor, "@01Z a\n@02Z bye", 99, "02"), ["a"]);
        assert_eq!(cursor.rest(), Some((at("02"), &b"bye"[..])));
        let mut cursor = Cursor::new(None, at("02"));
        steps(&mut cursor, "unable to retrieve container logs for containerd://a", 99, "02");
        assert!(cursor.rest().is_none() && !cursor.has_found_log());
    }
}
