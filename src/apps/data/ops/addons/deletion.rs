//! Deletes add-ons. Their data goes only if that is asked for. Shell.

use bko_apps_core::api::{annotation, label};
use bko_apps_core::bindings::AddonKind::{self, ObjectBucket};
use bko_apps_core::deletion::Deletion;
use bko_apps_data_core::names::FINALIZER;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, DynamicObject, PostParams};
use serde_json::json;

use super::{get, objects_of};
use crate::data::ops::deletion::Target;
use crate::data::ops::objects::{annotate, api, find, request};
use crate::ops::context::{Context, Outcome, Reason, because, refused, unless, until};
use crate::ops::event::Event;

/// Deletes one that is not bound, and returns what that does. It is gone once the controller has dealt with its data.
pub async fn delete(ctx: &Context, kind: AddonKind, name: &str, delete_data: bool) -> Outcome<Deletion> {
    let addon = get(ctx, kind, name).await?;
    if addon.attached {
        let failure = refused(format!("{kind} {name} is attached to {}", ctx.name));
        return Err(failure.hint(format!("run `bko-install app detach {name} -a {}` first", ctx.name)));
    }
    let deletion = Target::read(ctx, kind.into(), name).await?.plan(delete_data)?;
    remove(ctx, kind, name, delete_data).await.map(|()| deletion)
}

async fn remove(ctx: &Context, kind: AddonKind, name: &str, delete_data: bool) -> Outcome {
    // An earlier call that was cut may have left the annotation.
    annotate(ctx, kind.into(), name, annotation::DELETE_DATA, delete_data.then_some("true")).await?;
    let (api, params) = (api(ctx, kind.into()), DeleteParams::background());
    request(ctx, format!("delete {kind} {name}"), unless(404, api.delete(name, &params))).await.map(drop)
}

/// Deletes the buckets of a project whose App is gone, with their objects. These lie outside of its namespace, where a
/// later project of its name would find them. All other data goes with the namespace.
pub(crate) async fn purge_buckets(ctx: &Context) -> Outcome {
    for secret in ctx.list::<Secret>(label::BUCKET).await? {
        let Some(name) = secret.labels().get(label::BUCKET) else { continue };
        if find(ctx, ObjectBucket.into(), name).await?.is_none() {
            let spec = json!({"spec": {"secretName": secret.name_any()}});
            let mut kept = DynamicObject::new(name, &ObjectBucket.resource()).data(spec);
            kept.finalizers_mut().push(FINALIZER.into());
            let (api, params) = (api(ctx, ObjectBucket.into()), PostParams::default());
            request(ctx, format!("adopt the kept bucket {name}"), api.create(&params, &kept)).await?;
        }
    }
    let buckets = objects_of(ctx, ObjectBucket).await?;
    for name in buckets.iter().map(DynamicObject::name_any) {
        ctx.emit(Event::Step(format!("Deleting bucket {name}")));
        if find(ctx, ObjectBucket.into(), &name).await?.is_some() {
            remove(ctx, ObjectBucket, &name, true).await?;
        }
    }
    let look = || async {
        let Some(left) = objects_of(ctx, ObjectBucket).await?.pop() else { return Ok(Some(())) };
        let name = left.name_any();
        let why = format!("bucket {name} is still being deleted, so namespace {} is kept", ctx.namespace);
        Err(because(Reason::Unavailable, why).hint(format!("see `bko-install app bucket info {name}`, and try again")))
    };
    until(look).await
}
