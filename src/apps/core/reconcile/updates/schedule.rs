//! Asks for an update when `spec.updates.schedule` is due and a tag has moved.
//!
//! Nothing records a check. Every pass of the minutes after a due time asks the same question, whose answer the
//! controller remembers, so a check that finds nothing writes nothing.

use jiff::{SignedDuration, Timestamp};
use kube_core::ResourceExt as _;

use super::commit;
use crate::api::{AppPhase, ReleaseSpec, UpdateStage, UpdateStatus, annotation};
use crate::attempt;
use crate::image_copy::digest;
use crate::reconcile::context::{Pass, State, Step, ask};
use crate::reconcile::{Question, Unavailable, attempts, images, new_images};
use crate::schedule::{self, DEFAULT_ZONE, LATEST_START_SECONDS};
use crate::update_point::{self, Followed, Pin, UpdatePoint};

/// The longest pause in seconds before the next look at the schedule, so that a change of the clock is noticed.
const IDLE_INTERVAL: u64 = 3600;
/// Seconds for which a registry that is away is asked again before that is reported.
const OUTAGE_TIMEOUT: i64 = 300;
/// Seconds after which the same obstacle is reported again.
const REMINDER_INTERVAL: i64 = 7 * 86_400;

/// Checks the tags if that is due. `wish` is what keeps the App from being its latest release.
pub(in crate::reconcile) fn check_tags(pass: &mut Pass<'_>, wish: Option<&State>) -> Step {
    let Some(due) = due(pass) else { return Ok(()) };
    let is_busy = pass.coming_release().is_some()
        || wish.is_some_and(|wish| wish.phase != AppPhase::Failed)
        || pass.status.update.as_ref().is_some_and(|update| !update.is_result())
        || !pass.annotation(annotation::HELD_RELEASE).is_empty();
    let Some(live) = pass.release(pass.status.live_release).filter(|_| !is_busy) else { return Ok(()) };
    let mut followed = update_point::followed(pass.app, &live.spec);
    followed.retain(|one| one.skipped.is_none());
    let digests = match look_up(pass, &followed, due)? {
        Ok(digests) => digests,
        Err(Unavailable::Away(_) | Unavailable::RateLimited(_))
            if pass.now.as_second() - due.as_second() < OUTAGE_TIMEOUT =>
        {
            pass.again(images::RETRY);
            return Ok(());
        }
        Err(Unavailable::Missing(why) | Unavailable::Away(why) | Unavailable::RateLimited(why)) => {
            return skip(pass, due, &format!("the image tags could not be checked: {why}"));
        }
    };
    let Some(point) = untried(pass, followed, digests) else { return Ok(()) };
    if let Some(why) = obstacle(pass, &live.spec, &point, wish) {
        return skip(pass, due, &format!("an image tag has moved, but {why}"));
    }
    let request = format!("scheduled-update-{}", pass.instant);
    Err(pass.change_app(|app| {
        point.request(app);
        let annotations = app.annotations_mut();
        // Only a deploy resolves the app's own image again.
        annotations.extend(point.own.is_some().then(|| (annotation::DEPLOYED_AT.into(), request.clone())));
        annotations.insert(annotation::REQUEST.into(), request);
        annotations.insert(annotation::RELEASE_NOTE.into(), "by the schedule".into());
        annotations.remove(annotation::ACTOR);
    }))
}

/// The last due time, unless it is too long ago. Asks for a pass at the next one.
fn due(pass: &mut Pass<'_>) -> Option<Timestamp> {
    let settings = &pass.app.spec.updates;
    let expression = settings.schedule.as_deref().filter(|_| pass.preview.is_none() && !pass.config.drill)?;
    let zone = settings.time_zone.as_deref().unwrap_or(DEFAULT_ZONE);
    let anchor = pass.app.metadata.creation_timestamp.as_ref().map_or(Timestamp::UNIX_EPOCH, |time| time.0);
    let earliest = pass.now.checked_sub(SignedDuration::from_secs(LATEST_START_SECONDS)).ok()?;
    let (mut last, mut next) = (None, schedule::next(expression, zone, anchor, earliest)?);
    while next <= pass.now {
        (last, next) = (Some(next), schedule::next(expression, zone, anchor, next)?);
    }
    pass.again((next.as_second() - pass.now.as_second()).unsigned_abs().min(IDLE_INTERVAL));
    last
}

/// The digests that the tags name, in their order.
fn look_up(pass: &Pass<'_>, followed: &[Followed], due: Timestamp) -> Step<Result<Vec<String>, Unavailable>> {
    if followed.is_empty() {
        return Ok(Ok(Vec::new()));
    }
    if let Some(answer) = &pass.observed.answers.tags {
        return Ok(answer.clone());
    }
    let query = |one: &Followed| images::query(pass, &one.image, images::pull_secret(pass, Some(&one.image)).as_ref());
    ask(Question::Tags { images: followed.iter().map(query).collect(), due, live: pass.status.live_release })
}

/// The update to those digests that no update has asked for, and that no kept release has. None if there are none.
fn untried(pass: &Pass<'_>, followed: Vec<Followed>, digests: Vec<String>) -> Option<UpdatePoint> {
    let tried = UpdatePoint::of(pass.app).map(|point| point.tried).unwrap_or_default();
    let before = pass.status.live_release?;
    let mut point = UpdatePoint { before, backs_up: true, scheduled: true, ..UpdatePoint::default() };
    for (Followed { process, image, .. }, latest) in followed.into_iter().zip(digests) {
        let mut specs = pass.releases.iter().map(|release| &release.spec);
        let has_digest = |spec: &ReleaseSpec| {
            let image = process.as_ref().map_or(spec.app_image(), |name| spec.image_of(name));
            digest(&image.reference) == Some(latest.as_str())
        };
        if !tried.contains(&latest) && !specs.any(has_digest) {
            point.add(process, Pin { image, digest: latest });
        }
    }
    (point.own.is_some() || !point.processes.is_empty()).then_some(point)
}

/// Why the update would release more than the new digests, or would lack its backups.
fn obstacle(pass: &Pass<'_>, live: &ReleaseSpec, point: &UpdatePoint, wish: Option<&State>) -> Option<&'static str> {
    let (spec, backup) = (&pass.app.spec, &pass.config.backup);
    let has_other_mounts = spec
        .processes
        .iter()
        .any(|(name, asked)| live.processes.get(name).is_some_and(|it| it.volumes != asked.volumes));
    let is_pending = wish.is_some()
        || pass.base().is_none_or(|base| base.number != live.number || attempts::lags_behind_rollback(pass, base))
        || has_other_mounts
        || (point.own.is_some() && spec.bindings != live.bindings);
    let mut volumes = live.processes.values().flat_map(new_images::written);
    let has_volume = volumes.any(|name| spec.volumes.get(name).is_none_or(|volume| volume.backups != Some(false)));
    let has_database = live.bindings.iter().any(|one| one.addon_kind().is_some_and(|kind| kind.is_database()));
    if is_pending {
        Some("the app's settings have a change that is not live, which an update would release; deploy the app first")
    } else if point.own.is_some() && !attempt::is_managed_here(pass.app) {
        Some("another tool manages the app's `image` and would undo the update; change the image there")
    } else if (has_database && backup.url.is_empty()) || (has_volume && (backup.url.is_empty() || !backup.volumes)) {
        Some("the installation cannot back up the app's data; set up backups, or run `app update --no-backup`")
    } else {
        None
    }
}

/// Reports why nothing is updated, at most once for a due time.
fn skip(pass: &mut Pass<'_>, due: Timestamp, why: &str) -> Step {
    let is_reported = |last: &UpdateStatus| {
        let is_repeated = last.message == why && pass.age(Some(&last.since)) < REMINDER_INTERVAL;
        last.since.0 >= due || is_repeated
    };
    if pass.status.update.as_ref().is_some_and(is_reported) {
        return Ok(());
    }
    Err(commit(pass, None, true, UpdateStage::Skipped, why))
}
