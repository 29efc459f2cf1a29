//! The last lines of one instance, up to a number and a size. Pure.

use std::collections::VecDeque;

use k8s_openapi::jiff::Timestamp;

/// The time and the text of a line.
pub(super) type Line = (Timestamp, String);

pub(super) struct History {
    pub(super) lines: VecDeque<Line>,
    /// Whether a line that was asked for has gone for lack of room.
    pub(super) is_cut: bool,
    most: usize,
    room: usize,
    bytes: usize,
}

impl History {
    pub(super) fn new(most: Option<u32>, room: usize) -> Self {
        let most = most.map_or(usize::MAX, |most| most as usize);
        Self { lines: VecDeque::new(), is_cut: false, most, room, bytes: 0 }
    }

    /// The newest line stays, whatever its size.
    pub(super) fn push(&mut self, line: Line) {
        let size = |line: &Line| size_of::<Line>() + line.1.len();
        self.bytes += size(&line);
        self.lines.push_back(line);
        while self.lines.len() > self.most || (self.bytes > self.room && self.lines.len() > 1) {
            self.is_cut |= self.lines.len() <= self.most;
            self.bytes -= self.lines.pop_front().as_ref().map_or(0, size);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_lines_go_and_only_a_lack_of_room_is_a_cut() {
        let kept = |most, room| {
            let mut history = History::new(most, room);
            ["a", "b", "c"].iter().for_each(|letter| history.push((Timestamp::UNIX_EPOCH, letter.repeat(1000))));
            (String::from_iter(history.lines.iter().map(|(_, text)| &text[..1])), history.is_cut)
        };
        assert_eq!(kept(None, usize::MAX), ("abc".into(), false));
        assert_eq!(kept(Some(2), 2500), ("bc".into(), false));
        assert_eq!(kept(Some(0), 2500), (String::new(), false));
        assert_eq!([kept(None, 2500), kept(None, 10)], [("bc".into(), true), ("c".into(), true)]);
    }
}
