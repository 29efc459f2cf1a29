//! Which releases are rehearsed, and the App's Rehearsals: made, counted, cancelled and pruned.
//!
//! The controller of add-ons carries them out. Whether a release needs one is decided once, when it is made.

mod updates;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube_core::ResourceExt as _;

use super::context::{POLL_INTERVAL, Pass, Step, ask, owns};
use super::{Question, Write, bindings, cancel, images, safeguards};
use crate::api::{
    Binding, Rehearsal, RehearsalPhase, RehearsalSettings, RehearsalSpec, Release, ReleaseRehearsal, ReleaseSpec,
    annotation, label,
};
use crate::bindings::AddonKind;
use crate::validate::RELEASE;
use crate::{connection, preview, project, render};

/// So many stay, beside those of the releases that are kept.
const KEPT: usize = 20;
/// How a Release is marked that a person has asked to rehearse. A deploy's own mark goes on with `@`.
const ASKED: &str = "true";
/// The same for one that the App's setting covers.
const ENABLED: &str = "enabled";

fn mark(release: &Release) -> &str {
    release.annotations().get(annotation::REHEARSE).map_or("", String::as_str)
}

fn is_asked(mark: &str) -> bool {
    mark.split('@').next() == Some(ASKED)
}

/// Whether a release waits for a rehearsal before it changes anything.
pub(super) fn is_needed(release: &Release) -> bool {
    is_asked(mark(release)) || mark(release) == ENABLED
}

/// Whether a release is rehearsed as an update, with all its processes and all its data.
pub(super) fn is_of_update(release: &Release) -> bool {
    release.annotations().contains_key(annotation::REHEARSE_UPDATE)
}

/// The flag of a deploy, if this release has answered it.
pub(super) fn answered(release: &Release) -> Option<String> {
    mark(release).contains('@').then(|| mark(release).to_owned())
}

/// Marks a new release as one that is rehearsed, or as one whose deploy has declined that. It also
/// notes which deploy was the last.
pub(super) fn stamp(pass: &Pass<'_>, spec: &ReleaseSpec, metadata: &mut ObjectMeta) {
    let mut mark = decide(pass, spec);
    let is_guarded = safeguards::apply(pass, spec, metadata);
    if is_guarded && spec.processes.contains_key(RELEASE) {
        mark = mark.filter(|mark| is_asked(mark)).or(Some(ASKED));
    }
    let is_declined = mark.is_some_and(|mark| !is_asked(mark) && mark != ENABLED);
    let needs_whole_app = is_guarded && mark.is_some() && safeguards::needs_whole_app(spec);
    if !is_declined && (needs_whole_app || updates::is_rehearsed(pass, spec, metadata, mark.is_some())) {
        // A controller of an earlier version knows only this mark, and must not roll out a held update either.
        mark = mark.filter(|mark| is_asked(mark)).or(Some(ASKED));
        metadata.annotations.get_or_insert_default().insert(annotation::REHEARSE_UPDATE.into(), ASKED.into());
    }
    if let Some(mark) = mark {
        let marks = [(annotation::REHEARSE, mark), (annotation::DEPLOYED_AT, pass.annotation(annotation::DEPLOYED_AT))];
        metadata.annotations.get_or_insert_default().extend(marks.map(|(name, value)| (name.into(), value.into())));
    }
}

fn decide<'a>(pass: &Pass<'a>, spec: &ReleaseSpec) -> Option<&'a str> {
    // What a restore builds again has run on this data.
    if pass.status.restored.is_some() {
        return None;
    }
    if let Some(flag) = flag(pass, spec) {
        return Some(flag);
    }
    let same_image = || pass.releases.iter().copied().rfind(|old| old.spec.has_images_of(spec));
    let was_live = |old: &Release| {
        Some(old.spec.number) == pass.status.live_release || old.status.iter().any(|status| status.live_at.is_some())
    };
    let is_stopped = |old: &Release| is_needed(old) && !is_of_update(old) && !was_live(old);
    let is_of_last_deploy = |old: &Release| {
        let deploy = old.annotations().get(annotation::DEPLOYED_AT);
        deploy.is_some_and(|deploy| deploy == pass.annotation(annotation::DEPLOYED_AT))
    };
    // A release with the images that run, such as one for a config var, neither brings that migration nor ends it.
    let live = pass.release(pass.status.live_release);
    let runs = |other: &ReleaseSpec| live.is_some_and(|live| live.spec.has_images_of(other));
    let first = pass.releases.iter().find(|old| was_live(old) && runs(&old.spec)).map(|old| old.spec.number);
    let repeats = |old: &ReleaseSpec| runs(old) && Some(old.number) > first && old.rollback_to.is_none();
    let last = pass.releases.iter().copied().rfind(|old| !repeats(&old.spec));
    let is_open = !runs(spec) && last.is_some_and(|last| is_stopped(last) && is_of_last_deploy(last));
    match pass.release(spec.rollback_to).or_else(same_image) {
        Some(old) if was_live(old) && spec.rollback_to.is_some() => None,
        // Else a config var or a restart would release what a rehearsal has stopped. The setting may be gone, since
        // the commands of an earlier release drop it.
        Some(old) if is_stopped(old) => Some(ASKED),
        // A rebuild or a new commit brings the same migration in another image.
        _ if is_open => Some(ASKED),
        _ => {
            let has_data = spec.bindings.iter().any(|binding| holds_data(pass, binding));
            (pass.app.spec.rehearsal.enabled && spec.processes.contains_key(RELEASE) && has_data).then_some(ENABLED)
        }
    }
}

/// The `--rehearse` of the last deploy, if this is the first release of its image.
fn flag<'a>(pass: &Pass<'a>, spec: &ReleaseSpec) -> Option<&'a str> {
    let flag = pass.annotation(annotation::REHEARSE);
    let (word, deploy) = flag.split_once('@')?;
    let is_open =
        deploy == pass.annotation(annotation::DEPLOYED_AT) && pass.status.observed_rehearse.as_deref() != Some(flag);
    // While the image of a deploy has failed, a restart or a config var releases the one before it.
    let request = images::request(pass);
    let is_deploy = match spec.build {
        Some(build) => spec.basis.image == format!("{request}/{build}"),
        None => spec.basis.image == request && pass.status.image.as_ref().is_some_and(|found| found.basis == request),
    };
    // Nobody has declined the rehearsal of a commit that came later.
    let is_automatic = pass.builds.iter().any(|build| build.spec.automatic && Some(build.spec.number) == spec.build);
    (is_open && is_deploy && (word == ASKED || (word == "false" && !is_automatic))).then_some(flag)
}

/// Whether it binds a database.
pub(super) fn is_database(binding: &Binding) -> bool {
    binding.addon_kind() == Some(AddonKind::Postgres)
}

/// The database of a preview has data to rehearse on only if it is a copy of another app's.
fn holds_data(pass: &Pass<'_>, binding: &Binding) -> bool {
    let is_copy = bindings::addon(pass, binding).is_some_and(|addon| preview::data::is_copy(&addon.metadata));
    is_database(binding) && (pass.preview.is_none() || is_copy)
}

/// The App's own, by number.
pub(super) fn all<'a>(pass: &Pass<'a>) -> Step<Vec<&'a Rehearsal>> {
    let Some(found) = &pass.observed.answers.rehearsals else { return ask(Question::Rehearsals) };
    let mut own = Vec::from_iter(found.iter().filter(|one| owns(&pass.app.metadata, &one.metadata)));
    own.sort_by_key(|one| one.spec.number);
    Ok(own)
}

/// Makes the next Rehearsal, and returns its number. As with a Release, one of two controllers fails.
pub(super) fn create(
    pass: &mut Pass<'_>,
    candidate: ReleaseSpec,
    release: Option<u32>,
    request: Option<String>,
    settings: RehearsalSettings,
) -> Step<u32> {
    let earlier = all(pass)?;
    let is_new = |write: &&Write| matches!(write, Write::Create(_)) && write.kind() == "Rehearsal";
    let highest = earlier.last().map(|last| last.spec.number).max(pass.status.latest_rehearsal).unwrap_or(0);
    let number = pass.plan.writes.iter().filter(is_new).fold(highest + 1, |number, _| number + 1);
    let live = pass.status.live_release.filter(|_| pass.preview.is_none());
    let own = pass.release(release);
    let update = own.is_some_and(is_of_update);
    let limited = own.is_some_and(|own| safeguards::apply(pass, &own.spec, &own.metadata));
    let objections = own.map(|own| safeguards::objections(pass, own)).unwrap_or_default();
    let app = pass.name.into();
    let spec = RehearsalSpec { app, number, release, request, candidate, live, settings, update, limited, objections };
    let metadata = render::labelled(pass.metadata(project::rehearsal(pass.name, number)), label::REHEARSAL, number);
    pass.write(Write::create(&Rehearsal { metadata, spec, status: None }));
    for old in earlier.into_iter().rev().skip(KEPT - 1) {
        if old.phase().has_ended() && pass.release(old.spec.release).is_none() {
            pass.delete(old);
        }
    }
    Ok(number)
}

/// Asks a rehearsal to end. It is not deleted, since it has a Job in another namespace to clear away.
pub(super) fn cancel(pass: &mut Pass<'_>, rehearsal: &Rehearsal) {
    if rehearsal.phase().has_ended() || rehearsal.is_cancelled() {
        return;
    }
    let mut cancelled = rehearsal.clone();
    cancelled.annotations_mut().insert(annotation::CANCEL.into(), "true".into());
    let write = Write::update(&cancelled);
    if !pass.plan.writes.contains(&write) {
        pass.write(write);
    }
}

/// What the App's status says of the rehearsal of a release.
pub(super) fn summary(pass: &Pass<'_>, rehearsal: &Rehearsal, release: u32) -> ReleaseRehearsal {
    let accepted_by = rehearsal.status.as_ref().and_then(|status| Some(status.accepted.as_ref()?.by.clone()));
    let (number, phase) = (rehearsal.spec.number, rehearsal.phase());
    let is_held = phase == RehearsalPhase::Held && accepted_by.is_none();
    let review_url = connection::rehearsal_url(pass.config, pass.name, number).filter(|_| is_held);
    ReleaseRehearsal { number, release, phase, accepted_by, review_url }
}

/// Counts the Rehearsals, and ends those for which nothing waits. They are read only while one is under way, or if
/// an earlier step has read them.
pub(super) fn follow(pass: &mut Pass<'_>) -> Step {
    let is_open = pass.status.rehearsal.as_ref().is_some_and(|seen| !seen.phase.has_ended());
    if !is_open && pass.observed.answers.rehearsals.is_none() {
        return Ok(());
    }
    let all = all(pass)?;
    pass.status.latest_rehearsal = pass.status.latest_rehearsal.max(all.last().map(|last| last.spec.number));
    pass.status.rehearsal = all.iter().rev().find_map(|one| Some(summary(pass, one, one.spec.release?)));
    for one in all.into_iter().filter(|one| !one.phase().has_ended()) {
        let is_over = |number| pass.release(Some(number)).is_none_or(|release| !release.phase().is_under_way());
        if one.spec.release.is_some_and(is_over) || cancel::names_rehearsal(pass, one.spec.number) {
            cancel(pass, one);
        }
        pass.again(POLL_INTERVAL);
    }
    Ok(())
}
