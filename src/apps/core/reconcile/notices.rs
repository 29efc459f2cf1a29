//! The statuses that the commits of a connected App are to have. They follow from its builds and releases alone.
//!
//! A repository may be public, so no description has a cause or a line of a log.

use super::context::Pass;
use crate::api::{AppPhase, Build, BuildPhase, Release, ReleasePhase};
use crate::connection::{self, Notice, Progress};

/// The builds whose commits are told of, from the newest.
const TOLD: usize = 5;

/// The newest first, and one for a commit.
pub(super) fn wanted(pass: &Pass<'_>) -> Vec<Notice> {
    let url = pass.app.spec.connection.as_ref().map(|connection| &connection.url);
    let mut all = Vec::<Notice>::new();
    for (newer, build) in pass.builds.iter().rev().take(TOLD).enumerate() {
        let is_of_repository = build.spec.source.git.as_ref().is_some_and(|git| Some(&git.url) == url);
        let is_news = |commit: &String| is_of_repository && all.iter().all(|notice| notice.commit != *commit);
        let number = build.spec.number;
        if let Some((commit, (state, words))) =
            build.spec.revision.clone().filter(is_news).zip(fate(pass, build, newer))
        {
            let (name, url) =
                (connection::status_name(pass.name), connection::build_url(pass.config, pass.name, number));
            all.push(Notice { commit, name, state, description: format!("Build {number} {words}"), url });
        }
    }
    all
}

/// None if that can no longer be known.
fn fate(pass: &Pass<'_>, build: &Build, newer: usize) -> Option<(Progress, &'static str)> {
    let number = Some(build.spec.number);
    let own = Vec::from_iter(pass.releases.iter().copied().filter(|release| release.spec.build == number));
    let was_live = |release: &&Release| {
        Some(release.spec.number) == pass.status.live_release
            || release.status.as_ref().is_some_and(|status| status.live_at.is_some())
    };
    let phase = pass.status.phase.unwrap_or_default();
    Some(match (build.phase(), own.last()) {
        (BuildPhase::Failed, _) => (Progress::Failure, "has failed"),
        (phase, _) if !phase.has_ended() => (Progress::Pending, "is under way"),
        _ if own.iter().any(was_live) => (Progress::Success, "is deployed"),
        (_, Some(release)) if release.phase().is_under_way() => (Progress::Pending, "is being released"),
        (_, Some(release)) if release.phase() != ReleasePhase::Superseded => {
            (Progress::Failure, "has succeeded, but its release has failed")
        }
        (BuildPhase::Succeeded, None) if newer == 0 && phase == AppPhase::Failed => {
            (Progress::Failure, "has succeeded, but cannot be released")
        }
        (BuildPhase::Succeeded, None) if newer == 0 && phase == AppPhase::Pending => {
            (Progress::Pending, "waits for its release")
        }
        // Releases go from the oldest on, so its own may have gone unless an older one is left.
        (BuildPhase::Succeeded, None)
            if pass.releases.first().is_some_and(|it| it.spec.number > 1 && it.spec.build > number) =>
        {
            return None;
        }
        _ => (Progress::Cancelled, "was cancelled or overtaken"),
    })
}
