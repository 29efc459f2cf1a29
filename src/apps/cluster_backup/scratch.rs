//! Recognizes the scratch app of `cluster verify`, which is neither saved nor restored. Pure.

use bko_apps_core::api::{App, label};
use bko_apps_core::scratch::is_name;
use bko_base::object::Live;
use serde_json::Value;

use super::objects::is;

/// The name must match too, so that a copied label does not cost a real app its backup.
pub(super) fn is_app(object: &Value) -> bool {
    is::<App>(object) && Live(object).label(label::SCRATCH).is_some() && Live(object).name().is_some_and(is_name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_app_with_both_the_name_and_the_label_is_left_out() {
        let app = |name: &str, key: &str| json!({"kind": "App", "metadata": {"name": name, "labels": {key: "true"}}});
        assert!(is_app(&app("verify-00000000aa", label::SCRATCH)));
        assert!(!is_app(&app("verify-00000000aa", "other")));
        assert!(!is_app(&app("verify-signatures", label::SCRATCH)));
    }
}
