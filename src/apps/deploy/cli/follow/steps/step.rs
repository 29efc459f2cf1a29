//! One thing that takes time, and what it prints. Pure.

use std::collections::VecDeque;
use std::time::Duration;

use bko_base::printable::{self, printable};
use bko_engine::cli::screen::line::{self, Line, Mark};

/// The note of a step that has not had to run.
pub(super) const CACHED: &str = "cached";
/// The columns of such a step's line without its title.
const BESIDE_CACHED: usize = 20;
/// The last lines that are shown while it runs.
const SHOWN: usize = 4;
/// The last lines that it leaves when it fails.
const KEPT: usize = 100;
/// No terminal shows more of a title.
const LONGEST_TITLE: usize = 1000;
/// With fewer columns, too little of a note would be left to read.
const NARROW: usize = 20;

/// How and when something is drawn.
#[derive(Clone, Copy)]
pub(super) struct Look {
    pub(super) width: usize,
    pub(super) colour: bool,
    pub(super) at: Duration,
}

pub(super) struct Step {
    pub(super) title: String,
    pub(super) note: String,
    pub(super) began: Duration,
    /// How it has ended, and how long it took.
    pub(super) end: Option<(Mark, Duration)>,
    printed: VecDeque<String>,
    left_out: usize,
}

impl Step {
    pub(super) fn new(title: &str, began: Duration) -> Self {
        Self { title: title.into(), note: String::new(), began, end: None, printed: VecDeque::new(), left_out: 0 }
    }

    pub(super) fn is(&self, mark: Mark) -> bool {
        self.end.is_some_and(|(own, _)| own == mark)
    }

    /// Ends it, unless it has ended.
    pub(super) fn finish(&mut self, mark: Mark, at: Duration) {
        self.end.get_or_insert((mark, at.saturating_sub(self.began)));
    }

    pub(super) fn print(&mut self, line: &str) {
        self.printed.push_back(line.into());
        if self.printed.len() > KEPT {
            self.printed.pop_front();
            self.left_out += 1;
        }
    }

    pub(super) fn forget_output(&mut self) {
        (self.printed, self.left_out) = (VecDeque::new(), 0);
    }

    pub(super) fn line(&self, new: fn(Mark, String, Option<Duration>) -> Line, look: Look) -> Vec<String> {
        let (mark, time) = self.end.unwrap_or((Mark::Working, look.at.saturating_sub(self.began)));
        let mut title = printable::line(&self.title, LONGEST_TITLE);
        // Any other note matters more than the title, and gets a line of its own.
        if self.note == CACHED {
            title = printable::clip(&title, look.width.saturating_sub(BESIDE_CACHED).max(NARROW));
        }
        let note = if look.width < NARROW { String::new() } else { self.note.clone() };
        new(mark, title, Some(time)).because(note).drawn(look.width, look.colour)
    }

    /// While it runs its last lines, cut to the width. After a failure they are whole.
    pub(super) fn output(&self, look: Look) -> Vec<String> {
        match self.end {
            None => {
                let last = self.printed.iter().skip(self.printed.len().saturating_sub(SHOWN));
                last.map(|text| line::output(text, look.width, look.colour)).collect()
            }
            Some((Mark::Failed, _)) => {
                let gap = (self.left_out > 0).then(|| format!("({} earlier lines are in the full log)", self.left_out));
                gap.iter().chain(&self.printed).map(|text| format!("      {}", printable(text))).collect()
            }
            Some(_) => Vec::new(),
        }
    }
}
