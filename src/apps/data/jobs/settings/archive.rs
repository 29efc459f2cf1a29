//! The settings that an archive of `pg_dump` holds by itself, for a dump whose record has none. They lack those that
//! the role has in all databases.

use std::process::Command;

use anyhow::Context as _;

use super::{SEARCH_PATH, Scope, Setting, Settings, identifier};
use crate::job::Job;
use crate::load::contents;
use crate::program::Program;

impl Settings {
    pub(crate) fn of_archive(job: &Job<'_>) -> anyhow::Result<Self> {
        // With an empty list, only the statements for the database itself are left.
        let mut print = Command::new("pg_restore");
        print.args(["--create", "--use-list=/dev/null", "--file=-"]);
        let script = Program::output(&mut print, job.archive()?)?;
        let mut found = parse(&script).context("cannot parse the settings in the dump")?;
        found.has_own_schema = contents(job)?.contains(&format!(" SCHEMA - {} ", found.role));
        Ok(found)
    }
}

/// The settings of the database, and those of its owner in it.
fn parse(script: &str) -> Option<Settings> {
    let (mut found, mut rest) = (Settings::default(), script);
    while let Some((_, statement)) = rest.split_once("\nALTER ") {
        let all;
        (all, rest) = words(statement)?;
        let all = Vec::from_iter(all.iter().map(String::as_str));
        let (scope, name, values) = match all.as_slice() {
            ["DATABASE", _, "OWNER", "TO", owner] => {
                found.role = (*owner).into();
                continue;
            }
            ["DATABASE", _, "SET", name, "TO", values @ ..] => (Scope::Database, *name, values),
            ["ROLE", role, "IN", "DATABASE", _, "SET", name, "TO", values @ ..] if *role == found.role => {
                (Scope::RoleInDatabase, *name, values)
            }
            _ => continue,
        };
        let element = |value: &&str| if name == SEARCH_PATH { identifier(value) } else { (*value).into() };
        let value = Vec::from_iter(values.iter().map(element)).join(", ");
        found.settings.push(Setting { scope, name: name.into(), value });
    }
    Some(found)
}

/// The words, names and strings of one statement without their quotes, and what follows its semicolon.
fn words(text: &str) -> Option<(Vec<String>, &str)> {
    let (mut words, mut rest) = (Vec::new(), text);
    loop {
        rest = rest.trim_start_matches([' ', ',']);
        if let Some(after) = rest.strip_prefix(';') {
            return Some((words, after));
        }
        let (word, after) = if let Some(inner) = rest.strip_prefix("E'") {
            quoted(inner, "'").map(|(word, after)| (word.replace("\\\\", "\\"), after))?
        } else if rest.starts_with(['\'', '"']) {
            quoted(&rest[1..], &rest[..1])?
        } else {
            let (word, after) = rest.split_at(rest.find([' ', ',', ';'])?);
            (word.into(), after)
        };
        words.push(word);
        rest = after;
    }
}

/// The text up to a quote that is not doubled, and what follows that.
fn quoted<'a>(mut rest: &'a str, quote: &str) -> Option<(String, &'a str)> {
    let mut word = String::new();
    loop {
        let (part, after) = rest.split_once(quote)?;
        word.push_str(part);
        let Some(more) = after.strip_prefix(quote) else { return Some((word, after)) };
        word.push_str(quote);
        rest = more;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lists_quotes_and_line_breaks_are_read_and_other_roles_are_not() {
        let script = r#"
ALTER DATABASE "my; db" OWNER TO "Shop";
ALTER DATABASE "my; db" CONNECTION LIMIT = 50;
ALTER DATABASE "my; db" SET search_path TO '$user', 'a,"b', 'ext';
ALTER DATABASE "my; db" SET "app.note" TO E'a\\b''c;
ALTER d';
ALTER ROLE "Shop" IN DATABASE "my; db" SET "DateStyle" TO 'ISO, DMY';
ALTER ROLE clerk IN DATABASE "my; db" SET work_mem TO '5MB';
"#;
        let wanted = json!([
            {"scope": "database", "name": "search_path", "value": r#""$user", "a,""b", ext"#},
            {"scope": "database", "name": "app.note", "value": "a\\b'c;\nALTER d"},
            {"scope": "roleInDatabase", "name": "DateStyle", "value": "ISO, DMY"},
        ]);
        assert_eq!(json!(parse(script).unwrap().settings), wanted);
        assert!(parse("\nALTER DATABASE a SET b TO 'cut").is_none());
    }
}
