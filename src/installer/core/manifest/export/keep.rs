//! The marks that keep Flux and Argo CD from deleting what holds data or keys. Every form has
//! them, because either tool can be pointed at any of them.

use std::sync::Arc;

use bko_base::object::{Live, Object};
use serde_json::Value;

const FLUX: &str = "kustomize.toolkit.fluxcd.io/prune";
pub(super) const FLUX_APPLY: &str = "kustomize.toolkit.fluxcd.io/ssa";
const ARGO_SYNC: &str = "argocd.argoproj.io/sync-options";
const ARGO_COMPARE: &str = "argocd.argoproj.io/compare-options";

/// Whether data or an authority's key goes with an object.
pub(super) fn holds_data(object: &Object) -> bool {
    match object.id.kind.as_str() {
        "Namespace" | "CustomResourceDefinition" | "PersistentVolumeClaim" | "Secret" => true,
        // cert-manager can be set to delete a Secret with its Certificate.
        "Certificate" => object.body["spec"]["isCA"] == true,
        _ => false,
    }
}

/// The object, with the marks if it needs them.
pub(super) fn marked(object: &Object) -> Object {
    let mut object = object.clone();
    // Databases name such a class, and could not restart without it.
    let is_needed = object.id.kind == "PriorityClass" && Live(&object.body).annotation("bko-install/keep").is_some();
    if holds_data(&object) || is_needed {
        let options = sync_options(&object.body);
        let annotations = &mut Arc::make_mut(&mut object.body)["metadata"]["annotations"];
        annotations[FLUX] = "disabled".into();
        annotations[ARGO_SYNC] = options.into();
        // An exported Secret is filled in the cluster, and Flux removes what kubectl has written.
        if object.id.kind == "Secret" {
            annotations[FLUX_APPLY] = "IfNotPresent".into();
        }
    }
    object
}

/// The annotations that a Secret lacks which was made in the cluster. Argo CD may take it for an
/// application's by its labels, and it is in no repository. Flux deletes only what it has applied.
pub fn lacking_marks(live: &Value) -> Vec<(&'static str, String)> {
    let compare = Live(live).annotation(ARGO_COMPARE).unwrap_or("IgnoreExtraneous").to_owned();
    let marks = [(ARGO_SYNC, sync_options(live)), (ARGO_COMPARE, compare)];
    marks.into_iter().filter(|(name, value)| Live(live).annotation(name) != Some(value)).collect()
}

/// Ours, after the other options that the object has.
fn sync_options(body: &Value) -> String {
    let given = Live(body).annotation(ARGO_SYNC).unwrap_or_default().split(',').map(str::trim);
    let others = given.filter(|option| !matches!(option.split('=').next(), Some("" | "Prune" | "Delete")));
    others.chain(["Prune=false", "Delete=false"]).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn marks_keep_other_options_and_are_set_once() {
        let mut live = json!({"metadata": {"annotations": {ARGO_SYNC: "Prune=confirm, Replace=true"}}});
        let marks = lacking_marks(&live);
        assert_eq!(marks[0], (ARGO_SYNC, "Replace=true,Prune=false,Delete=false".to_owned()));
        for (name, value) in marks {
            live["metadata"]["annotations"][name] = value.into();
        }
        assert_eq!(lacking_marks(&live), []);
    }
}
