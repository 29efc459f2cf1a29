//! The usage as a table for people, and notes on what its figures lack. Pure.

use bko_base::quantity::size;
use bko_base::table::plain;
use bko_farm_history_core::usage::{Usage, UsageRow};

const HEADS: [&str; 7] = ["MONTH", "REPOSITORY", "BUILDS", "FAILED", "BUILD MINUTES", "SAVED MINUTES", "CACHE"];

/// A month with several repositories ends with their total.
pub(super) fn table(usage: &Usage) -> String {
    if usage.rows.is_empty() {
        return format!("no matching builds from {} to {}", usage.since, usage.until);
    }
    let mut lines = Vec::new();
    for rows in usage.rows.chunk_by(|a, b| a.month == b.month) {
        lines.extend(rows.iter().map(cells));
        if rows.len() > 1 {
            lines.extend(rows.iter().cloned().reduce(total).as_ref().map(cells));
        }
    }
    plain(HEADS, lines)
}

fn total(sum: UsageRow, row: UsageRow) -> UsageRow {
    UsageRow {
        repo: "(total)".to_owned(),
        project: None,
        builds: sum.builds.saturating_add(row.builds),
        failed: sum.failed.saturating_add(row.failed),
        build_ms: sum.build_ms.saturating_add(row.build_ms),
        succeeded_ms: sum.succeeded_ms.saturating_add(row.succeeded_ms),
        untimed_builds: sum.untimed_builds.saturating_add(row.untimed_builds),
        saved_ms: sum.saved_ms.saturating_add(row.saved_ms),
        cache_bytes: sum.cache_bytes.into_iter().chain(row.cache_bytes).reduce(u64::saturating_add),
        unmeasured_caches: sum.unmeasured_caches.saturating_add(row.unmeasured_caches),
        ..sum
    }
}

fn cells(row: &UsageRow) -> [String; 7] {
    let minutes = |millis: i64| format!("{:.1}", millis as f64 / 60_000.0);
    let cache = |bytes: u64| size(bytes) + if row.unmeasured_caches > 0 { "+" } else { "" };
    [
        format!("{}{}", row.month, if row.is_partial { "*" } else { "" }),
        row.project.as_ref().map_or_else(|| row.repo.clone(), |key| format!("(project {key})")),
        row.builds.to_string(),
        row.failed.to_string(),
        minutes(row.build_ms) + if row.untimed_builds > 0 { "+" } else { "" },
        minutes(row.saved_ms),
        row.cache_bytes.map_or_else(|| "-".to_owned(), cache),
    ]
}

/// One sentence for each way in which these figures are incomplete.
pub(super) fn notes(usage: &Usage) -> Vec<String> {
    let mut notes = Vec::new();
    // Dates and months sort as their texts do.
    if let Some(day) = usage.history_begins.filter(|day| day.to_string() > format!("{}-01", usage.since)) {
        let has_partial = usage.rows.iter().any(|row| row.is_partial);
        let consequence = if has_partial { ", so that month is partial (*)" } else { "" };
        notes.push(format!("the history has nothing before {day}{consequence}"));
    }
    let untimed = usage.rows.iter().map(|row| row.untimed_builds).fold(0, i64::saturating_add);
    if untimed > 0 {
        notes.push(format!(
            "the build minutes (+) lack {untimed} of the builds: lost builds have no duration, and that of a failed \
             or canceled build is kept only as long as the build"
        ));
    }
    if usage.rows.iter().any(|row| row.project.is_some()) {
        notes.push("a project is shown by its key where the history does not know its repository".to_owned());
    }
    let unmeasured = usage.rows.iter().map(|row| row.unmeasured_caches).fold(0, i64::saturating_add);
    if unmeasured > 0 {
        notes.push(format!(
            "the cache sizes (+ or -) lack {unmeasured} of the caches: a cache is measured while its daemon runs \
             without a build"
        ));
    }
    notes
}

/// Advice for a `--repo` that matched nothing and seems to lack its host.
pub(super) fn repo_note(usage: &Usage, repo: Option<&str>) -> Option<String> {
    let lacks_host = !repo?.split('/').next()?.contains(['.', ':']);
    let note = "--repo needs the repository's full name with its host, such as github.com/acme/shop; \
        `bko-install usage` without --repo lists the names";
    (usage.rows.is_empty() && lacks_host).then(|| note.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn usage_of(begins: &str, rows: &[Value]) -> Usage {
        let usage = json!({"since": "2026-02", "until": "2026-03", "historyBegins": begins, "rows": rows});
        bko_base::json::from_value(&usage).unwrap()
    }

    fn row(month: &str) -> Value {
        json!({
            "month": month, "repo": "acme/shop", "builds": 3, "failed": 1, "buildMs": 90_000, "succeededMs": 60_000,
            "untimedBuilds": 0, "savedMs": 120_000, "unmeasuredCaches": 0, "isPartial": false,
        })
    }

    #[test]
    fn what_retention_has_cut_is_marked_and_explained() {
        let (mut cut, mut removed, mut cached) = (row("2026-02"), row("2026-03"), row("2026-03"));
        cut["isPartial"] = json!(true);
        cached["cacheBytes"] = json!(512);
        removed["project"] = json!("p1");
        removed["untimedBuilds"] = json!(1);
        removed["unmeasuredCaches"] = json!(2);
        let usage = usage_of("2026-02-10", &[cut, cached, removed]);
        let shown = table(&usage);
        let lines = shown.lines().skip(1).map(|line| Vec::from_iter(line.split_whitespace()).join(" "));
        let want = [
            "2026-02* acme/shop 3 1 1.5 2.0 -",
            "2026-03 acme/shop 3 1 1.5 2.0 512 B",
            "2026-03 (project p1) 3 1 1.5+ 2.0 -",
            "2026-03 (total) 6 2 3.0+ 4.0 512 B+",
        ];
        assert_eq!(Vec::from_iter(lines), want);
        let notes = notes(&usage);
        assert_eq!(notes.len(), 4, "{notes:?}");
        assert!(notes[0].contains("before 2026-02-10") && notes[1].contains("lack 1 of"), "{notes:?}");
        assert!(notes[3].contains("lack 2 of the caches"), "{notes:?}");
    }

    #[test]
    fn a_name_without_a_host_that_matches_nothing_gets_advice() {
        let (empty, found) = (usage_of("2026-02-01", &[]), usage_of("2026-02-01", &[row("2026-02")]));
        assert!(repo_note(&empty, Some("acme/shop")).unwrap().contains("github.com/acme/shop"));
        assert_eq!(repo_note(&empty, Some("github.com/acme/shop")), None);
        assert_eq!(repo_note(&empty, None), None);
        assert_eq!(repo_note(&found, Some("acme/shop")), None);
    }

    #[test]
    fn complete_months_need_no_note_and_months_before_the_history_do() {
        assert!(notes(&usage_of("2026-02-01", &[row("2026-02")])).is_empty());
        let empty = usage_of("2026-05-02", &[]);
        assert_eq!(table(&empty), "no matching builds from 2026-02 to 2026-03");
        assert_eq!(notes(&empty), ["the history has nothing before 2026-05-02"]);
    }
}
