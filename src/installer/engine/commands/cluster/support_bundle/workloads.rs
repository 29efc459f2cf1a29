//! Which component each container belongs to, by the owners of its pod. Pure.

use std::collections::HashMap;

use bko_base::names::COMPONENT_LABEL;
use bko_base::object::Live;
use serde_json::Value;

/// The longest chain of owners is Pod, ReplicaSet, Deployment.
const MAX_OWNERS: usize = 3;

/// A container that has started at least once.
pub(super) struct Container {
    pub(super) namespace: String,
    pub(super) pod: String,
    pub(super) name: String,
    /// Whether the kubelet has the log of its current run.
    pub(super) has_current: bool,
    /// Whether it has the log of the run before.
    pub(super) has_previous: bool,
    pod_uid: String,
    image: String,
    program: String,
}

impl Container {
    /// Whether it runs this executable. `own_image` is the installed image, whose tag may differ during an upgrade.
    pub(super) fn runs_platform(&self, own_image: Option<&str>) -> bool {
        let is_ours = |path: &str| path.rsplit('/').next() == Some("bko-install");
        let own = repository(&self.image);
        is_ours(&self.program) || is_ours(own) || own_image.map(repository) == Some(own)
    }
}

/// An image's name without its tag and digest.
fn repository(image: &str) -> &str {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(repository, _)| repository)
}

struct Ownership {
    component: Option<String>,
    owner_uid: Option<String>,
}

#[derive(Default)]
pub(super) struct Workloads {
    /// By the uid of a pod or of what makes pods.
    ownership: HashMap<String, Ownership>,
    pub(super) containers: Vec<Container>,
}

impl Workloads {
    /// Notes a live object, if it is a pod or makes pods.
    pub(super) fn add(&mut self, live: &Value) {
        let kind = Live(live).kind().unwrap_or_default();
        if !["Pod", "ReplicaSet", "Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob"].contains(&kind) {
            return;
        }
        let component = Live(live).label(COMPONENT_LABEL).map(str::to_owned);
        let owner_uid = live["metadata"]["ownerReferences"][0]["uid"].as_str().map(str::to_owned);
        self.ownership.insert(text(&live["metadata"]["uid"]), Ownership { component, owner_uid });
        for (specs, statuses) in [("initContainers", "initContainerStatuses"), ("containers", "containerStatuses")] {
            let specs = live["spec"][specs].as_array().into_iter().flatten();
            self.containers.extend(specs.filter_map(|spec| container(live, spec, &live["status"][statuses])));
        }
    }

    /// The component of the container's topmost owner. A pod's own labels do not count unless it has no owner.
    pub(super) fn component(&self, container: &Container) -> Option<&str> {
        let mut current = self.ownership.get(&container.pod_uid)?;
        for _ in 0..MAX_OWNERS {
            let Some(owner) = &current.owner_uid else { return current.component.as_deref() };
            current = self.ownership.get(owner)?;
        }
        None
    }
}

fn container(pod: &Value, spec: &Value, statuses: &Value) -> Option<Container> {
    let status = statuses.as_array()?.iter().find(|status| status["name"] == spec["name"])?;
    let has_current = status["state"]["running"].is_object() || status["state"]["terminated"].is_object();
    let has_previous = status["lastState"]["terminated"].is_object();
    (has_current || has_previous).then(|| Container {
        namespace: text(&pod["metadata"]["namespace"]),
        pod: text(&pod["metadata"]["name"]),
        name: text(&spec["name"]),
        has_current,
        has_previous,
        pod_uid: text(&pod["metadata"]["uid"]),
        image: text(&spec["image"]),
        program: text(&spec["command"][0]),
    })
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(owner: &str, image: &str) -> Value {
        json!({
            "kind": "Pod",
            "metadata": {"uid": image, "labels": {COMPONENT_LABEL: "copied"}, "ownerReferences": [{"uid": owner}]},
            "spec": {"containers": [{"name": "a", "image": image}, {"name": "unstarted"}]},
            "status": {"containerStatuses": [{"name": "a", "state": {"running": {}}}]},
        })
    }

    #[test]
    fn a_container_belongs_to_the_component_of_its_topmost_owner() {
        let mut workloads = Workloads::default();
        for live in [
            json!({"kind": "Deployment", "metadata": {"uid": "d", "labels": {COMPONENT_LABEL: "server"}}}),
            json!({"kind": "ReplicaSet", "metadata": {"uid": "r", "ownerReferences": [{"uid": "d"}]}}),
            pod("r", "example.org:5000/platform:old"),
            pod("a custom resource", "example.org:5000/postgres"),
        ] {
            workloads.add(&live);
        }
        let own_image = Some("example.org:5000/platform:new@sha256:0a");
        let found = workloads.containers.iter().map(|it| (workloads.component(it), it.runs_platform(own_image)));
        assert_eq!(Vec::from_iter(found), [(Some("server"), true), (None, false)]);
    }
}
