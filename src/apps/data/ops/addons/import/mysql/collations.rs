//! Gives the database the default collation of a dump's source, so that routines and later tables can be compared with
//! the imported ones. Most dumps do not name it, and it is then taken to be that of most tables. Pure.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::bytes::Regex;

/// What `CHARACTER SET utf8mb4` means in MySQL 8. `start.sh` derives the same from the database's collation.
const AS_MYSQL_8: &str = "SET character_set_collations = \
    REGEXP_REPLACE(@@character_set_collations, 'utf8mb4=[^,]+', 'utf8mb4=utf8mb4_0900_ai_ci')";

struct Patterns {
    /// A statement whose options are of interest. The first group is set for a table, and the second for `CREATE`.
    statement: Regex,
    /// The collation and the character set among the options of a database.
    of_database: [Regex; 2],
    /// The collation and the character set among the options of a table. A column's have no equals sign.
    of_table: [Regex; 2],
    of_mysql_8: Regex,
}

#[expect(clippy::unwrap_used, reason = "the patterns are constant")]
static PATTERNS: LazyLock<Patterns> = LazyLock::new(|| {
    let pattern = |text: &str| Regex::new(&format!("(?is-u){text}")).unwrap();
    let options = |sign: &str| {
        ["COLLATE", r"(?:CHARSET|CHARACTER\s+SET)"].map(|option| pattern(&format!(r"\b{option}\b\s*{sign}\s*(\w+)")))
    };
    Patterns {
        statement: pattern(r"^\s*(?:/\*M?!\d+\s*)?(?:(CREATE\s+TABLE)|(?:(CREATE)|ALTER)\s+(?:DATABASE|SCHEMA))\b"),
        of_database: options("=?"),
        of_table: options("="),
        of_mysql_8: pattern(r"\butf8mb4_0900_"),
    }
});

#[derive(Default)]
pub(super) struct Collations {
    /// Whether the dump itself has given the database's default.
    is_declared: bool,
    is_of_mysql_8: bool,
    /// How many tables have each option, such as `COLLATE utf8mb4_bin`.
    tables: BTreeMap<String, usize>,
    /// The option of most tables.
    leader: String,
}

impl Collations {
    /// The statements to run before one whose texts, names and comments are blanked out in `code`.
    pub(super) fn before(&mut self, code: &[u8]) -> Vec<String> {
        let Some(statement) = PATTERNS.statement.captures(code) else { return Vec::new() };
        let mut statements = Vec::new();
        if !self.is_of_mysql_8 && PATTERNS.of_mysql_8.is_match(code) {
            self.is_of_mysql_8 = true;
            statements.push(AS_MYSQL_8.to_owned());
        }
        let default = if statement.get(1).is_some() {
            option(&PATTERNS.of_table, code).and_then(|option| self.count(option))
        } else {
            let declared = option(&PATTERNS.of_database, code);
            self.is_declared |= declared.is_some();
            // `CREATE DATABASE` is left out, while `ALTER DATABASE` runs itself.
            declared.filter(|_| statement.get(2).is_some())
        };
        statements.extend(default.map(|option| format!("ALTER DATABASE {option}")));
        statements
    }

    /// Counts a table. Returns its option if that becomes the database's default.
    fn count(&mut self, option: String) -> Option<String> {
        let most = self.tables.get(&self.leader).copied().unwrap_or_default();
        let count = self.tables.entry(option.clone()).or_default();
        *count += 1;
        if self.is_declared || *count <= most || option == self.leader {
            return None;
        }
        self.leader.clone_from(&option);
        Some(option)
    }
}

/// The collation that a statement names, or else its character set.
fn option(patterns: &[Regex; 2], code: &[u8]) -> Option<String> {
    patterns.iter().zip(["COLLATE", "CHARACTER SET"]).find_map(|(pattern, keyword)| {
        let name = pattern.captures(code)?.get(1)?;
        Some(format!("{keyword} {}", String::from_utf8_lossy(name.as_bytes()).to_ascii_lowercase()))
    })
}
