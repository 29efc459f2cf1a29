//! The text of a migration, split into statements.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::bind::{self, Hole};
use crate::token::{self, Kind, Token};
use crate::{Dialect, Form, Problem, fingerprint, form, sha256, undo};

/// The most bytes that a migration may have.
pub const SIZE_LIMIT: usize = 900 << 10;

/// The statements of a migration, before interpolation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// The rules by which it was split.
    pub dialect: Dialect,
    /// SHA-256 of the text with CRLF as LF, in hexadecimal.
    pub checksum: String,
    /// At least one.
    pub statements: Vec<Statement>,
    /// Why it must not run. It is still a script, since a ledger may have it as applied.
    refusal: Option<Problem>,
}

/// One statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// Its text, without the semicolon and the comments around it.
    pub text: String,
    /// Where it begins, from 1.
    pub line: usize,
    /// How it must be run.
    pub form: Form,
    pub(crate) holes: Vec<Hole>,
    pub(crate) shape: Vec<Kind>,
    pub(crate) subject: Option<String>,
    /// Stands for this statement and all before it.
    chain: String,
}

impl Script {
    /// Splits a file. An undo section counts for the checksum, and gives no statement.
    pub fn parse(dialect: Dialect, sql: &str) -> Result<Self, Problem> {
        let sql = normalize(sql)?;
        let script_of = |part: &str| Self::new(dialect, &sql, split(dialect, part)?);
        let refusal = match undo::forward_part(dialect, &sql) {
            Ok(part) if part.len() == sql.len() => return script_of(&sql),
            Ok(part) => match script_of(part) {
                Err(problem) if problem.reason == "NoStatements" => {
                    Problem::new(problem.reason, "the migration has no statement above its Down marker; delete it")
                }
                Err(problem) => problem,
                script => return script,
            },
            Err(problem) => problem,
        };
        let whole = script_of(&sql).map_err(|_| refusal.clone())?;
        Ok(Self { refusal: Some(refusal), ..whole })
    }

    /// Whether it may run. [`bind`](Self::bind) fails if not.
    pub fn runnable(&self) -> Result<&Self, Problem> {
        self.refusal.clone().map_or(Ok(self), Err)
    }

    /// Takes a list in which each item is one statement.
    pub fn from_statements(dialect: Dialect, items: &[String]) -> Result<Self, Problem> {
        let (whole, mut statements) = (normalize(&items.join("\n;\n"))?, Vec::new());
        for (index, item) in items.iter().enumerate() {
            let within = |problem: Problem| Problem::new(problem.reason, format!("statements[{index}]: {problem}"));
            let found = split(dialect, &normalize(item)?).map_err(within)?;
            if found.len() != 1 {
                return Err(within(Problem::new("Unsplittable", format!("want one statement, got {}", found.len()))));
            }
            statements.extend(found);
        }
        let refusal = match undo::forward_part(dialect, &whole) {
            Ok(part) if part.len() == whole.len() => None,
            _ => Some(Problem::new(undo::REASON, "statements holds a Down marker; remove it and what follows it")),
        };
        Ok(Self { refusal, ..Self::new(dialect, &whole, statements)? })
    }

    fn new(dialect: Dialect, text: &str, mut statements: Vec<Statement>) -> Result<Self, Problem> {
        if statements.is_empty() {
            return Err(Problem::new("NoStatements", "the migration has no statement"));
        }
        let mut rest = statements.iter();
        if let Some(setter) = rest.find(|it| it.form.local)
            && let Some(alone) = rest.find(|it| !it.form.transactional)
        {
            let message = format!(
                "line {}: this statement ends the transaction, and with it the setting of line {}; move it and what \
                 follows into a migration of their own",
                alone.line, setter.line
            );
            return Err(Problem::new("SessionState", message));
        }
        let mut chain = String::new();
        for statement in &mut statements {
            chain = fingerprint(&(chain + &statement.text));
            statement.chain.clone_from(&chain);
        }
        Ok(Self { dialect, checksum: sha256(text), statements, refusal: None })
    }

    /// The statements that run together: a transaction, or one statement that fits into none.
    pub fn segments(&self) -> Vec<Range<usize>> {
        let next = |last: &Range<usize>| (last.end < self.statements.len()).then(|| self.segment(last.end));
        std::iter::successors(Some(self.segment(0)), next).collect()
    }

    /// The segment that begins at a statement.
    pub fn segment(&self, start: usize) -> Range<usize> {
        start..start + self.statements.iter().skip(start).take_while(|next| next.form.transactional).count().max(1)
    }

    /// A fingerprint of the first `count` statements, if there are as many.
    pub fn prefix(&self, count: usize) -> Option<&str> {
        Some(self.statements.get(..count)?.last().map_or("", |last| &last.chain))
    }

    /// The names of its variables.
    pub fn variables(&self) -> BTreeSet<&str> {
        self.statements.iter().flat_map(|statement| &statement.holes).filter_map(|hole| hole.name.as_deref()).collect()
    }
}

fn normalize(text: &str) -> Result<String, Problem> {
    if text.len() > SIZE_LIMIT {
        let message = format!("the migration has {} bytes, more than 900 KiB; split it into several", text.len());
        return Err(Problem::new("TooLarge", message));
    }
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    // The servers disagree on whether a carriage return ends a comment.
    let Some((before, _)) = text.split_once(['\0', '\r']) else { return Ok(text) };
    let (line, column) = (before.split('\n').count(), before.chars().rev().take_while(|c| *c != '\n').count() + 1);
    let message = format!("line {line}, column {column}: a NUL or a lone carriage return; write it as an escape");
    Err(Problem::new("Unsplittable", message))
}

fn split(dialect: Dialect, text: &str) -> Result<Vec<Statement>, Problem> {
    let tokens = token::tokens(dialect, &bind::mask(text))?;
    let (mut rest, mut statements) = (tokens.as_slice(), Vec::new());
    let code = |token: &Token| token.kind != Kind::Comment && &text[token.range.clone()] != ";";
    while let Some(start) = rest.iter().position(code) {
        let own;
        (own, rest) = rest[start..].split_at(length(text, &rest[start..])?);
        let own = &own[..=own.iter().rposition(code).unwrap_or(0)];
        let (first, words) = (&own[0], token::words(text, own));
        let form = form::of(dialect, &words).map_err(|(reason, message)| first.problem(reason, message))?;
        let text = &text[first.range.start..own[own.len() - 1].range.end];
        statements.push(Statement {
            text: text.to_owned(),
            line: first.line,
            holes: bind::holes(text, own),
            shape: bind::shape(own),
            subject: form::subject(form.effect, &words),
            form,
            chain: String::new(),
        });
    }
    Ok(statements)
}

/// How many tokens the first statement has. A semicolon within parentheses or `BEGIN ATOMIC … END` ends none.
fn length(text: &str, tokens: &[Token]) -> Result<usize, Problem> {
    let (mut open, mut body, mut previous) = (Vec::new(), None, "");
    let creates = text[tokens[0].range.clone()].eq_ignore_ascii_case("CREATE");
    for (index, token) in tokens.iter().enumerate().filter(|(_, token)| token.kind != Kind::Comment) {
        let word = &text[token.range.clone()];
        let pair = |first, second| previous.eq_ignore_ascii_case(first) && word.eq_ignore_ascii_case(second);
        match word {
            ";" if open.is_empty() && body.is_none() => return Ok(index),
            "(" => open.push(token),
            ")" => drop(open.pop().ok_or_else(|| token.problem("Unsplittable", "this parenthesis closes nothing"))?),
            "\\" => {
                let instead = "only psql knows backslash commands; remove it, or write SQL, with ${NAME} for variables";
                return Err(token.problem("ClientCommand", instead));
            }
            _ if creates && open.is_empty() && pair("BEGIN", "ATOMIC") => body = Some(token),
            _ if pair(";", "END") || pair("ATOMIC", "END") => body = None,
            _ => {}
        }
        previous = word;
    }
    match open.pop().or(body) {
        Some(token) => Err(token.problem("Unsplittable", "what opens here is never closed")),
        None => Ok(tokens.len()),
    }
}
