//! Reads rehearsals, and accepts one that is held. Shell.

use std::cmp::Reverse;

use bko_apps_core::api::{App, AppStatus, Rehearsal, RehearsalPhase, Release, annotation};
use bko_apps_core::project;
use bko_apps_data_core::rehearsal_report::verdict;
use kube::ResourceExt as _;

use crate::deploy::ops::cause::Cause;
use crate::deploy::ops::change::Change;
use crate::deploy::ops::follow::Goal;
use crate::deploy::ops::order::Submitted;
use crate::ops::context::{Context, Failure, Outcome, Reason, because, ready, refused};

/// The newest first.
pub(crate) async fn list(ctx: &Context) -> Outcome<Vec<Rehearsal>> {
    ctx.app().await?;
    let mut all = ctx.list::<Rehearsal>("").await?;
    all.sort_by_key(|one| Reverse(one.spec.number));
    Ok(all)
}

/// One rehearsal, which must exist.
pub(crate) async fn get(ctx: &Context, number: u32) -> Outcome<Rehearsal> {
    ctx.get(&project::rehearsal(&ctx.name, number)).await?.ok_or_else(|| no_rehearsal(number))
}

pub(crate) fn no_rehearsal(number: u32) -> Failure {
    because(Reason::NotFound, format!("there is no rehearsal r{number}"))
        .hint("list the rehearsals with `bko-install app rehearsals`")
}

/// Why it is held or has failed, if so.
pub(crate) fn cause(rehearsal: &Rehearsal) -> Option<Cause> {
    let has_objected = matches!(rehearsal.phase(), RehearsalPhase::Held | RehearsalPhase::Failed);
    let status = rehearsal.status.clone().filter(|_| has_objected)?;
    let (reason, message) = ready(&status.conditions);
    let (reason, message) = (reason.into(), message.into());
    Some(Cause { reason, message, tail: status.log_tail, hint: status.hint, ..Cause::default() })
}

/// Lets the release go on that waits for this very rehearsal.
pub(crate) async fn accept(ctx: &Context, number: u32) -> Outcome<Submitted> {
    let ctx = &ctx.acting_as_caller().await;
    ctx.app().await?;
    let rehearsal = get(ctx, number).await?;
    let release = ctx.release(rehearsal.spec.release).await?;
    let word = rehearsal.acceptance_by(ctx.actor.as_deref().unwrap_or("somebody"));
    let edit = move |app: &mut App| {
        acceptable(&rehearsal, release.as_ref(), &app.status.clone().unwrap_or_default())?;
        app.annotations_mut().insert(annotation::ACCEPT.into(), word.clone());
        Ok(())
    };
    let request = Change::new(Goal::default(), edit).submit(ctx, None).await?;
    Ok(Submitted { handle: request.handle(), request: request.token, version: None })
}

/// Fails unless a person's acceptance is all that its release waits for.
pub(crate) fn acceptable(rehearsal: &Rehearsal, release: Option<&Release>, app: &AppStatus) -> Outcome {
    let not = |why: &str, hint: &str| Err(refused(format!("rehearsal {}{why}", verdict(rehearsal))).hint(hint));
    let is_awaited =
        |release: &Release| release.phase().is_under_way() && app.latest_release == Some(release.spec.number);
    let is_accepted = rehearsal.status.as_ref().is_some_and(|status| status.accepted.is_some());
    match rehearsal.phase() {
        RehearsalPhase::Pending | RehearsalPhase::Running => not(
            ", so it has no report yet",
            "wait for the rehearsal to finish; `bko-install app rehearsals` shows its progress",
        ),
        RehearsalPhase::Passed => not(", so there is nothing to accept", "see `bko-install app info`"),
        RehearsalPhase::Failed => not(
            ", and a failed rehearsal cannot be accepted",
            "fix the problem in the report, or skip the rehearsal once with `bko-install app deploy --rehearse=false`",
        ),
        RehearsalPhase::Held if is_accepted => {
            not(", so there is nothing more to accept", "see `bko-install app info`")
        }
        RehearsalPhase::Held if release.is_some_and(is_awaited) => Ok(()),
        RehearsalPhase::Held => not(
            ", but no release is waiting for it",
            "deploy with `--rehearse`, and accept the rehearsal of that release; `bko-install app info` shows \
                 whether a release is waiting",
        ),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn answer(status: Value, release: Option<&str>, latest: u32) -> String {
        let mut rehearsal = Rehearsal { status: bko_base::json::from_value(&status).unwrap(), ..Rehearsal::default() };
        (rehearsal.spec.number, rehearsal.spec.release) = (2, release.map(|_| 5));
        let release = release.map(|phase| {
            let mut one =
                Release { status: bko_base::json::from_value(&json!({"phase": phase})).unwrap(), ..Release::default() };
            one.spec.number = 5;
            one
        });
        let app = AppStatus { latest_release: Some(latest), ..AppStatus::default() };
        acceptable(&rehearsal, release.as_ref(), &app)
            .map_or_else(|failure| failure.into_problem().error, |()| "yes".into())
    }

    #[test]
    fn only_a_held_rehearsal_whose_release_waits_is_accepted() {
        let is = |phase: &str| json!({"phase": phase});
        assert_eq!(answer(is("Held"), Some("Pending"), 5), "yes");
        let late = "rehearsal r2 of v5 is held, but no release is waiting for it";
        assert_eq!([answer(is("Held"), Some("Failed"), 5), answer(is("Held"), Some("Pending"), 6)], [late; 2]);
        assert_eq!(answer(is("Held"), None, 5), "rehearsal r2 is held, but no release is waiting for it");
        assert!(answer(is("Failed"), Some("Pending"), 5).ends_with("a failed rehearsal cannot be accepted"));
        assert!(answer(is("Running"), Some("Pending"), 5).ends_with("has no report yet"));
        assert!(answer(is("Passed"), Some("Pending"), 5).ends_with("nothing to accept"));
        let accepted = json!({"phase": "Held", "accepted": {"by": "ana", "at": "2026-03-01T10:00:00Z"}});
        assert!(answer(accepted, Some("Pending"), 5).ends_with("nothing more to accept"));
    }
}
