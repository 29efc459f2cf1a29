//! What becomes of one statement of a dump: it is kept, changed, left out or refused. Pure.

use std::ops::Range;
use std::sync::LazyLock;

use bko_base::printable;
use regex::bytes::Regex;

struct Patterns {
    /// Rows, in which nothing is changed.
    rows: Regex,
    /// What concerns the source's replication, or the name of its database.
    left_out: Regex,
    /// The statement that names the database of the next ones.
    chosen_database: Regex,
    /// The name in the statements with which a dump changes the default collation for a routine.
    altered_database: Regex,
    definer: Regex,
    /// A comment that MySQL 8 runs, and that MariaDB would skip without a word.
    of_mysql_8: Regex,
}

#[expect(clippy::unwrap_used, reason = "the patterns are constant")]
static PATTERNS: LazyLock<Patterns> = LazyLock::new(|| {
    let pattern = |text: &str| Regex::new(&format!("(?is-u){text}")).unwrap();
    let (start, name) = (r"^\s*(?:/\*M?!\d+\s*)?", r#"(?:`_*`|'_*'|"_*")+|[\w.%$-]+"#);
    let replication = r"SET\s+(?:@@)?(?:GLOBAL|SESSION)?[.\s]*(?:GTID_PURGED|GTID_SLAVE_POS|SQL_LOG_BIN)\b";
    let others = r"CHANGE\s+(?:MASTER|REPLICATION)\b|(?:CREATE|DROP)\s+(?:DATABASE|SCHEMA)\b";
    Patterns {
        rows: pattern(r"^\s*(?:INSERT|REPLACE)\b"),
        left_out: pattern(&format!("{start}(?:{replication}|{others})")),
        chosen_database: pattern(&format!(r"{start}USE\b\s*({name})")),
        altered_database: pattern(&format!(r"{start}ALTER\s+DATABASE\s+((?:`_*`)+)")),
        definer: pattern(&format!(r"\bDEFINER\s*=\s*(?:{name})\s*@\s*(?:{name})")),
        of_mysql_8: pattern(r"/\*!8\d{4}\s*(.*?)\s*\*/"),
    }
});

#[derive(Default)]
pub(super) struct Rules {
    /// The database that the dump has chosen.
    database: Option<String>,
}

impl Rules {
    /// Writes what stands for a statement, and returns whether that needs a delimiter. `code` is the statement with its
    /// texts, names and comments blanked out.
    pub(super) fn apply(&mut self, statement: &[u8], code: &[u8], out: &mut Vec<u8>) -> Result<bool, String> {
        let chosen = PATTERNS.chosen_database.captures(code).and_then(|found| found.get(1));
        if let Some(found) = chosen {
            let name = printable::line(String::from_utf8_lossy(&statement[found.range()]).trim_matches('`'), 64);
            if let Some(first) = self.database.replace(name.clone()).filter(|first| *first != name) {
                return Err(format!("the dump has the databases {first} and {name}; dump only one for each add-on"));
            }
        }
        if chosen.is_some() || PATTERNS.left_out.is_match(code) {
            out.extend(statement.iter().filter(|&&byte| byte == b'\n'));
            return Ok(false);
        }
        let edits = if PATTERNS.rows.is_match(code) { Vec::new() } else { edits(statement, code)? };
        let mut copied = 0;
        for (range, text) in edits {
            out.extend(&statement[copied..range.start]);
            out.extend(text.as_bytes());
            copied = range.end;
        }
        out.extend(&statement[copied..]);
        Ok(true)
    }
}

/// The parts of a statement to replace, in their order. None overlaps another.
fn edits(statement: &[u8], code: &[u8]) -> Result<Vec<(Range<usize>, String)>, String> {
    // Without a definer, an object belongs to the user who loads it.
    let altered = PATTERNS.altered_database.captures(code).and_then(|found| found.get(1));
    let removed = PATTERNS.definer.find_iter(code).chain(altered);
    let mut edits = Vec::from_iter(removed.map(|found| (found.range(), String::new())));
    for found in PATTERNS.of_mysql_8.captures_iter(code) {
        let (Some(whole), Some(clause)) = (found.get(0), found.get(1)) else { continue };
        let replacement = match &statement[whole.range()] {
            b"/*!80023 INVISIBLE */" => "INVISIBLE",
            b"/*!80000 INVISIBLE */" => "IGNORED",
            b"/*!80016 ENCRYPTION='N' */" => "",
            _ => {
                let clause = printable::line(&String::from_utf8_lossy(&statement[clause.range()]), 80);
                return Err(format!("MariaDB does not have MySQL's `{clause}`; remove it from the dump"));
            }
        };
        edits.push((whole.range(), replacement.into()));
    }
    edits.sort_by_key(|(range, _)| range.start);
    edits.dedup_by(|later, earlier| later.0.start < earlier.0.end);
    Ok(edits)
}
