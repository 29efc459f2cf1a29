//! Whether a pod that no node takes could ever get one, by what the scheduler
//! says of it. Pure.
//!
//! The scheduler counts the nodes by why each does not take the pod, and says
//! for how many of them it would help that other pods went: "0/3 nodes are
//! available: 2 Insufficient cpu, 1 node(s) didn't match Pod's node
//! affinity/selector. preemption: 0/3 nodes are available: 1 Preemption is not
//! helpful for scheduling, 2 No preemption victims found for incoming pod."

/// The scheduler's phrase for a node that cannot take the pod however many others leave: labels or
/// taints exclude it, or it is too small.
const NOT_HELPFUL: &str = "Preemption is not helpful for scheduling";

/// What keeps a pod off a node for good.
const NEVER: [&str; 2] = ["didn't match Pod's node affinity/selector", "had untolerated taint {"];

/// What keeps it off for a while: taints that the cluster itself sets and takes
/// away, a node that is cordoned, and taints that are not named.
const PASSES: [&str; 3] = ["node.kubernetes.io/", "were unschedulable", "untolerated taint(s)"];

/// Whether no existing node will ever take the pod. Unrecognised reasons count as temporary.
pub(crate) fn is_hopeless(message: &str) -> bool {
    let (reasons, preemption) = message.split_once("preemption:").unwrap_or((message, ""));
    let Some((nodes, counted)) = counts(reasons) else { return false };
    if nodes == 0 || counted.iter().any(|(_, why)| PASSES.iter().any(|passes| why.contains(passes))) {
        return false;
    }
    let sum = |counted: &[(u64, &str)], is: &dyn Fn(&str) -> bool| -> u64 {
        counted.iter().filter(|(_, why)| is(why)).map(|(count, _)| count).sum()
    };
    match counts(preemption) {
        Some((all, counted)) => all == nodes && sum(&counted, &|why| why.contains(NOT_HELPFUL)) == nodes,
        None => sum(&counted, &|why| NEVER.iter().any(|never| why.contains(never))) == nodes,
    }
}

/// How many nodes there are, and for how many of them each reason is given.
fn counts(text: &str) -> Option<(u64, Vec<(u64, &str)>)> {
    let (nodes, reasons) = text.trim().strip_prefix("0/")?.split_once(" nodes are available: ")?;
    let counted = reasons.split(", ").filter_map(|reason| {
        let (count, why) = reason.trim().split_once(' ')?;
        Some((count.parse().ok()?, why))
    });
    Some((nodes.parse().ok()?, counted.collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_no_pod_that_ends_could_change_is_hopeless() {
        for (message, hopeless) in [
            ("0/1 nodes are available: 1 Insufficient cpu.", false),
            (
                "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, preemption: 0/1 nodes are \
                 available: 1 No preemption victims found for incoming pod.",
                false,
            ),
            // It asks for more than the node has.
            (
                "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, preemption: 0/1 nodes are \
                 available: 1 Preemption is not helpful for scheduling.",
                true,
            ),
            (
                "0/3 nodes are available: 1 node(s) didn't match Pod's node affinity/selector, 2 Insufficient memory. \
                 preemption: 0/3 nodes are available: 1 Preemption is not helpful for scheduling, 2 No preemption \
                 victims found for incoming pod.",
                false,
            ),
            (
                "0/2 nodes are available: 2 node(s) didn't match Pod's node affinity/selector. preemption: 0/2 nodes \
                 are available: 2 Preemption is not helpful for scheduling.",
                true,
            ),
            ("0/2 nodes are available: 2 node(s) didn't match Pod's node affinity/selector.", true),
            ("0/2 nodes are available: 1 node(s) had untolerated taint {pool: gpu}, 1 Insufficient cpu.", false),
            ("0/2 nodes are available: 2 node(s) had untolerated taint {pool: gpu}.", true),
            // A node that starts, or that is cordoned, comes back.
            (
                "0/1 nodes are available: 1 node(s) had untolerated taint {node.kubernetes.io/not-ready: }. \
                 preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling.",
                false,
            ),
            (
                "0/2 nodes are available: 1 node(s) were unschedulable, 1 node(s) didn't match Pod's node \
                 affinity/selector. preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.",
                false,
            ),
            (
                "0/1 nodes are available: 1 node(s) had untolerated taint(s). preemption: 0/1 nodes are available: \
                 1 Preemption is not helpful for scheduling.",
                false,
            ),
            ("0/0 nodes are available: .", false),
            ("no nodes available to schedule pods", false),
            ("", false),
        ] {
            assert_eq!(is_hopeless(message), hopeless, "{message}");
        }
    }
}
