//! Kubernetes' part for the Service of `web`: its address, and its EndpointSlice.

use std::collections::BTreeMap;

use bko_apps_core::api::label;
use bko_apps_core::edge::SERVICE_LABEL;
use bko_apps_core::project;
use bko_simulation::{Kind, qualified, reach, require};
use serde_json::{Value, json};

use crate::apps::kubelet::{Pod, PodState};
use crate::apps::objects::Object;
use crate::apps::world::{HASTE, Project, State, second};

/// For so long an instance that is ending still answers. It is the default of 5 s, by the controller's timers.
const SHUTDOWN_DELAY: i64 = 5 * HASTE;

/// By pod. One that is ending has the second in which it stops.
pub(crate) type Endpoints = BTreeMap<String, Option<i64>>;

impl Project {
    pub(super) fn ready_web(&self) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(|pod| pod.state == PodState::Ready && pod.label(label::PROCESS) == "web")
    }

    fn next_endpoints(&self) -> Endpoints {
        let ending = self.endpoints.iter().map(|(pod, end)| (pod.clone(), end.or(Some(second() + SHUTDOWN_DELAY))));
        let mut all: Endpoints = ending.filter(|(_, end)| *end > Some(second())).collect();
        all.extend(self.ready_web().map(|pod| (pod.name.clone(), None)));
        all
    }
}

impl State {
    pub(super) fn run_endpoints(&mut self, at: usize) {
        let project = &self.projects[at];
        let (name, next) = (project.name, project.next_endpoints());
        let Some(service) = project.objects.get(Kind::Service, &project::workload(name, "web")) else { return };
        if project.endpoints.keys().any(|pod| !next.contains_key(pod)) && !self.edge.has_had_faults {
            reach("an instance ends behind the edge");
            let is_kept = self.edge.pods.iter().any(|pod| pod.keeps_connections(name));
            require(!is_kept, format_args!("an instance ends while connections are kept: {name}"));
        }
        if service.value["spec"]["clusterIP"].is_null() {
            let patch = json!({"spec": {"clusterIP": format!("10.96.0.{}", at + 1)}});
            self.write(|model| model.merge(Kind::Service, &qualified(&service.value), &patch));
        }
        if next != self.projects[at].endpoints {
            let slice = slice(&service, &next);
            self.projects[at].endpoints = next;
            self.write(|model| match model.get(Kind::Slice, &qualified(&slice)) {
                Some(_) => model.replace(Kind::Slice, &qualified(&slice), slice),
                None => model.create(Kind::Slice, slice),
            });
        }
    }
}

fn slice(service: &Object, endpoints: &Endpoints) -> Value {
    let endpoint = |(pod, end): (&String, &Option<i64>)| {
        let conditions = json!({"ready": end.is_none(), "serving": true, "terminating": end.is_some()});
        json!({"addresses": [pod], "conditions": conditions, "targetRef": {"kind": "Pod", "name": pod}})
    };
    let mut labels = service.value["metadata"]["labels"].clone();
    labels[SERVICE_LABEL] = json!(service.name());
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {
            "name": format!("{}-slice", service.name()), "namespace": service.value["metadata"]["namespace"],
            "labels": labels,
            "ownerReferences": [{"apiVersion": "v1", "kind": "Service", "name": service.name(), "uid": service.uid()}],
        },
        "addressType": "IPv4", "endpoints": Vec::from_iter(endpoints.iter().map(endpoint)),
    })
}
