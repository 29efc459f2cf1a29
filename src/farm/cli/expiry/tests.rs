//! The flags and the text of `expiry`.

use serde_json::json;

use super::*;

fn cache(key: &str, verdict: Verdict) -> Cache {
    let (repo, name) = (String::new(), String::new());
    Cache { key: key.to_owned(), repo, name, bytes: 1 << 30, last_used: None, unused_seconds: 0, verdict }
}

fn preview(caches: Vec<Cache>, in_force: bool) -> Preview {
    Preview {
        unused_for_seconds: Some(86_400),
        max_total_bytes: None,
        grace_seconds: 600,
        in_force,
        emptied: Vec::new(),
        unmatched_exemptions: Vec::new(),
        plan: Plan { caches, ..Plan::default() },
    }
}

#[test]
fn an_age_needs_a_unit_and_a_limit_is_at_least_an_hour() {
    assert!(age("14").unwrap_err().ends_with("such as 14d"));
    assert_eq!(age("5m"), Ok(Duration::from_secs(300)));
    assert!(age_limit("59m").unwrap_err().contains("m means minutes"));
    assert_eq!((age_limit("0s"), age_limit("1h")), (Ok(Duration::ZERO), Ok(SHORTEST_LIMIT)));
}

#[test]
fn installed_values_are_not_described_as_a_preview() {
    let [tried, installed] = [false, true].map(|in_force| preview(vec![cache("p1", Verdict::Unused)], in_force));
    assert!(text(&tried).contains("1 of 1 caches would be deleted") && notes(&tried).is_empty());
    assert!(text(&installed).contains("1 of 1 caches will be deleted"));
    assert!(notes(&installed).concat().contains("10m (expiry.grace)"));
}

#[test]
fn a_cache_that_is_being_deleted_is_counted_apart() {
    let mut found = preview(vec![cache("p1", Verdict::Deleting)], false);
    assert_eq!(summary(&found), "1 cache is being deleted, which frees 1.0 GiB");
    found.plan.caches.push(cache("p2", Verdict::Keep));
    assert!(summary(&found).contains("\n0 of 1 other caches would be deleted"));
}

#[test]
fn an_emptied_project_is_listed_with_its_cause_until_it_has_a_volume() {
    let (earlier, later) = ("2026-01-01T00:00:00Z", "2026-02-01T00:00:00Z");
    let projects = [("p1", later), ("p2", earlier), ("p3", later)].map(|(key, time)| {
        let metadata = json!({"name": key, "annotations": {discard::EMPTIED: time, RESET: earlier}});
        let spec = json!({"key": key, "repo": "github.com/acme/app", "arch": "amd64"});
        bko_base::json::from_value::<BuildProject>(&json!({"metadata": metadata, "spec": spec})).unwrap()
    });
    let mut found = preview(vec![cache("p3", Verdict::Keep)], true);
    found.emptied = emptied(&projects, &found.plan);
    let causes: Vec<_> = found.emptied.iter().map(|it| (it.key.as_str(), it.cause)).collect();
    assert_eq!(causes, [("p2", "reset"), ("p1", "expiry")]);
    assert!(text(&found).contains(later));
    assert_eq!(serde_json::to_value(&found).unwrap()["emptied"][1]["emptiedAt"], later);
}
