//! Comments that say how a file runs, to us or to another tool. `undo` reads those that begin an undo.

use std::ops::Range;

use crate::token::{self, Kind, Token};
use crate::{Dialect, Problem, bind, undo};

/// The comment with which a file runs outside a transaction.
pub const NO_TRANSACTION: &str = "-- bko:no-transaction";
const REASON: &str = "MarkerUnsupported";
const LIQUIBASE: &str = "Liquibase's comments are not supported, so every change set would run, whatever its context, dbms or \
     precondition; keep only what should run here, and remove those comments";

/// What the comments of a file say.
#[derive(Default)]
pub(crate) struct Marks {
    pub(crate) no_transaction: bool,
    /// By one of our own markers.
    pub(crate) variables: Option<bool>,
    /// The parts in which goose fills in variables.
    pub(crate) substituted: Vec<Range<usize>>,
    /// A tool is told that the migration begins.
    pub(crate) has_up: bool,
    /// What cannot be honoured.
    pub(crate) faults: Vec<Problem>,
    /// One fault tells of all of Liquibase's comments.
    is_liquibase: bool,
}

fn plain(comment: &str) -> String {
    let text = comment.trim_matches(|c: char| c.is_whitespace() || "-#/*".contains(c)).to_ascii_lowercase();
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// For goose and sql-migrate, the statement before this comment needs no semicolon.
pub(crate) fn ends_statement(comment: &str) -> bool {
    matches!(plain(comment).as_str(), "+goose statementend" | "+migrate statementend")
}

/// Whether the words of a comment are Liquibase's header, or one of its instructions in a file without that.
fn is_liquibase(words: &[&str]) -> bool {
    let is_pair = |word: &str| word.split_once(':').is_some_and(|(key, value)| !key.is_empty() && !value.is_empty());
    match words {
        ["liquibase", "formatted", ..] => true,
        ["changeset" | "preconditions", next, ..] => is_pair(next),
        [first, ..] => first.starts_with("precondition-sql-check") || first.starts_with("ignorelines:"),
        [] => false,
    }
}

/// The advice for a comment with which another tool would run other statements than we do.
fn unsupported(words: &[&str]) -> Option<&'static str> {
    match words {
        // Atlas and MyBatis.
        ["atlas:delimiter", ..] | ["@delimiter", _] => {
            Some("custom delimiters are not supported; end each statement with a semicolon, and remove this comment")
        }
        // Atlas and Graphile Migrate.
        ["atlas:import" | "!include", _] | ["!", "include", _] => {
            Some("including another file is not supported; copy its statements here, and remove this comment")
        }
        [first, ..] if first.starts_with("flyway:shouldexecute") => {
            Some("a migration runs in every environment; remove this comment, or list the file in .dkignore")
        }
        _ => None,
    }
}

impl Marks {
    /// The undo begins at the byte `forward`.
    pub(crate) fn of(dialect: Dialect, text: &str, forward: usize) -> Self {
        let (mut marks, mut first_code, mut is_archive) = (Self::default(), None, false);
        for token in token::leading(dialect, &bind::mask(dialect, text)).0 {
            if token.kind != Kind::Comment {
                first_code = first_code.or(Some(token.line));
                continue;
            }
            let comment = &text[token.range.clone()];
            let words = plain(comment);
            // Wherever it stands, it holds for both directions.
            marks.no_transaction |= words == "+goose no transaction";
            if token.range.start >= forward {
                continue;
            }
            if undo::is_up(comment)
                && !std::mem::replace(&mut marks.has_up, true)
                && let Some(line) = first_code
            {
                marks.refuse(line, "this is above the Up marker, where no tool runs it; move it below, or remove it");
            }
            is_archive |= words == "atlas:txtar";
            if is_archive && comment.trim_end().ends_with(".sql --") && words != "migration.sql" {
                marks.refuse(
                    token.line,
                    "only the section migration.sql runs; move these statements there, or remove them",
                );
            }
            marks.read(&words, &token, first_code.is_none());
        }
        marks.check_substituted(&text[..forward]);
        marks
    }

    fn read(&mut self, words: &str, token: &Token, is_heading: bool) {
        match words.split(' ').collect::<Vec<_>>()[..] {
            ["bko:no-transaction"] | ["atlas:txmode", "none"] | ["tern:", "disable-tx"] => self.no_transaction = true,
            // sqlx, Graphile Migrate and yoyo.
            ["no-transaction", ..] | ["!", "no-transaction"] | ["transactional:", "false"] => {
                self.no_transaction |= is_heading;
            }
            ["migrate:up", ref options @ ..] => self.no_transaction |= options.contains(&"transaction:false"),
            ["+migrate", "up", ref options @ ..] => self.no_transaction |= options.contains(&"notransaction"),
            ["bko:variables"] => self.variables = Some(true),
            ["bko:no-variables"] => self.variables = Some(false),
            [word] if word.starts_with("bko:") => {
                self.refuse(token.line, "expected bko:no-transaction, bko:variables or bko:no-variables");
            }
            ["+goose", "envsub", switch @ ("on" | "off")] => {
                self.substituted.last_mut().into_iter().for_each(|part| part.end = part.end.min(token.range.start));
                self.substituted.extend((switch == "on").then_some(token.range.end..usize::MAX));
            }
            ref all if is_liquibase(all) && !self.is_liquibase => {
                self.is_liquibase = true;
                self.refuse(token.line, LIQUIBASE);
            }
            ref all => self.faults.extend(unsupported(all).map(|advice| Problem::at(REASON, token.line, advice))),
        }
    }

    /// goose also knows `$NAME` and defaults, which would stay as they are.
    fn check_substituted(&mut self, text: &str) {
        let is_foreign = |rest: &str| match rest.strip_prefix('{') {
            Some(inner) => bind::name(inner).is_none(),
            None => rest.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_'),
        };
        let mut parts =
            self.substituted.iter().filter_map(|it| Some((it.start, text.get(it.start..it.end.min(text.len()))?)));
        let found = parts.find_map(|(start, part)| {
            part.match_indices('$').find(|(at, _)| is_foreign(&part[at + 1..])).map(|(at, _)| start + at)
        });
        if let Some(at) = found {
            let line = text[..at].split('\n').count();
            self.refuse(line, "under ENVSUB, only the form ${NAME} is substituted; write that, without a default");
        }
    }

    fn refuse(&mut self, line: usize, message: &str) {
        self.faults.push(Problem::at(REASON, line, message));
    }
}
