//! Why no node takes a pod, from the scheduler's message.

use k8s_openapi::api::core::v1::Pod;

use super::finding::{Finding, LATE};
use super::{container, hints};
use crate::scheduler::verdict;
use crate::validate::Problem;

const ZONE: [&str; 3] = ["volume node affinity", "PersistentVolume's node affinity", "volume zone"];

pub(super) fn explain<'a>(pod: &Pod, name: &str, said: &str) -> Finding<'a> {
    let said = verdict(said);
    let requests = container::spec(pod).and_then(|one| one.resources.as_ref()?.requests.as_ref());
    let lacking = |(resource, word): (&str, &str)| {
        let amount = requests.and_then(|all| all.get(resource)).map_or("enough", |amount| &amount.0);
        said.contains(&format!("Insufficient {resource}")).then(|| format!("{amount} {word}"))
    };
    let lacks: Vec<_> = [("cpu", "CPU"), ("memory", "memory")].into_iter().filter_map(lacking).collect();
    let (reason, why, hint) = if ZONE.iter().any(|words| said.contains(words)) {
        let hint = "all volumes of a process must be in one zone, and that zone needs a node with free capacity";
        ("VolumeZone", format!("no node in the volume's zone has free capacity: {said}"), hint.into())
    } else if !lacks.is_empty() {
        let why = format!(
            "an instance needs {}, and no node has that much free; choose a smaller size with `app resize`",
            lacks.join(" and ")
        );
        (LATE, why, hints::room(name))
    } else if said.contains("PersistentVolumeClaim") {
        (LATE, "the volume has no disk yet".into(), "`bko-install app volumes list` shows why".into())
    } else {
        (
            LATE,
            format!("the instance cannot be scheduled: {said}"),
            "ask the cluster's administrator for a suitable node".into(),
        )
    };
    Finding { problem: Problem::of_process(reason, name, &why), hint: Some(hint), pod: None }
}
