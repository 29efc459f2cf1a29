//! Projects as a whole, and what they have built and released.

use std::collections::BTreeMap;
use std::sync::Arc;

use bko_api::need::{ADMIN, PLATFORM_ADMIN, SIGNED_IN, VIEWER};
use bko_api::{Call, Endpoint, Operation, Reason, Right};
use bko_apps_core::api::{App, AppSpec, Build, ProcessStatus, Release, ReleaseSpec};
use bko_apps_core::{project, sites};

use crate::api::console::{Console, context, open, signed_in};
use crate::api::routes::{Events, number};
use crate::api::{Reported, Versioned, Wait};
use crate::ops::{Context, Event, Outcome, because, settings, version};
use crate::previews::ops as previews;
use crate::processes::ops::instances::{self, Instances};
use crate::projects::api::bodies::{
    CreatedProject, Destruction, NewProject, Project, ReleaseDetail, RootConsent, RootEffect, Size,
};
use crate::projects::ops::grants::{self, Permissions};
use crate::projects::ops::inspect::{self, Info};
use crate::projects::ops::lifecycle::{self, Created};
use crate::projects::ops::{claim, kept, rights, root};

pub(crate) const LIST_PROJECTS: Operation<(), (), Vec<Project>> =
    Operation::get("/api/projects", "listProjects", SIGNED_IN).summary("Lists the projects that the caller may view.");
pub(crate) const CREATE_PROJECT: Operation<Wait, NewProject, Reported<CreatedProject>> =
    Operation::post("/api/projects", "createProject", PLATFORM_ADMIN)
        .summary(
            "Creates a project, or repairs an existing one. The installation's creators can create a new project, and \
             become its admin.",
        )
        .audited_as("Create an app")
        .begins_project();
pub(crate) const GET_PROJECT: Operation<(), (), Versioned<Info>> = bko_api::console::get_project();
pub(crate) const DESTROY_PROJECT: Operation<Destruction, (), Reported<Destruction>> =
    Operation::delete("/api/projects/{project}", "destroyProject", ADMIN)
        .summary("Deletes a project's app, and its grants.")
        .audited_as("Destroy an app")
        .versioned()
        .ends_project();
pub(crate) const ALLOW_ROOT: Operation<(), RootConsent, RootEffect> =
    Operation::put("/api/projects/{project}/root", "allowRoot", PLATFORM_ADMIN)
        .summary("Allows or forbids a project's images to run as root.")
        .audited_as("Allow or forbid root");
const GET_PERMISSIONS: Operation<(), (), Permissions> =
    Operation::get("/api/projects/{project}/permissions", "getPermissions", VIEWER)
        .summary("Returns whether a project may run as root, and its granted ports.");
const LIST_PROCESSES: Operation<(), (), BTreeMap<String, ProcessStatus>> =
    Operation::get("/api/projects/{project}/processes", "listProcesses", VIEWER)
        .summary("Counts the instances of each process type.");
pub(crate) const LIST_INSTANCES: Operation<(), (), Instances> =
    Operation::get("/api/projects/{project}/instances", "listInstances", VIEWER).summary("Lists instances.");
pub(crate) const LIST_BUILDS: Operation<(), (), Vec<Build>> =
    Operation::get("/api/projects/{project}/builds", "listBuilds", VIEWER)
        .summary("Lists the retained builds, newest first.");
pub(crate) const GET_BUILD: Operation<(), (), Build> =
    Operation::get("/api/projects/{project}/builds/{build}", "getBuild", VIEWER)
        .summary("Returns a build with its steps.");
pub(crate) const LIST_RELEASES: Operation<(), (), Vec<Release>> =
    Operation::get("/api/projects/{project}/releases", "listReleases", VIEWER)
        .summary("Lists the retained releases, newest first.");
pub(crate) const GET_RELEASE: Operation<(), (), ReleaseDetail> =
    Operation::get("/api/projects/{project}/releases/{release}", "getRelease", VIEWER)
        .summary("Returns a release, and what it changed.");
const LIST_SIZES: Operation<(), (), Vec<Size>> =
    Operation::get("/api/sizes", "listSizes", SIGNED_IN).summary("Lists the sizes of instances.");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        LIST_PROJECTS.serve(list),
        CREATE_PROJECT.serve(create),
        GET_PROJECT.serve(info),
        DESTROY_PROJECT.serve(destroy),
        ALLOW_ROOT.serve(allow_root),
        GET_PERMISSIONS.serve(permissions),
        LIST_PROCESSES.serve(processes),
        LIST_INSTANCES.serve(instances),
        LIST_BUILDS.serve(builds),
        GET_BUILD.serve(build),
        LIST_RELEASES.serve(releases),
        GET_RELEASE.serve(release),
        LIST_SIZES.serve(sizes),
    ]
}

async fn list(call: Call) -> Outcome<Vec<Project>> {
    let console = call.state::<Console>()?;
    let apps = console.apps().await?;
    let shown = apps.iter().filter(|app| console.lets_view(&call.caller, project_of(app)));
    Ok(shown.map(|app| Project::from(&**app)).collect())
}

/// An App of the same name in another namespace is not the project's.
fn project_of(app: &App) -> Option<&str> {
    app.metadata.name.as_deref().filter(|name| app.metadata.namespace == Some(project::namespace(name)))
}

async fn create(call: Call, Wait { wait }: Wait, body: NewProject) -> Outcome<Reported<CreatedProject>> {
    let events = Events::default();
    let ctx = context(&call, &body.name, events.sink())?;
    let created = match signed_in(&call) {
        Some(caller) if !caller.may(Right::ManagePlatform, None) => create_own(&call, &ctx, body.inherit, wait).await?,
        Some(caller) => {
            rights::prepare(&ctx).await?;
            if !body.inherit {
                kept::require_own(&ctx, caller).await?;
            }
            create_or_repair(&ctx, body.only_new, wait).await?
        }
        None => create_or_repair(&ctx, body.only_new, wait).await?,
    };
    Ok(events.with(CreatedProject { project: body.name.clone(), created }))
}

/// With `only_new`, an existing app is refused instead of repaired.
async fn create_or_repair(ctx: &Context, only_new: bool, wait: bool) -> Outcome<Created> {
    let taken = || claim::taken(&ctx.name).hint("choose another name, or deploy from the page of the existing app");
    if only_new && ctx.get::<App>(&ctx.name).await?.is_some() {
        return Err(taken());
    }
    let created = lifecycle::create(ctx, wait).await?;
    // Somebody else may have created it in the meantime.
    if only_new && !created.is_new { Err(taken()) } else { Ok(created) }
}

/// For a creator, whom a success makes the project's admin. So it succeeds for a new project, and for no other.
async fn create_own(call: &Call, ctx: &Context, inherit: bool, wait: bool) -> Outcome<Created> {
    let Some(person) = call.caller.id.as_deref().filter(|_| !inherit) else {
        let failure = because(Reason::Forbidden, "only a platform-admin may let an app inherit another app's data");
        return Err(failure.hint("choose an unused name, and omit --inherit"));
    };
    let console = call.state::<Console>()?;
    let apps = console.apps().await?;
    if previews::is_reserved(&ctx.name, &apps) || is_host_of_site(&ctx.name, &apps) {
        return Err(claim::taken(&ctx.name));
    }
    claim::claim(ctx, person, console.max_projects).await?;
    rights::prepare(ctx).await?;
    let created = lifecycle::create(ctx, false).await?;
    if !created.is_new {
        return Err(claim::taken(&ctx.name));
    }
    // The project exists, and a failure would leave it without its admin.
    if wait && let Err(failure) = lifecycle::until_seen(ctx).await {
        ctx.emit(Event::Warning(failure.into_problem().error));
    }
    Ok(created)
}

/// Whether an app of this name would have the host that a site of an existing app has, or may get.
fn is_host_of_site(name: &str, apps: &[Arc<App>]) -> bool {
    name.split_once(sites::SEPARATOR).is_some_and(|(_, owner)| apps.iter().any(|app| project_of(app) == Some(owner)))
}

async fn info(call: Call) -> Outcome<Versioned<Info>> {
    let ctx = open(&call, drop).await?;
    let app = ctx.app().await?;
    let (version, info) = (version::of(&app), inspect::describe(&ctx, app).await?);
    Ok(Versioned { value: Info { live: info.live.map(release_filter(&call)), ..info }, version })
}

async fn destroy(call: Call, asked: Destruction) -> Outcome<Reported<Destruction>> {
    let events = Events::default();
    let ctx = open(&call, events.sink()).await?;
    lifecycle::destroy(&ctx, signed_in(&call), asked.delete_data).await?;
    Ok(events.with(asked))
}

async fn allow_root(call: Call, body: RootConsent) -> Outcome<RootEffect> {
    Ok(RootEffect { effect: root::allow(&open(&call, drop).await?, body.allowed).await? })
}

async fn permissions(call: Call) -> Outcome<Permissions> {
    grants::read(&open(&call, drop).await?).await
}

async fn processes(call: Call) -> Outcome<BTreeMap<String, ProcessStatus>> {
    Ok(open(&call, drop).await?.app().await?.status.unwrap_or_default().processes)
}

async fn instances(call: Call) -> Outcome<Instances> {
    instances::describe(&open(&call, drop).await?).await
}

async fn builds(call: Call) -> Outcome<Vec<Build>> {
    Ok(inspect::builds(&open(&call, drop).await?).await?.into_iter().map(|one| for_caller(&call, one)).collect())
}

async fn build(call: Call) -> Outcome<Build> {
    let number = number(&call, "build")?;
    inspect::build(&open(&call, drop).await?, number).await.map(|one| for_caller(&call, one))
}

async fn releases(call: Call) -> Outcome<Vec<Release>> {
    Ok(inspect::releases(&open(&call, drop).await?).await?.into_iter().map(release_filter(&call)).collect())
}

async fn release(call: Call) -> Outcome<ReleaseDetail> {
    let number = number(&call, "release")?;
    let (release, types) = inspect::release(&open(&call, drop).await?, number).await?;
    Ok(ReleaseDetail { release: release_filter(&call)(release), types })
}

async fn sizes(call: Call) -> Outcome<Vec<Size>> {
    let config = settings(call.state::<Console>()?.client.clone()).await?;
    let sizes = config.sizes.into_iter();
    let sizes =
        sizes.map(|(name, of)| Size { default: name == config.default_size, name, cpu: of.cpu, memory: of.memory });
    Ok(sizes.collect())
}

/// A kubeconfig could read all of the Build anyway.
fn for_caller(call: &Call, build: Build) -> Build {
    match signed_in(call) {
        Some(_) if may_see_values(call) => shown_build(build),
        Some(_) => without_arguments(shown_build(build)),
        None => build,
    }
}

/// For a viewer, as [`hide_values`]. The order and the settings of the source repeat the values.
fn without_arguments(mut build: Build) -> Build {
    let of_processes = build.spec.processes.images.iter_mut().flat_map(|image| &mut image.build.settings.env);
    of_processes.chain(&mut build.spec.settings.env).for_each(|one| one.value.clear());
    build.status.iter_mut().for_each(|status| (status.order, status.source_file) = (None, None));
    build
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

/// Turns a release into what this caller may see of it.
pub(crate) fn release_filter(call: &Call) -> impl Fn(Release) -> Release + Send + use<> {
    let sees_values = may_see_values(call);
    move |mut release: Release| {
        release.metadata.managed_fields = None;
        // That record has the values of variables and build arguments, and the address of the archive.
        if let Some(annotations) = &mut release.metadata.annotations {
            annotations.remove(bko_apps_core::api::annotation::RELEASE_SETTINGS);
        }
        if !sees_values {
            hide_values(&mut release.spec);
        }
        release
    }
}

pub(crate) fn may_see_values(call: &Call) -> bool {
    call.caller.may(Right::Change, Some(call.parameter("project")))
}

/// For a deployer, as [`hide_values`]. The query of an archive's address may be a signature.
pub(crate) fn hide_build_values(spec: &mut AppSpec) {
    let builds = spec.processes.values_mut().filter_map(|process| process.build.as_mut());
    builds.flat_map(|build| &mut build.settings.env).chain(&mut spec.build.env).for_each(|one| one.value.clear());
    if let Some(blob) = spec.source.as_mut().and_then(|source| source.blob.as_mut()) {
        blob.url = None;
    }
}

/// For a viewer, since people put tokens even into variables and files that are not secret.
pub(crate) fn hide_values(release: &mut ReleaseSpec) {
    for process in release.processes.values_mut() {
        process.env.values_mut().for_each(String::clear);
        process.build.iter_mut().flat_map(|build| &mut build.settings.env).for_each(|one| one.value.clear());
        process.files.iter_mut().for_each(|file| file.content.clear());
    }
}

#[cfg(test)]
mod tests {
    use bko_api::Caller;
    use bko_api_core::rights::{Grant, Role};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_caller_is_shown_its_own_projects() {
        let apps = [("app-shop", "shop"), ("app-blog", "blog"), ("app-blog", "shop")].map(|(namespace, name)| {
            bko_base::json::from_value::<App>(&json!({"metadata": {"namespace": namespace, "name": name}, "spec": {}}))
                .unwrap()
        });
        let shown = |role, project: Option<&str>| {
            let caller = Caller { grants: vec![Grant { role, project: project.map(Into::into) }], ..Caller::admin() };
            apps.each_ref().map(|app| caller.may(Right::View, project_of(app)))
        };
        assert_eq!(shown(Role::Viewer, Some("shop")), [true, false, false]);
        assert_eq!([shown(Role::User, Some("shop")), shown(Role::PlatformViewer, None)], [[false; 3], [true; 3]]);
    }

    #[test]
    fn a_build_shows_no_signature() {
        let (mut build, url) = (Build::default(), "https://a.test/shop.tgz?signature=canary");
        build.spec.source.blob = bko_base::json::from_value(&json!({"sha256": "", "url": url})).unwrap();
        build.status = bko_base::json::from_value(&json!({"order": url})).unwrap();
        let shown = json!(shown_build(build)).to_string();
        assert!(shown.contains("https://a.test/shop.tgz") && !shown.contains("canary"), "{shown}");
    }

    #[test]
    fn a_viewer_gets_no_value_of_a_build_argument() {
        let settings = json!({"env": [{"name": "TOKEN", "value": "canary"}]});
        let (mut build, mut release) = (Build::default(), Release::default());
        build.spec.settings = bko_base::json::from_value(&settings).unwrap();
        let images = json!({"images": [{"processes": ["api"], "build": settings}]});
        build.spec.processes = bko_base::json::from_value(&images).unwrap();
        build.status = bko_base::json::from_value(&json!({"order": "canary", "sourceFile": "canary"})).unwrap();
        release.spec.processes = bko_base::json::from_value(&json!({"api": {"build": settings}})).unwrap();
        hide_values(&mut release.spec);
        let shown = json!([without_arguments(build), release]).to_string();
        assert!(shown.matches("TOKEN").count() == 3 && !shown.contains("canary"), "{shown}");
    }

    #[test]
    fn a_viewer_gets_the_names_of_variables_and_files_without_their_text() {
        let db = |text: &str| json!({"db": {"env": {"A": text}, "files": [{"path": "/a", "content": text}]}});
        let mut release = Release::default();
        release.spec.processes = bko_base::json::from_value(&db("canary")).unwrap();
        hide_values(&mut release.spec);
        assert_eq!(json!(release.spec.processes), db(""));
    }
}
