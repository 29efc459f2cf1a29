//! What other tools keep to take a migration back: a section after a marker, or a file of its own. Neither ever runs.

use crate::token::{self, Kind, Token};
use crate::{Dialect, Problem, bind};

/// The reason for a migration that is, or may hold, an undo.
pub const REASON: &str = "Undo";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Marker {
    Up,
    /// An instruction to a tool.
    Down,
    /// Plain words, such as `-- Down`. They are a marker only below an [`Up`](Self::Up).
    DownInWords,
}

/// What a comment is to goose, sql-migrate, dbmate, tern, MyBatis, dbdeploy, Play, Atlas or node-pg-migrate.
fn marker(comment: &str) -> Option<Marker> {
    let text = comment.trim_matches(|c: char| c.is_whitespace() || "-#/*=".contains(c)).to_ascii_lowercase();
    let words: Vec<&str> = text.split(|c: char| c.is_whitespace() || c == ':').filter(|it| !it.is_empty()).collect();
    Some(match words[..] {
        ["+goose" | "+migrate", "up", ..] | ["+", "goose" | "migrate", "up", ..] | ["!ups"] => Marker::Up,
        ["+goose" | "+migrate", "down", ..] | ["+", "goose" | "migrate", "down", ..] | ["!downs"] => Marker::Down,
        ["migrate", "up", ..] if text.starts_with("migrate:") => Marker::Up,
        ["migrate", "down", ..] if text.starts_with("migrate:") => Marker::Down,
        ["create", "above", "/", "drop", "below"] | ["@undo", ..] | ["@down"] => Marker::Down,
        ["up" | "@up" | "migration.sql"] | ["up", "migration", ..] | ["migrate", "up"] => Marker::Up,
        ["down" | "down.sql" | "undo" | "rollback"] | ["down", "migration", ..] | ["migrate", "down"] => {
            Marker::DownInWords
        }
        _ => return None,
    })
}

/// The text above the first Down marker. What stands below it need not even be SQL.
///
/// # Errors
/// It cannot be told where the undo begins or ends.
pub(crate) fn forward_part(dialect: Dialect, text: &str) -> Result<&str, Problem> {
    if !text.lines().flat_map(comments).any(|it| matches!(marker(it), Some(Marker::Down | Marker::DownInWords))) {
        return Ok(text);
    }
    let (tokens, _) = token::leading(dialect, &bind::mask(text));
    let is_code = |token: &Token| token.kind != Kind::Comment;
    let mut has_up = false;
    for (index, token) in tokens.iter().enumerate().filter(|(_, token)| !is_code(token)) {
        let (above, below) = (&tokens[..index], &tokens[index..]);
        let comment = &text[token.range.clone()];
        match marker(comment) {
            Some(Marker::Up) => has_up = true,
            Some(Marker::Down) => return above_marker(text, token),
            Some(Marker::DownInWords) if has_up => return above_marker(text, token),
            Some(Marker::DownInWords) if above.iter().any(is_code) && below.iter().any(is_code) => {
                let message = "what follows this comment looks like an undo; if it is one, write `-- migrate:down` \
                               here and it never runs; if it is not, reword the comment";
                return Err(token.problem(REASON, message));
            }
            _ => {}
        }
    }
    // The tools read lines and know no quotes, so to them the undo begins here.
    match line_with(text, 0, Marker::Down).filter(|_| has_up) {
        Some(line) => Err(problem(line, "the only Down marker stands inside a quote or comment; close that above it")),
        None => Ok(text),
    }
}

fn above_marker<'a>(text: &'a str, down: &Token) -> Result<&'a str, Problem> {
    // A plain `-- Up` may be prose, but skipping what a tool would run loses it in silence.
    match line_with(text, down.line, Marker::Up) {
        Some(line) => Err(problem(line, "nothing below a Down marker runs; move this Up section above it")),
        None => Ok(&text[..down.range.start]),
    }
}

/// Each end of a line that could be a comment.
fn comments(line: &str) -> impl Iterator<Item = &str> {
    let starts = ["--", "#", "//", "/*"].into_iter().flat_map(|start| line.match_indices(start));
    // A marker is short, and a long line may have many such starts.
    starts.flat_map(|(at, _)| {
        let rest = &line[at..line.floor_char_boundary(at + 200)];
        [rest, rest.split("*/").next().unwrap_or_default()]
    })
}

/// The number of the first line below `after` that is this marker, whatever quotes are open.
fn line_with(text: &str, after: usize, wanted: Marker) -> Option<usize> {
    let is_marker = |line: &str| line.trim_start().starts_with(['-', '#']) && marker(line) == Some(wanted);
    (1..).zip(text.lines()).skip(after).find(|(_, line)| is_marker(line)).map(|(number, _)| number)
}

fn problem(line: usize, message: &str) -> Problem {
    Problem::new(REASON, format!("line {line}: {message}"))
}

/// A file's name in parts: `002_parcels.down.sql` is `parcels`, and `.down`.
fn title_and_ending(file: &str) -> (String, String) {
    let name = file.to_ascii_lowercase();
    let stem = name.strip_suffix(".sql").unwrap_or(&name).trim_start_matches(|c: char| c.is_ascii_digit());
    let (title, ending) = stem.split_at(stem.rfind(['.', '_', '-']).unwrap_or(stem.len()));
    let says_what_it_is = ["up", "do", "down", "undo", "rollback", "revert"].contains(&ending.get(1..).unwrap_or(""));
    let (title, ending) = if says_what_it_is { (title, ending) } else { (stem, "") };
    (title.trim_start_matches(['_', '-']).to_owned(), ending.to_owned())
}

/// Whether a file's name says that it is an undo. `beside` has the names in its folder.
///
/// A last word `down` or `revert` is also plain English, as in `7_scale_down.sql`. Unless a dot sets it off, it counts
/// only beside a file of the same title.
pub fn is_file<'a>(file: &str, beside: impl IntoIterator<Item = &'a str>) -> bool {
    let (title, ending) = title_and_ending(file);
    let is_its_forward = |other: &str| {
        let (other_title, other_ending) = title_and_ending(other);
        other_title == title && matches!(other_ending.get(1..), None | Some("up" | "do"))
    };
    match ending.get(1..) {
        Some("undo" | "rollback") => true,
        Some("down" | "revert") => ending.starts_with('.') || beside.into_iter().any(is_its_forward),
        _ => false,
    }
}

/// The refusal of a file for which [`is_file`] holds.
pub fn file_problem() -> Problem {
    let message = "its name says that this file is an undo, and no undo ever runs; delete it, or give it the order of \
                   the migration that it takes back; if it is meant to run, take that word from the end of its name";
    Problem::new(REASON, message)
}
