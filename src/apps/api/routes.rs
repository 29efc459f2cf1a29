//! The endpoints of apps: their paths, the rights that they need, and their handlers.

mod addons;
mod changes;
mod drains;
mod kept;
mod metrics;
mod projects;
mod resources;
mod streams;
mod views;

use std::sync::{Arc, Mutex};

use axum::http::Method;
use axum::response::Response;
use bko_api::Right::{Change, Manage, ManagePlatform, View};
use bko_api::{Call, Content, Endpoint, Need, Right, Route, problem};
use bko_apps_metrics::wire::MetricsQuery;
use bko_runtime::lock;
use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use schemars::SchemaGenerator;

use super::view::RollbackQuery;
use super::wire::{
    BuildLinesQuery, BuildLogQuery, Destruction, Detachment, Item, LogSearch, LogsQuery, Reported, ResourceDeletion,
    Wait,
};
use crate::ops::{Event, Outcome};

/// Gives a handler the signature of the contract: it fails as an operation does, and an endpoint with a problem.
macro_rules! answers {
    ($handler:path) => {
        |call| $handler(call).map_err(problem)
    };
    ($handler:path, body) => {
        |call, body| $handler(call, body).map_err(problem)
    };
}

pub(super) fn endpoints() -> Vec<Endpoint> {
    [
        of_projects(),
        of_kept_projects(),
        of_changes(),
        of_history(),
        of_hosts(),
        of_volumes(),
        of_addons(),
        of_drains(),
        of_metrics(),
        of_views(),
    ]
    .concat()
}

fn of_projects() -> Vec<Endpoint> {
    const ALL: &str = "/api/projects";
    const ONE: &str = "/api/projects/{project}";
    let platform = Need::Platform(ManagePlatform);
    let destroy = write(Method::DELETE, ONE, "destroyProject", Manage, "Deletes a project's app, and its grants.");
    vec![
        Route::new(Method::GET, ALL, "listProjects", Need::SignIn, "Lists the projects that the caller may view.")
            .gives(answers!(projects::list)),
        Route::new(Method::POST, ALL, "createProject", platform, "Makes a project, or mends it.")
            .with_query::<Wait>()
            .takes(answers!(projects::create, body)),
        read(ONE, "getProject", "Says what a project runs.").gives(answers!(projects::info)),
        Route { ends_project: true, ..destroy }.with_query::<Destruction>().gives(answers!(projects::destroy)),
        Route::new(
            Method::PUT,
            "/api/projects/{project}/root",
            "allowRoot",
            platform,
            "Lets its images run as root, or not.",
        )
        .takes(answers!(projects::allow_root, body)),
        read("/api/projects/{project}/processes", "listProcesses", "Counts the instances of each process type.")
            .gives(answers!(projects::processes)),
        read("/api/projects/{project}/instances", "listInstances", "Lists instances.")
            .gives(answers!(projects::instances)),
        stream(
            read("/api/projects/{project}/logs", "getLogs", "Streams the logs of instances.").with_query::<LogsQuery>(),
            |call| streams::logs(call).boxed(),
        ),
        Route::new(Method::GET, "/api/sizes", "listSizes", Need::SignIn, "Lists the sizes of instances.")
            .gives(answers!(projects::sizes)),
    ]
}

fn of_kept_projects() -> Vec<Endpoint> {
    const ONE: &str = "/api/kept-projects/{project}";
    let known = |method, path, id, summary| Route::new(method, path, id, Need::SignIn, summary);
    let list = "Lists the projects whose app is destroyed and whose data is kept, as far as the caller may see them.";
    let get = "Says what a kept project holds, to its viewers and to the admin who destroyed its app.";
    let delete = "Deletes a kept project's data, for its admins and for the admin who destroyed its app.";
    let remains = "Says what would outlive the app, and what would end with it.";
    vec![
        Route::new(Method::GET, "/api/projects/{project}/remains", "getRemains", Need::Project(Manage), remains)
            .gives(answers!(kept::remains)),
        known(Method::GET, "/api/kept-projects", "listKeptProjects", list).gives(answers!(kept::list)),
        known(Method::GET, ONE, "getKeptProject", get).gives(answers!(kept::get)),
        Route { ends_project: true, ..known(Method::DELETE, ONE, "deleteKeptProject", delete) }
            .gives(answers!(kept::delete)),
    ]
}

fn of_changes() -> Vec<Endpoint> {
    const SOURCE: &str = "/api/sources/{project}/{sha256}";
    const SECRETS: &str = "/api/projects/{project}/secrets";
    let (post, need) = (|path, id, summary| write(Method::POST, path, id, Change, summary), Need::Project(Change));
    let check = "Checks a deploy before its source is packed, and changes nothing.";
    vec![
        Route::new(Method::GET, SOURCE, "getSource", need, "Says whether a project has uploaded an archive.")
            .gives(answers!(changes::has_source)),
        Route::new(Method::PUT, SOURCE, "putSource", need, "Uploads a tar archive with gzip, of up to 512 MiB.")
            .uploads(answers!(changes::upload, body)),
        Route::new(Method::POST, "/api/projects/{project}/deploy/check", "checkDeploy", need, check)
            .takes(answers!(changes::check, body)),
        post("/api/projects/{project}/deploy", "deploy", "Builds a source or takes an image, and releases it.")
            .takes(answers!(changes::deploy, body)),
        post("/api/projects/{project}/redeploy", "redeploy", "Makes a new release of the same content.")
            .takes(answers!(changes::redeploy, body)),
        post("/api/projects/{project}/restart", "restart", "Restarts all instances of the live release.")
            .takes(answers!(changes::restart, body)),
        post("/api/projects/{project}/rollback", "rollback", "Releases again what an earlier release ran.")
            .takes(answers!(changes::rollback, body)),
        post("/api/projects/{project}/scale", "scale", "Sets numbers of instances.")
            .takes(answers!(changes::scale, body)),
        post("/api/projects/{project}/resize", "resize", "Sets sizes of instances.")
            .takes(answers!(changes::resize, body)),
        post("/api/projects/{project}/cancel", "cancel", "Ends the build and the release that are under way.")
            .with_query::<Wait>()
            .gives(answers!(changes::cancel)),
        read(SECRETS, "listConfigVars", "Lists the names of config vars.").gives(answers!(changes::config_vars)),
        write(Method::PUT, SECRETS, "changeConfigVars", Change, "Sets and unsets config vars, in one release.")
            .takes(answers!(changes::configure, body)),
    ]
}

fn of_history() -> Vec<Endpoint> {
    let request = read("/api/projects/{project}/requests/{handle}", "followRequest", "Streams a change to its report.");
    let log = read("/api/projects/{project}/builds/{build}/logs", "getBuildLog", "Streams the log of a build.");
    vec![
        stream(request, |call| streams::request(call).boxed()),
        read("/api/projects/{project}/builds", "listBuilds", "Lists the builds that are kept, the newest first.")
            .gives(answers!(projects::builds)),
        read("/api/projects/{project}/builds/{build}", "getBuild", "Gives a build with its steps.")
            .gives(answers!(projects::build)),
        stream(log.with_query::<BuildLogQuery>(), |call| streams::build_log(call).boxed()),
        read("/api/projects/{project}/releases", "listReleases", "Lists the releases that are kept, the newest first.")
            .gives(answers!(projects::releases)),
        read("/api/projects/{project}/releases/{release}", "getRelease", "Gives a release, and what it changed.")
            .gives(answers!(projects::release)),
    ]
}

fn of_hosts() -> Vec<Endpoint> {
    const DOMAINS: &str = "/api/projects/{project}/domains";
    const ACCESS: &str = "/api/projects/{project}/access";
    let waiting = |method, path, id, right, summary| write(method, path, id, right, summary).with_query::<Wait>();
    let remove = "Removes a host, or several with commas.";
    let maintenance = "Turns the maintenance page on or off.";
    vec![
        read(DOMAINS, "listDomains", "Lists hosts, with their DNS and certificates.")
            .gives(answers!(resources::domains)),
        waiting(Method::POST, DOMAINS, "addDomains", Change, "Adds hosts, or changes their certificate.")
            .takes(answers!(resources::add_domains, body)),
        waiting(Method::DELETE, "/api/projects/{project}/domains/{host}", "removeDomains", Change, remove)
            .gives(answers!(resources::remove_domains)),
        waiting(Method::PUT, "/api/projects/{project}/maintenance", "setMaintenance", Change, maintenance)
            .takes(answers!(resources::maintenance, body)),
        read(ACCESS, "getAccess", "Says who may open the app.").gives(answers!(resources::access)),
        waiting(Method::PUT, ACCESS, "setAccess", Manage, "Sets who may open the app.")
            .takes(answers!(resources::set_access, body)),
    ]
}

fn of_volumes() -> Vec<Endpoint> {
    const ALL: &str = "/api/projects/{project}/volumes";
    const ONE: &str = "/api/projects/{project}/volumes/{volume}";
    vec![
        read(ALL, "listVolumes", "Lists volumes.").gives(answers!(resources::volumes)),
        Route::new(Method::POST, ALL, "createVolume", Need::Project(Change), "Makes a volume.")
            .with_query::<Wait>()
            .takes(answers!(resources::create_volume, body)),
        write(Method::PUT, ONE, "resizeVolume", Change, "Lets a volume grow.")
            .with_query::<Wait>()
            .takes(answers!(resources::resize_volume, body)),
        write(Method::DELETE, ONE, "deleteVolume", Change, "Deletes a volume that nothing mounts.")
            .gives(answers!(resources::delete_volume)),
    ]
}

fn of_addons() -> Vec<Endpoint> {
    const ALL: &str = "/api/projects/{project}/resources";
    const ONE: &str = "/api/projects/{project}/resources/{kind}/{name}";
    const BACKUPS: &str = "/api/projects/{project}/resources/{kind}/{name}/backups";
    const RESTORE: &str = "/api/projects/{project}/resources/{kind}/{name}/restore";
    const BINDING: &str = "/api/projects/{project}/bindings/{kind}/{name}";
    let change = |method, path, id, summary| Route::new(method, path, id, Need::Project(Change), summary);
    vec![
        read(ALL, "listResources", "Lists databases, key-value stores and buckets.").gives(answers!(addons::list)),
        change(Method::POST, ALL, "createResource", "Makes an add-on.").takes(answers!(addons::create, body)),
        read(ONE, "getResource", "Says how an add-on is.").gives(answers!(addons::get)),
        change(Method::PATCH, ONE, "updateResource", "Changes its settings.").takes(answers!(addons::update, body)),
        change(Method::DELETE, ONE, "deleteResource", "Deletes an add-on that is not attached.")
            .with_query::<ResourceDeletion>()
            .gives(answers!(addons::delete)),
        read(BACKUPS, "listDatabaseBackups", "Lists the newest backups of a database.")
            .gives(answers!(addons::backups)),
        change(Method::POST, BACKUPS, "backUpDatabase", "Asks for a backup now.").gives(answers!(addons::back_up)),
        change(Method::POST, RESTORE, "restoreDatabase", "Makes a new database of a backup.")
            .takes(answers!(addons::restore, body)),
        write(
            Method::POST,
            "/api/projects/{project}/bindings",
            "attach",
            Change,
            "Gives the app an add-on's variables.",
        )
        .takes(answers!(addons::attach, body)),
        write(Method::DELETE, BINDING, "detach", Change, "Takes them away.")
            .with_query::<Detachment>()
            .gives(answers!(addons::detach)),
    ]
}

fn of_drains() -> Vec<Endpoint> {
    const ALL: &str = "/api/projects/{project}/drains";
    vec![
        read(ALL, "listDrains", "Lists log drains, without their credentials.").gives(answers!(drains::list)),
        Route::new(Method::POST, ALL, "addDrain", Need::Project(Change), "Sends the project's logs to a receiver.")
            .with_query::<Wait>()
            .takes(answers!(drains::add, body)),
        write(Method::DELETE, "/api/projects/{project}/drains/{drain}", "removeDrain", Change, "Removes a log drain.")
            .gives(answers!(drains::remove)),
    ]
}

fn of_metrics() -> Vec<Endpoint> {
    let capacity = "Says what the nodes have, and what is requested and used of it.";
    vec![
        read("/api/projects/{project}/metrics", "getAppMetrics", "Gives requests, errors, latency, CPU and memory.")
            .with_query::<MetricsQuery>()
            .gives(answers!(metrics::of_app)),
        Route::new(Method::GET, "/api/cluster/metrics", "getCapacity", Need::Platform(ManagePlatform), capacity)
            .gives(answers!(metrics::capacity)),
    ]
}

fn of_views() -> Vec<Endpoint> {
    let search = read("/api/projects/{project}/logs/search", "searchLogs", "Streams the lines that have some words.");
    let lines = read("/api/projects/{project}/builds/{build}/lines", "getBuildLines", "Streams its numbered lines.");
    vec![
        read("/api/projects/{project}/overview", "getAppOverview", "Says how an app is, with its releases and builds.")
            .gives(answers!(views::overview)),
        read("/api/projects/{project}/requests/{handle}/state", "getRequestState", "Says how far a change is.")
            .gives(answers!(views::request)),
        read("/api/projects/{project}/builds/{build}/timeline", "getBuildTimeline", "Gives its steps on a time axis.")
            .gives(answers!(views::timeline)),
        read("/api/projects/{project}/releases/{release}/changes", "getReleaseChanges", "Says what it has changed.")
            .gives(answers!(views::release)),
        read("/api/projects/{project}/rollback", "checkRollback", "Says what a rollback would change.")
            .with_query::<RollbackQuery>()
            .gives(answers!(views::rollback)),
        stream(search.with_query::<LogSearch>(), |call| streams::search(call).boxed()),
        stream(lines.with_query::<BuildLinesQuery>(), |call| streams::build_lines(call).boxed()),
    ]
}

fn read(path: &'static str, id: &'static str, summary: &'static str) -> Route {
    Route::new(Method::GET, path, id, Need::Project(View), summary)
}

fn write(method: Method, path: &'static str, id: &'static str, right: Right, summary: &'static str) -> Route {
    Route::new(method, path, id, Need::Project(right), summary).versioned()
}

fn stream(route: Route, handler: fn(Call) -> BoxFuture<'static, Outcome<Response>>) -> Endpoint {
    let lines = Content::Lines(SchemaGenerator::subschema_for::<Item>);
    route.with(Content::Nothing, lines, move |call, _| handler(call).map_err(problem).boxed())
}

/// What an operation reports while its one answer is made.
#[derive(Default)]
struct Events(Arc<Mutex<Vec<Event>>>);

impl Events {
    fn sink(&self) -> impl Fn(Event) + Send + Sync + use<> {
        let events = self.0.clone();
        move |event| lock(&events).push(event)
    }

    fn with<T>(&self, value: T) -> Reported<T> {
        Reported { value, events: std::mem::take(&mut lock(&self.0)) }
    }
}

fn waits(call: &Call) -> Outcome<bool> {
    Ok(call.query::<Wait>()?.wait)
}

/// A parameter of the path that numbers a build or a release.
fn number(call: &Call, name: &str) -> Outcome<u32> {
    let text = call.parameter(name);
    let digits = if name == "release" { text.strip_prefix('v').unwrap_or(text) } else { text };
    digits.parse().map_err(|_| crate::ops::usage(format!("{name}: want a number, such as 3")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_viewer_changes_nothing_and_a_project_is_named_by_its_path() {
        for Endpoint { route, .. } in endpoints() {
            let Route { method, path, id, need, .. } = route;
            match need {
                Need::Project(right) => {
                    assert!(path.contains("{project}") && (method == Method::GET || right != View), "{id}")
                }
                Need::Platform(right) => assert_eq!(right, ManagePlatform, "{id}"),
                _ if path.starts_with("/api/kept-projects") => assert_eq!(need, Need::SignIn, "{id}"),
                _ => assert!(need == Need::SignIn && ["listProjects", "listSizes"].contains(&id), "{id}"),
            }
        }
    }
}
