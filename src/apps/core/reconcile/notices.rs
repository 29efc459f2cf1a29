//! The statuses that the commits of a connected App are to have. They follow from its builds and releases alone.
//!
//! A repository may be public, so no description has a cause or a line of a log.

use bko_base::condition;

use super::context::Pass;
use super::rehearsals;
use crate::api::{AppPhase, Build, BuildPhase, READY, REHEARSAL_FAILED, RehearsalPhase, Release, ReleasePhase};
use crate::connection::{self, Notice, Progress};
use crate::rehearsal_request::is_rehearsal_build;

/// The builds whose commits are told of, from the newest.
const TOLD: usize = 5;

/// The newest first, and one for a commit.
pub(super) fn wanted(pass: &Pass<'_>) -> Vec<Notice> {
    let url = pass.app.spec.connection.as_ref().map(|connection| &connection.url);
    let mut all = Vec::<Notice>::new();
    for (newer, build) in pass.builds.iter().rev().filter(|build| !is_rehearsal_build(build)).take(TOLD).enumerate() {
        let is_of_repository = build.spec.source.git.as_ref().is_some_and(|git| Some(&git.url) == url);
        let is_news = |commit: &String| is_of_repository && all.iter().all(|notice| notice.commit != *commit);
        let number = build.spec.number;
        let commit = build.spec.revision.clone().filter(is_news);
        if let Some((commit, (state, words))) = commit.zip(fate(pass, build, newer)) {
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
    let may_be_pruned = pass.releases.first().is_some_and(|it| it.spec.number > 1 && it.spec.build > number);
    Some(match (build.phase(), own.last()) {
        (BuildPhase::Failed, _) => (Progress::Failure, "failed"),
        (phase, _) if !phase.has_ended() => (Progress::Pending, "is in progress"),
        _ if own.iter().find(|release| was_live(release)).is_some_and(|first| rehearsals::is_needed(first)) => {
            (Progress::Success, "was rehearsed, and is deployed")
        }
        _ if own.iter().any(was_live) => (Progress::Success, "is deployed"),
        (_, Some(release)) if release.phase().is_under_way() => (Progress::Pending, under_way(pass, release)),
        (_, Some(release)) if has_failed_its_rehearsal(release) => (Progress::Failure, "failed its rehearsal"),
        (_, Some(release)) if release.phase() != ReleasePhase::Superseded => {
            (Progress::Failure, "succeeded, but its release failed")
        }
        (BuildPhase::Succeeded, None) if newer == 0 && phase == AppPhase::Failed => {
            (Progress::Failure, "succeeded, but cannot be released")
        }
        (BuildPhase::Succeeded, None) if newer == 0 && phase == AppPhase::Pending => {
            (Progress::Pending, "is waiting to be released")
        }
        // Releases go from the oldest on, so its own may have gone unless an older one is left.
        (BuildPhase::Succeeded, None) if may_be_pruned => return None,
        _ => (Progress::Cancelled, "was cancelled or superseded"),
    })
}

fn under_way(pass: &Pass<'_>, release: &Release) -> &'static str {
    let seen = pass.status.rehearsal.as_ref().filter(|seen| seen.release == release.spec.number);
    match seen.filter(|seen| seen.accepted_by.is_none()).map(|seen| seen.phase) {
        Some(RehearsalPhase::Pending | RehearsalPhase::Running) => "is being rehearsed",
        Some(RehearsalPhase::Held) => "is on hold until a project member accepts its rehearsal",
        _ => "is being released",
    }
}

fn has_failed_its_rehearsal(release: &Release) -> bool {
    let ready = release.status.as_ref().and_then(|status| condition::find(&status.conditions, READY));
    ready.is_some_and(|ready| ready.reason == REHEARSAL_FAILED)
}
