//! Puts the values of `${NAME}` into statements, and takes them out of what a server answers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use crate::form::Session;
use crate::token::{self, Kind, Token};
use crate::{Dialect, Form, Problem, SIZE_LIMIT, Script, Statement, fingerprint, form};

/// Servers cut, fold and escape what they quote. So any run of this many characters of a value is removed.
const FRAGMENT: usize = 4;
/// The characters of a server's message that are kept.
const MESSAGE_LIMIT: usize = 1000;

/// A place in a statement that is replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hole {
    pub(crate) range: Range<usize>,
    /// `None` for the escape `$${`.
    pub(crate) name: Option<String>,
    within: Kind,
}

/// The statements of a script with their values. It holds secrets.
#[derive(Clone)]
pub struct Bound {
    /// One for each statement.
    pub queries: Vec<Query>,
    values: Vec<String>,
}

/// A statement as it is sent.
#[derive(Clone)]
pub struct Query {
    /// It holds secrets.
    pub text: String,
    /// Where it begins in its text, from 1.
    pub line: usize,
    /// The [`fingerprint`] of the index that it builds or the table that it mutates.
    pub subject: Option<String>,
    /// The isolation level that its transaction must begin with.
    pub isolation: Option<&'static str>,
    /// It changes the session: a setting, or a temporary table.
    pub changes_session: bool,
    /// The settings of the whole file, and how many of them stand before this statement.
    settings: (Arc<[String]>, usize),
}

impl Query {
    /// A statement that stands alone.
    pub fn new(text: String) -> Self {
        Self { text, line: 1, subject: None, isolation: None, changes_session: false, settings: Default::default() }
    }

    /// The earlier statements of its file that set something for the session. They hold secrets.
    pub fn settings(&self) -> &[String] {
        &self.settings.0[..self.settings.1]
    }
}

impl fmt::Debug for Bound {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Bound").finish_non_exhaustive()
    }
}

impl Bound {
    /// A server's message on one line, with `***` for each value and each fragment of one.
    pub fn scrub(&self, message: &str) -> String {
        let fold = |c: char| c.to_lowercase().next().unwrap_or(c);
        let folded: Vec<char> = message.chars().take(MESSAGE_LIMIT + FRAGMENT).map(fold).collect();
        // Escaping adds quotes and backslashes, so they are compared both ways.
        let mut hidden = vec![false; folded.len()];
        for (value, skipped) in self.values.iter().flat_map(|value| [(value, ""), (value, "'\"\\")]) {
            let value: Vec<char> = value.chars().filter(|c| !skipped.contains(*c)).map(fold).collect();
            let (places, kept): (Vec<usize>, Vec<char>) =
                folded.iter().copied().enumerate().filter(|(_, c)| !skipped.contains(*c)).unzip();
            let width = value.len().clamp(1, FRAGMENT);
            let fragments: BTreeSet<&[char]> = value.windows(width).collect();
            for (at, _) in kept.windows(width).enumerate().filter(|(_, window)| fragments.contains(window)) {
                hidden[places[at]..=places[at + width - 1]].fill(true);
            }
        }
        let mut clean = String::new();
        for (at, character) in message.chars().take(MESSAGE_LIMIT).enumerate() {
            if !hidden[at] {
                clean.push(if character.is_control() { ' ' } else { character });
            } else if at == 0 || !hidden[at - 1] {
                clean += "***";
            }
        }
        clean
    }
}

impl Script {
    /// Interpolates. A problem names the variable, never its value.
    pub fn bind(&self, variables: &BTreeMap<String, String>) -> Result<Bound, Problem> {
        let holes = self.runnable()?.statements.iter().flat_map(|statement| &statement.holes);
        if holes.filter_map(|hole| variables.get(hole.name.as_ref()?)).map(String::len).sum::<usize>() > SIZE_LIMIT {
            return Err(Problem::new("TooLarge", "the values of the variables add more than 900 KiB"));
        }
        let is_verbatim = self.has_optional_variables && (variables.is_empty() || self.variables().is_empty());
        let given = (!is_verbatim).then_some(variables);
        let queries = self.statements.iter().map(|statement| query(self.dialect, statement, given));
        let (mut queries, mut settings) = (queries.collect::<Result<Vec<_>, _>>()?, Vec::new());
        for (query, statement) in queries.iter_mut().zip(&self.statements) {
            query.settings.1 = settings.len();
            settings.extend((statement.form.traits.session == Session::Sets).then(|| query.text.clone()));
        }
        let settings = Arc::<[String]>::from(settings);
        queries.iter_mut().for_each(|query| query.settings.0 = Arc::clone(&settings));
        let values = self.variables().into_iter().filter_map(|name| variables.get(name).cloned()).collect();
        Ok(Bound { queries, values })
    }
}

/// Without variables, it is the statement as it stands.
fn query(
    dialect: Dialect,
    statement: &Statement,
    variables: Option<&BTreeMap<String, String>>,
) -> Result<Query, Problem> {
    let with = |text, subject: Option<&str>| Query {
        line: statement.line,
        subject: subject.map(fingerprint),
        isolation: statement.form.traits.isolation,
        changes_session: statement.form.traits.session != Session::Nothing,
        ..Query::new(text)
    };
    let Some(variables) = variables.filter(|_| !statement.holes.is_empty()) else {
        return Ok(with(statement.text.clone(), statement.subject.as_deref()));
    };
    let at_line = |problem: Problem| Problem::at(problem.reason, statement.line, &problem.message);
    let (mut text, mut copied) = (String::new(), 0);
    for hole in &statement.holes {
        text += &statement.text[copied..hole.range.start];
        let value = fill(hole, variables).map_err(at_line)?;
        // Inside $$…$$ the tokenizer below sees no comment.
        if let (Some(name), false) = (&hole.name, matches!(hole.within, Kind::Literal | Kind::EscapedLiteral)) {
            let after = statement.text[hole.range.end..].chars().next();
            let around: String = text.chars().next_back().into_iter().chain(value.chars()).chain(after).collect();
            if ["--", "/*", "*/"].iter().any(|mark| around.contains(mark)) {
                return Err(at_line(Problem::new("VariableUnsafe", format!("variable {name} begins a comment"))));
            }
        }
        text += &value;
        copied = hole.range.end;
    }
    text += &statement.text[copied..];
    // The harmless characters still spell `--` and `COMMIT`.
    let tokens = token::tokens(dialect, &text).unwrap_or_default();
    let words = token::words(&text, &tokens);
    let essence =
        |form: &Form| (form.transactional, form.local, form.repeatable, form.compound, form.effect, form.traits);
    let same = form::control(dialect, &words).is_none()
        && form::of(dialect, &words).is_ok_and(|form| essence(&form) == essence(&statement.written));
    if !same || words.is_empty() || shape(&tokens) != statement.shape {
        let names: BTreeSet<_> = statement.holes.iter().filter_map(|hole| hole.name.as_deref()).collect();
        let message = format!("a value of {names:?} changes the kind of statement, or begins a comment or a literal");
        return Err(at_line(Problem::new("VariableUnsafe", message)));
    }
    let subject = form::subject(statement.form.effect, &words);
    Ok(with(text, subject.as_deref()))
}

fn fill(hole: &Hole, variables: &BTreeMap<String, String>) -> Result<String, Problem> {
    let Some(name) = &hole.name else { return Ok("${".to_owned()) };
    let advice = "set it in envFrom; if it is literal text, write $${, or the comment `-- bko:no-variables`";
    let missing = || Problem::new("VariableMissing", format!("variable {name} is not set; {advice}"));
    let value = variables.get(name).ok_or_else(missing)?;
    let fault = match hole.within {
        _ if value.contains('\0') => "contains a NUL",
        Kind::Literal => return Ok(value.replace('\'', "''")),
        Kind::EscapedLiteral => return Ok(value.replace('\\', "\\\\").replace('\'', "''")),
        _ if value.chars().all(|c| c.is_ascii_alphanumeric() || "_.:/-".contains(c)) => return Ok(value.clone()),
        _ => "may contain only A-Z a-z 0-9 _ . : / - here; put it into a '…' literal, outside any $$…$$",
    };
    Err(Problem::new("VariableUnsafe", format!("variable {name} {fault}")))
}

fn find(text: &str) -> impl Iterator<Item = (Range<usize>, Option<&str>)> {
    text.match_indices("${").filter_map(|(at, _)| {
        if text[..at].ends_with('$') {
            return Some((at - 1..at + 2, None));
        }
        name(&text[at + 2..]).map(|name| (at..at + name.len() + 3, Some(name)))
    })
}

/// The name of the variable whose `${` stands before this text.
pub(crate) fn name(text: &str) -> Option<&str> {
    let (name, rest) = text.split_at(text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')?);
    (rest.starts_with('}') && name.starts_with(|c: char| !c.is_ascii_digit())).then_some(name)
}

/// The text with letters in place of each hole that would mislead the tokenizer.
///
/// `$${` opens a quote, as it does for the server. Where it would close one, no SQL can follow, so it is the escape.
pub(crate) fn mask(dialect: Dialect, text: &str) -> String {
    let masked = |escapes: bool| {
        let mut bytes = text.as_bytes().to_vec();
        find(text).filter(|(_, name)| escapes || name.is_some()).for_each(|(range, _)| bytes[range].fill(b'z'));
        String::from_utf8_lossy(&bytes).into_owned()
    };
    let closes =
        |token: &Token| text[token.range.clone()].starts_with("$$") && text[token.range.end..].starts_with('{');
    let plain = masked(false);
    if text.contains("$${") && token::leading(dialect, &plain).0.iter().any(closes) { masked(true) } else { plain }
}

/// The holes of a statement that has these tokens.
pub(crate) fn holes(text: &str, tokens: &[Token]) -> Vec<Hole> {
    let hole = |(range, name): (Range<usize>, Option<&str>)| {
        let index = tokens.partition_point(|token| token.range.end <= tokens[0].range.start + range.start);
        let escaped = text[..range.start].bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1;
        // PostgreSQL continues a literal on the next line, by the rules of its first part.
        let before = || tokens[..index].iter().rfind(|token| token.kind != Kind::Comment);
        let within = match tokens.get(index)?.kind {
            Kind::Comment => return None,
            _ if name.is_none() && tokens[index].range.start == tokens[0].range.start + range.start => return None,
            _ if name.is_none() && opens_inner_quote(text, &range, tokens, index) => return None,
            Kind::EscapedLiteral if escaped => Kind::Other,
            Kind::Literal if before().is_some_and(|token| token.kind != Kind::Other) => Kind::Other,
            kind => kind,
        };
        Some(Hole { range, name: name.map(str::to_owned), within })
    };
    find(text).map(|found| after_opening(text, tokens, &found.0).unwrap_or(found)).filter_map(hole).collect()
}

/// The variable in `$$${A}$$` or `$tag$${A}$tag$`. It looks like the escape, but the first `$` of that is the quote's.
fn after_opening<'a>(
    text: &'a str,
    tokens: &[Token],
    escape: &Range<usize>,
) -> Option<(Range<usize>, Option<&'a str>)> {
    let (origin, variable) = (tokens[0].range.start, escape.start + 1);
    let name = name(text[escape.start..].strip_prefix("$${")?)?;
    let token = tokens.get(tokens.partition_point(|token| token.range.end <= origin + escape.start))?;
    let tag = text.get(token.range.start - origin..escape.start)?.strip_prefix('$')?;
    let is_tag = tag.chars().all(|c| c.is_alphanumeric() || c == '_') && token.range.end > origin + escape.end;
    is_tag.then_some((variable..variable + name.len() + 3, Some(name)))
}

/// Whether `$${` begins `$${…}$$` within a body that has other quotes around it, such as `$_$`.
fn opens_inner_quote(text: &str, hole: &Range<usize>, tokens: &[Token], index: usize) -> bool {
    let body = tokens[index].range.start - tokens[0].range.start..tokens[index].range.end - tokens[0].range.start;
    let after = text.get(hole.end..body.end).and_then(|rest| rest.split_once("$$"));
    text[body].strip_prefix('$').is_some_and(|tag| !tag.starts_with('$'))
        && after.is_some_and(|(inner, rest)| inner.trim_end().ends_with('}') && !rest.starts_with('{'))
}

/// The literals and comments, which no value may add to or take from.
pub(crate) fn shape(tokens: &[Token]) -> Vec<Kind> {
    tokens.iter().map(|token| token.kind).filter(|kind| *kind != Kind::Other).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_at_the_start_of_a_dollar_quote_is_bound_or_missed() {
        let script =
            Script::parse(Dialect::Postgres, r#"SELECT 1; SELECT $$${A}$$, $q$${A}$q$, $q$ $${A}$q$, $$${"a": 1}$$"#)
                .unwrap();
        let bound = script.bind(&[("A".to_owned(), "a".to_owned())].into()).unwrap();
        assert_eq!(bound.queries[1].text, r#"SELECT $$a$$, $q$a$q$, $q$ ${A}$q$, $${"a": 1}$$"#);
        assert_eq!(script.bind(&BTreeMap::new()).unwrap_err().reason, "VariableMissing");
    }
}
