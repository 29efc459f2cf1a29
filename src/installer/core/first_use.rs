//! Workloads that are installed without a pod, and that a controller scales up when they are first needed. Pure.
//!
//! Such a workload has `replicas: 0`, and it and its claims have the [`ANNOTATION`]. The controller writes through the
//! subresource `scale`, so every later plan leaves the number of replicas to it.

use std::sync::Arc;

use bko_base::object::{Live, Object};
use serde_json::Value;

/// Marks such a workload, and its claims.
pub const ANNOTATION: &str = "bko-install/starts-on-first-use";

fn is_marked(object: &Value) -> bool {
    Live(object).annotation(ANNOTATION).is_some()
}

/// Whether a live object is a marked claim without a volume. Once a pod needs the volume, its workload is not ready.
pub fn is_unused_claim(live: &Value) -> bool {
    let is_pending = live["status"]["phase"].as_str().is_none_or(|phase| phase == "Pending");
    live["kind"] == "PersistentVolumeClaim" && is_pending && is_marked(live)
}

/// Removes the number of replicas from a marked workload. Flux and Argo CD would set it to zero again and again.
pub fn leave_replicas_out(object: &mut Object) {
    if is_marked(&object.body)
        && let Some(spec) = Arc::make_mut(&mut object.body).get_mut("spec").and_then(Value::as_object_mut)
    {
        spec.retain(|key, _| key != "replicas");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_marked_claim_may_lack_its_volume() {
        let is_unused = |annotation: &str, phase: &str| {
            let metadata = json!({"annotations": {annotation: "true"}});
            is_unused_claim(&json!({"kind": "PersistentVolumeClaim", "metadata": metadata, "status": {"phase": phase}}))
        };
        assert!(is_unused(ANNOTATION, "Pending"));
        assert!(!is_unused(ANNOTATION, "Lost") && !is_unused("other", "Pending"));
    }
}
