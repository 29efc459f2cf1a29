//! `app rehearse`: asks the controller to build and rehearse what a deploy would release. Shell.
//!
//! It writes one annotation. The App's spec, its version and the request that others may follow stay as they are.

use bko_apps_core::api::{API_VERSION, App, Process, annotation};
use bko_apps_core::rehearsal_request;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::data::ops::switches;
use crate::deploy::ops::change::write;
use crate::deploy::ops::deploy::Deploy;
use crate::ops::context::{Context, Outcome, ask, refused, unless, usage, uuid};
use crate::ops::update::set_annotation;

/// Bytes of the request. The API server allows twice as many for all annotations of an object.
const LARGEST: usize = 128 << 10;

/// A request for a rehearsal that is written.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct RehearsalRequest {
    /// The app's `status.dryRun` repeats it, and names the build and the rehearsal. So does that rehearsal's spec.
    pub(crate) request: String,
}

/// Fails as the deploy would. It makes no add-on that the settings bind.
pub(crate) async fn submit(ctx: &Context, deploy: Deploy, note: Option<String>) -> Outcome<RehearsalRequest> {
    if deploy.rehearse == Some(false) {
        return Err(usage("rehearse: false is only valid for a deploy"));
    }
    let (ctx, deploy) = (&ctx.acting_as_caller().await, Deploy { rehearse: Some(true), ..deploy });
    let (config, request) = (ctx.config().await.ok(), uuid()?);
    require_for(ctx, &deploy).await?;
    switches::require_consent(ctx, &deploy).await?;
    let edit = |app: &mut App| -> Outcome {
        if app.status.as_ref().is_some_and(|status| status.restored.is_some()) {
            return Err(refused("the app is still being restored").hint("see `bko-install app info`"));
        }
        let mut deployed = app.clone();
        for (key, value) in [
            (annotation::DEPLOYED_AT, Some(request.clone())),
            (annotation::ACTOR, ctx.actor.clone()),
            (annotation::RELEASE_NOTE, note.clone()),
            (annotation::SUBJECT, None),
        ] {
            set_annotation(&mut deployed, key, value);
        }
        deploy.apply(&mut deployed, config.as_ref())?;
        if ctx.is_limited() {
            crate::deploy::ops::limits::mark_deploy(&mut deployed);
        }
        rehearsal_request::RehearsalRequest::new(request.clone(), deployed).write(app);
        crate::deploy::ops::follow::awaited::note_rehearsal(app, &request);
        if app.annotations().get(annotation::DRY_RUN).is_some_and(|written| written.len() > LARGEST) {
            let failure = usage(format!(
                "the app's settings are larger than {} KiB, which is too large for `app rehearse`",
                LARGEST >> 10
            ));
            return Err(failure.hint("keep long values in config vars, or run `bko-install app deploy --rehearse`"));
        }
        Ok(())
    };
    write(ctx, &[], &edit).await?;
    Ok(RehearsalRequest { request })
}

/// Refuses a deploy that is to be rehearsed or has the settings of a stack, if the cluster would ignore that.
pub(crate) async fn require_for(ctx: &Context, deploy: &Deploy) -> Outcome {
    if deploy.settings.as_ref().is_some_and(|settings| settings.spec.processes.values().any(has_stack_settings)) {
        // That kind came with stacks. The API server of an older installation drops their fields.
        require_kind(ctx, "MariaDB", "run a process with its own image, variables, files or hosts").await?;
    }
    let is_enabled = deploy.settings.as_ref().is_some_and(|settings| settings.spec.rehearsal.enabled);
    if deploy.rehearse.unwrap_or(is_enabled) { require(ctx, "rehearse a release").await } else { Ok(()) }
}

fn has_stack_settings(process: &Process) -> bool {
    let Process { image, env, files, sites, once, .. } = process;
    image.is_some() || !env.is_empty() || !files.is_empty() || !sites.is_empty() || *once
}

/// Fails if the installation is older than rehearsals and restore points. Its controller would pass over what it does
/// not know. Everybody may ask for the kinds, unlike for the installation's settings.
pub(crate) async fn require(ctx: &Context, what: &str) -> Outcome {
    require_kind(ctx, "Rehearsal", what).await
}

async fn require_kind(ctx: &Context, needed: &str, what: &str) -> Outcome {
    let kinds = ask("list the kinds of apps", unless(404, ctx.client.list_api_group_resources(API_VERSION))).await?;
    let has = |kind: &str| kinds.iter().flat_map(|all| &all.resources).any(|one| one.kind == kind);
    if has("App") && !has(needed) {
        let failure = refused(format!("this cluster runs an older version of the platform, which cannot {what}"));
        return Err(failure.hint("upgrade the cluster with `bko-install cluster init`"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use bko_apps_core::settings_file;
    use serde_json::json;

    use super::*;
    use crate::data::ops::restore_points;
    use crate::deploy::ops::order::Order;

    /// A cluster that has these kinds, and answers nothing else.
    fn cluster(kinds: &[&str]) -> Context {
        let one = |kind: &&str| json!({"kind": kind, "name": "", "singularName": "", "namespaced": true, "verbs": []});
        let list = json!({"groupVersion": API_VERSION, "resources": Vec::from_iter(kinds.iter().map(one))}).to_string();
        let answer = axum::routing::get(move || std::future::ready(list.clone()));
        let router = axum::Router::<()>::new().route(&format!("/apis/{API_VERSION}"), answer);
        Context::new(kube::Client::new(router, ""), "shop", drop).unwrap()
    }

    fn deploy(rehearse: Option<bool>, is_enabled: bool) -> Deploy {
        let file = settings_file::parse("f", &format!("rehearsal: {is_enabled}")).unwrap();
        Deploy { rehearse, settings: Some(file.into()), ..Deploy::default() }
    }

    #[tokio::test]
    async fn an_earlier_cluster_is_asked_for_no_rehearsal_and_no_restore_point() {
        let (earlier, present) = (&cluster(&["App"]), &cluster(&["App", "Rehearsal"]));
        let mut failures = vec![
            Box::pin(submit(earlier, deploy(None, false), None)).await.unwrap_err(),
            Box::pin(restore_points::roll_back(earlier, 2, None, None)).await.unwrap_err(),
        ];
        for (flag, is_enabled) in [(Some(true), false), (None, true)] {
            require_for(present, &deploy(flag, is_enabled)).await.unwrap();
            failures.push(Box::pin(deploy(flag, is_enabled).check(earlier)).await.unwrap_err());
            let order = Order::Deploy(Box::new(deploy(flag, is_enabled)));
            failures.push(Box::pin(order.submit(earlier, None, false)).await.unwrap_err());
        }
        for failure in failures {
            assert!(failure.hint.as_ref().is_some_and(|hint| hint.starts_with("upgrade the cluster")), "{failure:?}");
        }
        for (flag, is_enabled) in [(Some(false), true), (None, false)] {
            require_for(earlier, &deploy(flag, is_enabled)).await.unwrap();
        }
    }
}
