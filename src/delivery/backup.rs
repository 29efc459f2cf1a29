//! What delivery puts into a backup: its objects with their status, so that pins stay and no batch runs again.

use std::collections::BTreeSet;

use anyhow::Result;
use bko_backup_cluster::{Contribution, Contributor, Installation, Saved, api};
use bko_base::object::{Live, ObjectId};
use bko_core::plan::is_ours;
use serde_json::Value;

use crate::server::{LEASE, MIGRATIONS_LEASE};

/// Delivery's part in backups. Its key is saved with those of all components.
pub const BACKUP: Contributor = Contributor {
    save: |installation| Box::pin(save(installation)),
    observe: |installation| Box::pin(observe(installation)),
    leases: |installation| {
        let namespace = Some(installation.text("delivery.namespace"));
        [LEASE, MIGRATIONS_LEASE]
            .map(|name| ObjectId::new("coordination.k8s.io", "v1", "Lease", namespace, name))
            .into()
    },
    adapt: keep_pin,
    ..Contributor::new("delivery")
};

/// Migrations are left out. The controller makes them again, and each database has its own ledger.
const PLURALS: [&str; 4] = ["cells", "stores", "datasets", "packagedeployments"];

async fn save(installation: &Installation) -> Result<Contribution<'_>> {
    let client = &installation.client;
    let mut objects = Vec::new();
    for plural in PLURALS {
        objects.extend(api::list(client, &format!("/apis/datakit.infoblox.dev/v1alpha1/{plural}")).await?);
    }
    let used: BTreeSet<&str> = objects.iter().filter_map(|object| Live(object).namespace()).collect();
    let mut namespaces = api::list(client, "/api/v1/namespaces").await?;
    namespaces.retain(|namespace| Live(namespace).name().is_some_and(|name| name != "default" && used.contains(name)));
    let all = namespaces.into_iter().chain(objects).filter(|object| !is_ours(object));
    let not_held = [
        "packages and the databases that they migrate",
        "the Secrets, service accounts and permissions that you created for cells outside delivery.cells",
    ];
    Ok(Contribution {
        objects: all.map(|object| Saved { project: None, object }).collect(),
        not_held: not_held.map(str::to_owned).into(),
        ..Contribution::default()
    })
}

/// Of a status only the pinned digest counts as a change, since the rest changes with every run.
async fn observe(installation: &Installation) -> Result<Vec<Saved>> {
    let mut objects = save(installation).await?.objects;
    for Saved { object, .. } in &mut objects {
        object["status"] = object["status"]["resolved"]["digest"].clone();
    }
    Ok(objects)
}

/// A version is resolved once for each generation, and an object that is made again has the first.
fn keep_pin(object: &mut Value) {
    let generation = Live(object).generation();
    if let Some(resolved) = object.pointer_mut("/status/resolved/generation") {
        *resolved = i64::from(resolved.as_i64() == generation).into();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pin_holds_only_if_it_was_of_the_saved_generation() {
        for (resolved, restored) in [(5, 1), (1, 0)] {
            let mut object = json!({"metadata": {"generation": 5}, "status": {"resolved": {"generation": resolved}}});
            keep_pin(&mut object);
            assert_eq!(object["status"]["resolved"]["generation"], restored);
        }
    }
}
