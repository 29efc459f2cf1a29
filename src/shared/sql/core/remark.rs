//! What the author of a script should know, though it may run.

use crate::{Script, Statement, bind};

/// Each is compared with every later statement of its transaction.
const NEW_VALUES: usize = 100;

/// One thing to know.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remark<'a> {
    /// `$${` is sent as `${`.
    Escape,
    /// `$${` is sent as it stands, unless an [optional](Self::Optional) variable is filled in.
    KeptEscape,
    /// This variable is filled in.
    Variable(&'a str),
    /// This variable is filled in if any variable is given, and is text otherwise.
    Optional(&'a str),
    /// This looks like a variable, and is sent as it stands.
    Unfilled(&'a str),
    /// This stands between `${` and `}`, and is no name of a variable.
    Misnamed(&'a str),
    /// This literal is used in the transaction that adds it to an enum.
    NewValue(&'a str),
}

impl Script {
    /// The remarks, each with its line.
    pub fn remarks(&self) -> Vec<(usize, Remark<'_>)> {
        let mut remarks: Vec<_> = self.statements.iter().flat_map(variables).collect();
        for (_, remark) in remarks.iter_mut().filter(|_| self.has_optional_variables) {
            match *remark {
                Remark::Variable(name) => *remark = Remark::Optional(name),
                Remark::Escape => *remark = Remark::KeptEscape,
                _ => {}
            }
        }
        for segment in self.segments() {
            let statements = &self.statements[segment];
            let added = statements.iter().enumerate().filter_map(|(at, it)| Some((at, new_value(it)?)));
            for (at, value) in added.take(NEW_VALUES) {
                let uses =
                    |it: &&Statement| it.text.contains(value) && new_value(it).is_none() && !it.text.contains("$$");
                remarks.extend(statements[at..].iter().find(uses).map(|it| (it.line, Remark::NewValue(value))));
            }
        }
        remarks
    }
}

fn variables(statement: &Statement) -> Vec<(usize, Remark<'_>)> {
    let (text, mut found) = (&statement.text, Vec::new());
    found.extend(
        statement.holes.iter().map(|it| (it.range.start, it.name.as_deref().map_or(Remark::Escape, Remark::Variable))),
    );
    found.extend(
        statement.unfilled.iter().filter_map(|it| Some((it.range.start, Remark::Unfilled(it.name.as_deref()?)))),
    );
    for (at, _) in text.match_indices("${").filter(|(at, _)| !text[..*at].ends_with('$')) {
        let rest = &text[at + 2..];
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && !"_.:-".contains(c)).unwrap_or(0);
        if end > 0 && rest[end..].starts_with('}') && bind::name(rest).is_none() {
            found.push((at, Remark::Misnamed(&rest[..end])));
        }
    }
    found.sort_by_key(|(at, _)| *at);
    let (mut line, mut counted) = (statement.line, 0);
    let locate = |(at, remark)| {
        line += text[std::mem::replace(&mut counted, at)..at].matches('\n').count();
        (line, remark)
    };
    found.into_iter().map(locate).collect()
}

/// The literal of `ALTER TYPE … ADD VALUE`, with its quotes.
fn new_value(statement: &Statement) -> Option<&str> {
    let (head, rest) = statement.text.split_at(statement.text.find('\'')?);
    let words: Vec<String> = head.split_whitespace().map(str::to_ascii_uppercase).collect();
    let has = |pair: [&str; 2]| words.windows(2).any(|found| found == pair);
    let end = rest[1..].find('\'')?;
    (has(["ALTER", "TYPE"]) && has(["ADD", "VALUE"])).then(|| &rest[..end + 2])
}
