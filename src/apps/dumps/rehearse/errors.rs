//! What may be told of a scratch server's log. Pure.
//!
//! A message or its detail may quote rows. So an error is told by its code, and by those of its words that are names in
//! the catalog.

use std::collections::VecDeque;

use bko_apps_core::api::ServerError;

/// Each entry begins with its SQLSTATE and its user. Its further lines begin with a tab.
pub(super) const PREFIX: &str = "--log_line_prefix=%e|%u|";
const MOST_ERRORS: usize = 3;
const MOST_NAMES: usize = 8;
/// It follows every error in a transaction, and says nothing new.
const ABORTED: &str = "25P02";

/// By code or by class. The first that fits is the one.
const MEANINGS: &[(&str, &str)] = &[
    ("23502", "a column that must not be NULL would be"),
    ("23503", "rows break a foreign key"),
    ("23505", "rows break a unique index, since they have the same key"),
    ("23514", "rows break a check constraint"),
    ("23", "rows break a constraint"),
    ("22001", "a value is too long for its type"),
    ("22003", "a number is out of its type's range"),
    ("22012", "a number is divided by zero"),
    ("22", "a value does not fit its type or function"),
    ("21", "a query returns more rows than its place takes"),
    ("25001", "the statement cannot run inside a transaction"),
    ("25", "the statement cannot run in this state of its transaction"),
    ("2B", "other objects depend on what is dropped"),
    ("3F", "a schema does not exist"),
    ("40P01", "two sessions wait for each other's locks"),
    ("40", "the transaction was rolled back"),
    ("42501", "the database's user may not do that"),
    ("42601", "a statement has a syntax error"),
    ("42701", "a column exists already"),
    ("42703", "a column does not exist"),
    ("42704", "a role, a type or another object does not exist"),
    ("42804", "a column or value has another type than is needed"),
    ("42883", "a function or operator does not exist"),
    ("42P01", "a table does not exist"),
    ("42P07", "a table or index exists already"),
    ("42", "a statement does not fit the schema"),
    ("53", "the server has too little disk space, memory or connections"),
    ("54", "a limit of PostgreSQL is exceeded"),
    ("55P03", "a lock was not to be had in time"),
    ("55", "an object is not in the state that the statement needs"),
    ("57014", "a statement was cancelled, or has met its timeout"),
    ("0A", "PostgreSQL does not support that"),
    ("P0", "a function has raised an error"),
];

#[derive(Default)]
pub(super) struct Said {
    /// The app's last errors, each with the words in it that may be names.
    errors: VecDeque<(String, Vec<String>)>,
    /// Whether the last entry is the last of those.
    is_at_error: bool,
    /// Why the server has ended, in its own words.
    pub(super) cause: Option<String>,
}

impl Said {
    pub(super) fn hear(&mut self, line: &str) {
        let Some((code, user, level, text)) = entry(line) else { return };
        let was_at_error = std::mem::take(&mut self.is_at_error);
        let is_killed = user.is_empty() && level == "LOG" && text.contains("was terminated by signal");
        if level == "PANIC" || (user.is_empty() && level == "FATAL") || is_killed {
            self.cause.get_or_insert_with(|| text.into());
        } else if (user, level) == ("app", "ERROR") && code != ABORTED {
            // What these two classes quote are values.
            let has_names = !code.starts_with("22") && !code.starts_with("P0");
            let quoted = text.split('"').skip(1).step_by(2).filter(|_| has_names);
            self.errors.push_back((code.into(), quoted.map(String::from).collect()));
            if self.errors.len() > MOST_ERRORS {
                self.errors.pop_front();
            }
            self.is_at_error = true;
        } else if let Some((columns, _values)) = text.strip_prefix("Key (").and_then(|rest| rest.split_once(")=("))
            && let Some((_, words)) = self.errors.back_mut().filter(|_| was_at_error && level == "DETAIL")
        {
            words.extend(columns.split(", ").map(|column| column.trim_matches('"').to_owned()));
        }
    }

    pub(super) fn errors(&self, is_name: impl Fn(&str) -> bool) -> Vec<ServerError> {
        let told = self.errors.iter().map(|(code, words)| ServerError {
            code: code.clone(),
            meaning: meaning(code).into(),
            names: words.iter().filter(|word| is_name(word)).take(MOST_NAMES).cloned().collect(),
        });
        told.collect()
    }
}

/// Code, user, level and text of a line that begins an entry.
fn entry(line: &str) -> Option<(&str, &str, &str, &str)> {
    let (code, rest) = line.split_once('|')?;
    let (user, rest) = rest.split_once('|')?;
    let (level, text) = rest.split_once(":  ")?;
    (code.len() == 5 && code.bytes().all(|byte| byte.is_ascii_alphanumeric())).then_some((code, user, level, text))
}

/// Our words for an SQLSTATE.
pub(super) fn meaning(code: &str) -> &'static str {
    let known = MEANINGS.iter().find(|(start, _)| code.starts_with(start));
    known.map_or("the server has refused a statement", |(_, meaning)| meaning)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn heard(log: &str) -> Said {
        let mut said = Said::default();
        log.lines().for_each(|line| said.hear(line));
        said
    }

    #[test]
    fn an_error_keeps_only_names_of_the_catalog() {
        let said = heard(
            "42P01|app|ERROR:  relation \"first\" does not exist\n\
             23505|app|ERROR:  could not create unique index \"new\"\n\
             23505|app|DETAIL:  Key (mail, \"Id\")=(canary, users) is duplicated.\n\
             25P02|app|ERROR:  current transaction is aborted\n\
             22P02|app|ERROR:  invalid input syntax for type integer: \"users\"\n\
             \t00000||FATAL:  canary\n\
             42501|bko_watch|ERROR:  permission denied\n\
             23502|app|ERROR:  column \"mail\" of relation \"users\" contains null values\n",
        );
        let errors = said.errors(|word| ["mail", "Id", "users"].contains(&word));
        let told = Vec::from_iter(errors.iter().map(|error| format!("{} {}", error.code, error.names.join(" "))));
        assert_eq!(told, ["23505 mail Id", "22P02 ", "23502 mail users"]);
        assert_eq!((errors[1].meaning.as_str(), said.cause), ("a value does not fit its type or function", None));
    }

    #[test]
    fn a_crash_is_told_without_its_statement() {
        let said = heard(
            "00000|app|LOG:  canary was terminated by signal\n\
             00000||LOG:  server process (PID 9) was terminated by signal 9: Killed\n\
             00000||DETAIL:  Failed process was running: SELECT 'canary'\n",
        );
        assert_eq!(said.cause.unwrap(), "server process (PID 9) was terminated by signal 9: Killed");
    }
}
