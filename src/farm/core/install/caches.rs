//! Caches of the projects that there are: those that are nearly full, and
//! those whose volume has less than they ask for. Pure.

use bko_base::quantity::size;
use bko_core::preflight::Finding;

use super::check;
use crate::api::BuildProject;
use crate::key::ProjectKey;
use crate::names::BUILDS_NAMESPACE;
use crate::provisioner::project::CacheRoom;
use crate::status::DEGRADED;

/// The usage, in percent, from which a cache is reported. The companion prunes from 93%, so such a
/// cache has nothing left to prune.
const NEARLY_FULL: u64 = 97;

/// How many caches of each finding are listed by name.
const NAMED: usize = 3;

/// What is found of the caches in a namespace.
pub fn findings(projects: &[BuildProject], namespace: &str) -> Vec<Finding> {
    let full: Vec<_> = projects.iter().filter_map(nearly_full).collect();
    let small: Vec<_> = projects.iter().filter_map(not_grown).collect();
    let mut found = Vec::new();
    if let Some((key, _)) = full.first() {
        let hint = format!("empty the cache: {}", prune(key, namespace));
        let told = full.iter().map(|(_, told)| told.as_str());
        found.push(check::CACHES.warn(list("nearly full", told, full.len()), hint));
    }
    if !small.is_empty() {
        let hint = "set allowVolumeExpansion in the StorageClass, or set cacheVolumeGi to the volume's current size";
        found.push(check::CACHES.warn(list("smaller than requested", small.iter().copied(), small.len()), hint));
    }
    if found.is_empty() && !projects.is_empty() {
        found.push(check::CACHES.ok(format!("every project's cache has free space ({} checked)", projects.len())));
    }
    found
}

/// The warning of `ps` about a cache; nothing while it has room.
pub fn warning(key: &ProjectKey, room: CacheRoom, namespace: &str) -> Option<String> {
    let usage = usage_if_full(key, room)?;
    Some(format!("a cache is nearly full: {usage}; in a cluster, free it with {}", prune(key, namespace)))
}

/// Adds a full cache to the reason why its daemon does not serve. The command comes first, because
/// a header cuts a long text.
pub fn explain(reason: String, key: &ProjectKey, room: Option<CacheRoom>, namespace: &str) -> String {
    match room.and_then(|room| usage_if_full(key, room)) {
        Some(_) => format!("cache nearly full: raise cacheVolumeGi or run {}; {reason}", prune(key, namespace)),
        None => reason,
    }
}

fn prune(key: &ProjectKey, namespace: &str) -> String {
    if namespace == BUILDS_NAMESPACE {
        format!("`bko-install prune --cluster {key}`")
    } else {
        format!("`bko-install prune --namespace {namespace} {key}`")
    }
}

fn list<'a>(what: &str, told: impl Iterator<Item = &'a str>, count: usize) -> String {
    let mut lines: Vec<_> = told.take(NAMED).collect();
    let more = format!("and {} more", count.saturating_sub(NAMED));
    if count > NAMED {
        lines.push(&more);
    }
    format!("{what}: {}", lines.join("\n"))
}

/// The key of a project whose cache is nearly full, and how full.
fn nearly_full(project: &BuildProject) -> Option<(ProjectKey, String)> {
    let room = project.status.as_ref()?.cache?;
    let key = project.spec.key.parse::<ProjectKey>().ok()?;
    usage_if_full(&key, crate::project::room(room)).map(|usage| (key, usage))
}

fn usage_if_full(key: &ProjectKey, room: CacheRoom) -> Option<String> {
    let is_full = room.bytes_total > 0 && room.bytes_used >= room.bytes_total / 100 * NEARLY_FULL;
    let told = format!("project \"{key}\": {} of {} are used", size(room.bytes_used), size(room.bytes_total));
    is_full.then_some(told)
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
        bko_base::json::from_value(&json!({
            "apiVersion": "buildkit-operator.socialgouv.github.io/v1alpha1", "kind": "BuildProject",
            "metadata": {"name": key}, "spec": {"key": key, "repo": "r", "arch": "amd64"},
            "status": {"cache": {"bytesUsed": used << 30, "bytesTotal": 100_i64 << 30}, "conditions": conditions},
        }))
        .unwrap()
    }

    #[test]
    fn ps_and_a_failed_route_name_the_command_only_for_a_full_cache() {
        let key: ProjectKey = "pa".parse().unwrap();
        let command = "`bko-install prune --namespace builds pa`";
        for (bytes_used, bytes_total, full) in [(0, 0, false), (96, 100, false), (97, 100, true)] {
            let room = CacheRoom { bytes_used, bytes_total };
            assert_eq!(warning(&key, room, "builds").map(|text| text.ends_with(command)), full.then_some(true));
            let reason = explain("it exited".to_owned(), &key, Some(room), "builds");
            assert!(reason.ends_with("it exited") && reason.contains(command) == full, "{reason}");
        }
        assert_eq!(explain("it exited".to_owned(), &key, None, "builds"), "it exited");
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
        assert!(full[0].hint.as_ref().unwrap().contains("prune --namespace builds pa"), "{full:?}");
        let condition = json!([{"type": "Degraded", "status": "True", "reason": "VolumeNotGrown", "message": "asks for more",
            "lastTransitionTime": "2026-01-01T00:00:00Z"}]);
        let small = found(&[project("pa", 10, condition)]);
        assert!(small[0].verdict == CheckStatus::Warn && small[0].message.ends_with("asks for more"), "{small:?}");
    }
}
