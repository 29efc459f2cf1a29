//! Aligned columns: [`plain`] ones, with notes and within a width by [`render`], or in colour by [`align`].
//!
//! In: untrusted text. Out: text that is safe to print. IO: none.

use std::iter::once;

use crate::printable::{self, clip};

/// Spaces between two columns.
const GAP: usize = 2;

/// A table of any width, whose cells have up to 200 characters.
pub fn plain<const N: usize>(heads: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let rows = once(heads.map(String::from)).chain(rows);
    let rows: Vec<_> = rows.map(|row| row.iter().map(|text| Cell::new(text, 200)).collect()).collect();
    align(&rows, Shrink::Widest, usize::MAX).join("\n")
}

/// One line of a table.
#[derive(Clone, Debug, Default)]
pub struct Line {
    /// One for each head.
    pub cells: Vec<String>,
    /// Sentences below the line. They are wrapped, and never cut.
    pub notes: Vec<String>,
}

/// A table within `width`, whose cells have up to 320 characters. The widest columns give way.
pub fn render(heads: &[&str], lines: &[Line], width: usize) -> String {
    let head = Line { cells: heads.iter().map(ToString::to_string).collect(), notes: Vec::new() };
    let lines = || once(&head).chain(lines);
    let rows: Vec<_> = lines().map(|line| line.cells.iter().map(|text| Cell::new(text, 320)).collect()).collect();
    let mut out = Vec::new();
    for (row, line) in align(&rows, Shrink::Widest, width).into_iter().zip(lines()) {
        out.push(row);
        out.extend(line.notes.iter().flat_map(|note| wrapped(note, width)));
    }
    out.join("\n")
}

/// Text on one line that is safe to print, and its colour.
#[derive(Clone, Debug)]
pub struct Cell {
    text: String,
    colour: &'static str,
}

impl Cell {
    /// The first `most` characters of a text.
    pub fn new(text: &str, most: usize) -> Self {
        Self { text: printable::line(text, most), colour: "" }
    }

    /// The cell in a colour, as [`paint`] takes it.
    #[must_use]
    pub fn coloured(self, colour: &'static str) -> Self {
        Self { colour, ..self }
    }
}

/// Which columns give way when a table is too wide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shrink {
    /// The widest lose their ends, down to 10 characters.
    Widest,
    /// The first loses its start, down to 12 characters: for names that differ in their ends.
    First,
}

/// One line for each row. The first row decides how many columns there are.
pub fn align(rows: &[Vec<Cell>], shrink: Shrink, width: usize) -> Vec<String> {
    let widths = widths(rows, shrink, width);
    let cell = |(cell, &width): (&Cell, &usize)| {
        let text = match shrink {
            Shrink::Widest => clip(&cell.text, width),
            Shrink::First => clip_front(&cell.text, width),
        };
        paint(&text, cell.colour) + &" ".repeat(width + GAP - text.chars().count())
    };
    rows.iter().map(|row| row.iter().zip(&widths).map(cell).collect::<String>().trim_end().to_owned()).collect()
}

/// A text in the colour that an escape sequence sets. An empty sequence leaves it plain.
pub fn paint(text: &str, colour: &str) -> String {
    if colour.is_empty() { text.to_owned() } else { format!("{colour}{text}\x1b[0m") }
}

fn widths(rows: &[Vec<Cell>], shrink: Shrink, width: usize) -> Vec<usize> {
    let longest = |at: usize| rows.iter().filter_map(|row| row.get(at)).map(|cell| cell.text.chars().count()).max();
    let mut widths: Vec<usize> = (0..rows.first().map_or(0, Vec::len)).filter_map(longest).collect();
    while widths.iter().map(|column| column + GAP).sum::<usize>() > width.saturating_add(GAP) {
        let column = match shrink {
            Shrink::Widest => widths.iter_mut().max().filter(|widest| **widest > 10),
            Shrink::First => widths.first_mut().filter(|first| **first > 12),
        };
        let Some(column) = column else { break };
        *column -= 1;
    }
    widths
}

fn clip_front(text: &str, width: usize) -> String {
    let count = text.chars().count();
    if count <= width {
        return text.to_owned();
    }
    once('…').chain(text.chars().skip(count + 1 - width)).collect()
}

fn wrapped(note: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in printable::printable(note).split_whitespace() {
        match lines.last_mut().filter(|line| line.chars().count() + word.chars().count() < width) {
            Some(line) => line.extend([" ", word]),
            None => lines.push(format!("  {word}")),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_cleaned_and_aligned() {
        let rows = [["a\nb\x1b".into(), "1".into()], ["c".into(), String::new()]];
        assert_eq!(plain(["N", "AGE"], rows), "N     AGE\na b\u{fffd}  1\nc");
    }

    #[test]
    fn a_narrow_table_cuts_cells_and_wraps_notes() {
        let cells = vec!["abcdefghijklmnop".to_owned(), "1".to_owned()];
        let row = vec![Cell::new(&cells[0], 99), Cell::new("1", 99).coloured("\x1b[2m")];
        assert_eq!(align(&[row], Shrink::First, 13), ["…fghijklmnop  \x1b[2m1\x1b[0m"]);
        let line = Line { cells, notes: vec!["one two three".into()] };
        assert_eq!(render(&["A", "B"], &[line], 13), "A           B\nabcdefghi…  1\n  one two\n  three");
    }
}
