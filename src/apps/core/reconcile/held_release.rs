//! Keeps the archive's release down if its App was changed while a restore held it. That release would write to the
//! data that the app has left, so it neither starts before the next release nor returns when that one fails. Pure.

use kube_core::ResourceExt as _;

use super::context::{Pass, State, Step};
use crate::api::{AppPhase, annotation};

fn last_archived(pass: &Pass<'_>) -> Option<u32> {
    pass.annotation(annotation::HELD_RELEASE).parse().ok()
}

/// Whether this release comes from the archive and must not run. A rollback to it has a new number, and so may run.
pub(super) fn is_blocked(pass: &Pass<'_>, release: Option<u32>) -> bool {
    release.is_some() && release <= last_archived(pass)
}

/// Lets the archive's release start if the App asks for nothing else. `wish` is what the next release waits for.
pub(super) fn unblock_if_unchanged(pass: &Pass<'_>, wish: Option<&State>) -> Step {
    let Some(archived) = last_archived(pass) else { return Ok(()) };
    let latest = pass.status.latest_release;
    let has_next = latest > Some(archived) || wish.is_some_and(|wish| wish.phase != AppPhase::Failed);
    // A failure alone is no change, since the archive may have had it already.
    let has_failed = wish.is_some() || pass.status.failure.as_ref().is_some_and(|it| Some(it.release) == latest);
    if has_next || (has_failed && asks_for_other_data(pass)) {
        return Ok(());
    }
    Err(pass.change_app(|app| drop(app.annotations_mut().remove(annotation::HELD_RELEASE))))
}

fn asks_for_other_data(pass: &Pass<'_>) -> bool {
    let Some(target) = pass.release(pass.status.target_release) else { return false };
    let (old, new) = (&target.spec, &pass.app.spec);
    let mut processes = new.processes.iter();
    old.bindings != new.bindings
        || processes.any(|(name, process)| old.processes.get(name).is_some_and(|it| it.volumes != process.volumes))
}

/// Adds to a failure why nothing runs, and how to start the app.
pub(super) fn explain(pass: &Pass<'_>, state: State) -> State {
    let Some(number) = pass.status.target_release.filter(|it| is_blocked(pass, Some(*it))) else { return state };
    let why = format!(
        "the app was not started, because the restored release v{number} may use outdated data: deploy a fix, \
             or start it anyway with `bko-install app rollback {number}`"
    );
    match state.phase {
        AppPhase::Failed => State { message: format!("{}; {why}", state.message), ..state },
        // Somebody has deleted the next release on its way.
        AppPhase::Running => State::new(AppPhase::Failed, "ReleaseMissing", why),
        _ => state,
    }
}
