//! The text of a migration, split into statements.

use std::collections::BTreeSet;
use std::ops::Range;

use ring::digest::{Context, SHA256};

use crate::bind::Hole;
use crate::marks::Marks;
use crate::token::Kind;
use crate::{Dialect, Entry, Form, Problem, fingerprint, segment, sha256, split, undo};

/// The most bytes that a migration may have.
pub const SIZE_LIMIT: usize = 900 << 10;
/// How files end that are the same but for white space. A row without `trimmed` is compared with each.
const ENDINGS: [&str; 6] = ["", "\n", "\n\n", "\n\n\n", " ", " \n"];
const EVERYWHERE: &[Range<usize>] = &[Range { start: 0, end: usize::MAX }];

/// What is said of a file outside its text. The file's own markers win.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Style {
    /// With `false`, each statement runs by itself.
    pub transaction: Option<bool>,
    /// Whether `${NAME}` is a variable. By default it is, unless the file has an undo section.
    pub variables: Option<bool>,
    /// Its name is [that of a tool without variables](crate::folder::is_foreign).
    pub is_foreign: bool,
    /// Its name is [that of a tool which keeps each undo in a file of its own](crate::folder::is_forward).
    pub is_forward: bool,
}

/// The statements of a migration, before interpolation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// The rules by which it was split.
    pub dialect: Dialect,
    /// SHA-256 of the text with CRLF as LF, in hexadecimal.
    pub checksum: String,
    /// None for a file that only has comments.
    pub statements: Vec<Statement>,
    /// Why it must not run. It is still a script, since a ledger may have it as applied.
    refusals: Vec<Problem>,
    trimmed: String,
    /// The checksums of the text with other endings.
    alike: Vec<String>,
    has_up: bool,
    chooses_variables: bool,
    /// It is written for a tool without variables, and may have been given some for us.
    pub(crate) has_optional_variables: bool,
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
    /// The form that its own words give.
    pub(crate) written: Form,
    /// It does not share a transaction with the statement before it.
    pub(crate) begins: bool,
    pub(crate) holes: Vec<Hole>,
    /// What would be holes if variables were on there.
    pub(crate) unfilled: Vec<Hole>,
    pub(crate) shape: Vec<Kind>,
    pub(crate) subject: Option<String>,
    /// Stands for this statement and all before it.
    pub(crate) chain: String,
}

impl Script {
    /// Splits a file. An undo section counts for the checksum, and gives no statement.
    pub fn parse(dialect: Dialect, sql: &str) -> Result<Self, Problem> {
        Self::parse_with(dialect, sql, Style::default())
    }

    /// The same in a style.
    pub fn parse_with(dialect: Dialect, sql: &str, style: Style) -> Result<Self, Problem> {
        Self::read(dialect, sql, style).map_err(|faults| summary(&faults))
    }

    /// The same, with every fault.
    pub fn read(dialect: Dialect, sql: &str, style: Style) -> Result<Self, Vec<Problem>> {
        let sql = normalize(sql).map_err(|problem| vec![problem])?;
        let (forward, mut refusals) = match undo::forward_part(dialect, &sql, style.is_forward) {
            Ok(part) => (part, Vec::new()),
            Err(problem) => (sql.as_str(), vec![problem]),
        };
        let marks = Marks::of(dialect, &sql, forward.len());
        let is_code = |line: &str| !line.trim().is_empty() && !line.trim_start().starts_with("--");
        let has_undo = sql[forward.len()..].lines().skip(1).any(is_code);
        let chosen = marks.variables.or(style.variables);
        let filled = match chosen {
            None if !marks.substituted.is_empty() => &marks.substituted,
            wanted if wanted.unwrap_or(!has_undo) => EVERYWHERE,
            _ => &[],
        };
        let (in_transaction, mut faults) = (!marks.no_transaction && style.transaction != Some(false), Vec::new());
        let pieces = split::split(dialect, forward, filled, &mut faults);
        let mut statements = segment::arrange(pieces, in_transaction, &mut faults);
        let has_faults = !faults.is_empty();
        refusals.extend(marks.faults.into_iter().chain(faults));
        refusals.sort_by_key(|problem| (problem.reason != undo::REASON, problem.located().map(|(line, _)| line)));
        if has_faults {
            // A ledger may have the file as one that ran whole, without a look at its markers.
            let mut faults = Vec::new();
            statements = segment::arrange(split::split(dialect, &sql, EVERYWHERE, &mut faults), true, &mut faults);
            if !faults.is_empty() {
                return Err(refusals);
            }
        }
        // A placeholder must never become a password.
        let is_login = |it: &Statement| {
            let kind = it.text.split_whitespace().nth(1).unwrap_or_default();
            !it.holes.is_empty() && ["ROLE", "USER"].iter().any(|word| kind.eq_ignore_ascii_case(word))
        };
        let is_foreign = (marks.has_up || style.is_foreign) && !statements.iter().any(is_login);
        Ok(Self {
            refusals,
            has_up: marks.has_up,
            chooses_variables: marks.variables.is_some(),
            has_optional_variables: chosen.is_none() && filled == EVERYWHERE && is_foreign,
            ..Self::new(dialect, &sql, statements)
        })
    }

    /// Whether it may run. [`bind`](Self::bind) fails if not.
    pub fn runnable(&self) -> Result<&Self, Problem> {
        if self.refusals.is_empty() { Ok(self) } else { Err(summary(&self.refusals)) }
    }

    /// All reasons why it may not run.
    pub fn refusals(&self) -> &[Problem] {
        &self.refusals
    }

    /// Whether a marker says that it goes forward, whatever its file is called.
    pub fn is_marked_up(&self) -> bool {
        self.has_up
    }

    /// Whether a marker of ours says if it has variables.
    pub fn chooses_variables(&self) -> bool {
        self.chooses_variables
    }

    /// Takes a list in which each item is one statement.
    pub fn from_statements(dialect: Dialect, items: &[String], style: Style) -> Result<Self, Problem> {
        let (whole, mut pieces, mut faults) = (normalize(&items.join("\n;\n"))?, Vec::new(), Vec::new());
        let filled = if style.variables == Some(false) { &[] } else { EVERYWHERE };
        for (index, item) in items.iter().enumerate() {
            let within = |problem: Problem| Problem::new(problem.reason, format!("statements[{index}]: {problem}"));
            let found = split::split(dialect, &normalize(item)?, filled, &mut faults);
            if !faults.is_empty() {
                return Err(within(summary(&faults)));
            } else if found.len() != 1 {
                return Err(within(Problem::new(
                    "Unsplittable",
                    format!("expected one statement, got {}", found.len()),
                )));
            }
            pieces.extend(found);
        }
        let statements = segment::arrange(pieces, style.transaction != Some(false), &mut faults);
        faults.extend(items.is_empty().then(|| Problem::new("NoStatements", "the migration has no statement")));
        if !faults.is_empty() {
            return Err(summary(&faults));
        }
        let refusals = match undo::forward_part(dialect, &whole, false) {
            Ok(part) if part.len() == whole.len() => Vec::new(),
            _ => vec![Problem::new(undo::REASON, "statements contains a Down marker; remove it and what follows it")],
        };
        Ok(Self { refusals, ..Self::new(dialect, &whole, statements) })
    }

    fn new(dialect: Dialect, text: &str, mut statements: Vec<Statement>) -> Self {
        let mut chain = String::new();
        for statement in &mut statements {
            chain = fingerprint(&(chain + &statement.text));
            statement.chain.clone_from(&chain);
        }
        let mut body = Context::new(&SHA256);
        body.update(text.trim_end().as_bytes());
        let alike = ENDINGS.map(|ending| {
            let mut whole = body.clone();
            whole.update(ending.as_bytes());
            hex::encode(whole.finish())
        });
        let (checksum, trimmed) = (sha256(text), alike[0][..16].to_owned());
        Self {
            dialect,
            checksum,
            statements,
            refusals: Vec::new(),
            trimmed,
            alike: alike.into(),
            has_up: false,
            chooses_variables: false,
            has_optional_variables: false,
        }
    }

    /// The fingerprint of the text without the white space at its end.
    pub fn trimmed(&self) -> &str {
        &self.trimmed
    }

    /// Whether a row is of this text. White space at the end does not count.
    pub fn is_text_of(&self, entry: &Entry) -> bool {
        entry.detail.trimmed == self.trimmed || self.has_checksum(&entry.checksum)
    }

    /// Whether a checksum is of this text, with one of the usual endings.
    pub fn has_checksum(&self, checksum: &str) -> bool {
        self.checksum == checksum || self.alike.iter().any(|alike| alike == checksum)
    }

    /// The statements that run together: a transaction, or one statement that fits into none.
    pub fn segments(&self) -> Vec<Range<usize>> {
        let from = |start: usize| (start < self.statements.len()).then(|| self.segment(start));
        std::iter::successors(from(0), |last| from(last.end)).collect()
    }

    /// The segment that begins at a statement.
    pub fn segment(&self, start: usize) -> Range<usize> {
        let joins = |(index, next): &(usize, &Statement)| next.form.transactional && (*index == 0 || !next.begins);
        start..start + self.statements.iter().skip(start).enumerate().take_while(joins).count().max(1)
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

/// The first of several faults, and how many follow.
fn summary(faults: &[Problem]) -> Problem {
    match faults {
        [] => Problem::new("Unsplittable", "the SQL cannot be parsed"),
        [only] => only.clone(),
        [first, more @ ..] => {
            Problem { message: format!("{first} (and {} more; `pkg lint` lists all)", more.len()), ..first.clone() }
        }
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
    Err(Problem::at_column("Unsplittable", line, column, "a NUL or a lone carriage return; write it as an escape"))
}
