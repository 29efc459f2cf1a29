//! Caches that are made again from the handles in a backup. It needs the CRD that the test of snapshots defines.

use anyhow::ensure;
use bko_farm::backup::caches;
use bko_farm_core::api::BuildProject;
use bko_farm_core::snapshot::object;
use bko_farm_core::tenancy::REPOSITORY_ID;
use bko_testkit::{Cluster, eventually};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{from_value, json};

use super::claim_name;
use crate::farm::routes::farm;

/// Of three projects, one has a class of another driver now, and one is pinned to another repository.
pub(super) async fn only_a_snapshot_that_fits_and_is_found_becomes_a_claim(cluster: &Cluster) -> anyhow::Result<()> {
    let (client, namespace, post) =
        (cluster.client(), farm(cluster, "restored").await?.namespace, PostParams::default());
    let kind = GroupVersionKind::gvk("snapshot.storage.k8s.io", "v1", "VolumeSnapshotContent");
    let contents = Api::<DynamicObject>::all_with(client.clone(), &ApiResource::from_gvk(&kind));
    let snapshots = Api::<DynamicObject>::namespaced_with(client.clone(), &namespace, &object::resource());
    let says = async |name: &str, status| {
        snapshots.patch_status(name, &PatchParams::default(), &Patch::Merge(json!({"status": status}))).await
    };
    let class = json!({"metadata": {"name": namespace}, "provisioner": "csi.example.com"});
    Api::<StorageClass>::all(client.clone()).create(&post, &from_value(class)?).await?;
    let mut saved = Vec::new();
    for (key, driver, pin) in
        [("pa", "csi.example.com", "1"), ("pb", "other.example.com", "1"), ("pc", "csi.example.com", "2")]
    {
        let (name, version) = (format!("snap-{key}-1"), "snapshot.storage.k8s.io/v1");
        let content =
            json!({"apiVersion": version, "kind": kind.kind, "metadata": {"name": name}, "spec": {"driver": driver}});
        eventually("the CRD is served", async || Ok(contents.create(&post, &from_value(content.clone())?).await?))
            .await?;
        let handle = Patch::Merge(json!({"status": {"snapshotHandle": format!("handle-{key}")}}));
        contents.patch_status(&name, &PatchParams::default(), &handle).await?;
        let spec = json!({"spec": {"source": {"persistentVolumeClaimName": claim_name(key)}}});
        snapshots.create(&post, &DynamicObject::new(&name, &object::resource()).data(spec)).await?;
        says(&name, json!({"readyToUse": true, "restoreSize": "64Gi", "boundVolumeSnapshotContentName": name})).await?;
        let spec = json!({"key": key, "arch": "amd64", "storageClass": namespace});
        let mut project = json!({"metadata": {"name": key, "annotations": {REPOSITORY_ID: pin}}, "spec": spec});
        Api::<BuildProject>::namespaced(client.clone(), &namespace)
            .create(&post, &from_value(project.clone())?)
            .await?;
        project["metadata"]["annotations"][REPOSITORY_ID] = json!("1");
        project["status"] = json!({"lastSnapshot": name});
        saved.push(project);
    }
    let handles = caches::handles(&client, &namespace, &saved).await?;
    let claims = Api::<PersistentVolumeClaim>::namespaced(client.clone(), &namespace);
    let driver = async {
        let found =
            eventually("the snapshot is asked for", async || Ok(snapshots.get("restored-snap-pa-1").await?)).await?;
        ensure!(claims.get_opt(&claim_name("pa")).await?.is_none(), "a claim before its snapshot was found");
        anyhow::Ok(says(&found.name_any(), json!({"readyToUse": true})).await?)
    };
    let mut said = String::new();
    let (made, _) = tokio::try_join!(caches::restore(&client, &namespace, &handles, |it| said.push_str(it)), driver)?;
    let is_named = |key| said.contains(&format!("the cache of {key} starts empty"));
    ensure!(["pa", "pb", "pc"].map(is_named) == [false, true, true], "{said}");
    ensure!((handles.len(), made) == (3, 1) && caches::restore(&client, &namespace, &handles, |_| {}).await? == 0);
    let claim = json!(claims.get(&claim_name("pa")).await?.spec);
    ensure!(claim["dataSource"]["name"] == "restored-snap-pa-1" && claim["resources"]["requests"]["storage"] == "64Gi");
    let content = &contents.get(&format!("{namespace}-restored-snap-pa-1")).await?.data["spec"];
    ensure!(content["source"]["snapshotHandle"] == "handle-pa" && content["deletionPolicy"] == "Retain", "{content}");
    // The preflight of other tests looks at the classes.
    Api::<StorageClass>::all(client).delete(&namespace, &Default::default()).await?;
    Ok(())
}
