//! Recovers from a lost disk or a failed restore: the data is restored under its own name, or starts empty. Shell.

use std::time::Duration;

use bko_apps_core::api::{AddonStatus, RESTORED};
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::data_loss::{self, DATA_LOST};
use bko_apps_core::project;
use bko_apps_data_core::unfilled::{self, EMPTY, RESTORE_FAILED};
use bko_base::condition;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, DynamicObject, ListParams};
use serde_json::{Value, json};

use super::awaits_restore;
use crate::data::ops::objects::{annotation_patch, existing, patch_if_unchanged, status};
use crate::ops::context::{Context, Outcome, Reason, ask, because, ready, unless};
use crate::ops::update::retry_on_conflict;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const POLLS: usize = 40;

/// Whether the object's disk was wiped or replaced.
pub(super) fn is_lost(object: &DynamicObject) -> bool {
    data_loss::find(&status(object).conditions).is_some()
}

/// Gives up the object's disk. `recovery` is a merge patch for its `spec.recovery`, or null to begin empty.
pub(super) async fn answer(ctx: &Context, kind: DataKind, name: &str, recovery: Value) -> Outcome {
    let attempt = || async {
        let object = existing(ctx, kind, name).await?;
        let Some(id) = data_loss::find(&status(&object).conditions).map(data_loss::id) else {
            return Err(because(Reason::Refused, format!("{kind} {name} has its data again, so nothing was changed")));
        };
        let mut answer = annotation_patch(data_loss::ANSWER, Some(&id));
        answer["spec"] = json!({"recovery": recovery});
        patch_if_unchanged(ctx, kind, &object, answer).await
    };
    retry_on_conflict(&format!("change {kind} {name}"), attempt).await?;
    if kind == DataKind::Volume {
        delete_pods_using_claim(ctx, &project::claim(name)).await?;
    }
    // A caller that waits for the restore would take the old state for its failure.
    for _ in 0..POLLS {
        if ready(&status(&existing(ctx, kind, name).await?).conditions).0 != DATA_LOST {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Deletes the pods that use a claim. Kubernetes keeps a deleted claim while any pod refers to it, even the pod of a
/// finished Job.
async fn delete_pods_using_claim(ctx: &Context, claim: &str) -> Outcome {
    let (pods, all, gracefully) = (ctx.api::<Pod>(), ListParams::default(), DeleteParams::default());
    for pod in ask("list pods", pods.list(&all)).await?.items {
        let volumes = pod.spec.as_ref().and_then(|spec| spec.volumes.as_deref()).unwrap_or_default();
        if volumes.iter().any(|it| it.persistent_volume_claim.as_ref().is_some_and(|used| used.claim_name == claim)) {
            let name = pod.name_any();
            ask(format!("delete pod {name}"), unless(404, pods.delete(&name, &gracefully))).await?;
        }
    }
    Ok(())
}

/// Lets an object whose disk is lost, or whose restore has failed, begin without its data.
pub(crate) async fn accept_empty(ctx: &Context, kind: DataKind, name: &str) -> Outcome {
    if is_lost(&existing(ctx, kind, name).await?) {
        return answer(ctx, kind, name, Value::Null).await;
    }
    let attempt = || async {
        let object = existing(ctx, kind, name).await?;
        let status = status(&object);
        if !awaits_restore(&object) {
            return Err(because(Reason::Refused, format!("{kind} {name} is not waiting for a restore")));
        }
        if status.phase.as_deref() != Some("Failed") {
            let failure = because(Reason::Refused, format!("{kind} {name} is being restored"));
            return Err(failure.hint("wait for the restore to finish; `bko-install app backups` shows its progress"));
        }
        // A try that begins meanwhile may succeed.
        patch_if_unchanged(ctx, kind, &object, acceptance(kind, &status)).await
    };
    retry_on_conflict(&format!("change {kind} {name}"), attempt).await
}

/// The patch that gives up a restore. A volume or a bucket can hold a part of a backup, which is deleted first.
fn acceptance(kind: DataKind, status: &AddonStatus) -> Value {
    let may_be_partial = matches!(kind, DataKind::Volume | DataKind::ObjectBucket);
    match condition::find(&status.conditions, RESTORED).filter(|restored| restored.reason == RESTORE_FAILED) {
        Some(failed) if may_be_partial => annotation_patch(EMPTY, Some(&unfilled::failure(failed))),
        _ => json!({"spec": {"recovery": null}}),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_that_may_be_half_restored_keeps_its_app_waiting_until_it_is_emptied() {
        let patch = |kind, reason: &str| {
            let restored = condition::new(RESTORED, false, reason, "", None, jiff::Timestamp::from_second(7).unwrap());
            acceptance(kind, &AddonStatus { conditions: vec![restored], ..AddonStatus::default() })
        };
        for kind in [DataKind::Volume, DataKind::ObjectBucket] {
            assert_eq!(patch(kind, RESTORE_FAILED), json!({"metadata": {"annotations": {EMPTY: "7"}}}));
            assert_eq!(patch(kind, "NoBackup"), json!({"spec": {"recovery": null}}));
        }
        assert_eq!(patch(DataKind::Redis, RESTORE_FAILED), json!({"spec": {"recovery": null}}));
    }
}
