//! The memory of pods and the use of claims, as kubelets measure them. IO: lists from the API server.
//!
//! The server fills in the measurements from Prometheus, and `cluster usage` from the kubelets themselves.

use std::collections::BTreeMap;

use bko_apps_core::api::label::BUILD;
use bko_apps_core::{claims, quantity};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use serde::{Deserialize, Serialize};

use crate::capacity;

/// All pods on nodes and all claims, each by `NAMESPACE/NAME`.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Samples {
    /// The memory of each pod.
    pub pods: BTreeMap<String, Sample>,
    /// The disk space of each claim.
    pub claims: BTreeMap<String, Sample>,
}

/// One pod or claim.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Sample {
    /// The labels that name its volume, add-on or build.
    pub labels: BTreeMap<String, String>,
    /// The memory that a pod requests, or the size of a claim's disk. A folder of a node has none.
    pub reserved_bytes: Option<u64>,
    /// What it uses, if that is measured.
    pub used_bytes: Option<u64>,
}

fn entry(object: &impl ResourceExt, reserved_millis: Option<i128>) -> (String, Sample) {
    let mut labels = object.labels().clone();
    labels.retain(|key, _| key == BUILD || claims::OWNER_LABELS.iter().any(|(label, _)| *label == key.as_str()));
    let reserved_bytes = reserved_millis.and_then(|millis| u64::try_from(millis / 1000).ok());
    let key = format!("{}/{}", object.namespace().unwrap_or_default(), object.name_any());
    (key, Sample { labels, reserved_bytes, used_bytes: None })
}

impl Samples {
    /// Lists the whole cluster, without measurements.
    pub async fn list(client: &Client) -> kube::Result<Self> {
        let claims = Api::<PersistentVolumeClaim>::all(client.clone()).list(&ListParams::default()).await?;
        let mut samples = Self::of_claims(&claims.items);
        let on_nodes = "status.phase!=Succeeded,status.phase!=Failed,spec.nodeName!=";
        let mut params = ListParams::default().fields(on_nodes).limit(500);
        loop {
            let page = Api::<Pod>::all(client.clone()).list(&params).await?;
            let request = |pod: &Pod| pod.spec.as_ref().map(|spec| capacity::request(spec, "memory"));
            samples.pods.extend(page.items.iter().map(|pod| entry(pod, request(pod))));
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Ok(samples);
            }
        }
    }

    /// The claims that have a disk, without measurements.
    pub(crate) fn of_claims(all: &[PersistentVolumeClaim]) -> Self {
        let bound = all.iter().filter_map(|claim| {
            let size = claim.status.as_ref()?.capacity.as_ref()?.get("storage")?;
            Some(entry(claim, quantity::millis(&size.0).filter(|_| !claims::is_folder(claim))))
        });
        Self { claims: bound.collect(), pods: BTreeMap::new() }
    }

    /// Records the working set of a pod.
    pub fn measure_pod(&mut self, namespace: &str, name: &str, used: Option<u64>) {
        if let Some(pod) = self.pods.get_mut(&format!("{namespace}/{name}")) {
            pod.used_bytes = used;
        }
    }

    /// Records a kubelet's figures for a claim, if they are the claim's own.
    pub fn measure_claim(&mut self, namespace: &str, name: &str, used: Option<u64>, capacity: Option<u64>) {
        if self.is_own_file_system(namespace, name, capacity)
            && let Some(claim) = self.claims.get_mut(&format!("{namespace}/{name}"))
        {
            claim.used_bytes = used;
        }
    }

    /// A kubelet measures whole file systems. One that is clearly larger than the claim holds other data too.
    pub(crate) fn is_own_file_system(&self, namespace: &str, name: &str, capacity: Option<u64>) -> bool {
        let size = self.claims.get(&format!("{namespace}/{name}")).and_then(|claim| claim.reserved_bytes);
        size.zip(capacity).is_some_and(|(size, capacity)| capacity <= size.saturating_add(size / 10))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_figures_of_a_shared_file_system_are_not_those_of_a_claim() {
        for (provisioner, capacity, want) in
            [("ebs.csi.aws.com", 980, Some(7)), ("nfs.csi.k8s.io", 9000, None), ("rancher.io/local-path", 980, None)]
        {
            let annotations = json!({"volume.kubernetes.io/storage-provisioner": provisioner});
            let metadata = json!({"namespace": "app-shop", "name": "vol-data", "annotations": annotations});
            let claim = json!({"metadata": metadata, "status": {"capacity": {"storage": "1000"}}});
            let mut samples = Samples::of_claims(&[bko_base::json::from_value(&claim).unwrap()]);
            samples.measure_claim("app-shop", "vol-data", Some(7), Some(capacity));
            assert_eq!(samples.claims["app-shop/vol-data"].used_bytes, want, "{provisioner}");
        }
    }
}
