//! Projects as a whole, and what they have built and released.

use std::collections::BTreeMap;

use bko_api::{Call, Caller, Right};
use bko_apps_core::api::{App, Build, ProcessStatus, Release};
use bko_apps_core::project;
use kube::ResourceExt as _;

use super::{Events, number, waits};
use crate::api::console::{Console, context, open};
use crate::api::wire::{
    CreatedProject, Destruction, NewProject, Project, ReleaseDetail, Reported, RootConsent, RootEffect, Size, Versioned,
};
use crate::ops::inspect::{self, Info};
use crate::ops::instances::{self, Instances};
use crate::ops::lifecycle;
use crate::ops::{Outcome, kept, rights, root, settings, version};

pub(super) async fn list(call: Call) -> Outcome<Vec<Project>> {
    let apps = call.state::<Console>()?.apps().await?;
    Ok(apps.iter().filter(|app| may_view(&call.caller, app)).map(|app| Project::from(&**app)).collect())
}

/// An App of the same name in another namespace is not the project's.
fn may_view(caller: &Caller, app: &App) -> bool {
    let name = app.name_any();
    let is_project = app.metadata.namespace == Some(project::namespace(&name));
    caller.may(Right::View, is_project.then_some(&*name))
}

pub(super) async fn create(call: Call, body: NewProject) -> Outcome<Reported<CreatedProject>> {
    let (events, wait) = (Events::default(), waits(&call)?);
    let ctx = context(&call, &body.name, events.sink())?;
    rights::prepare(&ctx).await?;
    if !body.inherit {
        kept::require_own(&ctx, &call.caller).await?;
    }
    let created = lifecycle::create(&ctx, wait).await?;
    Ok(events.with(CreatedProject { project: body.name.clone(), created }))
}

pub(super) async fn info(call: Call) -> Outcome<Versioned<Info>> {
    let ctx = open(&call, drop).await?;
    let app = ctx.app().await?;
    let (version, info) = (version::of(&app), inspect::describe(&ctx, app).await?);
    Ok(Versioned { value: Info { live: info.live.map(shown_release), ..info }, version })
}

pub(super) async fn destroy(call: Call) -> Outcome<Reported<Destruction>> {
    let (events, asked) = (Events::default(), call.query::<Destruction>()?);
    let ctx = open(&call, events.sink()).await?;
    lifecycle::destroy_as(&ctx, Some(&call.caller), asked.delete_data, || Ok(())).await?;
    Ok(events.with(asked))
}

pub(super) async fn allow_root(call: Call, body: RootConsent) -> Outcome<RootEffect> {
    Ok(RootEffect { effect: root::allow(&open(&call, drop).await?, body.allowed).await? })
}

pub(super) async fn processes(call: Call) -> Outcome<BTreeMap<String, ProcessStatus>> {
    Ok(open(&call, drop).await?.app().await?.status.unwrap_or_default().processes)
}

pub(super) async fn instances(call: Call) -> Outcome<Instances> {
    instances::describe(&open(&call, drop).await?).await
}

pub(super) async fn builds(call: Call) -> Outcome<Vec<Build>> {
    Ok(inspect::builds(&open(&call, drop).await?).await?.into_iter().map(shown_build).collect())
}

pub(super) async fn build(call: Call) -> Outcome<Build> {
    let number = number(&call, "build")?;
    inspect::build(&open(&call, drop).await?, number).await.map(shown_build)
}

pub(super) async fn releases(call: Call) -> Outcome<Vec<Release>> {
    Ok(inspect::releases(&open(&call, drop).await?).await?.into_iter().map(shown_release).collect())
}

pub(super) async fn release(call: Call) -> Outcome<ReleaseDetail> {
    let number = number(&call, "release")?;
    let (release, types) = inspect::release(&open(&call, drop).await?, number).await?;
    Ok(ReleaseDetail { release: shown_release(release), types })
}

pub(super) async fn sizes(call: Call) -> Outcome<Vec<Size>> {
    let config = settings(call.state::<Console>()?.client.clone()).await?;
    let sizes = config.sizes.into_iter();
    Ok(sizes
        .map(|(name, of)| Size { default: name == config.default_size, name, cpu: of.cpu, memory: of.memory })
        .collect())
}

/// The query of an archive's address may be a signature, which is not for a viewer. The order repeats the address.
fn shown_build(mut build: Build) -> Build {
    if let Some(url) = build.spec.source.blob.as_mut().and_then(|blob| blob.url.as_mut())
        && let Some(query) = url.find('?')
    {
        url.truncate(query);
        build.status.iter_mut().for_each(|status| status.order = None);
    }
    build.metadata.managed_fields = None;
    build
}

pub(super) fn shown_release(mut release: Release) -> Release {
    release.metadata.managed_fields = None;
    release
}

#[cfg(test)]
mod tests {
    use bko_api_core::rights::{Grant, Role};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_caller_is_shown_its_own_projects() {
        let apps = [("app-shop", "shop"), ("app-blog", "blog"), ("app-blog", "shop")].map(|(namespace, name)| {
            serde_json::from_value::<App>(json!({"metadata": {"namespace": namespace, "name": name}, "spec": {}}))
                .unwrap()
        });
        let shown = |role, project: Option<&str>| {
            let caller = Caller { grants: vec![Grant { role, project: project.map(Into::into) }], ..Caller::admin() };
            apps.each_ref().map(|app| may_view(&caller, app))
        };
        assert_eq!(shown(Role::Viewer, Some("shop")), [true, false, false]);
        assert_eq!([shown(Role::User, Some("shop")), shown(Role::PlatformViewer, None)], [[false; 3], [true; 3]]);
    }

    #[test]
    fn a_build_shows_no_signature() {
        let (mut build, url) = (Build::default(), "https://a.test/shop.tgz?signature=canary");
        build.spec.source.blob = serde_json::from_value(json!({"sha256": "", "url": url})).unwrap();
        build.status = serde_json::from_value(json!({"order": url})).unwrap();
        let shown = json!(shown_build(build)).to_string();
        assert!(shown.contains("https://a.test/shop.tgz") && !shown.contains("canary"), "{shown}");
    }
}
