//! Text into statements.

use std::ops::Range;

use crate::form::{self, Control};
use crate::token::{self, Kind, Token};
use crate::{Dialect, Problem, Statement, bind, marks};

/// What stands between two semicolons.
pub(crate) enum Piece {
    Statement(Box<Statement>),
    /// With its line.
    Control(Control, usize),
}

/// Adds a fault for each statement that is refused. `filled` are the parts of the text that have variables.
pub(crate) fn split(dialect: Dialect, text: &str, filled: &[Range<usize>], faults: &mut Vec<Problem>) -> Vec<Piece> {
    let masked = if filled.is_empty() { text.to_owned() } else { bind::mask(dialect, text) };
    let (tokens, unended) = token::leading(dialect, &masked);
    // Where a file has the escape within $$…$$, all `$${` are masked, and one that opens a quote is missed.
    let is_missed =
        |it: &&Token| text[it.range.start..].starts_with("$${") && masked[it.range.clone()].starts_with('z');
    if let Some(opening) = tokens.iter().find(is_missed) {
        let message = "this $${ opens a quote, while another in this file is the escape within $$…$$; \
                       give this quote a tag, as in $json${…}$json$";
        faults.push(opening.problem("Unsplittable", message));
        return Vec::new();
    }
    let (mut rest, mut pieces) = (tokens.as_slice(), Vec::new());
    let code = |token: &Token| token.kind != Kind::Comment && &text[token.range.clone()] != ";";
    while let Some(start) = rest.iter().position(code) {
        rest = &rest[start..];
        if &text[rest[0].range.clone()] == "\\" {
            // pg_dump writes these two. They only forbid other commands of psql.
            let command = rest.get(1).map(|name| &text[name.range.clone()]);
            faults.extend((!matches!(command, Some("restrict" | "unrestrict"))).then(|| client_command(&rest[0])));
            rest = &rest[rest.partition_point(|token| token.line == rest[0].line)..];
            continue;
        }
        let (length, fault) = length(text, rest);
        let own;
        (own, rest) = rest.split_at(length);
        if rest.is_empty() && unended.is_some() {
            break;
        }
        let own = &own[..=own.iter().rposition(code).unwrap_or(0)];
        match fault.map_or_else(|| piece(dialect, text, own, filled), Err) {
            Ok(piece) => pieces.push(piece),
            Err(fault) => faults.push(fault),
        }
    }
    faults.extend(unended);
    pieces
}

fn piece(dialect: Dialect, text: &str, tokens: &[Token], filled: &[Range<usize>]) -> Result<Piece, Problem> {
    let (first, words) = (&tokens[0], token::words(text, tokens));
    let refused = |(reason, message)| first.problem(reason, message);
    if let Some(control) = form::control(dialect, &words) {
        return Ok(Piece::Control(control.map_err(refused)?, first.line));
    }
    let form = form::of(dialect, &words).map_err(refused)?;
    let text = &text[first.range.start..tokens[tokens.len() - 1].range.end];
    let is_filled = |at: usize| {
        let at = first.range.start + at;
        filled.get(filled.partition_point(|part| part.end <= at)).is_some_and(|part| part.contains(&at))
    };
    let (holes, unfilled) = bind::holes(text, tokens).into_iter().partition(|hole| is_filled(hole.range.start));
    Ok(Piece::Statement(Box::new(Statement {
        text: text.to_owned(),
        line: first.line,
        holes,
        unfilled,
        shape: bind::shape(tokens),
        subject: form::subject(form.effect, &words),
        written: form.clone(),
        form,
        begins: false,
        chain: String::new(),
    })))
}

fn client_command(backslash: &Token) -> Problem {
    let instead = "backslash commands work only in psql; remove this one, or write SQL, with ${NAME} for variables";
    backslash.problem("ClientCommand", instead)
}

/// How many tokens the first statement has, and its fault. A semicolon within parentheses or `BEGIN ATOMIC … END` ends
/// none.
fn length(text: &str, tokens: &[Token]) -> (usize, Option<Problem>) {
    let (mut open, mut body, mut previous, mut fault) = (Vec::new(), None, "", None);
    let creates = text[tokens[0].range.clone()].eq_ignore_ascii_case("CREATE");
    for (index, token) in tokens.iter().enumerate() {
        let (word, may_end) = (&text[token.range.clone()], open.is_empty() && body.is_none());
        let pair = |first, second| previous.eq_ignore_ascii_case(first) && word.eq_ignore_ascii_case(second);
        match word {
            _ if token.kind == Kind::Comment && may_end && marks::ends_statement(word) => return (index, fault),
            _ if token.kind == Kind::Comment => continue,
            ";" if may_end => return (index, fault),
            "(" => open.push(token),
            ")" if open.is_empty() => {
                fault = fault.or_else(|| {
                    Some(token.problem("Unsplittable", "this closing parenthesis has no matching opening one"))
                });
            }
            ")" => drop(open.pop()),
            "\\" => fault = fault.or_else(|| Some(client_command(token))),
            _ if creates && open.is_empty() && pair("BEGIN", "ATOMIC") => body = Some(token),
            _ if pair(";", "END") || pair("ATOMIC", "END") => body = None,
            _ => {}
        }
        previous = word;
    }
    let unclosed = open
        .pop()
        .or(body)
        .map(|token| token.problem("Unsplittable", "the parenthesis or block that opens here is never closed"));
    (tokens.len(), fault.or(unclosed))
}
