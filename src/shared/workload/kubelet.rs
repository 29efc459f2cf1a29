//! The disk and memory figures in a kubelet's answer to `GET /stats/summary`, for which `k8s_openapi` has no types.
//!
//! In: that answer as JSON. Out: a [`Summary`]. IO: none. A kubelet leaves out whatever it has not measured yet.

use serde::Deserialize;

/// The file systems of one node, and the volumes of its pods.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Summary {
    node: NodeStats,
    /// A node without pods sends null.
    pods: Option<Vec<PodStats>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct NodeStats {
    fs: FileSystem,
    runtime: RuntimeStats,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RuntimeStats {
    image_fs: FileSystem,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PodStats {
    pod_ref: Option<PodName>,
    memory: Option<MemoryStats>,
    volume: Option<Vec<FileSystem>>,
    #[serde(rename = "ephemeral-storage")]
    ephemeral_storage: Option<FileSystem>,
    #[serde(rename = "process_stats")]
    process_stats: Option<ProcessStats>,
}

#[derive(Deserialize)]
struct ProcessStats {
    process_count: Option<u64>,
}

/// What a pod takes of its node beside CPU and memory.
pub struct PodUsage<'a> {
    /// The pod's namespace.
    pub namespace: &'a str,
    /// The pod's name.
    pub name: &'a str,
    /// The bytes of its files outside of persistent volumes.
    pub temporary_bytes: u64,
    /// Its processes, without their threads.
    pub processes: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PodName {
    namespace: String,
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MemoryStats {
    working_set_bytes: Option<u64>,
}

/// The size and use of a node's file system or of a pod's volume.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FileSystem {
    /// The size of the whole file system.
    pub capacity_bytes: Option<u64>,
    /// The free space of the whole file system.
    pub available_bytes: Option<u64>,
    /// The space that the measured content takes. Other content may share the file system.
    pub used_bytes: Option<u64>,
    pvc_ref: Option<ClaimName>,
}

/// The identity of a persistent volume claim.
#[derive(Deserialize)]
pub struct ClaimName {
    /// The claim's namespace.
    pub namespace: String,
    /// The claim's name.
    pub name: String,
}

impl Summary {
    /// The file system of the kubelet's own folder.
    pub fn root(&self) -> &FileSystem {
        &self.node.fs
    }

    /// The file system that holds the container images.
    pub fn images(&self) -> &FileSystem {
        &self.node.runtime.image_fs
    }

    /// The namespace, the name and the working set of each pod.
    pub fn pod_memory(&self) -> impl Iterator<Item = (&str, &str, Option<u64>)> {
        self.pods.iter().flatten().filter_map(|pod| {
            let PodName { namespace, name } = pod.pod_ref.as_ref()?;
            Some((namespace.as_str(), name.as_str(), pod.memory.as_ref()?.working_set_bytes))
        })
    }

    /// The usage of each pod. A figure that is not measured is 0.
    pub fn pod_usage(&self) -> impl Iterator<Item = PodUsage<'_>> {
        self.pods.iter().flatten().filter_map(|pod| {
            let PodName { namespace, name } = pod.pod_ref.as_ref()?;
            let temporary_bytes = pod.ephemeral_storage.as_ref().and_then(|files| files.used_bytes).unwrap_or(0);
            let processes = pod.process_stats.as_ref().and_then(|stats| stats.process_count).unwrap_or(0);
            Some(PodUsage { namespace, name, temporary_bytes, processes })
        })
    }

    /// Each claim that is mounted on the node, once for every pod that mounts it.
    pub fn claims(&self) -> impl Iterator<Item = (&ClaimName, &FileSystem)> {
        let volumes = self.pods.iter().flatten().flat_map(|pod| pod.volume.iter().flatten());
        volumes.filter_map(|volume| Some((volume.pvc_ref.as_ref()?, volume)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_pods_or_image_figures_has_a_summary() {
        let answer = br#"{"node": {"nodeName": "one", "fs": {"capacityBytes": 8}}, "pods": null}"#;
        let summary: Summary = bko_base::json::from_slice(answer).unwrap();
        assert_eq!((summary.root().capacity_bytes, summary.images().capacity_bytes), (Some(8), None));
        assert_eq!(summary.claims().count(), 0);
    }
}
