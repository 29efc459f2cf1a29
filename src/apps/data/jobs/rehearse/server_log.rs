//! Extracts errors from the log of a rehearsal's PostgreSQL server, without revealing the contents of rows.
//!
//! In: log lines, such as `42P01|app|ERROR:  relation "users" does not exist`. Out: the app's last errors, and the
//! cause of a crash. IO: none.
//!
//! PostgreSQL's messages may quote rows. So an error is reported only by its SQLSTATE, and by those quoted words that
//! are names in the catalog.

use std::collections::VecDeque;

use bko_apps_core::api::ServerError;

/// The server option that starts each log entry with its SQLSTATE and user. Continuation lines start with a tab.
pub(super) const PREFIX: &str = "--log_line_prefix=%e|%u|";
const MAX_ERRORS: usize = 3;
const MAX_NAMES: usize = 8;
/// The SQLSTATE of "current transaction is aborted", which only repeats an earlier error.
const ABORTED: &str = "25P02";

/// Explanations by SQLSTATE or by its two-character class. The first match wins.
const MEANINGS: &[(&str, &str)] = &[
    ("23502", "a NULL value violates a NOT NULL constraint"),
    ("23503", "rows violate a foreign key"),
    ("23505", "duplicate values violate a unique index"),
    ("23514", "rows violate a check constraint"),
    ("23", "rows violate a constraint"),
    ("22001", "a value is too long for its type"),
    ("22003", "a number is out of range for its type"),
    ("22012", "division by zero"),
    ("22", "a value does not fit its type or function"),
    ("21", "a subquery or statement matched more rows than allowed"),
    ("25001", "the statement cannot run inside a transaction"),
    ("25", "the statement is not allowed in the current transaction state"),
    ("2B", "cannot drop an object that other objects depend on"),
    ("3F", "a schema does not exist"),
    ("40P01", "deadlock between two sessions"),
    ("40", "the transaction was rolled back"),
    ("42501", "permission denied for the database user"),
    ("42601", "a statement has a syntax error"),
    ("42701", "a column already exists"),
    ("42703", "a column does not exist"),
    ("42704", "a role, a type or another object does not exist"),
    ("42804", "a column or value has the wrong type"),
    ("42883", "a function or operator does not exist"),
    ("42P01", "a table does not exist"),
    ("42P07", "a table or index already exists"),
    ("42", "a statement does not match the schema"),
    ("53", "the server ran out of disk space, memory or connections"),
    ("54", "a PostgreSQL limit was exceeded"),
    ("55P03", "a lock could not be acquired in time"),
    ("55", "an object is not in the state that the statement needs"),
    ("57014", "a statement was cancelled or timed out"),
    ("0A", "PostgreSQL does not support a feature that the statement uses"),
    ("P0", "a function raised an error"),
];

/// The parts of a server's log that the report needs.
#[derive(Default)]
pub(super) struct ServerLog {
    /// The SQLSTATEs of the app's last errors, each with the quoted words that may be names.
    errors: VecDeque<(String, Vec<String>)>,
    /// Whether the previous entry was a recorded error, to which a following `DETAIL` belongs.
    is_at_error: bool,
    /// PostgreSQL's own message about why the server stopped.
    pub(super) crash_cause: Option<String>,
}

impl ServerLog {
    /// Records the next line of the log, if it is about a crash or an error of the app.
    pub(super) fn read_line(&mut self, line: &str) {
        let Some((code, user, level, text)) = parse_entry(line) else { return };
        let was_at_error = std::mem::take(&mut self.is_at_error);
        let is_killed = user.is_empty() && level == "LOG" && text.contains("was terminated by signal");
        if level == "PANIC" || (user.is_empty() && level == "FATAL") || is_killed {
            self.crash_cause.get_or_insert_with(|| text.into());
        } else if (user, level) == ("app", "ERROR") && code != ABORTED {
            // What these two classes quote are values.
            let has_names = !code.starts_with("22") && !code.starts_with("P0");
            let quoted = text.split('"').skip(1).step_by(2).filter(|_| has_names);
            self.errors.push_back((code.into(), quoted.map(String::from).collect()));
            if self.errors.len() > MAX_ERRORS {
                self.errors.pop_front();
            }
            self.is_at_error = true;
        } else if let Some((columns, _values)) = text.strip_prefix("Key (").and_then(|rest| rest.split_once(")=("))
            && let Some((_, words)) = self.errors.back_mut().filter(|_| was_at_error && level == "DETAIL")
        {
            words.extend(columns.split(", ").map(|column| column.trim_matches('"').to_owned()));
        }
    }

    /// The app's last errors, with only those quoted words that `is_name` finds in the catalog.
    pub(super) fn errors(&self, is_name: impl Fn(&str) -> bool) -> Vec<ServerError> {
        let reported = self.errors.iter().map(|(code, words)| ServerError {
            code: code.clone(),
            meaning: meaning(code).into(),
            names: words.iter().filter(|word| is_name(word)).take(MAX_NAMES).cloned().collect(),
        });
        reported.collect()
    }
}

/// Splits the first line of a log entry into SQLSTATE, user, level and text.
fn parse_entry(line: &str) -> Option<(&str, &str, &str, &str)> {
    let (code, rest) = line.split_once('|')?;
    let (user, rest) = rest.split_once('|')?;
    let (level, text) = rest.split_once(":  ")?;
    (code.len() == 5 && code.bytes().all(|byte| byte.is_ascii_alphanumeric())).then_some((code, user, level, text))
}

/// Explains an SQLSTATE in words that quote no data.
pub(super) fn meaning(code: &str) -> &'static str {
    let known = MEANINGS.iter().find(|(start, _)| code.starts_with(start));
    known.map_or("PostgreSQL rejected a statement", |(_, meaning)| meaning)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(log: &str) -> ServerLog {
        let mut parsed = ServerLog::default();
        log.lines().for_each(|line| parsed.read_line(line));
        parsed
    }

    #[test]
    fn an_error_keeps_only_names_of_the_catalog() {
        let parsed = parse(
            "42P01|app|ERROR:  relation \"first\" does not exist\n\
             23505|app|ERROR:  could not create unique index \"new\"\n\
             23505|app|DETAIL:  Key (mail, \"Id\")=(canary, users) is duplicated.\n\
             25P02|app|ERROR:  current transaction is aborted\n\
             22P02|app|ERROR:  invalid input syntax for type integer: \"users\"\n\
             \t00000||FATAL:  canary\n\
             42501|bko_watch|ERROR:  permission denied\n\
             23502|app|ERROR:  column \"mail\" of relation \"users\" contains null values\n",
        );
        let errors = parsed.errors(|word| ["mail", "Id", "users"].contains(&word));
        let reported = Vec::from_iter(errors.iter().map(|error| format!("{} {}", error.code, error.names.join(" "))));
        assert_eq!(reported, ["23505 mail Id", "22P02 ", "23502 mail users"]);
        assert_eq!(
            (errors[1].meaning.as_str(), parsed.crash_cause),
            ("a value does not fit its type or function", None)
        );
    }

    #[test]
    fn a_crash_is_reported_without_its_statement() {
        let parsed = parse(
            "00000|app|LOG:  canary was terminated by signal\n\
             00000||LOG:  server process (PID 9) was terminated by signal 9: Killed\n\
             00000||DETAIL:  Failed process was running: SELECT 'canary'\n",
        );
        assert_eq!(parsed.crash_cause.unwrap(), "server process (PID 9) was terminated by signal 9: Killed");
    }
}
