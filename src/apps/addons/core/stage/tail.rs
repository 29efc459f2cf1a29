//! The last lines of a container that has failed, without config vars and without the values that PostgreSQL quotes.

use bko_apps_core::api::Release;
use bko_apps_core::reconcile::clean_log;
use k8s_openapi::api::core::v1::Pod;

use super::context::{Stage, Step};

const LINES: usize = 20;
const BYTES: usize = 2000;
/// What comes before a value in the errors of PostgreSQL, as drivers print them, in small letters.
const MARKS: [&str; 11] = [
    "detail:",
    "\"detail\"",
    "detail=",
    "key (",
    "failing row contains",
    "context:",
    "json data",
    ": \"",
    ": \\\"",
    "value \"",
    "value \\\"",
];

/// There is none if it is not known what to hide.
pub(super) fn of(stage: &Stage<'_>, release: &Release, pod: &Pod) -> Step<Option<String>> {
    let Some(environment) = stage.observed.project.secret(&release.spec.env_secret) else { return Ok(None) };
    let text = without_rows(&clean_log(environment, &stage.password(), stage.log(pod)?));
    let lines = Vec::from_iter(text.trim_end().lines());
    let text = lines[lines.len().saturating_sub(LINES)..].join("\n");
    let tail = &text[text.ceil_char_boundary(text.len().saturating_sub(BYTES))..];
    Ok((!tail.is_empty()).then(|| tail.to_owned()))
}

/// Cuts each line where a value may begin. A value may go on in further lines, until its bracket or quote is closed.
pub(super) fn without_rows(text: &str) -> String {
    let (mut kept, mut hidden) = (Vec::new(), String::new());
    for line in text.lines() {
        if line.contains("PL/pgSQL function") && line.contains("at RAISE") {
            cut_raised(&mut kept);
        }
        let count = |sign: char| hidden.matches(sign).count();
        if count('(') > count(')') || count('"') % 2 == 1 {
            hidden.push_str(line);
            continue;
        }
        let small = line.to_ascii_lowercase();
        let start =
            MARKS.iter().filter_map(|mark| Some(small.find(mark)? + mark.find([':', '"', '(']).unwrap_or(0))).min();
        hidden = start.map_or("", |at| &line[at..]).to_owned();
        kept.push(start.map_or_else(|| line.to_owned(), |at| format!("{} […]", line[..at].trim_end())));
    }
    kept.join("\n")
}

/// The message of a `RAISE` may hold any value, and so may its hint. Only the line after them tells what they are.
fn cut_raised(kept: &mut [String]) {
    for line in kept.iter_mut().rev() {
        let is_message = !line.starts_with("DETAIL") && !line.starts_with("HINT");
        if let Some((kind, _)) = line.split_once(": ") {
            *line = format!("{kind} […]");
        }
        if is_message {
            break;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::without_rows;

    #[test]
    fn the_values_that_postgresql_quotes_are_left_out() {
        let index = "IntegrityError: could not create unique index \"users_email\"";
        for (text, want) in [
            (
                format!("{index}\nDETAIL:  Key (email)=(canary) is duplicated.\nbye"),
                format!("{index}\nDETAIL […]\nbye"),
            ),
            ("DETAIL:  Failing row contains (1, two\ncanary, null).\nbye".into(), "DETAIL […]\nbye".into()),
            (
                "invalid input syntax for type integer: \"a\ncanary\"".into(),
                "invalid input syntax for type integer […]".into(),
            ),
            ("ERROR:  value \"canary\" is out of range".into(), "ERROR:  value […]".into()),
            ("  detail: 'Key (é)=(canary) already exists.',".into(), "  detail […]".into()),
            ("pq: duplicate; Key (id)=(canary)".into(), "pq: duplicate; Key […]".into()),
            (
                "UPDATE 3\nERROR:  bad weight for canary\nHINT:  ask canary\nCONTEXT:  PL/pgSQL function f() line 1 at RAISE".into(),
                "UPDATE 3\nERROR […]\nHINT […]\nCONTEXT […]".into(),
            ),
            ("CONTEXT:  COPY users, line 1: canary".into(), "CONTEXT […]".into()),
            ("  File \"manage.py\", line 1 (x\nbye".into(), "  File \"manage.py\", line 1 (x\nbye".into()),
        ] {
            assert_eq!(without_rows(&text), want);
        }
    }
}
