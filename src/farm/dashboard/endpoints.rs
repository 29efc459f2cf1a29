//! The operations below `/api/farm`.

use axum::http::Method;
use bko_api::{Content, Endpoint, Need, Right, Route};
use bko_farm_history_core::answer::BuildRow;
use bko_farm_history_core::report::Line;
use bko_farm_history_core::usage::UsageQuery;
use futures::FutureExt as _;
use schemars::SchemaGenerator;

use crate::{acts, builds, csv, daemon_log, discards, erase, log, one_build, overview, projects, usage};

/// The farm's operations, in a cluster and on one host.
pub fn endpoints() -> Vec<Endpoint> {
    [of_the_farm(), of_projects(), of_daemons(), of_builds(), of_logs()].concat()
}

fn get(path: &'static str, id: &'static str, summary: &'static str) -> Route {
    Route::new(Method::GET, path, id, Need::Platform(Right::ViewPlatform), summary)
}

fn of_the_farm() -> Vec<Endpoint> {
    vec![
        get("/api/farm/overview", "getFarmOverview", "Shows running builds, queued builds and what needs attention.")
            .gives(overview::show),
        get("/api/farm/history", "getFarmHistory", "Shows the size and the bounds of the build history.")
            .gives(overview::history),
        get("/api/farm/usage", "getFarmUsage", "Shows build time, cache size and time saved by repository and month.")
            .with_query::<UsageQuery>()
            .gives(usage::show),
        get("/api/farm/usage.csv", "exportFarmUsage", "Returns the usage by repository and month as CSV.")
            .with_query::<UsageQuery>()
            .with(Content::Nothing, Content::File(csv::MEDIA), |call, _| usage::as_csv(call).boxed()),
    ]
}

fn of_projects() -> Vec<Endpoint> {
    let (manage, act) =
        (Need::Platform(Right::ManagePlatform), "Runs an action on a project of the farm, with a reason.");
    vec![
        get("/api/farm/projects", "listFarmProjects", "Lists the farm's projects, 500 on a page.")
            .with_query::<projects::After>()
            .gives(projects::list),
        get("/api/farm/projects/{key}", "getFarmProject", "Shows a project of the farm, with its last builds.")
            .gives(projects::one),
        get("/api/farm/search", "searchFarmProjects", "Searches and sorts the farm's projects, with their figures.")
            .with_query::<projects::Search>()
            .gives(projects::search),
        get(
            "/api/farm/projects/{key}/insight",
            "explainFarmProject",
            "Explains why a project is warm, is waiting or misses the cache.",
        )
        .gives(projects::explain),
        Route::new(Method::POST, "/api/farm/projects/{key}/acts", "actOnFarmProject", manage, act)
            .audited_as("Act on a build daemon")
            .takes(acts::act),
    ]
}

fn of_daemons() -> Vec<Endpoint> {
    let progress = "Shows how far the deletion of a cache or a project in a cluster has come.";
    vec![
        get("/api/farm/projects/{key}/requests/{handle}", "getFarmRequest", progress).gives(discards::progress),
        get(
            "/api/farm/unused",
            "listUnusedFarmProjects",
            "Lists the projects of a cluster that are not used any more.",
        )
        .with_query::<discards::UnusedQuery>()
        .gives(discards::unused),
        get("/api/farm/projects/{key}/log", "getFarmDaemonLog", "Returns the last 500 lines of a daemon's log.")
            .gives(daemon_log::end),
        get("/api/farm/projects/{key}/log.ndjson", "streamFarmDaemonLog", "Returns or follows a daemon's log.")
            .with_query::<daemon_log::DaemonLogQuery>()
            .streams(daemon_log::stream),
    ]
}

fn of_builds() -> Vec<Endpoint> {
    let rows = Content::Lines(SchemaGenerator::subschema_for::<BuildRow>);
    vec![
        get("/api/farm/builds", "listFarmBuilds", "Lists the farm's builds, 100 on a page.")
            .with_query::<builds::Filter>()
            .gives(builds::list),
        get("/api/farm/builds.csv", "exportFarmBuilds", "Returns all matching builds as CSV.")
            .with_query::<builds::Filter>()
            .with(Content::Nothing, Content::File(csv::MEDIA), |call, _| builds::as_csv(call).boxed()),
        get("/api/farm/builds.ndjson", "streamFarmBuilds", "Returns all matching builds, one per line.")
            .with_query::<builds::Filter>()
            .with(Content::Nothing, rows, |call, _| builds::as_lines(call).boxed()),
        get("/api/farm/builds/{build}", "getFarmBuild", "Shows a build, by its own id or by that of its route.")
            .with_query::<one_build::StepsQuery>()
            .gives(one_build::show),
    ]
}

fn of_logs() -> Vec<Endpoint> {
    let lines = Content::Lines(SchemaGenerator::subschema_for::<Line>);
    let (manage, erases) = (Need::Platform(Right::ManagePlatform), "Permanently erases a build's log, with a reason.");
    vec![
        get("/api/farm/builds/{build}/log", "getFarmBuildLog", "Returns up to 2,000 lines of a build's log.")
            .with_query::<log::WindowQuery>()
            .gives(log::window),
        get("/api/farm/builds/{build}/log.ndjson", "followFarmBuildLog", "Follows a build's log to its end.")
            .with_query::<log::StreamQuery>()
            .with(Content::Nothing, lines, |call, _| log::follow(call).boxed()),
        get("/api/farm/builds/{build}/log.txt", "downloadFarmBuildLog", "Returns a build's log so far, as a file.")
            .with_query::<log::StreamQuery>()
            .with(Content::Nothing, Content::File(log::MEDIA), |call, _| log::as_text(call).boxed()),
        Route::new(Method::POST, "/api/farm/builds/{build}/log/erase", "eraseFarmBuildLog", manage, erases)
            .audited_as("Erase a build's log")
            .takes(erase::erase),
    ]
}

#[cfg(test)]
mod tests;
