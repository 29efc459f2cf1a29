//! Where the undo section of a file begins.

use super::REASON;
use crate::token::{self, Kind, Token};
use crate::{Dialect, Problem, bind};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Marker {
    /// An instruction to a tool. In a file that has one, plain words are no markers, as they are none to that tool.
    Up,
    /// The same.
    Down,
    /// Plain words on a line of their own, such as `-- Up`.
    UpInWords,
    /// The same, such as `-- Down`.
    DownInWords,
    /// `-- Rollback`, which heads an undo as often as a note.
    Heading,
    /// A sentence that begins like one of these two.
    Sentence,
}

/// What a comment is to goose, sql-migrate, dbmate, tern, MyBatis, dbdeploy or Play.
fn instruction(comment: &str) -> Option<Marker> {
    let text = comment.trim_matches(|c: char| c.is_whitespace() || "-#/*".contains(c)).to_ascii_lowercase();
    let text = text.replace("+ ", "+");
    let words: Vec<&str> = text.split_whitespace().collect();
    let are_options = |rest: &[&str]| rest.iter().all(|word| word.contains(':'));
    Some(match words.as_slice() {
        ["+goose" | "+migrate" | "+micrate", "up", ..] | ["+up" | "@up"] | ["!ups", ..] | [.., "!ups"] => Marker::Up,
        ["+goose" | "+migrate" | "+micrate", "down", ..] | ["+down" | "@down"] | ["!downs", ..] | [.., "!downs"] => {
            Marker::Down
        }
        ["migrate:up", rest @ ..] if are_options(rest) => Marker::Up,
        ["migrate:down", rest @ ..] if are_options(rest) => Marker::Down,
        ["create", "above", "/", "drop", "below"] | ["@undo", ..] => Marker::Down,
        _ => return None,
    })
}

/// Whether a comment tells a tool that the migration begins here.
pub(crate) fn is_up(comment: &str) -> bool {
    instruction(comment) == Some(Marker::Up)
}

/// What a comment says in the words of node-pg-migrate, Atlas, and people.
fn in_words(comment: &str) -> Option<Marker> {
    let text = comment.to_ascii_lowercase();
    let words: Vec<&str> = text.split(|c: char| !c.is_alphanumeric()).filter(|it| !it.is_empty()).take(3).collect();
    Some(match words[..] {
        ["up"] | ["up", "migration" | "migrations"] | ["migration", "sql"] | ["migrate", "up"] => Marker::UpInWords,
        ["down"] | ["down", "migration" | "migrations" | "sql"] | ["migrate", "down"] => Marker::DownInWords,
        ["undo" | "rollback" | "revert"] | ["down", "migration", _] => Marker::Heading,
        ["migrate", "down", _] if text.contains("migrate:down") => Marker::Heading,
        ["down" | "undo" | "rollback" | "revert", ..] => Marker::Sentence,
        _ => return None,
    })
}

/// The text above the Down marker. What stands below it need not even be SQL.
///
/// `is_forward`: the file's name says that its undo is another file.
///
/// # Errors
/// It cannot be told where the undo begins or ends.
pub(crate) fn forward_part(dialect: Dialect, text: &str, is_forward: bool) -> Result<&str, Problem> {
    let lower = text.to_ascii_lowercase();
    if !["down", "undo", "rollback", "revert", "drop below"].iter().any(|word| lower.contains(word)) {
        return Ok(text);
    }
    let (tokens, _) = token::leading(dialect, &bind::mask(dialect, text));
    let is =
        |token: &Token, marker| token.kind == Kind::Comment && instruction(&text[token.range.clone()]) == Some(marker);
    if let Some(down) = tokens.iter().find(|token| is(token, Marker::Down)) {
        return above(text, down, |line| instruction(line) == Some(Marker::Up));
    }
    if !tokens.iter().any(|token| is(token, Marker::Up)) {
        return by_words(text, &tokens, is_forward);
    }
    // The tools read lines and know no quotes, and dbmate takes any words after its marker.
    match line_with(text, 0, |line| instruction(line) == Some(Marker::Down) || line.contains("migrate:down")) {
        Some(line) => {
            Err(Problem::at(REASON, line, "this Down marker is inside a quote or comment, or has text after it"))
        }
        None => match line_with(text, 0, is_misspelt_down) {
            Some(line) => Err(Problem::at(
                REASON,
                line,
                "this looks like a Down marker, but is not one; spell it as its tool does",
            )),
            None => Ok(text),
        },
    }
}

fn is_misspelt_down(line: &str) -> bool {
    let lower = line.to_ascii_lowercase();
    let words: Vec<&str> = lower.split(|c: char| !c.is_alphanumeric()).filter(|it| !it.is_empty()).collect();
    lower.trim_start().starts_with("--") && matches!(words[..], ["goose" | "migrate", "down"])
}

/// Only `-- Down` between the statements of a file that began with `-- Up` is sure. Anything like it is refused.
fn by_words<'a>(text: &'a str, tokens: &[Token], is_forward: bool) -> Result<&'a str, Problem> {
    let last_code = tokens.iter().rposition(|token| token.kind != Kind::Comment).unwrap_or_default();
    let (mut has_up, mut previous) = (false, None);
    for (index, token) in tokens[..last_code].iter().enumerate() {
        let own = &text[token.range.clone()];
        if token.kind != Kind::Comment {
            previous = Some(own);
            continue;
        }
        let before = text[..token.range.start].trim_end_matches([' ', '\t']);
        let is_between = previous == Some(";");
        let is_doubtful = match in_words(own).filter(|_| before.is_empty() || before.ends_with('\n')) {
            Some(Marker::UpInWords) if previous.is_none() => {
                has_up = true;
                false
            }
            Some(Marker::DownInWords) if has_up && is_between => {
                return above(text, token, |line| in_words(line) == Some(Marker::UpInWords));
            }
            Some(Marker::DownInWords) => has_up || is_between || previous.is_none(),
            Some(Marker::Heading) => is_between,
            Some(Marker::Sentence) => has_up && is_between,
            _ => false,
        };
        if is_doubtful && !(is_forward && heads_commented_statement(text, &tokens[index + 1..])) {
            let message = "the statements below this comment may be an undo; if none of them is meant to run, write \
                           `-- migrate:down` here; otherwise reword the comment, and run `migrate accept` where the \
                           file is applied";
            return Err(token.problem(REASON, message));
        }
    }
    Ok(text)
}

/// Whether the comments with which these tokens begin hold a statement. A heading above them is then about that one.
fn heads_commented_statement(text: &str, below: &[Token]) -> bool {
    let is_statement = |comment: &str| {
        let comment = comment.trim_matches(|c: char| c.is_whitespace() || "-#/*".contains(c));
        comment.ends_with(';') || ["ALTER ", "DELETE ", "DROP ", "UPDATE "].iter().any(|verb| comment.starts_with(verb))
    };
    below.iter().take_while(|token| token.kind == Kind::Comment).any(|token| is_statement(&text[token.range.clone()]))
}

/// The text above a Down marker, unless that would lose an Up section.
fn above<'a>(text: &'a str, down: &Token, is_up: impl Fn(&str) -> bool) -> Result<&'a str, Problem> {
    let forward = &text[..down.range.start];
    let Some(line) = line_with(text, down.line, &is_up) else { return Ok(forward) };
    // Joined to the first section, a second one would share its transaction, or take it away.
    let advice = match line_with(forward, 0, &is_up) {
        Some(_) => {
            "move this additional Up section, with its marker, into a separate file with the next order number; \
                 if another tool has applied it, take over with `migrate baseline ORDER` and that file's order"
        }
        None => "move this Up section above the Down marker",
    };
    Err(Problem::at(REASON, line, &format!("nothing below a Down marker runs; {advice}")))
}

/// The number of the first such line below `after` that looks like a comment, whatever quotes are open.
fn line_with(text: &str, after: usize, is_wanted: impl Fn(&str) -> bool) -> Option<usize> {
    let mut lines = (1..).zip(text.lines()).skip(after);
    lines.find(|(_, line)| line.trim_start().starts_with(['-', '#']) && is_wanted(line)).map(|(number, _)| number)
}
