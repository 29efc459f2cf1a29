//! The version of an App or a Volume, and writes that are based on one. Shell.

use bko_apps_core::api::annotation;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, Preconditions};
use sha2::{Digest as _, Sha256};

use super::context::{Context, Kind, Outcome, ask, outdated, unless};
use super::update::retry_on_conflict;

/// It changes with the spec, with each request such as a restart, and when the object is made again. It does not change
/// with the status.
pub fn of(object: &impl kube::Resource) -> String {
    let (meta, request) = (object.meta(), object.annotations().get(annotation::REQUEST));
    hex::encode(&Sha256::digest(serde_json::json!([meta.uid, meta.generation, request]).to_string())[..8])
}

/// Refuses a write that is based on another version.
pub(crate) fn check<K: Kind>(ctx: &Context, object: &K) -> Outcome {
    let version = of(object);
    if ctx.version.as_ref().is_none_or(|wanted| *wanted == version) {
        return Ok(());
    }
    let failure =
        outdated(format!("{} {} has changed, and now has version {version}", K::kind(&()), object.name_any()));
    Err(failure.hint("nothing was saved; read the current version, and try again"))
}

/// Deletes an object if it is there, unless it has another version.
pub(crate) async fn delete<K: Kind>(ctx: &Context, what: &str, name: &str, params: DeleteParams) -> Outcome {
    let api = ctx.api::<K>();
    retry_on_conflict(what, || async {
        let mut params = params.clone();
        if ctx.version.is_some() {
            let Some(object) = ctx.get::<K>(name).await? else { return Ok(Some(())) };
            check(ctx, &object)?;
            params.preconditions = Some(Preconditions { resource_version: object.resource_version(), uid: None });
        }
        Ok(ask(what, unless(409, unless(404, api.delete(name, &params)))).await?.map(drop))
    })
    .await
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::{App, AppStatus};

    use super::*;

    #[test]
    fn a_status_makes_no_version_old() {
        let after = |edit: fn(&mut App)| {
            let mut app = App::default();
            edit(&mut app);
            of(&app)
        };
        let first = after(|_| {});
        let status = |app: &mut App| {
            (app.status, app.metadata.resource_version) = (Some(AppStatus::default()), Some("2".into()));
        };
        assert_eq!(after(status), first);
        assert_ne!(after(|app| app.metadata.generation = Some(2)), first);
        assert_ne!(after(|app| app.metadata.uid = Some("made again".into())), first);
        assert_ne!(after(|app| drop(app.annotations_mut().insert(annotation::REQUEST.into(), "1".into()))), first);
    }
}
