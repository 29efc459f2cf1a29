//! The statements of a dump in SQL that concern settings → calls of the functions in `settings.sql`. Pure.

use std::collections::BTreeSet;

/// How `pg_dump` empties the search path.
const EMPTY_PATH: &[u8] = b"SELECT pg_catalog.set_config('search_path', '', false);";
const WIDEN_PATH: &[u8] = b" SELECT pg_temp.bko_widen_path();";

/// What the statements so far have told. Their `words` are in capitals, without texts and comments.
#[derive(Default)]
pub(super) struct Session {
    /// The roles that own something.
    owners: BTreeSet<String>,
    /// Whether the search path is ours, and none that the file has chosen.
    is_widened: bool,
}

fn unquoted(name: &str) -> &str {
    name.trim_start_matches('"')
}

impl Session {
    pub(super) fn note_owner(&mut self, words: &[&str]) {
        if let ["ALTER", .., "OWNER", "TO", role] = words {
            self.owners.insert(unquoted(role).into());
        }
    }

    /// Adds the statement to `out`, or what stands for it. Neither has more lines than it had.
    pub(super) fn pass(&mut self, words: &[&str], statement: &[u8], out: &mut Vec<u8>) {
        let changes_path = match *words {
            ["ALTER", "DATABASE", _, "SET" | "RESET", ..] => {
                out.extend(setting(statement, false));
                true
            }
            ["ALTER", "ROLE" | "USER", role, "SET" | "RESET", ..]
            | ["ALTER", "ROLE" | "USER", role, "IN", "DATABASE", _, "SET" | "RESET", ..] => {
                out.extend(setting(statement, self.owners.contains(unquoted(role))));
                true
            }
            ["SET" | "RESET", "SEARCH_PATH", ..] | ["SET", "SESSION" | "LOCAL", "SEARCH_PATH", ..] => {
                out.extend(statement);
                self.is_widened = false;
                false
            }
            ["SELECT", "PG_CATALOG", "SET_CONFIG", ..] | ["SELECT", "SET_CONFIG", ..] => {
                out.extend(statement);
                if contains(statement, b"'search_path'") {
                    self.is_widened = statement.ends_with(EMPTY_PATH);
                }
                true
            }
            _ => {
                out.extend(statement);
                words.starts_with(&["CREATE", "SCHEMA"])
            }
        };
        if changes_path && self.is_widened {
            out.extend(WIDEN_PATH);
        }
    }
}

fn contains(text: &[u8], part: &[u8]) -> bool {
    text.windows(part.len()).any(|window| window == part)
}

/// The call that gets the statement as text, between delimiters that it does not contain.
fn setting(statement: &[u8], is_owner: bool) -> Vec<u8> {
    let mut delimiters = (0..usize::MAX).map(|number| format!("$bko{number}$"));
    let delimiter = delimiters.find(|delimiter| !contains(statement, delimiter.as_bytes())).unwrap_or_default();
    let (start, end) = (format!("SELECT pg_temp.bko_set({delimiter}"), format!("{delimiter}, {is_owner});"));
    [start.as_bytes(), statement, end.as_bytes()].concat()
}
