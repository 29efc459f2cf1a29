//! Resources that every API server refuses. An export reaches no server that could say so. Pure.

use bko_base::fault::Fault;
use bko_base::object::Object;
use bko_base::quantity::Quantity;
use serde_json::Value;

use crate::config::SMALLEST_HISTORY;

/// Each request above its limit, and a claim that is too small.
pub(super) fn faults(object: &Object) -> Vec<Fault> {
    let spec = &object.body["spec"];
    let mut found = Vec::new();
    for container in spec["template"]["spec"]["containers"].as_array().into_iter().flatten() {
        for name in ["cpu", "memory"] {
            let [request, limit] = ["requests", "limits"].map(|side| &container["resources"][side][name]);
            if amount(request).zip(amount(limit)).is_some_and(|(request, limit)| request > limit) {
                found.push(format!("the {name} request {request} is above the limit {limit}; raise the limit too"));
            }
        }
    }
    if amount(&spec["resources"]["requests"]["storage"]) == Some(Quantity::ZERO) {
        found.push("a volume cannot have the size 0; give a size such as 20Gi".to_owned());
    }
    let history = amount(&spec["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"]);
    if object.component == "insight" && history.is_some_and(|size| size < Quantity::new(SMALLEST_HISTORY)) {
        found.push("the build history needs more disk space; set insight.size to 256Mi or more".to_owned());
    }
    found.into_iter().map(|what| Fault::of(object.source.clone(), format!("{}: {what}", object.id))).collect()
}

/// A quantity, written as a text or as a number.
fn amount(value: &Value) -> Option<Quantity> {
    value.as_str().map_or_else(|| Quantity::parse(&value.to_string()), Quantity::parse)
}
