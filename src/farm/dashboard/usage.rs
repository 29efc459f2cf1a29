//! What each repository has used in each month, as JSON or CSV. IO: the history.

use axum::response::Response;
use bko_api::need::PLATFORM_VIEWER;
use bko_api::{Call, Download, Operation, Outcome};
use bko_base::printable;
use bko_farm_history_core::question::Question;
use bko_farm_history_core::usage::{Usage, UsageQuery, UsageRow};
use futures::stream;

use crate::backend::State;
use crate::{csv, download};

const HEAD: &str = "month,repo,project,builds,failed,build_minutes,succeeded_minutes,untimed_builds,saved_minutes,\
    cache_bytes,unmeasured_caches,partial\r\n";
/// The longest name that a repository can have.
const LONGEST_NAME: usize = 512;

/// Returns the usage by repository and month.
pub const GET_FARM_USAGE: Operation<UsageQuery, (), Usage> =
    Operation::get("/api/farm/usage", "getFarmUsage", PLATFORM_VIEWER)
        .summary("Shows build time, cache size and time saved by repository and month.");
pub(crate) const EXPORT_FARM_USAGE: Operation<UsageQuery, (), Download> =
    Operation::get("/api/farm/usage.csv", "exportFarmUsage", PLATFORM_VIEWER)
        .summary("Returns the usage by repository and month as CSV.");

pub(crate) async fn show(call: Call, query: UsageQuery) -> Outcome<Usage> {
    call.state::<State>()?.ask(Question::Usage(query)).await
}

pub(crate) async fn as_csv(call: Call, query: UsageQuery) -> Outcome<Response> {
    let text = show(call, query).await.map(|usage| usage_csv(&usage));
    download::answer(csv::MEDIA, "usage.csv", stream::iter([text])).await
}

/// The rows as CSV by RFC 4180, with a header. No cell is a spreadsheet's formula or controls a terminal.
pub fn usage_csv(usage: &Usage) -> String {
    usage.rows.iter().fold(HEAD.to_owned(), |text, row| text + &line(row))
}

fn line(row: &UsageRow) -> String {
    let text = |text: &str| csv::cell(&printable::line(text, LONGEST_NAME));
    let minutes = |millis: i64| format!("{:.3}", millis as f64 / 60_000.0);
    let cells = [
        text(&row.month.to_string()),
        text(&row.repo),
        row.project.as_deref().map(text).unwrap_or_default(),
        row.builds.to_string(),
        row.failed.to_string(),
        minutes(row.build_ms),
        minutes(row.succeeded_ms),
        row.untimed_builds.to_string(),
        minutes(row.saved_ms),
        row.cache_bytes.map(|bytes| bytes.to_string()).unwrap_or_default(),
        row.unmeasured_caches.to_string(),
        row.is_partial.to_string(),
    ];
    cells.join(",") + "\r\n"
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_repository_stays_text_and_a_negative_saving_stays_a_number() {
        let row = json!({
            "month": "2026-03", "repo": "=cmd(\"a\",1)", "builds": 4, "failed": 2, "buildMs": 90_000,
            "succeededMs": 60_000, "untimedBuilds": 1, "savedMs": -30_000, "cacheBytes": 7, "isPartial": true,
            "unmeasuredCaches": 3,
        });
        let usage = json!({"since": "2026-03", "until": "2026-03", "rows": [row]});
        let usage: Usage = bko_base::json::from_value(&usage).unwrap();
        let want = "\"2026-03\",\"'=cmd(\"\"a\"\",1)\",,4,2,1.500,1.000,1,-0.500,7,3,true\r\n";
        assert_eq!(usage_csv(&usage), format!("{HEAD}{want}"));
    }
}
