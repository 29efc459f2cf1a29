//! Returns images and data after an update has failed before it served.
//!
//! It makes the copies and then the same request as `app rollback --data-before`. The app stays stopped until the
//! release of that rollback starts, since whatever ran meanwhile would write to the originals.

use std::collections::BTreeSet;

use bko_base::condition;
use kube_core::ResourceExt as _;

use super::copies::{self, Progress};
use super::{conclude, leave_data, processes};
use crate::api::{
    AppPhase, READY, ReadySubject, Release, RestorePoint, RollbackAnswer, UpdateStage, UpdateStatus, annotation,
};
use crate::connection;
use crate::mounts::inherited;
use crate::reconcile::Write;
use crate::reconcile::context::{Pass, State, Step, Stop};
use crate::restore_point::Moves;
use crate::rollback::{ConfigChoice, Options};

/// After so many minutes without the rollback's release, the app starts again on the data that it has.
const TIMEOUT_MINUTES: i64 = 60;

/// What sets the rollback of this update apart from one that a person has asked for. The App's request follows it.
fn mark(number: u32) -> String {
    format!("@update-v{number}:")
}

/// Whether the App asks for the rollback of this update.
pub(super) fn is_requested(pass: &Pass<'_>, release: &Release) -> bool {
    pass.annotation(annotation::ROLLBACK_TO).contains(&mark(release.spec.number))
}

/// Takes the next step of the return.
pub(super) fn advance(pass: &mut Pass<'_>, release: &Release, update: &UpdateStatus) -> Step {
    let number = release.spec.number;
    if let Some(next) = pass.release(pass.status.latest_release).filter(|next| next.spec.number > number) {
        return follow_rollback(pass, release, next);
    }
    let request = pass.annotation(annotation::ROLLBACK_TO);
    let answer = pass.status.rollback.clone().filter(|answer| answer.request == request);
    let is_open = !request.is_empty() && answer.is_none();
    let ready = condition::find(&pass.status.conditions, READY);
    let refused_write = ready.filter(|ready| ready.reason == "WriteRefused").map(|ready| ready.message.clone());
    let refusal = answer.filter(|_| is_requested(pass, release)).and_then(|answer| answer.refusal);
    if let Some(why) = refusal.or(refused_write) {
        return Err(leave_data(pass, release, &format!("the return was refused ({why})")));
    }
    let is_late = pass.age(Some(&update.since)) >= TIMEOUT_MINUTES * 60;
    // An open request must be answered before the stop ends. It could otherwise return the data after the app has served.
    if is_open && is_late && is_requested(pass, release) {
        let refusal = Some(format!("its release could not be made within {TIMEOUT_MINUTES} minutes"));
        pass.status.rollback = Some(RollbackAnswer { request: request.to_owned(), refusal });
        return Err(Stop::Commit);
    } else if is_open {
        return Ok(());
    }
    if processes::have_stopped(pass)? {
        restore(pass, release)?;
    }
    if is_late {
        return Err(leave_data(pass, release, &format!("it was not restored within {TIMEOUT_MINUTES} minutes")));
    }
    Ok(())
}

/// The restore points of the data that the update could reach. A volume of clients alone was not mounted.
fn touched<'r>(live: &Release, release: &'r Release) -> Vec<&'r RestorePoint> {
    let (new, clients) = (&release.spec, processes::clients(&live.spec, &release.spec));
    let started = new.processes.iter().filter(|(name, _)| !clients.contains(name.as_str()));
    let mounts = started.flat_map(|(name, process)| inherited::of_process(new, name, process));
    let written = BTreeSet::from_iter(mounts.filter(|one| !one.mount.read_only).map(|one| one.mount.name.as_str()));
    let is_touched = |point: &&RestorePoint| point.data_kind().is_database() || written.contains(&*point.database);
    release.restore_points().iter().filter(|point| point.time.is_some()).filter(is_touched).collect()
}

/// Creates the copies, and asks for the rollback once all have their data. Returns while one is being restored.
fn restore(pass: &mut Pass<'_>, release: &Release) -> Step {
    let Some(live) = pass.release(pass.status.live_release) else {
        return Err(leave_data(pass, release, "the release before the update was deleted"));
    };
    let (number, mut moves, mut writes, mut is_restored) = (release.spec.number, Moves::default(), Vec::new(), true);
    for point in touched(live, release) {
        match copies::progress(pass, point, number) {
            Ok(Progress::Restored(name)) => moves.add_data(point.data_kind(), &point.database, &name),
            Ok(Progress::Restoring) => is_restored = false,
            Ok(Progress::Missing(object)) => writes.push(Write::Create(object)),
            Err(why) => return Err(leave_data(pass, release, &why)),
        }
    }
    if !writes.is_empty() {
        return Err(Stop::Change(writes));
    }
    if !is_restored {
        return Ok(());
    }
    let options = Options { images: true, config: Some(ConfigChoice::Keep), config_version: None };
    let rollback = moves.request(&format!("{}{options}", live.spec.number));
    let request = format!("{}{}{}", rollback.trim_end_matches('@'), mark(number), pass.annotation(annotation::REQUEST));
    Err(pass.change_app(|app| {
        let annotations = app.annotations_mut();
        annotations.insert(annotation::ROLLBACK_TO.into(), request);
        annotations.insert(annotation::RELEASE_NOTE.into(), format!("undoes the failed update to v{number}"));
        annotations.remove(annotation::PINNED_IMAGES);
        annotations.remove(annotation::SUBJECT);
    }))
}

/// Ends the update with the release that has come after it.
fn follow_rollback(pass: &mut Pass<'_>, release: &Release, next: &Release) -> Step {
    let (number, later) = (release.spec.number, next.spec.number);
    // A release that follows the rollback at once, as for a config var, has its images and its data too.
    let is_own = |one: &&Release| one.spec.basis.rollback.contains(&mark(number)) && one.spec.has_images_of(&next.spec);
    let Some(rollback) = pass.releases.iter().copied().find(is_own) else {
        return Err(leave_data(pass, release, &format!("v{later} was released in the meantime")));
    };
    if let Some(failure) = pass.status.failure.as_ref().filter(|failure| failure.release == later) {
        let why = format!("the rollback v{later} failed too ({})", failure.message);
        return Err(leave_data(pass, release, &why));
    }
    if pass.status.live_release != Some(later) {
        return Ok(());
    }
    let advice = advice(pass, rollback);
    Err(conclude(pass, number, UpdateStage::Returned, &advice))
}

/// What has returned, and what a person must still do.
fn advice(pass: &Pass<'_>, rollback: &Release) -> String {
    let (_, moves) = Moves::read(&rollback.spec.basis.rollback).unwrap_or_default();
    let bare = |name: &str| name.rsplit('/').next().unwrap_or_default().to_owned();
    let names = Vec::from_iter(moves.0.iter().map(|(old, new)| format!("{} with {}", bare(old), bare(new))));
    let mut advice = format!(
        "it had not served, so the images and the data have returned; in shpyrd.yaml, replace {}, or the next deploy \
         is refused; the originals are kept",
        names.join(" and ")
    );
    if connection::follows(pass.app) {
        advice += &format!("; `bko-install app connect --resume -a {}` resumes automatic deploys", pass.name);
    }
    advice
}

/// The App's state in the place of `course`. The request of the update lasts through its return, and then has failed.
pub(in crate::reconcile) fn explain(pass: &Pass<'_>, course: State) -> State {
    let Some((update, failure)) = pass.status.update.as_ref().zip(pass.status.failure.as_ref()) else { return course };
    let number = failure.release;
    let is_about_update = course.subject.as_ref().is_some_and(|subject| subject.release == Some(number));
    let request = format!("{}{}", mark(number), pass.annotation(annotation::REQUEST));
    let is_last_request = pass.annotation(annotation::ROLLBACK_TO).ends_with(&request);
    match (update.stage, course.phase) {
        _ if update.release != Some(number) => course,
        (UpdateStage::Returning, phase) if phase != AppPhase::Pending && pass.status.latest_release == Some(number) => {
            State::new(
                AppPhase::Deploying,
                "Returning",
                format!("v{number} has failed, and its data is being restored"),
            )
        }
        (UpdateStage::Returned, phase) if is_last_request && (phase == AppPhase::Running || is_about_update) => {
            let message = format!("v{number}: {}; the images and the data have returned", failure.message);
            let state = State { hint: failure.hint.clone(), ..State::new(AppPhase::Failed, &failure.reason, message) };
            state.about(ReadySubject { release: Some(number), ..ReadySubject::default() })
        }
        _ => course,
    }
}
