//! The kubelets' samples → how full the disks of a project are. Pure.

use std::collections::BTreeMap;

use bko_apps_core::disk::Report;

use crate::series::{Series, label};
use crate::wire::DiskUse;

/// By the names of their claims.
pub(crate) fn figures(used: &Series, capacity: &Series) -> BTreeMap<String, DiskUse> {
    let disks = used.keys().map(|labels| {
        let last = |series: &Series| series.get(labels)?.values().next_back().map(|bytes| *bytes as u64);
        let disk = DiskUse { used_bytes: last(used), capacity_bytes: last(capacity) };
        (label(labels, "persistentvolumeclaim").to_owned(), disk)
    });
    disks.collect()
}

/// The claims of a namespace that the controller measures, by their names.
pub fn reported_disks(report: &Report, namespace: &str) -> BTreeMap<String, DiskUse> {
    let own = report.disks.iter().flat_map(|disk| &disk.claims).filter(|claim| claim.namespace == namespace);
    own.map(|it| (it.name.clone(), DiskUse { used_bytes: Some(it.used_bytes), capacity_bytes: it.size_bytes }))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::series::tests::series;

    #[test]
    fn the_use_of_a_disk_is_joined_with_its_own_capacity() {
        let (db, cache) = ("persistentvolumeclaim=postgres-db", "persistentvolumeclaim=redis-cache");
        let found = figures(&series(&[(db, &[(1, 3e9)]), (cache, &[(1, 7.0)])]), &series(&[(db, &[(1, 4e9)])]));
        let want = json!({
            "postgres-db": {"usedBytes": 3_000_000_000_u64, "capacityBytes": 4_000_000_000_u64},
            "redis-cache": {"usedBytes": 7, "capacityBytes": null},
        });
        assert_eq!(json!(found), want);
    }
}
