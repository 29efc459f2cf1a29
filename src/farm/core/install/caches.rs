//! Caches of the projects that there are: those that are nearly full, and
//! those whose volume has less than they ask for. Pure.

use bko_core::preflight::Finding;

use super::check;
use crate::api::BuildProject;
use crate::build::room::size;
use crate::key::ProjectKey;
use crate::status::DEGRADED;

/// The usage, in percent, from which a cache is reported. The companion prunes from 93%, so such a
/// cache has nothing left to prune.
const NEARLY_FULL: i64 = 97;

/// How many caches of each finding are listed by name.
const NAMED: usize = 3;

/// What is found of the caches in a namespace.
pub fn findings(projects: &[BuildProject], namespace: &str) -> Vec<Finding> {
    let full: Vec<_> = projects.iter().filter_map(nearly_full).collect();
    let small: Vec<_> = projects.iter().filter_map(not_grown).collect();
    let mut found = Vec::new();
    if let Some((pod, _)) = full.first() {
        let hint = format!(
            "drop what no build uses: `kubectl -n {namespace} exec {pod} -c buildkitd -- buildctl prune --all`"
        );
        let told = full.iter().map(|(_, told)| told.as_str());
        found.push(check::CACHES.warn(list("nearly full", told, full.len()), hint));
    }
    if !small.is_empty() {
        let hint = "ask for what the volume has, or delete project and claim, and with them the cache";
        found.push(check::CACHES.warn(list("smaller than asked for", small.iter().copied(), small.len()), hint));
    }
    if found.is_empty() && !projects.is_empty() {
        found.push(check::CACHES.ok(format!("{} projects have room in their caches", projects.len())));
    }
    found
}

fn list<'a>(what: &str, told: impl Iterator<Item = &'a str>, count: usize) -> String {
    let mut lines: Vec<_> = told.take(NAMED).collect();
    let more = format!("and {} more", count.saturating_sub(NAMED));
    if count > NAMED {
        lines.push(&more);
    }
    format!("{what}: {}", lines.join("\n"))
}

/// The pod of a daemon whose cache is nearly full, and how full.
fn nearly_full(project: &BuildProject) -> Option<(String, String)> {
    let room = project.status.as_ref()?.cache?;
    let key = project.spec.key.parse::<ProjectKey>().ok()?;
    let is_full = room.bytes_total > 0 && room.bytes_used >= room.bytes_total / 100 * NEARLY_FULL;
    let bytes = |bytes: i64| size(u64::try_from(bytes).unwrap_or(0));
    let told = format!("project \"{key}\": {} of {} are used", bytes(room.bytes_used), bytes(room.bytes_total));
    is_full.then(|| (format!("{}-0", key.daemon()), told))
}

fn not_grown(project: &BuildProject) -> Option<&str> {
    let conditions = &project.status.as_ref()?.conditions;
    let told = |reason: &str| reason == "VolumeNotGrown";
    let found = conditions.iter().find(|c| c.type_ == DEGRADED && c.status == "True" && told(&c.reason))?;
    Some(&found.message)
}

#[cfg(test)]
mod tests {
    use bko_core::preflight::CheckStatus;
    use serde_json::{Value, json};

    use super::*;

    fn project(key: &str, used: i64, conditions: Value) -> BuildProject {
        serde_json::from_value(json!({
            "apiVersion": "buildkit-operator.socialgouv.github.io/v1alpha1", "kind": "BuildProject",
            "metadata": {"name": key}, "spec": {"key": key, "repo": "r", "arch": "amd64"},
            "status": {"cache": {"bytesUsed": used << 30, "bytesTotal": 100_i64 << 30}, "conditions": conditions},
        }))
        .unwrap()
    }

    #[test]
    fn a_cache_without_room_is_told_with_what_frees() {
        let found = |projects: &[BuildProject]| findings(projects, "builds");
        assert_eq!(found(&[]), []);
        let fine = found(&[project("pa", 96, json!([]))]);
        assert_eq!((fine.len(), fine[0].verdict), (1, CheckStatus::Ok));
        let full: Vec<_> = ["pa", "pb", "pc", "pd"].map(|key| project(key, 98, json!([]))).into();
        let full = found(&full);
        assert_eq!((full.len(), full[0].verdict), (1, CheckStatus::Warn));
        assert!(
            full[0].message.contains("project \"pa\": 98.0 GiB of 100.0 GiB") && full[0].message.contains("and 1 more")
        );
        assert!(full[0].hint.as_ref().unwrap().contains("kubectl -n builds exec buildkitd-pa-0"), "{full:?}");
        let condition = json!([{"type": "Degraded", "status": "True", "reason": "VolumeNotGrown", "message": "asks for more",
            "lastTransitionTime": "2026-01-01T00:00:00Z"}]);
        let small = found(&[project("pa", 10, condition)]);
        assert!(small[0].verdict == CheckStatus::Warn && small[0].message.ends_with("asks for more"), "{small:?}");
    }
}
