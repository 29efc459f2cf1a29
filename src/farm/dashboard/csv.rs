//! Builds as CSV, by RFC 4180. Pure.

use bko_farm_history_core::answer::BuildRow;

pub(crate) const MEDIA: &str = "text/csv; charset=utf-8";

pub(crate) const HEAD: &str = "id,project,repo,name,status,started,branch,commit,target,provider,subject,error,\
    duration_ms,waited_ms,steps,hit_percent,saved_ms,coverage_percent\r\n";

/// Numbers are ours, so a negative one stays a number.
pub(crate) fn line(row: &BuildRow) -> String {
    let (status, started) = (row.status.as_str().to_owned(), row.started.to_string());
    let (provider, subject) = row.by.as_ref().map(|by| (&by.provider, &by.subject)).unzip();
    let always = [&row.id, &row.key, &row.repo, &row.name, &status, &started].map(Some);
    let known = [row.branch.as_ref(), row.commit.as_ref(), row.target.as_ref(), provider, subject, row.error.as_ref()];
    let texts = always.into_iter().chain(known).map(|text| text.map(|text| cell(text)));
    let numbers =
        [row.duration_ms, row.waited_ms, Some(row.steps.into()), row.hit_percent, row.saved_ms, row.coverage_percent];
    let cells = texts.chain(numbers.map(|number| number.map(|number| number.to_string())));
    Vec::from_iter(cells.map(Option::unwrap_or_default)).join(",") + "\r\n"
}

/// A spreadsheet would run what looks like a formula, so that gets an apostrophe. Some trim a cell first.
pub(crate) fn cell(text: &str) -> String {
    let is_formula = text.starts_with(['\t', '\r', '\n']) || text.trim_start().starts_with(['=', '+', '-', '@']);
    format!("\"{}{}\"", if is_formula { "'" } else { "" }, text.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixture::row;

    #[test]
    fn no_text_becomes_a_formula_or_leaves_its_cell() {
        for text in ["=cmd()", "+1", "-1", "@SUM(A1)", "\tx", "\rx", " =1"] {
            assert_eq!(cell(text), format!("\"'{text}\""));
        }
        assert_eq!(cell("a\",=1\r\nb"), "\"a\"\",=1\r\nb\"");
    }

    #[test]
    fn each_value_stands_under_its_name() {
        let line = line(&row(json!({"branch": "=cmd()", "savedMs": -120, "by": {"provider": "github"}})));
        let (names, cells) = (HEAD.trim_end().split(','), line.strip_suffix("\r\n").unwrap().split(','));
        assert_eq!(names.clone().count(), cells.clone().count());
        let of = |wanted| names.clone().zip(cells.clone()).find(|(name, _)| *name == wanted).unwrap().1;
        let found = ["branch", "saved_ms", "provider", "commit", "status", "steps"].map(of);
        assert_eq!(found, ["\"'=cmd()\"", "-120", "\"github\"", "", "\"running\"", "5"]);
    }
}
