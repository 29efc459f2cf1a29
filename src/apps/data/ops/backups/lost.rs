//! Answers the loss of a disk: the data is restored under its own name, or begins empty. Shell.

use std::time::Duration;

use bko_apps_core::api::AddonStatus;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::data_loss::{self, DATA_LOST};
use bko_apps_core::project;
use bko_base::json;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, DynamicObject, ListParams};
use serde_json::{Value, json};

use super::{existing, if_unchanged, patch};
use crate::data::ops::addons::annotation_patch;
use crate::ops::context::{Context, Outcome, Reason, ask, because, ready, unless};
use crate::ops::update::retry_on_conflict;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const POLLS: usize = 40;

fn status(object: &DynamicObject) -> AddonStatus {
    json::from_value(&object.data["status"]).unwrap_or_default()
}

/// Whether the object's disk was wiped or replaced.
pub(super) fn is_lost(object: &DynamicObject) -> bool {
    data_loss::find(&status(object).conditions).is_some()
}

/// Gives up the object's disk. `recovery` is a merge patch for its `spec.recovery`, or null to begin empty.
pub(crate) async fn answer(ctx: &Context, kind: DataKind, name: &str, recovery: Value) -> Outcome {
    let attempt = || async {
        let object = existing(ctx, kind, name).await?;
        let Some(id) = data_loss::find(&status(&object).conditions).map(data_loss::id) else {
            return Err(because(Reason::Refused, format!("{kind} {name} has its data again, so nothing was changed")));
        };
        let mut answer = annotation_patch(data_loss::ANSWER, Some(&id));
        answer["spec"] = json!({"recovery": recovery});
        patch(ctx, kind, name, if_unchanged(&object, answer)).await
    };
    retry_on_conflict(&format!("change {kind} {name}"), attempt).await?;
    if kind == DataKind::Volume {
        delete_users(ctx, &project::claim(name)).await?;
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

/// Kubernetes keeps a deleted claim for as long as any pod names it, even that of a finished Job.
async fn delete_users(ctx: &Context, claim: &str) -> Outcome {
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
