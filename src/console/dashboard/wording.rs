//! A problem of the API in words for somebody who sees only pages. Pure.

use bko_api::Problem;

/// How axum begins to tell of a query that is not of its type.
const BAD_QUERY: &str = "Failed to deserialize query string: ";

pub(crate) fn for_people(problem: Problem) -> Problem {
    match problem.error.strip_prefix(BAD_QUERY) {
        Some(said) => {
            Problem::new(problem.reason, bad_query(said)).hint("correct the parameter, or remove it from the URL")
        }
        None => Problem { hint: problem.hint.filter(|hint| !hint.starts_with("GET /api/")), ..problem },
    }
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
    fn a_hint_for_programs_is_left_out() {
        let hint = |hint: &str| for_people(Problem::new(Reason::NotFound, "it is gone").hint(hint)).hint;
        assert_eq!([hint("GET /api/things lists them"), hint("try again")], [None, Some("try again".into())]);
    }
}
