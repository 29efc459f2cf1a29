//! Refuses to raise a size beyond the node's disk that holds the data as a folder. Shell.

use bko_apps_core::config::NAMESPACE;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::disk::{self, Claim, Report};
use bko_apps_core::{claims, quantity};
use bko_base::quantity::size;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};

use crate::ops::context::{Context, Outcome, ask, usage};

/// Checks a change from the size `old` to `new`. It passes for a caller who may not read the controller's report.
pub(crate) async fn check(ctx: &Context, owner: (DataKind, &str), old: &str, new: &str) -> Outcome {
    if quantity::millis(new) <= quantity::millis(old) {
        return Ok(());
    }
    check_report(&disk_report(&ctx.client).await.unwrap_or_default(), &ctx.namespace, owner, new)
}

/// The controller's report, which is empty in a cluster whose claims are not folders of nodes.
pub(crate) async fn disk_report(client: &Client) -> Outcome<Report> {
    let (maps, name) = (Api::<ConfigMap>::namespaced(client.clone(), NAMESPACE), disk::CONFIG_MAP);
    let map = ask(format!("read ConfigMap {NAMESPACE}/{name}"), maps.get_opt(name)).await?;
    Ok(map.as_ref().and_then(Report::from_config_map).unwrap_or_default())
}

fn check_report(report: &Report, namespace: &str, owner: (DataKind, &str), wanted: &str) -> Outcome {
    let is_own = |claim: &Claim| claim.namespace == namespace && claims::owner_by_name(&claim.name) == Some(owner);
    let mut disks = report.disks.iter().filter(|disk| disk.capacity_bytes > 0 && disk.claims.iter().any(is_own));
    let Some(disk) = disks.find(|disk| quantity::millis(wanted) > Some(i128::from(disk.capacity_bytes) * 1000)) else {
        return Ok(());
    };
    let (noun, name) = (owner.0.row().noun, owner.1);
    let (capacity, free) = (size(disk.capacity_bytes), size(disk.available_bytes));
    let why =
        format!("{noun} {name} cannot have the size {wanted}: it shares a disk of {capacity}, of which {free} is free");
    Err(usage(why).hint("choose a smaller size, or enlarge the server's disk first"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_measured_disk_of_the_owners_claim_limits_its_size() {
        let claim = |name: &str| Claim { namespace: "app-shop".into(), name: name.into(), ..Claim::default() };
        let claims = vec![claim("vol-data"), claim("postgres-db")];
        let shared = disk::Disk { capacity_bytes: 8 << 30, available_bytes: 2 << 30, claims, ..disk::Disk::default() };
        let unmeasured = disk::Disk { claims: vec![claim("vol-new")], ..disk::Disk::default() };
        let report = Report { format: Report::FORMAT, disks: vec![shared, unmeasured] };
        let error = |namespace: &str, kind: DataKind, name: &str, wanted: &str| {
            check_report(&report, namespace, (kind, name), wanted).err().map(|failure| failure.into_problem().error)
        };
        let want = "volume data cannot have the size 500Gi: it shares a disk of 8.0 GiB, of which 2.0 GiB is free";
        assert_eq!(error("app-shop", DataKind::Volume, "data", "500Gi").unwrap(), want);
        assert!(error("app-shop", DataKind::Postgres, "db", "8193Mi").is_some());
        assert_eq!(error("app-shop", DataKind::Postgres, "db", "8Gi"), None);
        assert_eq!(error("app-shop", DataKind::Redis, "db", "500Gi"), None);
        assert_eq!(error("app-shop", DataKind::Volume, "new", "500Gi"), None);
        assert_eq!(error("app-blog", DataKind::Volume, "data", "500Gi"), None);
    }
}
