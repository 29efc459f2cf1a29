//! A problem of the API in words for somebody who sees only pages. Pure.

use bko_api::Problem;

/// How axum begins to tell of a query that is not of its type.
const BAD_QUERY: &str = "Failed to deserialize query string: ";
/// Between the clauses of a hint.
const SEPARATORS: [&str; 4] = ["; ", ". ", ", or ", ", and "];

pub(crate) fn for_people(problem: Problem) -> Problem {
    match problem.error.strip_prefix(BAD_QUERY) {
        Some(said) => {
            Problem::new(problem.reason, bad_query(said)).hint("correct the parameter, or remove it from the URL")
        }
        None => Problem { hint: problem.hint.as_deref().and_then(advice), ..problem },
    }
}

/// The clauses of a hint that help somebody in a browser, if there are any.
pub(crate) fn advice(hint: &str) -> Option<String> {
    let (mut kept, mut rest, mut before) = (String::new(), hint, "");
    while !rest.is_empty() {
        let next = SEPARATORS.into_iter().filter_map(|separator| Some((rest.find(separator)?, separator))).min();
        let (end, separator) = next.unwrap_or((rest.len(), ""));
        // As in "do it with `a command`, or with a setting", whose second clause cannot stand alone.
        let is_fragment = kept.is_empty() && before == ", or " && rest.starts_with("with ");
        if suits_a_page(&rest[..end]) && !is_fragment {
            kept.push_str(if kept.is_empty() { "" } else { before });
            kept.push_str(&rest[..end]);
        }
        (rest, before) = (&rest[end + separator.len()..], separator);
    }
    (!kept.is_empty()).then_some(kept)
}

/// A command stays only if it is for somebody else, or changes the installation, which no page can do.
fn suits_a_page(clause: &str) -> bool {
    let is_for_others = clause.starts_with("ask ") || clause.starts_with("an administrator ");
    let has_flag = clause.split([' ', '`', '(']).any(|word| word.starts_with("--"));
    let has_command = ["bko-install ", "kubectl ", "/api/", "in the API"].into_iter().any(|it| clause.contains(it));
    is_for_others || clause.contains("`bko-install cluster init") || !(has_flag || has_command)
}

fn bad_query(said: &str) -> String {
    if let Some(name) = said.strip_prefix("missing field ") {
        return format!("the URL is missing {name}");
    }
    let Some((name, why)) = said.split_once(": ") else { return "the URL cannot be parsed".into() };
    let fault = match why.rsplit_once(", expected ") {
        Some((_, choices)) if why.starts_with("unknown variant") => format!("must be {choices}"),
        _ if why.starts_with("invalid digit") => "must be a whole number, such as 3".into(),
        _ if why.starts_with("number too") => "is out of range".into(),
        _ if why.contains("`true` or `false`") => "must be `true` or `false`".into(),
        _ => "cannot be read".into(),
    };
    format!("`{name}` in the URL {fault}")
}

#[cfg(test)]
mod tests {
    use axum::extract::Query;
    use bko_api::Reason;
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    enum Colour {
        Red,
        Blue,
    }

    #[derive(Debug, Deserialize)]
    #[expect(dead_code, reason = "it is only refused")]
    struct Asked {
        hours: u8,
        colour: Option<Colour>,
        all: Option<bool>,
    }

    #[test]
    fn a_bad_query_is_told_by_the_name_of_its_parameter() {
        for (query, want) in [
            ("hours=abc", "`hours` in the URL must be a whole number, such as 3"),
            ("hours=999", "`hours` in the URL is out of range"),
            ("colour=x", "`colour` in the URL must be `Red` or `Blue`"),
            ("all=x", "`all` in the URL must be `true` or `false`"),
            ("all=true", "the URL is missing `hours`"),
        ] {
            let refusal = Query::<Asked>::try_from_uri(&format!("/?{query}").parse().unwrap()).unwrap_err();
            assert_eq!(for_people(Problem::new(Reason::Invalid, refusal.body_text())).error, want);
        }
    }

    #[test]
    fn a_hint_loses_its_clauses_about_flags_and_commands() {
        for (hint, want) in [
            ("see `bko-install app info`", None),
            ("resize it with `bko-install app resize`, or with size in shpyrd.yaml", None),
            ("pass --delete-data, or change the policy", Some("change the policy")),
            ("give one another prefix. To switch, pass --replace db", Some("give one another prefix")),
            ("wait; see `kubectl get pods`; then try again", Some("wait; then try again")),
        ] {
            assert_eq!(advice(hint).as_deref(), want);
        }
        for whole in [
            "nothing was deleted; choose a name such as a--b, and try again",
            "ask an admin to run `bko-install app access public`",
            "upgrade the installation with `bko-install cluster init`",
        ] {
            assert_eq!(advice(whole).as_deref(), Some(whole));
        }
    }

    #[test]
    fn a_hint_for_programs_is_left_out() {
        let hint = |hint: &str| for_people(Problem::new(Reason::NotFound, "it is gone").hint(hint)).hint;
        assert_eq!([hint("GET /api/things lists them"), hint("try again")], [None, Some("try again".into())]);
    }
}
