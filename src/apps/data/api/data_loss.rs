//! Reserves for a project's admins what destroys data, or the backups that would bring it back.

use bko_api::{Call, Reason, Right};
use bko_apps_core::api::DataBackups;
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::backups;
use bko_base::error::Failure;
use bko_base::json;
use serde_json::Value;

use crate::api::console::Console;
use crate::data::ops::addons::spec::{clear_empty_texts, merge};
use crate::data::ops::objects::existing;
use crate::ops::{Context, Outcome, because};

/// Whether the caller may destroy data of the path's project. That of a preview is disposable, and has no backups.
pub(super) fn is_allowed(call: &Call) -> bool {
    let project = call.parameter("project");
    let is_preview = call.state::<Console>().is_ok_and(|console| console.is_preview(project));
    call.caller.may(if is_preview { Right::Change } else { Right::Manage }, Some(project))
}

/// The error for a caller who is not allowed to. `action` is a phrase such as "delete data".
pub(super) fn refusal(action: &str) -> Failure {
    because(Reason::Forbidden, format!("only an admin of the project may {action}"))
        .hint("ask an admin of the project to run it")
}

/// Refuses a merge patch of a spec that gives up data or backups, unless the caller is allowed to.
pub(super) async fn check_patch(call: &Call, ctx: &Context, data: (DataKind, &str), mut patch: Value) -> Outcome {
    if is_allowed(call) {
        return Ok(());
    }
    let object = existing(ctx, data.0, data.1).await?;
    let (old, mut new) = (&object.data["spec"], object.data["spec"].clone());
    clear_empty_texts(&mut patch);
    merge(&mut new, &patch);
    loss(old, &new).map_or(Ok(()), |action| Err(refusal(action)))
}

/// Refuses the spec of a new add-on that would delete the data which it takes over from a deleted one.
pub(super) fn check_new(call: &Call, spec: &Value) -> Outcome {
    if has_delete_policy(spec) && !is_allowed(call) { Err(refusal(SET_DELETE_POLICY)) } else { Ok(()) }
}

const SET_DELETE_POLICY: &str = "set deletionPolicy to Delete";

fn has_delete_policy(spec: &Value) -> bool {
    spec["deletionPolicy"] == "Delete"
}

/// What the change of a volume's or an add-on's spec does that can lose data.
fn loss(old: &Value, new: &Value) -> Option<&'static str> {
    let expiry_days = |spec: &Value| spec["retentionDays"].as_i64().filter(|days| *days > 0).unwrap_or(i64::MAX);
    let settings = |spec: &Value| json::from_value::<DataBackups>(&spec["backups"]).unwrap_or_default();
    if has_delete_policy(new) && !has_delete_policy(old) {
        Some(SET_DELETE_POLICY)
    } else if expiry_days(new) < expiry_days(old) {
        Some("let a bucket's objects expire sooner")
    } else {
        backups::weakening(&settings(old), &settings(new))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_change_that_gives_up_data_or_backups_is_a_loss() {
        let backups = |field: &str, value: Value| json!({"backups": {field: value}});
        let (retention, schedule) =
            (|text: &str| backups("retention", text.into()), |text: &str| backups("schedule", text.into()));
        let (off, delete) = (backups("enabled", false.into()), json!({"deletionPolicy": "Delete"}));
        for (old, new, is_loss) in [
            (json!({}), json!({"size": "tiny"}), false),
            (json!({}), off.clone(), true),
            (off.clone(), off.clone(), false),
            (off, json!({}), false),
            (json!({}), retention("13d"), true),
            (json!({}), retention("2w"), false),
            (retention("30d"), json!({}), true),
            (json!({}), retention("soon"), false),
            (json!({}), schedule("0 3 * * 0"), false),
            (json!({}), schedule("0 0 29 2 *"), true),
            (json!({}), schedule("0 3 * 1-11 *"), true),
            (schedule("0 0 1 * *"), schedule("0 0 1 * *"), false),
            (json!({}), schedule("daily"), false),
            (json!({}), delete.clone(), true),
            (delete.clone(), delete, false),
            (json!({}), json!({"retentionDays": 30}), true),
            (json!({"retentionDays": 30}), json!({"retentionDays": 0}), false),
        ] {
            assert_eq!(loss(&old, &new).is_some(), is_loss, "from {old} to {new}");
        }
    }
}
