//! The list of the operations below `/api/farm`. Each is declared beside its handler.

use bko_api::Endpoint;

use crate::{acts, builds, csv, daemon_log, discards, erase, log, one_build, overview, projects, usage};

/// The farm's operations, in a cluster and on one host.
pub fn endpoints() -> Vec<Endpoint> {
    vec![
        overview::GET_FARM_OVERVIEW.serve(overview::show),
        overview::GET_FARM_HISTORY.serve(overview::history),
        usage::GET_FARM_USAGE.serve(usage::show),
        usage::EXPORT_FARM_USAGE.download(csv::MEDIA, usage::as_csv),
        projects::LIST_FARM_PROJECTS.serve(projects::list),
        projects::GET_FARM_PROJECT.serve(projects::one),
        projects::SEARCH_FARM_PROJECTS.serve(projects::search),
        projects::EXPLAIN_FARM_PROJECT.serve(projects::explain),
        acts::ACT_ON_FARM_PROJECT.serve(acts::act),
        discards::GET_FARM_REQUEST.serve(discards::progress),
        discards::LIST_UNUSED_FARM_PROJECTS.serve(discards::unused),
        daemon_log::GET_FARM_DAEMON_LOG.serve(daemon_log::end),
        daemon_log::STREAM_FARM_DAEMON_LOG.stream(daemon_log::stream),
        builds::LIST_FARM_BUILDS.serve(builds::list),
        builds::EXPORT_FARM_BUILDS.download(csv::MEDIA, builds::as_csv),
        builds::STREAM_FARM_BUILDS.stream_encoded(builds::as_lines),
        one_build::GET_FARM_BUILD.serve(one_build::show),
        log::GET_FARM_BUILD_LOG.serve(log::window),
        log::FOLLOW_FARM_BUILD_LOG.stream_encoded(log::follow),
        log::DOWNLOAD_FARM_BUILD_LOG.download(log::MEDIA, log::as_text),
        erase::PLAN_FARM_LOG_ERASURE.serve(erase::plan),
        erase::ERASE_FARM_BUILD_LOG.serve(erase::erase),
    ]
}

#[cfg(test)]
mod tests;
