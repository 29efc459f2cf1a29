//! The storage class `local` of the node. The kubelet applies a pod's `fsGroup` to `local` volumes, as it does to a
//! cloud's disks. Kubernetes has no provisioner for them, so this is one. It ignores sizes.

use std::path::{Path, PathBuf};
use std::pin::pin;

use futures::StreamExt;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{DeleteParams, PostParams};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::json;

use crate::machine;

const CLASS: &str = "local";

/// On the file system of the host-path volumes, which can carry overlays.
const FOLDER: &str = "/tmp/hostpath_pv/local";

/// Creates the class, and serves its claims for the rest of the run.
pub(crate) async fn provision_in_background(client: Client) -> anyhow::Result<()> {
    let local = json!({"metadata": {"name": CLASS}, "provisioner": "bko.test/local"});
    let class = serde_json::from_value(local)?;
    Api::<StorageClass>::all(client.clone()).create(&PostParams::default(), &class).await?;
    tokio::spawn(async move {
        let volumes = Api::<PersistentVolume>::all(client.clone());
        let claims = Api::<PersistentVolumeClaim>::all(client);
        let mut events = pin!(watcher(claims, watcher::Config::default()).default_backoff());
        while let Some(event) = events.next().await {
            match event {
                // A failure shows as a claim that stays unbound.
                Ok(watcher::Event::Apply(claim) | watcher::Event::InitApply(claim)) => {
                    drop(provide(&volumes, &claim).await);
                }
                Ok(watcher::Event::Delete(claim)) => {
                    let name = volume_name(&claim);
                    if std::fs::remove_dir_all(folder(&name)).is_ok() {
                        drop(volumes.delete(&name, &DeleteParams::default()).await);
                    }
                }
                _ => {}
            }
        }
    });
    Ok(())
}

fn folder(volume: &str) -> PathBuf {
    Path::new(FOLDER).join(volume)
}

fn volume_name(claim: &PersistentVolumeClaim) -> String {
    format!("local-{}", claim.uid().unwrap_or_default())
}

async fn provide(volumes: &Api<PersistentVolume>, claim: &PersistentVolumeClaim) -> anyhow::Result<()> {
    let spec = json!(claim.spec);
    // A test may make further classes, such as `local-2`.
    if !spec["storageClassName"].as_str().is_some_and(|class| class.starts_with(CLASS))
        || spec["volumeName"].is_string()
    {
        return Ok(());
    }
    let name = volume_name(claim);
    let folder = folder(&name);
    std::fs::create_dir_all(&folder)?;
    // All nodes see the folder, so it follows its pod as a cloud's disk does.
    let names: Vec<_> = (1..=machine::MOST).map(machine::name).collect();
    let node = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": names});
    // An affinity cannot change, so this is how a test keeps a volume's pod off the node.
    let unless = json!({"key": format!("bko.test/no-{name}"), "operator": "DoesNotExist"});
    let volume = serde_json::from_value(json!({"metadata": {"name": name}, "spec": {
        "storageClassName": spec["storageClassName"],
        "accessModes": spec["accessModes"],
        "capacity": spec["resources"]["requests"],
        "claimRef": claim.object_ref(&()),
        "local": {"path": folder},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [node, unless]}]}},
    }}))?;
    volumes.create(&PostParams::default(), &volume).await?;
    Ok(())
}
