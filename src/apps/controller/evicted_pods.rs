//! Deletes the evicted pods of apps and of databases' logs. IO: the API server.
//!
//! A Deployment replaces such a pod but leaves it, and Kubernetes collects none until the cluster has 12,500. The pods
//! of Jobs are not touched, since they hold results and logs. Every replica may do this, so it needs no Lease.

use std::time::Duration;

use bko_apps_core::api::{MANAGER, label};
use bko_runtime::requests::{self, Error, Requests};
use bko_runtime::server::Server;
use k8s_openapi::api::core::v1::{Namespace, Pod};

const INTERVAL: Duration = Duration::from_secs(300);
/// The namespace of the pods that store write-ahead logs.
const BACKUP_NAMESPACE: &str = "bko-backup";
/// Selects the pods of Deployments that have ended. An evicted pod whose program exits with 0 may have `Succeeded`.
const ENDED: &str = "pods?limit=500&labelSelector=pod-template-hash\
                     &fieldSelector=status.phase!%3DPending,status.phase!%3DRunning,status.phase!%3DUnknown";

/// Runs until it is dropped.
pub(crate) async fn run(server: &Server, has_backups: bool) {
    let requests = Requests::new(server.client.clone(), MANAGER);
    loop {
        tokio::time::sleep(INTERVAL).await;
        let projects = requests.of::<Namespace>(None).list_metadata(label::APP).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot list the projects to delete their evicted pods");
            Vec::new()
        });
        let mut namespaces = Vec::from_iter(projects.into_iter().filter_map(|project| project.name));
        namespaces.extend(has_backups.then(|| BACKUP_NAMESPACE.to_owned()));
        for namespace in namespaces {
            if let Err(error) = delete_in(&requests, &namespace).await {
                tracing::warn!(object.namespace = namespace, %error, "cannot delete evicted pods");
            }
        }
    }
}

async fn delete_in(requests: &Requests, namespace: &str) -> Result<(), Error> {
    let ended: Vec<Pod> = requests.get(&requests::path("v1", namespace, ENDED)).await?.items()?;
    for pod in ended {
        if pod.metadata.deletion_timestamp.is_none() {
            requests.of::<Pod>(Some(namespace)).delete(&pod.metadata).await?;
        }
    }
    Ok(())
}
