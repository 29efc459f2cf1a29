//! Redacts the log of a container that failed in a rehearsal, so that its last lines can go into the status.
//!
//! The container worked on a copy of real data, and PostgreSQL's errors quote rows. In: text such as `DETAIL:  Key
//! (email)=(a@example.com) is duplicated.` Out: `DETAIL […]`. Config vars are masked too. IO: none.

use bko_apps_core::api::Release;
use bko_apps_core::reconcile::clean_log;
use k8s_openapi::api::core::v1::Pod;

use super::planner::{Planner, StepResult};

const MAX_LINES: usize = 20;
const MAX_BYTES: usize = 2000;
/// The lowercase phrases that precede a value in PostgreSQL's errors, as drivers print them.
const VALUE_MARKERS: [&str; 11] = [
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

/// The redacted last lines of a pod's log. `None` if the log is empty, or if the Secret with the values to mask is
/// gone.
pub(super) fn read(planner: &Planner<'_>, release: &Release, pod: &Pod) -> StepResult<Option<String>> {
    let Some(environment) = planner.observed.project.secret(&release.spec.env_secret) else { return Ok(None) };
    let text = without_rows(&clean_log(environment, &planner.password(), planner.log(pod)?));
    let lines = Vec::from_iter(text.trim_end().lines());
    let text = lines[lines.len().saturating_sub(MAX_LINES)..].join("\n");
    let tail = &text[text.ceil_char_boundary(text.len().saturating_sub(MAX_BYTES))..];
    Ok((!tail.is_empty()).then(|| tail.to_owned()))
}

/// Cuts each line where a value may begin, and drops further lines until the value's bracket or quote is closed.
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
        let lowercase = line.to_ascii_lowercase();
        let position = |marker: &str| Some(lowercase.find(marker)? + marker.find([':', '"', '(']).unwrap_or(0));
        let start = VALUE_MARKERS.into_iter().filter_map(position).min();
        hidden = start.map_or("", |at| &line[at..]).to_owned();
        kept.push(start.map_or_else(|| line.to_owned(), |at| format!("{} […]", line[..at].trim_end())));
    }
    kept.join("\n")
}

/// Redacts the message, detail and hint of a `RAISE` at the end of `kept`. They may hold any value, and only the line
/// after them shows that they come from a `RAISE`.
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
