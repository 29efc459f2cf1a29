//! Explains why the scheduler cannot place a pod.
//!
//! In: the pod and the scheduler's message. Out: a phrase for a status. IO: none.

use k8s_openapi::api::core::v1::Pod;

use crate::fit::reserved;
use crate::quantity::show;

/// The scheduler's count of the nodes and their problems, without its remarks about claims and preemption.
pub fn verdict(message: &str) -> &str {
    let message = message.strip_prefix("Unschedulable: ").unwrap_or(message);
    let ends = [" preemption:", " no new claims to deallocate"].into_iter().filter_map(|words| message.find(words));
    message[..ends.min().unwrap_or(message.len())].trim_end_matches(['.', ',', ' '])
}

/// How much of each scarce resource the pod needs, such as `2 CPU and 4Gi of memory`. `None` if none is scarce.
fn shortage(pod: &Pod, message: &str) -> Option<String> {
    let message = verdict(message);
    let needed = |(resource, unit): (&str, &str)| {
        let amount = reserved(pod, resource).filter(|amount| *amount > 0)?;
        message.contains(&format!("Insufficient {resource}")).then(|| format!("{} {unit}", show(resource, amount)))
    };
    let amounts = Vec::from_iter([("cpu", "CPU"), ("memory", "of memory")].into_iter().filter_map(needed));
    (!amounts.is_empty()).then(|| amounts.join(" and "))
}

/// A phrase that follows the pod's name, with the amounts that it needs if those are the obstacle.
pub fn explain(pod: Option<&Pod>, message: &str) -> String {
    match pod.and_then(|pod| shortage(pod, message)) {
        Some(amounts) => format!("needs {amounts}, and no node has that much free"),
        None => format!("cannot be scheduled: {}", verdict(message)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_shortage_is_explained_by_the_amounts_and_anything_else_in_the_schedulers_words() {
        let requests = json!({"cpu": "2", "memory": "4Gi"});
        let spec = json!({"containers": [{"name": "server", "resources": {"requests": requests}}]});
        let pod: Pod = bko_base::json::from_value(&json!({"spec": spec})).unwrap();
        let message = |problem: &str| {
            format!("0/1 nodes are available: 1 {problem}. no new claims to deallocate, preemption: 0/1 nodes")
        };
        for (problem, expected) in [
            ("Insufficient memory", "needs 4Gi of memory, and no node has that much free"),
            (
                "Insufficient cpu, 1 Insufficient memory",
                "needs 2 CPU and 4Gi of memory, and no node has that much free",
            ),
            ("Too many pods", "cannot be scheduled: 0/1 nodes are available: 1 Too many pods"),
        ] {
            assert_eq!(explain(Some(&pod), &message(problem)), expected);
        }
        let without_pod = explain(None, &message("Insufficient cpu"));
        assert_eq!(without_pod, "cannot be scheduled: 0/1 nodes are available: 1 Insufficient cpu");
    }
}
