//! Decides whether a size fits the cluster's nodes, before anything is stopped for it.
//!
//! In: nodes and pods. Out: a [`Capacity`], and refusals with their figures. IO: none.
//!
//! Pods with a negative priority do not count, because the scheduler preempts them. All others do, so that nothing is
//! admitted by preempting production. Affinities are ignored, so a size that passes may still find no node.

use std::collections::BTreeMap;

use bko_workload::fields::{MetadataExt as _, node_name};
use k8s_openapi::api::core::v1::{Container, Node, Pod};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde::{Deserialize, Serialize};

use crate::api::{App, Process, Resources, label};
use crate::config::Config;
use crate::quantity::{millis, show};
use crate::{render, validate};

/// The reason of a refusal.
pub const DOES_NOT_FIT: &str = "DoesNotFit";

/// Reserved or free resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, Serialize)]
struct Share {
    millicores: i64,
    bytes: i64,
}

impl Share {
    fn new(amount: impl Fn(&str) -> Option<i128>) -> Self {
        // The bound keeps sums from overflowing.
        let bounded = |amount: i128| i64::try_from(amount.clamp(0, 1 << 50)).unwrap_or_default();
        Self { millicores: bounded(amount("cpu").unwrap_or(0)), bytes: bounded(amount("memory").unwrap_or(0) / 1000) }
    }

    fn requested(resources: &Resources) -> Self {
        Self::new(|name| resources.amount(name))
    }

    fn covers(self, other: Self) -> bool {
        self.millicores >= other.millicores && self.bytes >= other.bytes
    }

    fn minus(self, other: Self) -> Self {
        Self { millicores: (self.millicores - other.millicores).max(0), bytes: (self.bytes - other.bytes).max(0) }
    }

    fn describe(self) -> String {
        let whole_mebibytes = i128::from(self.bytes >> 20) * (1000 << 20);
        format!("{} CPU and {} of memory", show("cpu", self.millicores.into()), show("memory", whole_mebibytes))
    }
}

fn listed(list: Option<&BTreeMap<String, Quantity>>, name: &str) -> Option<i128> {
    millis(&list?.get(name)?.0)
}

/// What a pod reserves of a resource. Init containers run one at a time, and sidecars beside everything.
pub(crate) fn reserved(pod: &Pod, name: &str) -> Option<i128> {
    let spec = pod.spec.as_ref()?;
    let request = |container: &Container| listed(container.resources.as_ref()?.requests.as_ref(), name);
    let init = spec.init_containers.iter().flatten();
    let sidecars = init.clone().filter(|container| container.restart_policy.is_some());
    let lasting: i128 = spec.containers.iter().chain(sidecars).filter_map(request).sum();
    Some(init.filter_map(request).fold(lasting, i128::max) + listed(spec.overhead.as_ref(), name).unwrap_or(0))
}

/// Whether `new` reserves more CPU or memory than `old`.
pub fn grows(old: &Resources, new: &Resources) -> bool {
    !Share::requested(old).covers(Share::requested(new))
}

/// The free resources of each node that takes the pods of apps.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Capacity {
    free: BTreeMap<String, Share>,
    /// Whether a cloud provides a node, so that an autoscaler may add a larger one.
    #[serde(default)]
    pub may_grow: bool,
}

impl Capacity {
    /// The capacity of empty nodes. `None` if it is unknown.
    pub fn of_nodes(nodes: &[Node]) -> Option<Self> {
        let (mut free, mut may_grow) = (BTreeMap::new(), false);
        for node in nodes {
            let spec = node.spec.clone().unwrap_or_default();
            let provider = spec.provider_id.unwrap_or_default();
            may_grow |= !["", "k3s", "rke2", "kind"].contains(&provider.split(':').next().unwrap_or_default());
            // Kubernetes' own taints describe passing states, such as a restart.
            let mut taints = spec.taints.iter().flatten();
            if taints.all(|taint| taint.effect == "PreferNoSchedule" || taint.key.starts_with("node.kubernetes.io/")) {
                let allocatable = node.status.as_ref()?.allocatable.as_ref();
                listed(allocatable, "memory")?;
                free.insert(node.metadata.name().to_owned(), Share::new(|name| listed(allocatable, name)));
            }
        }
        (!free.is_empty()).then_some(Self { free, may_grow })
    }

    /// Subtracts what these pods reserve, except those that the change replaces.
    #[must_use]
    pub fn beside(mut self, pods: &[Pod], replaced: &Replaced) -> Self {
        for pod in pods.iter().filter(|pod| !replaced.includes(pod) && pod.metadata.deletion_timestamp.is_none()) {
            let priority = pod.spec.as_ref().and_then(|spec| spec.priority).unwrap_or(0);
            let counts = priority >= 0 && !matches!(bko_workload::pod::phase(pod), "Succeeded" | "Failed");
            if let Some(free) = self.free.get_mut(node_name(pod).unwrap_or_default()).filter(|_| counts) {
                *free = free.minus(Share::new(|name| reserved(pod, name)));
            }
        }
        self
    }

    /// Reserves `count` pods, each on the first node that can take it.
    ///
    /// # Errors
    /// The figures, if one fits no node. `what` names the process type or the add-on.
    pub fn place(&mut self, what: &str, resources: &Resources, count: usize) -> Result<(), String> {
        let needed = Share::requested(resources);
        for placed in 0..count {
            if let Some(free) = self.free.values_mut().find(|free| free.covers(needed)) {
                *free = free.minus(needed);
                continue;
            }
            let best = self.free.values().copied().max_by_key(|free| free.bytes).unwrap_or_default().describe();
            let which = if count > 1 { format!("instance {} of {what}", placed + 1) } else { what.to_owned() };
            let needed = needed.describe();
            return Err(format!(
                "{which} does not fit on any node: it reserves {needed}, and the emptiest node has {best} free"
            ));
        }
        Ok(())
    }
}

/// The pods that a change replaces: those of a namespace whose label has one of these values.
pub struct Replaced {
    /// The namespace.
    pub namespace: String,
    /// The label's name.
    pub label: &'static str,
    /// The names of process types, or the name of an add-on.
    pub values: Vec<String>,
}

impl Replaced {
    fn includes(&self, pod: &Pod) -> bool {
        pod.metadata.namespace() == self.namespace
            && self.values.iter().any(|value| pod.metadata.label(self.label) == Some(value.as_str()))
    }
}

/// The process types whose reservations a release changes.
pub struct Resize<'a> {
    app: &'a App,
    changed: Vec<(&'a String, &'a Process)>,
    /// The types that change or go away.
    replaced: Vec<String>,
    /// The types with a volume that grow. Their instances stop before the larger ones look for a node.
    stopped: Vec<&'a String>,
}

impl<'a> Resize<'a> {
    /// Compares resolved processes. `None` unless one grows, or is new and has a size of its own.
    pub fn between(
        app: &'a App,
        live: Option<&BTreeMap<String, Process>>,
        new: &'a BTreeMap<String, Process>,
    ) -> Option<Self> {
        let old = |name: &String| live?.get(name)?.resources.as_ref();
        let changed = Vec::from_iter(new.iter().filter(|&(name, process)| old(name) != process.resources.as_ref()));
        let is_larger = changed.iter().any(|&(name, process)| match old(name).zip(process.resources.as_ref()) {
            Some((old, new)) => grows(old, new),
            None => app.spec.processes.get(name).is_some_and(|asked| asked.size.is_some() || asked.resources.is_some()),
        });
        let gone = live.into_iter().flat_map(BTreeMap::keys).filter(|name| !new.contains_key(*name));
        let replaced = gone.cloned().chain(changed.iter().map(|&(name, _)| name.clone())).collect();
        let stopped = new.iter().filter(|&(name, process)| {
            let has_grown = old(name).zip(process.resources.as_ref()).is_some_and(|(old, new)| grows(old, new));
            has_grown && !process.volumes.is_empty() && process.schedule.is_none()
        });
        let stopped = stopped.map(|(name, _)| name).collect();
        is_larger.then_some(Self { app, changed, replaced, stopped })
    }

    /// Whether an instance stops before its larger successor has a node.
    pub fn stops_instances(&self) -> bool {
        !self.stopped.is_empty()
    }

    /// The pods that the release frees.
    pub fn replaced(&self) -> Replaced {
        Replaced {
            namespace: self.app.metadata.namespace().into(),
            label: label::PROCESS,
            values: self.replaced.clone(),
        }
    }

    /// Checks that all instances fit. Returns a warning if the additional instance of a rollout then does not.
    /// In a cluster that may grow, only those that stop first are checked, because the others can wait for a node.
    ///
    /// # Errors
    /// The figures of an instance that fits no node.
    pub fn check(&self, mut capacity: Capacity) -> Result<Option<String>, String> {
        let mut all = Vec::from_iter(
            self.changed.iter().filter_map(|&(name, process)| Some((name, process, process.resources.as_ref()?))),
        );
        let mut advice = "";
        if capacity.may_grow {
            all.retain(|(name, ..)| self.stopped.contains(name));
            advice = " (if an autoscaler will add a node, scale the process to 0, resize it, and scale it up again)";
        }
        all.sort_by_key(|(.., resources)| std::cmp::Reverse(Share::requested(resources).bytes));
        let (empty, mut rolling) = (capacity.clone(), Vec::new());
        for (name, process, resources) in all {
            if name == validate::RELEASE || process.schedule.is_some() {
                empty.clone().place(name, resources, 1)?;
                continue;
            }
            let autoscale = self.app.spec.processes.get(name).and_then(|asked| asked.autoscale.as_ref());
            let count = autoscale.map_or_else(|| render::instances(self.app, name, process), |scale| scale.min);
            capacity.place(name, resources, usize::try_from(count).unwrap_or(0)).map_err(|why| why + advice)?;
            // An instance with a volume stops before its successor starts.
            rolling.extend((count > 0 && process.volumes.is_empty()).then_some((name, resources)));
        }
        Ok(rolling.into_iter().find_map(|(name, resources)| {
            let why = capacity.clone().place(&format!("one more instance of {name}"), resources, 1).err()?;
            Some(format!("the next rollout will not finish, because {why}"))
        }))
    }
}

/// The processes of a release with these sizes by process type. An unknown type or size changes nothing.
pub fn with_sizes(
    release: &crate::api::ReleaseSpec,
    sizes: &[(String, String)],
    config: &Config,
) -> BTreeMap<String, Process> {
    let mut all = release.processes.clone();
    for (name, size) in sizes {
        let Some(process) = all.get_mut(name) else { continue };
        let asked = Process { size: Some(size.clone()), resources: None, ..process.clone() };
        if let Ok(sized) = validate::sized(name, asked, config, release.image_defaults) {
            *process = sized;
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use bko_base::json::from_value;
    use serde_json::{Value, json};

    use super::*;
    use crate::api::{Mount, ReleaseSpec};

    fn server(spec: Value) -> Option<Capacity> {
        let status = json!({"allocatable": {"cpu": "2", "memory": "3Gi"}});
        Capacity::of_nodes(
            &[from_value(&json!({"metadata": {"name": "one"}, "spec": spec, "status": status})).unwrap()],
        )
    }

    fn pod(process: &str, priority: i32, memory: &str) -> Pod {
        let container = json!({"name": "main", "resources": {"requests": {"cpu": "100m", "memory": memory}}});
        let spec = json!({"nodeName": "one", "priority": priority, "containers": [container]});
        from_value(&json!({"metadata": {"labels": {label::PROCESS: process}}, "spec": spec})).unwrap()
    }

    /// Resizes `web` from the default beside another pod. `None` if that needs no check.
    fn resize(size: &str, other: Pod) -> Option<Result<Option<String>, String>> {
        let processes = [("web".to_owned(), Process::default())].into();
        let release = ReleaseSpec { processes, image_defaults: true, ..ReleaseSpec::default() };
        let [live, new] =
            ["default", size].map(|size| with_sizes(&release, &[("web".into(), size.into())], &Config::default()));
        let app = App::default();
        let resize = Resize::between(&app, Some(&live), &new)?;
        Some(resize.check(server(json!({}))?.beside(&[pod("web", 0, "1Gi"), other], &resize.replaced())))
    }

    #[test]
    fn only_pods_that_stay_and_cannot_be_preempted_count() {
        assert_eq!(
            resize("shared-2xl", pod("worker", 0, "1500Mi")).unwrap().unwrap_err(),
            "web does not fit on any node: it reserves 250m CPU and 2Gi of memory, and the emptiest node has 1900m CPU and 1572Mi \
             of memory free"
        );
        assert_eq!(resize("shared-xl", pod("preview", -10, "2Gi")), Some(Ok(None)));
        assert_eq!(resize("tiny", pod("worker", 0, "3Gi")), None);
    }

    #[test]
    fn a_size_that_fits_only_once_gets_a_warning() {
        let warning = resize("standard", pod("worker", 0, "64Mi")).unwrap().unwrap().unwrap();
        assert!(warning.starts_with("the next rollout will not finish") && warning.contains("has 900m CPU"));
    }

    #[test]
    fn a_cluster_that_may_grow_refuses_only_what_would_stop_an_instance() {
        let check = |volumes: &[Mount], replicas| {
            let web = Process { volumes: volumes.to_vec(), replicas: Some(replicas), ..Process::default() };
            let mut app = App::default();
            app.spec.processes.insert("web".into(), web);
            let release = ReleaseSpec { processes: app.spec.processes.clone(), ..ReleaseSpec::default() };
            let [live, new] = ["small", "dedicated-m"]
                .map(|size| with_sizes(&release, &[("web".into(), size.into())], &Config::default()));
            let cloud = server(json!({"providerID": "aws:///eu-west-1a/i-1"})).unwrap();
            Resize::between(&app, Some(&live), &new).unwrap().check(cloud)
        };
        let volumes = [Mount { name: "files".into(), path: "/data".into(), ..Mount::default() }];
        assert!(check(&volumes, 1).unwrap_err().contains("scale the process to 0"));
        assert_eq!([check(&volumes, 0), check(&[], 1)], [Ok(None), Ok(None)]);
        assert!(!server(json!({"providerID": "k3s://one"})).unwrap().may_grow);
        assert!(server(json!({"taints": [{"key": "gpu", "effect": "NoSchedule"}]})).is_none());
    }
}
