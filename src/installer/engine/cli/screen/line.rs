//! One line of a view that shows steps, and the lines of its cause. Pure.

use std::time::Duration;

use bko_base::elapsed;
use bko_base::printable::printable;
use unicode_width::UnicodeWidthChar as _;

use super::columns_of;

/// What a line begins with, and its colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// It has not begun, or was given up.
    Later,
    /// It is under way.
    Working,
    /// It waits for something.
    Waiting,
    /// It has ended well.
    Ready,
    /// It has ended badly.
    Failed,
    /// It stays as it is.
    Kept,
}

impl Mark {
    fn sign(self) -> char {
        match self {
            Self::Later => '·',
            Self::Working => '▸',
            Self::Waiting => '…',
            Self::Ready => '✓',
            Self::Failed => '✗',
            Self::Kept => '=',
        }
    }

    fn code(self) -> &'static str {
        match self {
            Self::Later => "2",
            Self::Working => "36",
            Self::Waiting => "33",
            Self::Ready => "32",
            Self::Failed => "31",
            Self::Kept => "33",
        }
    }
}

/// One line of the view.
#[derive(Debug)]
pub struct Line {
    mark: Mark,
    indent: usize,
    text: String,
    time: Option<Duration>,
    /// Why it is waited for, or kept.
    why: String,
}

impl Line {
    /// The heading of a level or a step.
    pub fn head(mark: Mark, text: String, time: Option<Duration>) -> Self {
        Self { mark, indent: 0, text, time, why: String::new() }
    }

    /// An entry under a heading.
    pub fn entry(mark: Mark, text: String, time: Option<Duration>) -> Self {
        Self { indent: 2, ..Self::head(mark, text, time) }
    }

    /// The same with a cause.
    #[must_use]
    pub fn because(self, why: String) -> Self {
        Self { why, ..self }
    }

    /// Renders the line. The cause matters most, so it gets its own lines if it does not fit.
    pub fn drawn(self, width: usize, colour: bool) -> Vec<String> {
        let Self { mark, indent, text, time, why } = self;
        let line = format!("{:indent$}{} {text}", "", mark.sign());
        let time = time.map(elapsed::stopwatch).unwrap_or_default();
        let why = printable(&why).replace('\n', " ");
        let whole = if why.is_empty() { line.clone() } else { format!("{line}: {why}") };
        let fits = columns_of(&whole) <= width.saturating_sub(TIME);
        let mut lines = vec![painted(&right_aligned(if fits { &whole } else { &line }, &time, width), mark, colour)];
        if !fits && !why.is_empty() {
            lines.extend(wrapped(&why, width.saturating_sub(INDENT)).map(|part| format!("{:INDENT$}{part}", "")));
        }
        lines
    }
}

/// The sign in its colour; all of what comes later is dim.
fn painted(line: &str, mark: Mark, colour: bool) -> String {
    if !colour {
        return line.to_owned();
    }
    let code = mark.code();
    match mark {
        Mark::Later => format!("\x1b[{code}m{line}\x1b[0m"),
        _ => line.replacen(mark.sign(), &format!("\x1b[{code}m{}\x1b[0m", mark.sign()), 1),
    }
}

/// At most two lines of a text, broken between words.
pub(crate) fn wrapped(text: &str, width: usize) -> impl Iterator<Item = String> {
    let (mut first, mut rest) = (String::new(), text);
    while let Some((word, after)) = rest.split_once(' ') {
        if first.chars().count() + 1 + word.chars().count() > width {
            break;
        }
        first.push_str(if first.is_empty() { "" } else { " " });
        first.push_str(word);
        rest = after;
    }
    let whole = first.chars().count() + 1 + rest.chars().count() <= width;
    let lines = if whole || first.is_empty() { [text, ""] } else { [&first, rest] };
    lines.map(|line| clip(line, width)).into_iter().filter(|line| !line.is_empty())
}

/// A text, and another at the end of the line; where there is no room for
/// both, the text alone.
pub(crate) fn right_aligned(text: &str, end: &str, width: usize) -> String {
    let column = width.saturating_sub(TIME);
    if end.is_empty() || column < 3 * TIME {
        return clip(text, width);
    }
    let text = clip(text, column);
    let gap = column.saturating_sub(columns_of(&text));
    format!("{text}{:gap$}{end:>TIME$}", "")
}

/// A line that a step has printed, dim and below its step.
pub fn output(text: &str, width: usize, colour: bool) -> String {
    painted(&clip(&format!("{:INDENT$}{}", "", printable(text)), width), Mark::Later, colour)
}

/// A text in so many columns. A line that wrapped would not be drawn over.
fn clip(text: &str, width: usize) -> String {
    let text = text.replace(['\t', '\n'], " ");
    if columns_of(&text) <= width {
        return text;
    }
    let mut columns = 0;
    let fitting = text.chars().take_while(|c| {
        columns += c.width().unwrap_or(1);
        columns < width
    });
    fitting.chain(['…']).collect()
}

/// Columns of a time and the gap before it.
const TIME: usize = 8;

/// Columns before the cause on lines of its own.
const INDENT: usize = 6;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calm_lines_fit_also_with_wide_characters_and_tabs() {
        let text = "RUN\techo 日本語のテキスト 🦀🦀 and so on, and so forth";
        for width in 1..80 {
            let mut lines = Line::entry(Mark::Ready, text.into(), Some(Duration::ZERO)).drawn(width, true);
            lines.push(output(text, width, true));
            assert!(lines.iter().all(|line| columns_of(line) <= width && !line.contains('\t')), "{width}: {lines:?}");
        }
        assert_eq!(clip("日本語", 5), "日本…");
    }
}
