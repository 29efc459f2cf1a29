//! An update of the app's images, from its release to its result. `status.update` has its stage.
//!
//! Data may return by itself only if that loses no acknowledged write. So the app is stopped for the last backup, its
//! clients stay stopped while the new images start, and the first instance that can serve ends the way back. Each
//! stage is committed before anything follows from it, so a pass can be cut anywhere.

mod copies;
mod processes;
mod schedule;
mod stop;
mod way_back;

use std::collections::BTreeSet;

use bko_base::printable;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

pub(super) use self::schedule::check_tags;
pub(super) use self::stop::before_backup;
pub(super) use self::way_back::explain;
use super::context::{LONGEST_MESSAGE, POLL_INTERVAL, Pass, Step, Stop};
use super::prestart;
use crate::api::{Release, UpdateStage, UpdateStatus};
use crate::update_point::UpdatePoint;

/// The update of this release, unless it has ended.
fn in_progress<'p>(pass: &'p Pass<'_>, release: &Release) -> Option<&'p UpdateStatus> {
    pass.status.update.as_ref().filter(|update| update.release == Some(release.spec.number) && !update.is_result())
}

fn stage(pass: &Pass<'_>) -> Option<UpdateStage> {
    pass.status.update.as_ref().map(|update| update.stage)
}

fn stops_processes(stage: UpdateStage) -> bool {
    matches!(stage, UpdateStage::Stopped | UpdateStage::Starting | UpdateStage::Returning)
}

/// Whether a failure of the update returns images and data, or is doing so.
pub(super) fn returns_by_itself(pass: &Pass<'_>) -> bool {
    matches!(stage(pass), Some(UpdateStage::Starting | UpdateStage::Returning))
}

/// Commits the state of an update.
fn commit(pass: &mut Pass<'_>, release: Option<u32>, scheduled: bool, new: UpdateStage, message: &str) -> Stop {
    // A late controller must not start what is now stopped, or stop what has been started again.
    if stops_processes(new) || stage(pass).is_some_and(stops_processes) {
        pass.status.epoch += 1;
    }
    let (since, message) = (Time(pass.now), printable::line(message, LONGEST_MESSAGE));
    pass.status.update = Some(UpdateStatus { release, stage: new, since, scheduled, message });
    Stop::Commit
}

/// Commits the next stage of the update that is in progress.
fn enter(pass: &mut Pass<'_>, stage: UpdateStage, message: &str) -> Stop {
    let (release, scheduled) = pass.status.update.as_ref().map_or((None, false), |it| (it.release, it.scheduled));
    commit(pass, release, scheduled, stage, message)
}

/// Commits the result of a release that has not gone live. `advice` also becomes a hint of its failure.
fn conclude(pass: &mut Pass<'_>, number: u32, stage: UpdateStage, advice: &str) -> Stop {
    let Some(failure) = pass.status.failure.as_mut().filter(|failure| failure.release == number) else {
        return enter(pass, stage, &format!("the update to v{number} did not go live: {advice}"));
    };
    failure.hint = Some(Vec::from_iter(failure.hint.take().into_iter().chain([advice.to_owned()])).join("; "));
    // The advice comes first, since a notification shortens the message.
    let message = format!("the update to v{number} failed: {advice}. The cause: {}", failure.message);
    enter(pass, stage, &message)
}

/// Ends an update whose data stays as the new images have left it. `why` is the reason for that.
fn leave_data(pass: &mut Pass<'_>, release: &Release, why: &str) -> Stop {
    let number = release.spec.number;
    let advice = if release.restore_points().iter().any(|point| point.time.is_some()) {
        format!(
            "the data was not returned, because {why}; if it is damaged, `bko-install app rollback --data-before \
             v{number} -a {}` returns images and data, and later writes then exist only in the originals",
            pass.name
        )
    } else {
        "it has no restore point, so no data was returned".to_owned()
    };
    conclude(pass, number, UpdateStage::Failed, &advice)
}

/// Moves the update on by what has become of its release.
pub(super) fn follow(pass: &mut Pass<'_>) -> Step {
    let known = pass.status.update.clone();
    let coming = pass.coming_release().filter(|release| release.is_update()).map(|release| release.spec.number);
    if coming > known.as_ref().and_then(|known| known.release) {
        let scheduled = UpdatePoint::of(pass.app).is_some_and(|point| point.scheduled);
        return Err(commit(pass, coming, scheduled, UpdateStage::Preparing, ""));
    }
    let Some(update) = known.filter(|update| !update.is_result()) else { return Ok(()) };
    let Some(release) = pass.release(update.release) else {
        return Err(enter(pass, UpdateStage::Failed, "the release of the update was deleted"));
    };
    let (number, latest) = (release.spec.number, pass.status.latest_release.unwrap_or(0));
    if stops_processes(update.stage) {
        pass.again(POLL_INTERVAL);
        if latest == number
            && !way_back::is_requested(pass, release)
            && let Some(why) = processes::new_writer(pass, release, update.stage)?
        {
            return Err(enter(pass, UpdateStage::Rolling, &why));
        }
    }
    let has_failed = pass.status.failure.as_ref().is_some_and(|failure| failure.release == number);
    let is_taken_back = has_failed && latest == number && pass.status.target_release == pass.status.live_release;
    match update.stage {
        UpdateStage::Returning => way_back::advance(pass, release, &update),
        _ if pass.status.live_release == Some(number) => {
            let what = release.spec.subject.as_ref().map(|subject| format!(": {subject}")).unwrap_or_default();
            Err(enter(pass, UpdateStage::Live, &format!("v{number} is live with the new images{what}")))
        }
        UpdateStage::Stopped if !has_failed && latest == number => stop::enforce_timeout(pass, release, &update),
        _ if !has_failed && latest == number => Ok(()),
        UpdateStage::Preparing if !release.restore_points().is_empty() => {
            Err(leave_data(pass, release, "the app was restored during the update"))
        }
        UpdateStage::Preparing | UpdateStage::Stopped => {
            let advice =
                format!("its images have not started, and `bko-install app update -a {}` tries them again", pass.name);
            Err(conclude(pass, number, UpdateStage::Failed, &advice))
        }
        UpdateStage::Starting if is_taken_back => Err(enter(pass, UpdateStage::Returning, "")),
        UpdateStage::Starting if has_failed && latest == number => Err(leave_data(pass, release, stop::IS_HELD)),
        UpdateStage::Starting => Err(leave_data(pass, release, &format!("v{latest} has replaced the update"))),
        _ => Err(leave_data(pass, release, &update.message)),
    }
}

/// Starts the clients of the new images, which have all become healthy. From here on, no data returns by itself.
pub(super) fn admit_clients(pass: &mut Pass<'_>, release: &Release) -> Step {
    if in_progress(pass, release).is_none_or(|update| update.stage != UpdateStage::Starting) {
        return Ok(());
    }
    // The clients get the whole deadline for their own start.
    pass.status.rolling_since = Some(Time(pass.now));
    Err(enter(pass, UpdateStage::Rolling, "the new images had become healthy and may have accepted writes"))
}

/// The process types that the update keeps stopped.
pub(super) fn stopped<'a>(pass: &Pass<'a>) -> BTreeSet<&'a str> {
    let update = pass.status.update.as_ref().filter(|update| stops_processes(update.stage));
    let (Some(update), Some(live)) = (update, pass.release(pass.status.live_release)) else { return BTreeSet::new() };
    let Some(new) = pass.release(update.release) else { return BTreeSet::new() };
    let has_failed = pass.status.failure.as_ref().is_some_and(|failure| failure.release == new.spec.number);
    let (changed, clients) = (processes::changed(&live.spec, &new.spec), processes::clients(&live.spec, &new.spec));
    let is_stopped = |name: &str, made_of: u32| match update.stage {
        UpdateStage::Starting if !has_failed => {
            clients.contains(name) || (changed.contains(name) && made_of < new.spec.number)
        }
        _ => made_of <= new.spec.number,
    };
    let all = prestart::processes(pass).into_iter().map(|(name, (release, _))| (name.as_str(), release.spec.number));
    all.filter(|(name, made_of)| is_stopped(name, *made_of)).map(|(name, _)| name).collect()
}
