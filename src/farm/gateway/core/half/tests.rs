//! Each case is a transcript: events, calls with the kernel's answers, and what a step then needs.

use std::collections::VecDeque;

use super::*;

/// A kernel that expects the calls of a transcript. Its buffer has four bytes.
struct Script<'a>(VecDeque<&'a str>);

impl<'a> Script<'a> {
    fn answer(&mut self, call: &str) -> &'a str {
        let line = self.0.pop_front().unwrap_or_default();
        let (expected, answer) = line.split_once(" = ").unwrap_or((line, ""));
        assert_eq!(call, expected, "before {:?}", self.0);
        answer
    }

    fn moved(&mut self, call: &str) -> Answer {
        parse(self.answer(call), |count| count.parse().unwrap())
    }
}

fn parse(answer: &str, count: impl FnOnce(&str) -> usize) -> Answer {
    match answer {
        "EAGAIN" => Answer::Blocked,
        "EPERM" => Answer::Refused,
        "ECONNRESET" => Answer::Failed,
        "EOF" => Answer::Moved(0),
        other => Answer::Moved(count(other)),
    }
}

impl Kernel for Script<'_> {
    type Pipe = ();

    fn read(&mut self, buffer: &mut [u8]) -> Answer {
        parse(self.answer("read"), |text| {
            buffer[..text.len()].copy_from_slice(text.as_bytes());
            text.len()
        })
    }

    fn write(&mut self, bytes: &[u8]) -> Answer {
        self.moved(&format!("write {}", str::from_utf8(bytes).unwrap()))
    }

    fn take_pipe(&mut self) -> Option<()> {
        self.answer("take").is_empty().then_some(())
    }

    fn give_pipe(&mut self, (): ()) {
        self.answer("give");
    }

    fn fill(&mut self, (): &mut ()) -> Answer {
        self.moved("fill")
    }

    fn drain(&mut self, (): &mut (), bytes: usize) -> Answer {
        self.moved(&format!("drain {bytes}"))
    }

    fn end(&mut self) -> bool {
        self.answer("end").is_empty()
    }
}

/// Plays a transcript, and returns the bytes written.
fn play(mut half: Half<()>, transcript: &str) -> u64 {
    let mut script = Script(transcript.split(';').map(str::trim).collect());
    while let Some(line) = script.0.front() {
        match *line {
            "IN" => half.readable(false),
            "RDHUP" => half.readable(true),
            "OUT" => half.writable(),
            _ => {
                let needs = half.step(&mut script, &mut [0; 4]);
                script.answer(&needs.map_or_else(|side| format!("{side:?} failed"), |needs| format!("{needs:?}")));
                continue;
            }
        }
        script.0.pop_front();
    }
    half.written()
}

fn fresh() -> Half<()> {
    Half::new(b"", 0, Edges::default())
}

/// A full buffer, after which the next read is a splice.
const BULK: &str = "IN; read = abcd; write abcd = 4";

#[test]
fn without_an_event_nothing_is_called() {
    assert_eq!(play(fresh(), "Event; OUT; Event"), 0);
}

#[test]
fn a_short_read_is_copied_and_needs_no_second_one() {
    assert_eq!(play(fresh(), "IN; read = ab; write ab = 2; Event; Event; IN; read = EAGAIN; Event"), 2);
}

#[test]
fn an_end_behind_a_short_read_is_found_without_another_event() {
    assert_eq!(play(fresh(), "RDHUP; read = ab; write ab = 2; read = EOF; end; Nothing; IN; Nothing"), 2);
}

#[test]
fn edges_from_before_the_stream_began_are_not_lost() {
    let mut edges = Edges::default();
    edges.raise(true);
    edges.spend(Answer::Moved(5), 100);
    assert_eq!(play(Half::new(b"hello", 5, edges), "read = x; write x = 1; read = EOF; end; Nothing"), 6);
}

#[test]
fn the_replay_leaves_before_anything_is_read() {
    let transcript = "IN; write llo = 1; write lo = EAGAIN; Event; OUT; write lo = 2; read = EAGAIN; Event";
    assert_eq!(play(Half::new(b"hello", 2, Edges::default()), transcript), 5);
}

#[test]
fn the_rest_of_a_blocked_write_is_kept_from_where_it_stopped() {
    let blocked = "IN; read = abc; write abc = 1; write bc = EAGAIN; Event";
    assert_eq!(
        play(fresh(), &format!("{blocked}; OUT; write bc = 1; write c = EAGAIN; Event; OUT; write c = 1; Event")),
        3
    );
}

#[test]
fn events_of_the_source_retry_no_blocked_write_and_are_not_forgotten() {
    let blocked = "IN; read = a; write a = EAGAIN; Event";
    play(fresh(), &format!("{blocked}; IN; Event; RDHUP; Event; OUT; write a = 1; read = EOF; end; Nothing"));
}

#[test]
fn bulk_is_spliced_and_the_pipe_goes_back_at_a_dry_read() {
    let spliced = "take; fill = 70000; drain 70000 = 70000; give; Turn";
    assert_eq!(play(fresh(), &format!("{BULK}; {spliced}; take; fill = EAGAIN; give; Event; Event")), 70_004);
}

#[test]
fn a_pipe_is_emptied_before_it_is_filled_again() {
    let blocked = "take; fill = 70000; drain 70000 = 100; drain 69900 = EAGAIN; Event; IN; Event";
    let rest = "OUT; drain 69900 = 69900; give; take; fill = EOF; give; end; Nothing";
    assert_eq!(play(fresh(), &format!("{BULK}; {blocked}; {rest}")), 70_004);
}

#[test]
fn a_short_splice_does_not_count_as_dry_and_leads_back_to_copies() {
    play(fresh(), &format!("{BULK}; take; fill = 9; drain 9 = 9; give; Turn; read = z; write z = 1; Event"));
}

#[test]
fn without_a_pipe_or_without_splice_bulk_is_copied() {
    play(fresh(), &format!("{BULK}; take = EMFILE; read = ef; write ef = 2; Event"));
    play(fresh(), &format!("{BULK}; take; fill = EPERM; give; Turn; read = ef; write ef = 2; Event"));
}

#[test]
fn it_is_known_which_side_failed() {
    for transcript in [
        "RDHUP; read = ab; write ab = 2; read = ECONNRESET; Source failed",
        "IN; read = ab; write ab = ECONNRESET; Destination failed",
        "IN; read = ab; write ab = 0; Destination failed",
        "RDHUP; read = EOF; end = ENOTCONN; Destination failed",
        &format!("{BULK}; take; fill = ECONNRESET; give; Source failed"),
        // A pipe with bytes in it must never reach another stream.
        &format!("{BULK}; take; fill = 9; drain 9 = ECONNRESET; Destination failed"),
    ] {
        play(fresh(), transcript);
    }
}
