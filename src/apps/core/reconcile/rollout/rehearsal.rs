//! A release waits for its rehearsal, and goes on, fails or is held by the verdict.

use bko_base::printable;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::failure::record;
use crate::api::{
    Acceptance, AppPhase, REHEARSAL_FAILED, REHEARSING, ReadySubject, Rehearsal, RehearsalPhase, Release,
    ReleaseRehearsal, RolloutFailure, WAITING_FOR_ACCEPTANCE, annotation,
};
use crate::limited;
use crate::reconcile::cancel::CANCELLED;
use crate::reconcile::context::{Pass, State, Step, Stop};
use crate::reconcile::{Write, rehearsals, safeguards, status};

const SKIP: &str = "`bko-install app deploy --rehearse=false`";

/// Returns what the release waits for, unless it may go on.
pub(super) fn awaited(pass: &mut Pass<'_>, release: &Release) -> Step<Option<State>> {
    let number = release.spec.number;
    let clears = |seen: &ReleaseRehearsal| {
        seen.release == number && (seen.phase == RehearsalPhase::Passed || seen.accepted_by.is_some())
    };
    let has_begun = pass.status.started_release == Some(number);
    if has_begun || pass.status.rehearsal.as_ref().is_some_and(clears) || !is_due(pass, release) {
        return Ok(None);
    }
    if !limited::is_marked(&release.metadata) && !has_data(release) {
        let message = "the release cannot be rehearsed, because no database is attached".into();
        let hint = Some(format!("attach a database, or skip the rehearsal with {SKIP}"));
        let reason = REHEARSAL_FAILED.into();
        return fail(pass, RolloutFailure { release: number, reason, message, hint, ..RolloutFailure::default() });
    }
    let Some(rehearsal) = rehearsals::all(pass)?.into_iter().rfind(|one| one.spec.release == Some(number)) else {
        let settings = pass.app.spec.rehearsal.clone();
        let new = rehearsals::create(pass, release.spec.clone(), Some(number), None, settings)?;
        return Ok(Some(rehearsing(number, new, "")));
    };
    let seen = rehearsals::summary(pass, rehearsal, number);
    pass.status.latest_rehearsal = pass.status.latest_rehearsal.max(Some(seen.number));
    pass.status.rehearsal = Some(seen.clone());
    match seen.phase {
        _ if clears(&seen) => Err(Stop::Commit),
        RehearsalPhase::Failed => fail(pass, failure(rehearsal, number)),
        RehearsalPhase::Held => Ok(Some(hold(pass, rehearsal, &seen))),
        _ => Ok(Some(rehearsing(number, seen.number, rehearsal.message()))),
    }
}

fn has_data(release: &Release) -> bool {
    rehearsals::is_of_update(release) || release.spec.bindings.iter().any(rehearsals::is_database)
}

/// Whether a release gets a Rehearsal, or has one.
fn is_due(pass: &Pass<'_>, release: &Release) -> bool {
    if !limited::is_marked(&release.metadata) {
        return rehearsals::is_needed(release);
    }
    // A deployer cannot skip a rehearsal, so one that has nothing to copy must not fail the release.
    (rehearsals::is_needed(release) && has_data(release))
        || pass.status.rehearsal.as_ref().is_some_and(|seen| seen.release == release.spec.number)
        || !safeguards::objections(pass, release).is_empty()
}

fn rehearsing(release: u32, rehearsal: u32, step: &str) -> State {
    let colon = if step.is_empty() { "" } else { ": " };
    let state =
        State::new(AppPhase::Releasing, REHEARSING, format!("v{release} is rehearsed as r{rehearsal}{colon}{step}"));
    let detail = (!step.is_empty()).then(|| step.to_owned());
    state.about(ReadySubject { release: Some(release), rehearsal: Some(rehearsal), detail, ..ReadySubject::default() })
}

fn fail<T>(pass: &mut Pass<'_>, failure: RolloutFailure) -> Step<T> {
    record(pass.app, &mut pass.status, failure, pass.now);
    Err(Stop::Commit)
}

fn failure(rehearsal: &Rehearsal, release: u32) -> RolloutFailure {
    let (own, status) = (rehearsal.spec.number, rehearsal.status.clone().unwrap_or_default());
    let (reason, message) = if rehearsal.is_cancelled() {
        (CANCELLED, format!("rehearsal r{own} was cancelled"))
    } else {
        let why = rehearsal.message();
        (REHEARSAL_FAILED, format!("rehearsal r{own} failed, and production is unchanged: {why}"))
    };
    let who = if rehearsal.spec.limited { "ask a developer to " } else { "" };
    let usual = || format!("fix the problem and deploy again, or {who}skip the rehearsal with {SKIP}");
    let hint = status.hint.unwrap_or_else(usual);
    let (reason, log_tail, hint) = (reason.into(), status.log_tail, Some(hint));
    RolloutFailure { release, reason, message, log_tail, hint, ..RolloutFailure::default() }
}

/// What whoever has asked for a held release can do.
fn ways_on(rehearsal: &Rehearsal, url: Option<&str>) -> String {
    let accept = format!("`bko-install app rehearsals accept r{}`", rehearsal.spec.number);
    let first = if rehearsal.spec.limited { "ask a developer of the project to accept" } else { "continue" };
    let page = url.map(|url| format!("; a person can read the report, and accept or reject the release, at {url}"));
    format!("{first} the release with {accept}, or end it with `bko-install app cancel`{}", page.unwrap_or_default())
}

/// Records the acceptance of this very rehearsal, if the App has one. The release goes on once that is stored.
fn hold(pass: &mut Pass<'_>, rehearsal: &Rehearsal, seen: &ReleaseRehearsal) -> State {
    let (own, release) = (seen.number, seen.release);
    let Some(who) = pass.annotation(annotation::ACCEPT).strip_prefix(&rehearsal.acceptance_by("")) else {
        let hint = ways_on(rehearsal, seen.review_url.as_deref());
        let message = format!("v{release} is held by its rehearsal r{own}: {}", rehearsal.message());
        return State { hint: Some(hint), ..State::new(AppPhase::Pending, WAITING_FOR_ACCEPTANCE, message) };
    };
    let by = if who.is_empty() { "somebody".to_owned() } else { printable::line(who, 200) };
    let message = format!("{by} accepted rehearsal r{own}, so v{release} continues");
    let mut accepted = rehearsal.clone();
    accepted.status.get_or_insert_default().accepted = Some(Acceptance { by, at: Time(pass.now) });
    pass.write(Write::status(&accepted));
    pass.write(status::event(pass.app, false, "RehearsalAccepted", &message, pass.now));
    State::new(AppPhase::Deploying, "Deploying", message)
}
